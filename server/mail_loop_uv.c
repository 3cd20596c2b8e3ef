/* mail_loop_uv.c - what the REST API asks of the loop: requests out of its mailbox, to the core or the
 * cluster, and the answers back. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/policy_mail.h"
#include "base/text/hex.h"
#include "cluster/apply/ks_admit.h"
#include "cluster/keys/ks_keys.h"
#include "server/loop_uv_parts.h"
#include "server/policy/operation_told.h"
#include "server/policy/policy_request.h"
#include "server/policy/upstream_request.h"
#include "server/policy/upstream_told.h"
#include "server/refusal.h"

struct asked {
    struct server *server;
    uint64_t id;
    struct mail mail; /* MAIL_REKEY */
};

static bool hold(struct server *server, const struct mail *mail)
{
    if (server->held_count == MAILBOX_MAX || clock_mono_ms(&clock_system) >= mail->until_ms)
        return false;
    server->held[server->held_count++] = *mail;
    return true;
}

/* The leader changed, and what it had not committed may be lost. A command that may happen twice is asked again. */
bool server_mail_again(struct server *server, const struct mail *mail, err_t err)
{
    if (err != E_NO_QUORUM || server->stopping || !hold(server, mail))
        return false;
    server->mail_due = true;
    return true;
}

/* What was applied in this turn can be read when the turn is over: answers wait for that. */
static void give(struct server *server, uint64_t id, const struct mail_answer *answer)
{
    server_audit_end(server, id, answer);
    if (server->given_count == MAILBOX_MAX)
        server_mail_send(server);
    server->given[server->given_count++] = (struct given_mail){id, *answer};
}

void server_mail_give(struct server *server, struct mail *mail, const struct mail_answer *answer)
{
    policy_mail_free(mail->policy);
    mail->policy = NULL;
    give(server, mail->id, answer);
}

void server_mail_send(struct server *server)
{
    for (size_t i = 0; i < server->given_count; i++)
        mailbox_answer(server->mailbox, server->given[i].id, &server->given[i].answer);
    secret_wipe(server->given, server->given_count * sizeof(server->given[0])); /* tokens */
    server->given_count = 0;
}

static void answer(struct server *server, const struct mail *mail, err_t err, uint32_t seq)
{
    struct cluster_status status = {0};
    cluster_status(server->cluster, &status);
    struct mail_answer out = {.err = err, .seq = seq, .index = status.applied_index};
    refusal_text(server->cluster, server->core, mail, err, out.text);
    give(server, mail->id, &out);
}

void server_mail_refuse(struct server *server, const struct mail *mail, err_t err)
{
    answer(server, mail, err, 0);
}

static void on_rekey(void *context, err_t err, uint32_t seq)
{
    struct asked *asked = context;
    if (asked->server->mailbox != NULL)
        answer(asked->server, &asked->mail, err, seq);
    free(asked);
}

static void on_keys(void *context, err_t err, const struct core_keys *keys)
{
    struct asked *asked = context;
    struct cluster_status status = {0};
    struct mail_answer out = {.err = err,
                              .seq = keys->seq,
                              .operation = asked->mail.audit.number,
                              .keys = {keys->in_use_ms, keys->old_end_ms, keys->joined, keys->members}};
    if (asked->server->mailbox != NULL && !server_mail_again(asked->server, &asked->mail, err)) {
        cluster_status(asked->server->cluster, &status);
        out.index = status.applied_index;
        if (err == E_OK && keys->joined)
            refusal_keys_wait(asked->server->core, asked->mail.group, out.text);
        else
            refusal_text(asked->server->cluster, asked->server->core, &asked->mail, err, out.text);
        give(asked->server, asked->id, &out);
    }
    free(asked);
}

/* Below level 2 the primary makes a key at once, or says why not, and cannot do more. */
static err_t ask_keys(struct server *server, const struct mail *mail, struct asked *asked)
{
    struct core_wish wish = {(enum key_wish)mail->number, mail->audit.number, mail->seen_seq};
    err_t err = core_ask_keys(server->core, mail->group, &wish, on_keys, asked);
    if (err == E_UNSUPPORTED && mail->number == WISH_REKEY && mail->seen_seq == 0)
        err = core_rekey(server->core, mail->group, on_rekey, asked);
    return err;
}

/* A proposal of an operator, with what is to be told when it is committed. */
struct proposed {
    struct server *server;
    uint64_t id;
    enum mailbox_kind kind;
    struct mail mail; /* of members */
    uint32_t others;  /* MAIL_MEMBER_REMOVE */
    char text[MAIL_TEXT_MAX];
};

static void on_proposed(void *context, const struct apply_result *result)
{
    struct proposed *p = context;
    struct cluster_status status = {0};
    bool repeatable = p->kind == MAIL_MEMBER_REMOVE || p->kind == MAIL_MEMBER_ADMIT;
    if (repeatable && p->server->mailbox != NULL && server_mail_again(p->server, &p->mail, result->err)) {
        free(p);
        return;
    }
    cluster_status(p->server->cluster, &status);
    const struct cluster_record *cluster = &cluster_state(p->server->cluster)->cluster;
    struct mail_answer out = {.err = result->err, .index = status.applied_index, .seq = cluster->coop_epoch};
    memcpy(out.text, p->text, sizeof(out.text));
    if (p->kind == MAIL_STEP_DOWN)
        hex_text(out.text, cluster->primary_id, NODE_ID_LEN);
    if (p->kind == MAIL_TRANSFER)
        snprintf(out.text, sizeof(out.text), "%016llx", (unsigned long long)status.leader);
    if (p->kind == MAIL_MEMBER_REMOVE)
        out.seq = p->others;
    uint64_t expires_ms = cluster_now_ms(p->server->cluster) + p->mail.life_ms;
    if (p->kind == MAIL_ACCESS_MAKE)
        out.seq = (uint32_t)(expires_ms / 1000);
    if (result->err == E_OK)
        server_token_tell(&p->mail, expires_ms);
    if (result->err != E_OK) /* without the token that is not committed */
        refusal_text(p->server->cluster, p->server->core, &p->mail, result->err, out.text);
    if (p->server->mailbox != NULL)
        give(p->server, p->id, &out);
    secret_wipe(p, sizeof(*p));
    free(p);
}

/* The answer says who else has the key of the one that is put out: its holder could come back as any of them. */
static err_t member_command(struct server *server, const struct mail *mail, struct proposed *p)
{
    const struct ks_state *state = cluster_state(server->cluster);
    const struct ks_group *group = ks_state_group_by_name(state, mail->group);
    struct command command = {.time_ms = cluster_now_ms(server->cluster)};
    struct prefix range;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (mail->kind == MAIL_MEMBER_ADMIT) {
        command.type = CMD_MEMBER_READMITTED;
        command.u.member_readmitted = (struct cmd_member_readmitted){group->record.id, mail->identity};
        return cluster_propose(server->cluster, &command, on_proposed, p);
    }
    const struct ks_member *member = ks_group_member(group, &mail->identity);
    if (member != NULL && member->record.proof != PROOF_CERT) {
        p->others = (uint32_t)ks_key_sharers(state, group, &member->record.endpoint.addr, &range);
        if (range.addr.family != 0)
            prefix_format(&range, p->text);
    }
    command.type = CMD_MEMBER_BARRED;
    command.u.member_barred = (struct cmd_member_barred){group->record.id, mail->identity, ""};
    snprintf(command.u.member_barred.by, BARRED_BY_MAX, "%.*s", BARRED_BY_MAX - 1, mail->text);
    return cluster_propose(server->cluster, &command, on_proposed, p);
}

static err_t ask_cluster(struct server *server, const struct mail *mail, const uint8_t *id,
                         struct proposed *p)
{
    switch (mail->kind) {
    case MAIL_JOIN_TOKEN:
        return cluster_token_make(server->cluster, (enum join_role)mail->number, p->text, on_proposed, p);
    case MAIL_ENROL_TOKEN:
        return cluster_enrol_token(server->cluster, mail->group, &mail->member, p->text, on_proposed, p);
    case MAIL_ENROL_REVOKE:
        return cluster_enrol_revoke(server->cluster, &mail->member, on_proposed, p);
    case MAIL_NODE_REMOVE:
        return cluster_node_remove(server->cluster, id, on_proposed, p);
    case MAIL_TRANSFER:
        return cluster_transfer(server->cluster, mail->group[0] != '\0' ? id : NULL, on_proposed, p);
    case MAIL_STEP_DOWN:
        return cluster_step_down(server->cluster, on_proposed, p);
    case MAIL_PRIORITY:
        return cluster_priority(server->cluster, id, (uint8_t)mail->number, on_proposed, p);
    case MAIL_MEMBER_REMOVE:
    case MAIL_MEMBER_ADMIT:
        return member_command(server, mail, p);
    case MAIL_STATE_MARK:
        return cluster_mark(server->cluster, on_proposed, p);
    case MAIL_ACCESS_MAKE:
        return server_token_make(server, mail, p->text, on_proposed, p);
    case MAIL_AUDIT_RETENTION:
        return server_audit_retention(server, mail, on_proposed, p);
    case MAIL_ACCESS_DROP:
        return server_token_drop(server, mail, on_proposed, p);
    default:
        return E_UNSUPPORTED;
    }
}

static void take_cluster(struct server *server, const struct mail *mail)
{
    struct proposed *p = calloc(1, sizeof(*p));
    uint8_t id[NODE_ID_LEN] = {0};
    err_t err = p == NULL ? E_NO_MEMORY : E_OK;
    if (p != NULL)
        *p = (struct proposed){.server = server, .id = mail->id, .kind = mail->kind, .mail = *mail};
    bool group =
        mail->kind == MAIL_ENROL_TOKEN || mail->kind == MAIL_MEMBER_REMOVE || mail->kind == MAIL_MEMBER_ADMIT;
    bool named = mail->group[0] != '\0' && !group;
    for (size_t i = 0; i < 2 * NODE_ID_LEN && named; i++) {
        char c = mail->group[i];
        id[i / 2] = (uint8_t)(id[i / 2] << 4 | (c <= '9' ? c - '0' : c - 'a' + 10));
    }
    if (err == E_OK && mail->kind == MAIL_CERT_RENEW) {
        free(p); /* nothing is waited for: the server's row tells when it is done */
        answer(server, mail, cluster_cert_renew(server->cluster, id), 0);
        return;
    }
    if (err == E_OK)
        err = ask_cluster(server, mail, id, p);
    if (err == E_OK)
        return;
    free(p);
    answer(server, mail, err, 0);
}

static void on_backup(void *context, err_t err, uint64_t index, uint8_t *file, size_t len)
{
    struct asked *asked = context;
    struct mail_answer out = {.err = err, .index = index, .octets = file, .octets_len = len};
    if (asked->server->mailbox != NULL)
        refusal_text(asked->server->cluster, asked->server->core, &asked->mail, err, out.text);
    if (asked->server->mailbox != NULL)
        give(asked->server, asked->id, &out);
    else
        free(file);
    free(asked);
}

static void take_backup(struct server *server, const struct mail *mail)
{
    struct asked *asked = malloc(sizeof(*asked));
    err_t err = asked == NULL ? E_NO_MEMORY : E_OK;
    if (asked != NULL) {
        *asked = (struct asked){server, mail->id, *mail};
        err = cluster_backup(server->cluster, server->config->backup_key_file, on_backup, asked);
    }
    if (err == E_OK)
        return;
    free(asked);
    answer(server, mail, err, 0);
}

static void take_isakmp_sas(struct server *server, const struct mail *mail)
{
    struct isakmp_row *rows = NULL;
    size_t count = 0, all = core_sa_count(server->core) + core_half_open(server->core);
    struct mail_answer out = {.seq = (uint32_t)all};
    out.err = core_isakmp_sas(server->core, &mail->member, mail->number, &rows, &count);
    out.octets = (uint8_t *)rows;
    out.octets_len = count * sizeof(*rows);
    give(server, mail->id, &out);
}

static void take_push_look(struct server *server, const struct mail *mail)
{
    struct mail_answer out = {0};
    char *text;
    out.err = core_push_look(server->core, mail->group, &text, &out.octets_len, &out.seq);
    out.octets = (uint8_t *)text;
    give(server, mail->id, &out);
}

static void take_operation(struct server *server, struct mail *mail)
{
    struct reply *reply = calloc(1, sizeof(*reply));
    if (reply != NULL)
        operation_told(reply, server->core, cluster_state(server->cluster), mail->about,
                       cluster_now_ms(server->cluster));
    server_mail_give(server, mail,
                     &(struct mail_answer){.err = reply != NULL ? E_OK : E_NO_MEMORY, .reply = reply});
}

static void on_policy(void *context, struct reply *reply)
{
    struct asked *asked = context;
    struct mail_answer out = {.err = reply != NULL ? E_OK : E_NO_MEMORY, .reply = reply};
    if (asked->server->mailbox != NULL)
        give(asked->server, asked->id, &out);
    else
        reply_free(reply);
    free(asked);
}

static void take_policy(struct server *server, const struct mail *mail)
{
    struct asked *asked = malloc(sizeof(*asked));
    if (asked == NULL) {
        policy_mail_free(mail->policy);
        answer(server, mail, E_NO_MEMORY, 0);
        return;
    }
    *asked = (struct asked){server, mail->id, *mail};
    policy_request(server->core, cluster_store(server->cluster), mail->policy, on_policy, asked);
}

static void on_probe(void *context, const struct registration *reg)
{
    struct asked *asked = context;
    const struct ks_group *group =
        ks_state_group_by_name(cluster_state(asked->server->cluster), asked->mail.group);
    struct reply *reply = asked->server->mailbox != NULL ? calloc(1, sizeof(*reply)) : NULL;
    struct mail_answer out = {.err = reply != NULL ? E_OK : E_NO_MEMORY, .reply = reply};
    if (reply != NULL && group != NULL)
        upstream_told(reply, &group->record.config, reg);
    else if (reply != NULL)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", asked->mail.group);
    if (asked->server->mailbox != NULL) {
        server_audit_after(asked->server, &asked->mail, &out);
        give(asked->server, asked->id, &out);
    }
    free(asked);
}

static void take_probe(struct server *server, const struct mail *mail)
{
    struct asked *asked = malloc(sizeof(*asked));
    err_t err = E_NO_MEMORY;
    if (asked != NULL) {
        *asked = (struct asked){server, mail->id, *mail};
        err = core_probe(server->core, &mail->server, &mail->identity, on_probe, asked);
    }
    if (err == E_OK)
        return;
    server_audit_after(server, mail, &(struct mail_answer){.err = err});
    free(asked);
    answer(server, mail, err, 0);
}

static void take_upstream(struct server *server, const struct mail *mail)
{
    struct asked *asked = malloc(sizeof(*asked));
    if (asked == NULL) {
        answer(server, mail, E_NO_MEMORY, 0);
        return;
    }
    *asked = (struct asked){server, mail->id, *mail};
    upstream_request(server->core, cluster_state(server->cluster), mail, on_policy, asked);
}

static bool needs_quorum(const struct mail *mail)
{
    if (mail->kind == MAIL_POLICY)
        return mail->policy->verb >= POLICY_PUT && !mail->policy->dry_run;
    if (mail->kind == MAIL_UPSTREAM)
        return mail->number != UPSTREAM_LOOK && mail->number != UPSTREAM_MEMBERS;
    return mail->kind != MAIL_ISAKMP_SAS && mail->kind != MAIL_PUSH_LOOK && mail->kind != MAIL_OPERATION &&
           mail->kind != MAIL_PROBE;
}

void server_mail_take(struct server *server, struct mail *mail)
{
    if (needs_quorum(mail) && server_audit_begin(server, mail))
        return;
    server_audit_note(server, mail);
    if (mail->kind == MAIL_UPSTREAM) {
        take_upstream(server, mail);
        return;
    }
    if (mail->kind == MAIL_PROBE) {
        take_probe(server, mail);
        return;
    }
    if (mail->kind == MAIL_POLICY) {
        take_policy(server, mail);
        return;
    }
    if (mail->kind == MAIL_ISAKMP_SAS) {
        take_isakmp_sas(server, mail);
        return;
    }
    if (mail->kind == MAIL_PUSH_LOOK) {
        take_push_look(server, mail);
        return;
    }
    if (mail->kind == MAIL_OPERATION) {
        take_operation(server, mail);
        return;
    }
    if (mail->kind == MAIL_BACKUP) {
        take_backup(server, mail);
        return;
    }
    if (mail->kind != MAIL_REKEY && mail->kind != MAIL_SIGNING_ROTATE) {
        take_cluster(server, mail);
        return;
    }
    struct asked *asked = malloc(sizeof(*asked));
    err_t err = E_NO_MEMORY;
    if (asked != NULL)
        *asked = (struct asked){server, mail->id, *mail};
    if (asked != NULL && mail->kind == MAIL_REKEY)
        err = ask_keys(server, mail, asked);
    else if (asked != NULL)
        err = core_signing_rotate(server->core, on_rekey, asked);
    if (err != E_OK) {
        free(asked);
        answer(server, mail, err, 0);
    }
}

/* ---- without a quorum ---- */

void server_mail_look(struct server *server)
{
    uint64_t now_ms = clock_mono_ms(&clock_system);
    for (size_t left = server->held_count; left > 0 && !server->stopping; left--) {
        struct mail mail = server->held[0];
        server->held_count--;
        memmove(&server->held[0], &server->held[1], server->held_count * sizeof(mail));
        if (cluster_ready(server->cluster) || now_ms >= mail.until_ms || !hold(server, &mail))
            server_mail_take(server, &mail);
    }
}

/* Whoever asked has been answered. */
void server_mail_drop(struct server *server)
{
    for (size_t i = 0; i < server->held_count; i++)
        if (server->held[i].kind == MAIL_POLICY)
            policy_mail_free(server->held[i].policy);
    server->held_count = 0;
}

static void on_mail(uv_async_t *async)
{
    struct server *server = async->data;
    struct mail mail;
    server_audit_flush(server);
    while (!server->stopping && mailbox_take(server->mailbox, &mail)) {
        mail.until_ms = clock_mono_ms(&clock_system) + QUORUM_AWAITED_MS;
        if (server->cluster == NULL || mail.kind == MAIL_INIT || mail.kind == MAIL_JOIN)
            server_founding_mail(server, &mail);
        else if (cluster_ready(server->cluster) || !needs_quorum(&mail) || !hold(server, &mail))
            server_mail_take(server, &mail);
    }
}

/* HTTP thread. */
static void wake(void *context)
{
    uv_async_send(&((struct server *)context)->mail_wake);
}

err_t server_api_bind(struct server *server)
{
    if (uv_async_init(&server->loop, &server->mail_wake, on_mail) != 0)
        return E_IO;
    server->mail_wake.data = server;
    server->mail_open = true;
    err_t err = audit_queue_open(&server->audit.queue);
    return err == E_OK ? mailbox_open(&server->mailbox, wake, server) : err;
}
