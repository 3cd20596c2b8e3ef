/* command_cluster.c - cluster membership, certificates, backups and enrolment tokens. */
#include <string.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "base/secret.h"
#include "tools/ksctl/command.h"
#include "tools/ksctl/consent.h"

enum { TOKEN_LINE_MAX = 512 }; /* bytes with the line break and NUL; the server validates the length */

static bool joins_as_new_node(const json_t *response)
{
    return strcmp(text_at(response, "node_id"), "new") == 0;
}

/* A token on the command line is wiped, because every user can read the process list. */
static enum exit_code join_cluster(struct ksctl *k, json_t **out)
{
    char line[TOKEN_LINE_MAX], *token = *argument_find(k, "TOKEN");
    const bool from_stdin = strcmp(token, "-") == 0;
    const err_t err = from_stdin ? saved_word_read(STDIN_FILENO, line, sizeof(line)) : E_OK;
    if (err != E_OK) {
        fprintf(stderr, "ksctl: %s\n",
                err == E_RANGE ? SAVED_WORD_UNDECODABLE : "no token on standard input");
        return EXIT_USAGE;
    }
    json_t *body =
        json_pack("{s:s, s:s}", "server", argument_of(k, "SERVER"), "token", from_stdin ? line : token);
    secret_wipe(line, sizeof(line));
    secret_wipe(token, strlen(token));
    const enum exit_code code = command_send(k, body, out);
    if (code == EXIT_DONE && joins_as_new_node(*out))
        fputs("ksctl: ksd exits now and joins at its next start; restart it if no service manager does\n",
              stderr);
    return code;
}

static void render_join(FILE *out, const json_t *response)
{
    if (joins_as_new_node(response))
        fputs("Joining the cluster as a new node\n", out);
    else
        fprintf(out, "Joining the cluster as node %s\n", text_at(response, "node_id"));
}

static enum exit_code create_join_token(struct ksctl *k, json_t **out)
{
    const char *role = option_of(k, "--role");
    return command_send(k, role != NULL ? json_pack("{s:s}", "role", role) : NULL, out);
}

static enum exit_code transfer(struct ksctl *k, json_t **out)
{
    return command_send(k, json_pack("{s:s}", "node", last_argument(k)), out);
}

static enum exit_code set_priority(struct ksctl *k, json_t **out)
{
    return command_send(k, number_body("priority", last_argument(k)), out);
}

static enum exit_code backup(struct ksctl *k, json_t **out)
{
    const char *file = last_argument(k);
    size_t len = 0;
    uint64_t stale_s = 0;
    const enum exit_code code = client_save(k->client, PATH_cluster_backup, file, &len, &stale_s);
    *out = json_pack("{s:o?, s:I, s:I}", "file", json_string(file), "octets", (json_int_t)len, "stale_s",
                     (json_int_t)stale_s);
    if (code == EXIT_DONE && stale_s != 0)
        fprintf(stderr,
                "ksctl: warning: this server has no quorum. Its state was last confirmed %llu s ago, and the "
                "backup omits any later changes, including revocations\n",
                (unsigned long long)stale_s);
    return code;
}

static enum exit_code enrol_token(struct ksctl *k, json_t **out)
{
    return command_send(k, json_pack("{s:s}", "member", last_argument(k)), out);
}

static void render_enrolments(FILE *out, const json_t *answer)
{
    size_t i;
    json_t *row;
    fprintf(out, "%-24s %-16s %-9s %-8s %s\n", "Member", "Group", "Key", "Token", "Token expires");
    json_array_foreach(value_at(answer, "enrolments"), i, row) fprintf(
        out, "%-24s %-16s %-9s %-8s %s\n", text_at(row, "member"),
        is_there(row, "group") ? text_at(row, "group") : "-", true_at(row, "has_key") ? "enrolled" : "none",
        text_at(row, "token_state"), is_there(row, "token_expires") ? text_at(row, "token_expires") : "-");
}

static enum exit_code reload(struct ksctl *k, json_t **out)
{
    struct consent consent = consent_of_options(k);
    enum exit_code code;
    do {
        char query[32] = "";
        const char *parameters = consent_parameters(consent);
        if (parameters[0] != '\0')
            snprintf(query, sizeof(query), "?%s", parameters + 1);
        json_decref(*out);
        code =
            client_send(k->client, (struct client_request){PATH_reload, .query = query, .quiet = true}, out);
    } while (code == EXIT_REFUSED && consent_ask(k, *out, &consent));
    if (code == EXIT_REFUSED && *out != NULL)
        client_explain(k->client, *out);
    return code;
}

const struct command cluster_commands[] = {
    {"cluster init",
     "Bootstrap a new cluster on this key server\n"
     "Run this once, on the first server only. Add the other servers with \"cluster\n"
     "join\".",
     .route = PATH_cluster_init, .message = "Bootstrapped a new cluster; this key server is node {node_id}"},
    {"cluster join SERVER TOKEN",
     "Join this key server to an existing cluster\n"
     "SERVER is a key server of that cluster; create TOKEN there with \"cluster\n"
     "token\". A TOKEN of - is read from standard input, which keeps it out of the\n"
     "process list.",
     "cluster join 10.1.11.2 -", .route = PATH_cluster_join, .run = join_cluster, .render = render_join},
    {"cluster status", "Show key servers, roles and replication state", .route = PATH_cluster,
     .render = render_cluster},
    {"cluster token [--role ROLE]",
     "Create a one-time join token for a key server\n"
     "ROLE is voter, witness or standby.",
     "cluster token --role witness", .route = PATH_cluster_token, .run = create_join_token,
     .message = "{token}"},
    {"cluster remove NODE",
     "Remove a key server permanently\n"
     "NODE is a name, an address, or a node ID or its first digits.\n"
     "Refused for the primary, for the Raft leader, and if quorum would be lost.",
     "cluster remove 10.1.12.2", .route = PATH_cluster_remove, .message = "Key server {removed} removed",
     .name = NAME_NODE},
    {"cluster transfer", "Transfer Raft leadership to the primary", .route = PATH_cluster_transfer,
     .message = "Leader is {leader}"},
    {"cluster transfer NODE", "Transfer Raft leadership to a key server", "cluster transfer 10.1.12.2",
     .route = PATH_cluster_transfer, .run = transfer, .message = "Leader is {leader}", .name = NAME_NODE},
    {"cluster step-down",
     "Hand the primary role to another key server\n"
     "The reachable server with the next highest priority takes over. The role\n"
     "does not return automatically.",
     .route = PATH_cluster_step_down, .message = "Primary is {primary}"},
    {"cluster priority NODE N",
     "Set a key server's election priority\n"
     "N is 1 to 255, or 0 to use the value in the server's ksd.conf.",
     "cluster priority 10.1.12.2 100", .route = PATH_cluster_priority, .run = set_priority,
     .message = "Priority of {node} set", .name = NAME_NODE},
    {"cluster certs", "Show the key servers' cluster certificates", .route = PATH_cluster_certs,
     .render = render_certs},
    {"cluster certs renew NODE", "Renew a key server's cluster certificate", "cluster certs renew 10.1.12.2",
     .route = PATH_cluster_renew, .message = "Key server {renewing} is renewing its certificate",
     .name = NAME_NODE},
    {"cluster authority rotate",
     "Replace the cluster CA and its certificates\n"
     "Waits for every key server. API clients then need the new CA certificate.",
     .route = PATH_cluster_ca_rotate,
     .message =
         "CA rotation {rotation}; follow it with 'ksctl cluster certs', then give API clients the new CA"},
    {"cluster backup FILE",
     "Save an encrypted backup of the cluster\n"
     "Requires node.backup_key_file in ksd.conf. Verify the backup with \"ksd\n"
     "--check\" and restore it with \"ksd --restore\".",
     "cluster backup /var/backups/quorate.backup", .run = backup,
     .message = "Backup saved to {FILE} ({octets} bytes); verify it with ksd --check"},
    {"enrol token [GROUP] ADDRESS", "Alternative to \"enrol command\" that prints only the token",
     "enrol token G1 10.1.13.2", .route = PATH_enrol_token, .run = enrol_token, .message = "{token}",
     .name = NAME_ADDRESS},
    {"enrol list", "List enrolled keys and unused enrolment tokens", .route = PATH_enrolments,
     .query = "?limit=1000", .list = "enrolments", .render = render_enrolments},
    {"enrol revoke ADDRESS",
     "Alternative to \"branch remove\" for an enrolled key\n"
     "Deletes only the enrolled key and token. The member is evicted, unless it has\n"
     "moved to a certificate, and the remaining members receive new keys.",
     "enrol revoke 10.1.13.2", .route = PATH_enrol_revoke,
     .message = "Member {revoked} can no longer register with its enrolled key", .name = NAME_ADDRESS,
     .flags = ALL_GROUPS},
    {"reload [--yes] [--readmit]",
     "Reload this key server's configuration file\n"
     "Waits for the outcome, and fails with the reason if the file is rejected.\n"
     "  --yes       confirm a loss of protection or traffic, and do not ask\n"
     "  --readmit   allow the file to restore access that was withdrawn",
     "reload --yes", .run = reload, .message = "Configuration reloaded"},
    {"cluster check",
     "Compare the state of all key servers\n"
     "The result appears in \"cluster status\".",
     .route = PATH_cluster_hash,
     .message = "State comparison started; see 'ksctl cluster status' for the result"},
    {0},
};
