/* founding_loop_uv.c - finds the cluster of a server whose data directory is empty: by symmetric bootstrap,
 * by a join token, or by an operator's command. The API answers meanwhile, and members are not served. A
 * server never creates a cluster on its own, because it may have lost its disk while its cluster is still
 * running (docs/design/decisions/0018). */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/handlers/policy_mail.h"
#include "base/conf/saved_text.h"
#include "base/conf/saved_word.h"
#include "base/err_errno.h"
#include "base/tcp_ask.h"
#include "base/text/hex.h"
#include "server/data_owner.h"
#include "server/loop_uv_parts.h"

enum {
    SEEN_WITHIN_MS = 3000
}; /* of its founding, the cluster can be looked at; if not, that is told all the same */

err_t server_join_token(const struct server *server, char out[JOIN_TOKEN_TEXT_MAX])
{
    const char *given = server->options.join_token;
    const char *file = server->config->token_file;
    out[0] = '\0';
    if (given != NULL) {
        struct bytes word = saved_word(bytes_of_text(given));
        if (word.len >= JOIN_TOKEN_TEXT_MAX)
            return E_LIMIT;
        snprintf(out, JOIN_TOKEN_TEXT_MAX, "%.*s", (int)word.len, (const char *)word.data);
        return E_OK;
    }
    int fd = file[0] != '\0' ? open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK) : -1;
    if (fd < 0) /* not there yet, or removed after the join */
        return file[0] == '\0' || errno == ENOENT ? E_OK : err_of_errno(errno);
    err_t err = saved_word_read(fd, out, JOIN_TOKEN_TEXT_MAX);
    close(fd);
    return err == E_MISSING ? E_OK : err;
}

/* A key server replies to a bootstrap query even without the secret. */
static bool answers(const struct endpoint *at)
{
    enum { LIMIT_MS = 1000 };
    uint8_t query[BOOTSTRAP_MESSAGE_LEN], reply[BOOTSTRAP_MESSAGE_LEN];
    size_t len;
    return bootstrap_message_encode(&(struct bootstrap_message){.kind = BOOTSTRAP_QUERY}, NULL, query) == E_OK &&
           tcp_ask(at, BYTES_OF(query), reply, sizeof(reply), &len, LIMIT_MS) == E_OK;
}

/* Blocks, as the join request itself does: this server has no members to serve yet. */
static err_t resolve_join(const struct server *server, const struct host_port *join, struct endpoint *out,
                          char why[MAIL_TEXT_MAX])
{
    struct host_addresses found;
    host_resolve(join->host, server_peer_family(server), &found);
    *out = (struct endpoint){found.list[0], join->port};
    for (size_t i = 1; i < found.count && !answers(out); i++)
        out->addr = found.list[i];
    if (found.count > 0)
        return E_OK;
    snprintf(why, MAIL_TEXT_MAX, "cannot resolve %.100s: %s", join->host, found.error);
    return E_IO;
}

/* With what options and configuration tell. */
static err_t begin_as_told(struct server *server)
{
    char token[JOIN_TOKEN_TEXT_MAX];
    bool joins = server->config->join.host[0] != '\0';
    err_t err = server_join_token(server, token);
    if (err != E_OK) {
        event(JOIN_FAILED, err_text(err));
        return err;
    }
    struct cluster_origin origin = {.found = server->options.found && !joins && server->config->peers.count == 0};
    err = server_cluster_open(server, &origin);
    if (err == E_NO_CLUSTER && joins && token[0] != '\0') {
        char why[MAIL_TEXT_MAX];
        origin.token = token;
        err = resolve_join(server, &server->config->join, &origin.join, why);
        if (err == E_OK)
            err = server_cluster_open(server, &origin);
        else
            event(JOIN_FAILED, why);
    }
    secret_wipe(token, sizeof(token));
    return err;
}

/* ---- an operator's word ---- */

static err_t found(struct server *server, struct mail_answer *out)
{
    char text[HOST_PORT_TEXT_MAX];
    if (server->config->join.host[0] != '\0') {
        snprintf(out->text, sizeof(out->text), "this server is configured to join %.100s (cluster.join)",
                 host_port_format(&server->config->join, text));
        return E_STATE;
    }
    if (server->config->peers.count > 0) {
        snprintf(out->text, sizeof(out->text), "the servers in cluster.peers create their cluster automatically");
        return E_STATE;
    }
    struct cluster_origin origin = {.found = true};
    return server_cluster_open(server, &origin);
}

static err_t join(struct server *server, const struct mail *mail, struct mail_answer *out)
{
    struct cluster_origin origin = {.token = mail->text};
    if (server_bootstrap_has_pledged(server)) {
        snprintf(out->text, sizeof(out->text),
                 "this server is committed to a bootstrap; empty its data directory and restart it to join with a token");
        return E_STATE;
    }
    err_t err = resolve_join(server, &mail->join, &origin.join, out->text);
    return err == E_OK ? server_cluster_open(server, &origin) : err;
}

/* A server that was removed or rolled back exits, and its next process joins under a new ID. */
static bool joins_anew(struct server *server, const struct mail *mail)
{
    struct mail_answer out = {.text = "new"};
    struct cluster_status status;
    struct endpoint at;
    if (server->cluster == NULL || mail->kind != MAIL_JOIN)
        return false;
    cluster_status(server->cluster, &status);
    if (!status.removed && !status.silent)
        return false;
    out.err = resolve_join(server, &mail->join, &at, out.text);
    if (out.err == E_OK && cluster_join_anew(server->cluster, &at, mail->text) != E_OK)
        return false;
    server_audit_after(server, mail, &out);
    mailbox_answer(server->mailbox, mail->id, &out);
    return true;
}

void server_founding_mail(struct server *server, const struct mail *mail)
{
    if (joins_anew(server, mail))
        return;
    struct mail_answer out = {.err = E_NO_CLUSTER};
    bool founds = mail->kind == MAIL_INIT, begins = founds || mail->kind == MAIL_JOIN;
    if (server->cluster != NULL)
        out.err = E_EXISTS;
    else if (begins && (server_awaited_why(server, &server->config->cluster.addr, out.text) ||
                        server_name_awaited(server, out.text)))
        out.err = E_STATE;
    else if (begins)
        out.err = founds ? found(server, &out) : join(server, mail, &out);
    policy_mail_free(mail->policy);
    if (mail->kind == MAIL_JOIN && out.err != E_OK && out.err != E_EXISTS && out.text[0] == '\0')
        snprintf(out.text, sizeof(out.text), "%s", join_why(out.err));
    if (begins)
        server_audit_after(server, mail, &out);
    if (out.err != E_OK) {
        mailbox_answer(server->mailbox, mail->id, &out);
        return;
    }
    hex_text(out.text, cluster_node_id(server->cluster), NODE_ID_LEN);
    if (founds)
        event(CLUSTER_FOUNDED, out.text);
    server->begun = (struct begun_mail){{mail->id, out}, clock_mono_ms(&clock_system) + SEEN_WITHIN_MS};
}

void server_founding_look(struct server *server)
{
    struct begun_mail *begun = &server->begun;
    if (begun->until_ms == 0)
        return;
    server_peers_update(server);
    if (server->peers.node_count == 0 && clock_mono_ms(&clock_system) < begun->until_ms)
        return;
    begun->until_ms = 0;
    mailbox_answer(server->mailbox, begun->mail.id, &begun->mail.answer);
}

/* ---- until then ---- */

static const char *what_to_do(const struct server *server)
{
    return server->config->join.host[0] != '\0'
               ? "waiting for ksctl cluster join SERVER TOKEN or the join token file"
               : "waiting for ksctl cluster join SERVER TOKEN or ksctl cluster init";
}

static bool token_came(struct server *server)
{
    char token[JOIN_TOKEN_TEXT_MAX];
    bool came =
        server->config->join.host[0] != '\0' && server_join_token(server, token) == E_OK && token[0] != '\0';
    secret_wipe(token, sizeof(token));
    return came;
}

static bool word_came(struct server *server, bool second)
{
    return server->cluster != NULL || (second && token_came(server));
}

static err_t wait_for_cluster(struct server *server)
{
    char why[API_REASON_MAX];
    snprintf(why, sizeof(why), "no cluster yet: %s", what_to_do(server));
    event(NO_CLUSTER, what_to_do(server));
    err_t err = server_wait(server, word_came, why);
    return err == E_OK && server->cluster == NULL ? begin_as_told(server) : err;
}

/* Whoever knows the file has named it. */
static uint64_t files_named(void)
{
    return event_count(EV_NODE_KEY_FAILED) + event_count(EV_WAL_DAMAGED) + event_count(EV_JOIN_FAILED) +
           event_count(EV_SOCKET_ERROR);
}

err_t server_cluster_begin(struct server *server)
{
    uint64_t named = files_named();
    err_t err = begin_as_told(server);
    if (err == E_NO_CLUSTER && server->config->peers.count > 0)
        err = server_bootstrap(server);
    if (err == E_NO_CLUSTER)
        err = wait_for_cluster(server);
    const char *dir = server->config->data_dir; /* A reload while waiting replaces the configuration. */
    bool told = err == E_OK || err == E_OLD_BUILD || err == E_CANCELED || files_named() != named;
    if (!told && (err != E_PERMISSION || !data_owner_tell_denied(dir)))
        event(STORAGE_FAILED, dir, err_text(err));
    return err;
}
