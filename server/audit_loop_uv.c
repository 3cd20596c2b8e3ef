/* audit_loop_uv.c - the audit trail of the REST API. What somebody wants changed is committed first and begun behind that, so that nothing
 * happens unrecorded; what became of it follows. Tokens for the API are made here too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/policy_mail.h"
#include "api/http/reply.h"
#include "base/text/hex.h"
#include "base/text/time_text.h"
#include "cluster/policy/policy_act.h"
#include "proto/crypto/prf.h"
#include "server/loop_uv_parts.h"

struct asking {
    struct server *server;
    struct mail mail;
};

static void tell(const struct audit_record *a, uint64_t number)
{
    char text[ADDR_TEXT_MAX];
    event(API_AUDIT, (unsigned long long)number, audit_kind_name(a->kind),
          a->who[0] != '\0' ? a->who : "an unauthenticated client",
          a->from.family != 0 ? addr_format(&a->from, text) : "this machine", a->what,
          a->text[0] != '\0' ? ": " : "", a->text);
}

/* answer: sealed; empty: none is kept. */
static err_t propose(struct server *server, const struct audit_record *record,
                     const struct operation_mark *mark, struct bytes answer, cluster_done_fn done,
                     void *context)
{
    struct command *command = calloc(1, sizeof(*command)); /* large */
    if (command == NULL)
        return E_NO_MEMORY;
    command->type = CMD_AUDIT;
    command->time_ms = cluster_now_ms(server->cluster);
    command->u.audit.record = *record;
    command->u.audit.answer = answer;
    memcpy(command->u.audit.record.node_id, cluster_node_id(server->cluster), NODE_ID_LEN);
    command->u.audit.record.revision = policy_revision(cluster_state(server->cluster));
    if (mark != NULL)
        command->u.audit.mark = *mark;
    err_t err = server_repeat_mark(server, &command->u.audit.mark);
    if (err == E_OK)
        err = cluster_propose(server->cluster, command, done, context);
    free(command);
    return err;
}

static void on_asked(void *context, const struct apply_result *result)
{
    struct asking *asking = context;
    struct server *server = asking->server;
    struct mail *mail = &asking->mail;
    if (server->mailbox == NULL) {
        policy_mail_free(mail->policy);
    } else if (result->err == E_OK) {
        mail->audit.number = result->revision;
        tell(&mail->audit, mail->audit.number);
        server_mail_take(server, mail);
    } else if (result->err == E_DUPLICATE || result->err == E_UNEXPECTED) {
        server_repeat(server, mail, result->err, result->revision);
    } else {
        mail->tried = true;
        if (!server_mail_again(server, mail, result->err)) {
            policy_mail_free(mail->policy);
            mail->policy = NULL;
            server_mail_refuse(server, mail, result->err);
        }
    }
    free(asking);
}

/* What it is now, where the answer tells only what it becomes. */
static void add_before(const struct server *server, struct mail *mail)
{
    const struct ks_state *state = cluster_state(server->cluster);
    size_t len = strlen(mail->audit.text);
    if (mail->kind != MAIL_PRIORITY)
        return;
    for (size_t i = 0; i < state->node_count; i++) {
        char id[2 * NODE_ID_LEN + 1];
        if (strcmp(hex_text(id, state->nodes[i].id, NODE_ID_LEN), mail->group) == 0)
            snprintf(mail->audit.text + len, sizeof(mail->audit.text) - len, "%sbefore: %u",
                     len > 0 ? "; " : "", state->nodes[i].priority);
    }
}

bool server_audit_begin(struct server *server, struct mail *mail)
{
    if (mail->audit.what[0] == '\0' || mail->audit.number != 0)
        return false;
    struct asking *asking = malloc(sizeof(*asking));
    err_t err = E_NO_MEMORY;
    add_before(server, mail);
    if (asking != NULL) {
        *asking = (struct asking){server, *mail};
        err = propose(server, &mail->audit, &mail->mark, (struct bytes){0}, on_asked, asking);
    }
    if (err == E_OK)
        return true;
    free(asking);
    if (err == E_UNSUPPORTED) { /* a cluster of before has no trail: the log alone tells */
        tell(&mail->audit, 0);
        return false;
    }
    policy_mail_free(mail->policy);
    mail->policy = NULL;
    server_mail_refuse(server, mail, err);
    return true;
}

/* ---- what became of it ---- */

void server_audit_note(struct server *server, const struct mail *mail)
{
    if (mail->audit.number == 0 || server->audited_count == MAILBOX_MAX)
        return;
    struct audited *audited = &server->audited[server->audited_count++];
    audited->mail = *mail;
    audited->mail.policy = NULL;
}

struct ending {
    struct server *server;
    uint64_t about;
};

static void on_ended(void *context, const struct apply_result *result)
{
    struct ending *ending = context;
    if (result->err != E_OK)
        event(API_AUDIT_LOST, (unsigned long long)ending->about, err_text(result->err));
    free(ending);
}

/* The first of them, as many as have room. */
static void add_changes(struct audit_record *a, const json_t *changes)
{
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const char *text = json_string_value(json_array_get(changes, i));
        size_t len = strlen(a->text);
        if (text == NULL || len + strlen(text) + 3 > sizeof(a->text))
            break;
        snprintf(a->text + len, sizeof(a->text) - len, "%s%s", len > 0 ? "; " : "", text);
    }
}

/* The answer's own text may be a token, so it is told of refusals alone. */
static void say_result(struct audit_record *a, const struct mail_answer *answer)
{
    const struct reply *reply = answer->reply;
    bool failed = answer->err != E_OK || (reply != NULL && reply->is_problem);
    a->kind = failed ? AUDIT_FAILED : AUDIT_DONE;
    a->text[0] = '\0';
    if (answer->err != E_OK)
        snprintf(a->text, sizeof(a->text), "%s%s%s", err_text(answer->err),
                 answer->text[0] != '\0' ? ": " : "", answer->text);
    else if (failed && json_is_string(json_object_get(reply->body, "detail")))
        snprintf(a->text, sizeof(a->text), "%s", json_string_value(json_object_get(reply->body, "detail")));
    else if (reply != NULL)
        add_changes(a, json_object_get(reply->body, "changes"));
}

void server_audit_end(struct server *server, uint64_t id, const struct mail_answer *answer)
{
    size_t at = 0;
    while (at < server->audited_count && server->audited[at].mail.id != id)
        at++;
    if (at == server->audited_count)
        return;
    struct mail mail = server->audited[at].mail;
    struct audit_record a = mail.audit;
    uint8_t kept[OPERATION_ANSWER_MAX];
    server->audited[at] = server->audited[--server->audited_count];
    a.about = a.number;
    say_result(&a, answer);
    struct ending *ending = malloc(sizeof(*ending));
    err_t err = ending != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK) {
        *ending = (struct ending){server, a.about};
        size_t len = a.kind == AUDIT_DONE ? server_repeat_keep(server, &mail, answer, kept) : 0;
        err = propose(server, &a, NULL, (struct bytes){kept, len}, on_ended, ending);
    }
    tell(&a, a.about);
    if (err == E_OK)
        return;
    free(ending);
    event(API_AUDIT_LOST, (unsigned long long)a.about, err_text(err));
}

/* ---- what is recorded when it is over ---- */

void server_audit_after(struct server *server, const struct mail *mail, const struct mail_answer *answer)
{
    struct audit_record record = mail->audit;
    if (record.what[0] == '\0')
        return;
    say_result(&record, answer);
    tell(&record, 0);
    if (server->late_count < LATE_MAX)
        server->late[server->late_count++] = record;
    else
        event(API_AUDIT_LOST, 0ULL, "too many concurrent requests");
    server_audit_late(server);
}

static void on_late(void *context, const struct apply_result *result)
{
    (void)context;
    if (result->err != E_OK)
        event(API_AUDIT_LOST, 0ULL, err_text(result->err));
}

void server_audit_late(struct server *server)
{
    size_t told = 0;
    if (server->late_count == 0 || server->cluster == NULL || !cluster_ready(server->cluster))
        return;
    while (told < server->late_count &&
           propose(server, &server->late[told], NULL, (struct bytes){0}, on_late, NULL) == E_OK)
        told++; /* not at once in a new cluster: it does not know yet that all its builds can read it */
    server->late_count -= told;
    memmove(server->late, &server->late[told], server->late_count * sizeof(server->late[0]));
}

static void on_refused(void *context, const struct apply_result *result)
{
    (void)context, (void)result; /* the log has it */
}

void server_audit_told(struct server *server, const struct mail *mail)
{
    if (server->cluster != NULL && cluster_ready(server->cluster) &&
        propose(server, &mail->audit, NULL, (struct bytes){0}, on_refused, NULL) != E_OK)
        on_refused(NULL, NULL);
    mailbox_answer(server->mailbox, mail->id, &(struct mail_answer){0});
}

/* ---- tokens ---- */

err_t server_token_make(struct server *server, const struct mail *mail, char out[MAIL_TEXT_MAX],
                        cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_ACCESS_TOKEN_SET, .time_ms = cluster_now_ms(server->cluster)};
    struct access_token *token = &command.u.access_token_set.token;
    uint8_t drawn[32];
    char digits[2 * sizeof(drawn) + 1];
    err_t err = rng_fill(&rng_system, drawn, sizeof(drawn));
    snprintf(out, MAIL_TEXT_MAX, "ksd_%s", hex_text(digits, drawn, sizeof(drawn)));
    struct bytes text = bytes_of_text(out);
    token->role = (enum access_role)mail->number;
    token->expires_ms = command.time_ms + mail->life_ms;
    snprintf(token->name, sizeof(token->name), "%.*s", (int)sizeof(token->name) - 1, mail->text);
    memcpy(token->by, mail->audit.who, sizeof(token->by));
    if (err == E_OK)
        err = hash_parts(HASH_SHA256, &text, 1, token->hash);
    if (err == E_OK)
        err = cluster_propose(server->cluster, &command, done, context);
    secret_wipe(drawn, sizeof(drawn));
    secret_wipe(digits, sizeof(digits));
    return err;
}

err_t server_token_drop(struct server *server, const struct mail *mail, cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_ACCESS_TOKEN_DROP, .time_ms = cluster_now_ms(server->cluster)};
    char *name = command.u.access_token_drop.name;
    snprintf(name, ACCESS_NAME_MAX, "%.*s", ACCESS_NAME_MAX - 1, mail->text);
    return cluster_propose(server->cluster, &command, done, context);
}

void server_token_tell(const struct mail *mail, uint64_t expires_ms)
{
    char until[TIME_TEXT_MAX];
    if (mail->kind == MAIL_ACCESS_MAKE)
        event(API_TOKEN_MADE, mail->text, mail->audit.who, access_role_name((enum access_role)mail->number),
              time_text_seconds(expires_ms, until));
    if (mail->kind == MAIL_ACCESS_DROP)
        event(API_TOKEN_REVOKED, mail->text, mail->audit.who);
}
