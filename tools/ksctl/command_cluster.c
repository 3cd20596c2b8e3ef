/* command_cluster.c - the commands that are about the key servers among themselves. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/ksctl/ksctl.h"
#include "base/conf/saved_word.h"
#include "base/secret.h"

enum { TOKEN_LINE_MAX = 512 }; /* bytes with its end and NUL; the server knows how long a token is */

static enum exit_code show(struct ksctl *k, enum path path, void (*render)(FILE *out, const json_t *answer))
{
    json_t *answer;
    enum exit_code code = client_get(k->client, path, "", "", "", false, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        render(k->out, answer);
    json_decref(answer);
    return code;
}

static enum exit_code cluster_status(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show(k, PATH_cluster, render_cluster);
}

/* Posts body (taken over) and says text, in which %s is that member of the answer. */
static enum exit_code post(struct ksctl *k, enum path path, const char *node, json_t *body,
                           const char *before, const char *member, const char *after)
{
    json_t *answer;
    enum exit_code code = client_post(k->client, path, node, body, &answer);
    json_decref(body);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "%s%s%s\n", before, member != NULL ? text_at(answer, member) : "", after);
    if (!k->json)
        print_findings(answer);
    json_decref(answer);
    return code;
}

static enum exit_code reload(struct ksctl *k, const char *argument)
{
    (void)argument;
    return post(k, PATH_reload, "", NULL, "Configuration reloaded", NULL, "");
}

static enum exit_code found_cluster(struct ksctl *k, const char *argument)
{
    (void)argument;
    return post(k, PATH_cluster_init, "", NULL, "Bootstrapped a new cluster; this key server is node ",
                "node_id", "");
}

/* Everybody can read the words of a command in the list of processes. "-": from standard input, where nothing shows it at any time. */
static enum exit_code join_cluster(struct ksctl *k, const char *argument)
{
    char line[TOKEN_LINE_MAX], *shown = k->words[3];
    bool is_read = strcmp(argument, "-") == 0;
    if (is_read && saved_word_read(STDIN_FILENO, line, sizeof(line)) != E_OK) {
        fprintf(stderr, "ksctl: no token on standard input\n");
        return EXIT_USAGE;
    }
    json_t *body = json_pack("{s:s, s:s}", "server", k->words[2], "token", is_read ? line : argument);
    secret_wipe(line, sizeof(line));
    secret_wipe(shown, strlen(shown));
    json_t *answer;
    enum exit_code code = client_post(k->client, PATH_cluster_join, "", body, &answer);
    json_decref(body);
    bool rejoins = code == EXIT_DONE && strcmp(text_at(answer, "node_id"), "new") == 0;
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (rejoins)
        fputs("Joining the cluster as a new node\n", k->out);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Joining the cluster as node %s\n", text_at(answer, "node_id"));
    if (rejoins)
        fputs("ksctl: ksd exits now and joins at its next start; restart it if no service manager does\n", stderr);
    json_decref(answer);
    return code;
}

static enum exit_code make_token(struct ksctl *k, const char *argument)
{
    (void)argument;
    const char *role = option_of(k, "--role");
    return post(k, PATH_cluster_token, "", role != NULL ? json_pack("{s:s}", "role", role) : NULL, "", "token", "");
}

static enum exit_code remove_node(struct ksctl *k, const char *argument)
{
    return post(k, PATH_cluster_remove, argument, NULL, "Key server ", "removed", " removed");
}

static enum exit_code transfer(struct ksctl *k, const char *argument)
{
    json_t *body = *argument != '\0' ? json_pack("{s:s}", "node", argument) : NULL;
    return post(k, PATH_cluster_transfer, "", body, "Leader is ", "leader", "");
}

static enum exit_code show_certs(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show(k, PATH_cluster_certs, render_certs);
}

static enum exit_code renew(struct ksctl *k, const char *argument)
{
    return post(k, PATH_cluster_renew, argument, NULL, "Key server ", "renewing",
                " is renewing its certificate");
}

static enum exit_code rotate_ca(struct ksctl *k, const char *argument)
{
    (void)argument;
    return post(k, PATH_cluster_ca_rotate, "", NULL, "CA rotation ", "rotation",
                "; follow it with 'ksctl cluster certs', then give API clients the new CA");
}

static enum exit_code step_down(struct ksctl *k, const char *argument)
{
    (void)argument;
    return post(k, PATH_cluster_step_down, "", NULL, "Primary is ", "primary", "");
}

/* What is no number goes as it is: the server says what it expects. */
static enum exit_code set_priority(struct ksctl *k, const char *argument)
{
    char *end;
    long long number = strtoll(argument, &end, 10);
    bool is_number = *argument >= '0' && *argument <= '9' && *end == '\0';
    json_t *body = is_number ? json_pack("{s:I}", "priority", (json_int_t)number)
                             : json_pack("{s:s}", "priority", argument);
    return post(k, PATH_cluster_priority, k->words[2], body, "Priority of ", "node", " set");
}

static enum exit_code check(struct ksctl *k, const char *argument)
{
    (void)argument;
    return post(k, PATH_cluster_hash, "", NULL,
                "State comparison started; see 'ksctl cluster status' for the result", NULL, "");
}

static enum exit_code backup(struct ksctl *k, const char *argument)
{
    size_t len = 0;
    uint64_t stale_s = 0;
    enum exit_code code = client_save(k->client, PATH_cluster_backup, argument, &len, &stale_s);
    json_t *answer = json_pack("{s:s, s:I, s:I}", "file", argument, "octets", (json_int_t)len, "stale_s",
                               (json_int_t)stale_s);
    if (code == EXIT_DONE && stale_s != 0)
        fprintf(stderr,
                "ksctl: warning: this server has no quorum. Its state was last confirmed %llu s ago, and the "
                "backup omits any later changes, including revocations\n",
                (unsigned long long)stale_s);
    if (code == EXIT_DONE && k->json)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Backup saved to %s (%zu bytes); verify it with ksd --check\n", argument, len);
    json_decref(answer);
    return code;
}

static enum exit_code enrol_token(struct ksctl *k, const char *argument)
{
    return post(k, PATH_enrol_token, k->words[2], json_pack("{s:s}", "member", argument), "", "token", "");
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

static enum exit_code enrol_list(struct ksctl *k, const char *argument)
{
    json_t *answer;
    (void)argument;
    enum exit_code code = fetch_pages(k, PATH_enrolments, "?limit=1000", "", &answer);
    if (code == EXIT_DONE && k->json)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        render_enrolments(k->out, answer);
    json_decref(answer);
    return code;
}

static enum exit_code enrol_revoke(struct ksctl *k, const char *argument)
{
    return post(k, PATH_enrol_revoke, argument, NULL, "Member ", "revoked",
                " can no longer register with its enrolled key");
}

const struct command cluster_commands[] = {
    {"cluster init", found_cluster,
     "Bootstrap a new cluster on this key server\n"
     "Run this once, on the first server only. Add the other servers with \"cluster\n"
     "join\".",
     NULL},
    {"cluster join SERVER TOKEN", join_cluster,
     "Join this key server to an existing cluster\n"
     "SERVER is a key server of that cluster; create TOKEN there with \"cluster\n"
     "token\". A TOKEN of - is read from standard input, which keeps it out of the\n"
     "process list.",
     "cluster join 10.1.11.2 -"},
    {"cluster status", cluster_status, "Show key servers, roles and replication state", NULL},
    {"cluster token [--role ROLE]", make_token,
     "Create a one-time join token for a key server\n"
     "ROLE is voter, witness or standby.",
     "cluster token --role witness"},
    {"cluster remove NODE", remove_node,
     "Remove a key server permanently\n"
     "NODE is a name, an address, or a node ID or its first digits.\n"
     "Refused for the primary, for the Raft leader, and if quorum would be lost.",
     "cluster remove 10.1.12.2"},
    {"cluster transfer", transfer, "Transfer Raft leadership to the primary", NULL},
    {"cluster transfer NODE", transfer, "Transfer Raft leadership to a key server",
     "cluster transfer 10.1.12.2"},
    {"cluster step-down", step_down,
     "Hand the primary role to another key server\n"
     "The reachable server with the next highest priority takes over. The role\n"
     "does not return automatically.",
     NULL},
    {"cluster priority NODE N", set_priority,
     "Set a key server's election priority\n"
     "N is 1 to 255, or 0 to use the value in the server's ksd.conf.",
     "cluster priority 10.1.12.2 100"},
    {"cluster certs", show_certs, "Show the key servers' cluster certificates", NULL},
    {"cluster certs renew NODE", renew, "Renew a key server's cluster certificate",
     "cluster certs renew 10.1.12.2"},
    {"cluster authority rotate", rotate_ca,
     "Replace the cluster CA and its certificates\n"
     "Waits for every key server. API clients then need the new CA certificate.",
     NULL},
    {"cluster backup FILE", backup,
     "Save an encrypted backup of the cluster\n"
     "Requires node.backup_key_file in ksd.conf. Verify the backup with \"ksd\n"
     "--check\" and restore it with \"ksd --restore\".",
     "cluster backup /var/backups/quorate.backup"},
    {"enrol token GROUP ADDRESS", enrol_token,
     "Alternative to \"enrol command\" that prints only the token",
     "enrol token G1 10.1.13.2"},
    {"enrol list", enrol_list, "List enrolled keys and unused enrolment tokens", NULL},
    {"enrol revoke ADDRESS", enrol_revoke,
     "Alternative to \"branch remove\" for an enrolled key\n"
     "Deletes only the enrolled key and token. The member is evicted, unless it has\n"
     "moved to a certificate, and the remaining members receive new keys.",
     "enrol revoke 10.1.13.2"},
    {"reload", reload,
     "Reload this key server's configuration file\n"
     "Waits for the outcome, and fails with the reason if the file is rejected.",
     NULL},
    {"cluster check", check,
     "Compare the state of all key servers\n"
     "The result appears in \"cluster status\".",
     NULL},
};
const size_t cluster_command_count = sizeof(cluster_commands) / sizeof(cluster_commands[0]);
