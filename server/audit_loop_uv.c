/* audit_loop_uv.c - the audit trail of the REST API. What somebody wants changed is committed first and begun behind that, so that nothing
 * happens unrecorded; what became of it follows. Tokens for the API are made here too. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/policy_mail.h"
#include "api/http/reply.h"
#include "base/text/hex.h"
#include "base/text/time_text.h"
#include "cluster/command/level.h"
#include "cluster/policy/policy_act.h"
#include "proto/crypto/prf.h"
#include "server/loop_uv_parts.h"

enum {
    IN_FLIGHT_MAX = 64,    /* queued records proposed at a time */
    DELAY_NOTED_MS = 5000, /* a record committed later than this states when it occurred */
    DELAY_NOTE_MAX = 48,   /* bytes reserved for that note */
    REPORT_MS = 60000,
};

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

static void sanitize(struct audit_record *record)
{
    event_make_printable(record->what);
    event_make_printable(record->text);
}

/* Until a record is committed, time_ms is when it was queued, or 0. */
static void note_delay(struct audit_record *record)
{
    char when[TIME_TEXT_MAX];
    size_t len = strnlen(record->text, AUDIT_TEXT_MAX - DELAY_NOTE_MAX);
    if (record->time_ms != 0 && record->time_ms + DELAY_NOTED_MS < clock_wall_ms(&clock_system))
        snprintf(record->text + len, AUDIT_TEXT_MAX - len, "%s(occurred at %s)", len > 0 ? " " : "",
                 time_text_seconds(record->time_ms, when));
}

/* answer: sealed; empty: none is kept. */
static err_t propose(struct server *server, const struct audit_record *record,
                     const struct operation_mark *mark, struct bytes answer, cluster_done_fn done,
                     void *context)
{
    struct command *command = calloc(1, sizeof(*command)); /* large */
    if (command == NULL)
        return E_NO_MEMORY;
    bool classified = cluster_state(server->cluster)->level >= AUDIT_ARCHIVE_LEVEL;
    struct cmd_audit *audit = classified ? &command->u.audit_classified.audit : &command->u.audit;
    command->type = classified ? CMD_AUDIT_CLASSIFIED : CMD_AUDIT;
    command->time_ms = cluster_now_ms(server->cluster);
    if (classified)
        command->u.audit_classified.is_change = record->is_change;
    audit->record = *record;
    audit->answer = answer;
    sanitize(&audit->record);
    note_delay(&audit->record);
    memcpy(audit->record.node_id, cluster_node_id(server->cluster), NODE_ID_LEN);
    audit->record.revision = policy_revision(cluster_state(server->cluster));
    if (mark != NULL)
        audit->mark = *mark;
    err_t err = server_repeat_mark(server, &audit->mark);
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

/* Any thread. */
static void enqueue(struct server *server, struct audit_record record)
{
    sanitize(&record);
    if (record.time_ms == 0)
        record.time_ms = clock_wall_ms(&clock_system);
    err_t err = server->audit.queue != NULL ? audit_queue_push(server->audit.queue, &record) : E_CANCELED;
    if (err == E_OK)
        return;
    server->audit.omitted++;
    if (record.is_change)
        event(API_AUDIT_LOST, (unsigned long long)record.about, err_text(err));
}

struct submission {
    struct server *server;
    struct audit_record record;
};

static void retry_later(struct server *server, const struct audit_record *record)
{
    server->audit.backing_off = true;
    enqueue(server, *record);
}

static void on_submitted(void *context, const struct apply_result *result)
{
    struct submission *submission = context;
    struct server *server = submission->server;
    server->audit.in_flight--;
    if (result->err != E_OK)
        retry_later(server, &submission->record);
    else if (server->mail_open)
        uv_async_send(&server->mail_wake); /* flushes the next records */
    free(submission);
}

/* Commits the record at least once: after a change of leader, a proposal reported as failed may still commit. */
static void submit(struct server *server, const struct audit_record *record, struct bytes answer)
{
    struct submission *submission = malloc(sizeof(*submission));
    if (submission != NULL) {
        *submission = (struct submission){server, *record};
        server->audit.in_flight++;
        if (propose(server, record, NULL, answer, on_submitted, submission) == E_OK)
            return;
        server->audit.in_flight--;
    }
    free(submission);
    retry_later(server, record);
}

static bool may_have_changed(const struct mail *mail, const struct mail_answer *answer)
{
    const struct reply *reply = answer->reply;
    if (mail->kind == MAIL_PROBE || mail->kind == MAIL_STATE_MARK)
        return false;
    if (answer->err != E_OK) /* these errors can follow a commit */
        return answer->err == E_NO_QUORUM || answer->err == E_TIMEOUT || answer->err == E_CANCELED ||
               answer->err == E_NO_MEMORY;
    if (reply == NULL)
        return true;
    return reply->is_problem ? reply->status >= 500 : !json_is_false(json_object_get(reply->body, "changed"));
}

/* The text of a successful answer may be a token, so only that of a failure is recorded. */
static struct audit_record outcome_of(const struct mail *mail, const struct mail_answer *answer)
{
    const struct reply *reply = answer->reply;
    struct audit_record a = mail->audit;
    bool failed = answer->err != E_OK || (reply != NULL && reply->is_problem);
    a.kind = failed ? AUDIT_FAILED : AUDIT_DONE;
    a.is_change = may_have_changed(mail, answer);
    a.about = a.number;
    a.text[0] = '\0';
    if (answer->err != E_OK)
        snprintf(a.text, sizeof(a.text), "%s%s%s", err_text(answer->err), answer->text[0] != '\0' ? ": " : "",
                 answer->text);
    else if (failed && json_is_string(json_object_get(reply->body, "detail")))
        snprintf(a.text, sizeof(a.text), "%s", json_string_value(json_object_get(reply->body, "detail")));
    return a;
}

/* Appends one change to the text. A full record is submitted, and the list continues in another. */
static void add_change(struct server *server, struct audit_record *a, const char *change)
{
    size_t len = strlen(a->text);
    if (len > 0 && len + strlen(change) + 2 > AUDIT_TEXT_MAX - DELAY_NOTE_MAX) {
        tell(a, a->about);
        submit(server, a, (struct bytes){0});
        len = 0;
    }
    snprintf(a->text + len, sizeof(a->text) - len, "%s%s", len > 0 ? "; " : "", change);
}

static void add_changes(struct server *server, struct audit_record *a, const json_t *body)
{
    const json_t *changes = json_object_get(body, "changes");
    size_t listed = json_array_size(changes),
           count = (size_t)json_integer_value(json_object_get(body, "count"));
    char rest[POLICY_TEXT_MAX];
    for (size_t i = 0; i < listed; i++)
        if (json_is_string(json_array_get(changes, i)))
            add_change(server, a, json_string_value(json_array_get(changes, i)));
    if (changes == NULL || count <= listed)
        return;
    snprintf(rest, sizeof(rest), "and %zu more changes", count - listed);
    add_change(server, a, rest);
}

void server_audit_end(struct server *server, uint64_t id, const struct mail_answer *answer)
{
    size_t at = 0;
    while (at < server->audited_count && server->audited[at].mail.id != id)
        at++;
    if (at == server->audited_count)
        return;
    struct mail mail = server->audited[at].mail;
    struct audit_record a = outcome_of(&mail, answer);
    uint8_t kept[OPERATION_ANSWER_MAX];
    server->audited[at] = server->audited[--server->audited_count];
    size_t len = a.kind == AUDIT_DONE ? server_repeat_keep(server, &mail, answer, kept) : 0;
    if (a.kind == AUDIT_DONE && answer->reply != NULL)
        add_changes(server, &a, answer->reply->body);
    tell(&a, a.about);
    submit(server, &a, (struct bytes){kept, len});
}

/* ---- records written after the fact ---- */

void server_audit_after(struct server *server, const struct mail *mail, const struct mail_answer *answer)
{
    if (mail->audit.what[0] == '\0')
        return;
    struct audit_record record = outcome_of(mail, answer);
    tell(&record, 0);
    enqueue(server, record);
    server_audit_flush(server);
}

void server_audit_post(void *context, const struct audit_record *record, bool excess)
{
    struct server *server = context;
    /* Unauthenticated clients must not cause unlimited disk writes on every key server. */
    if (excess && (record->role == ROLE_NOBODY || !server->audit.has_archive)) {
        server->audit.omitted++;
        return;
    }
    if (record->is_change)
        tell(record, 0);
    enqueue(server, *record);
    uv_async_send(&server->mail_wake);
}

void server_audit_flush(struct server *server)
{
    struct audit_writer *writer = &server->audit;
    struct audit_record record;
    if (server->stopping || server->cluster == NULL)
        return;
    const struct ks_state *state = cluster_state(server->cluster);
    writer->has_archive = state->level >= AUDIT_ARCHIVE_LEVEL;
    if (!cluster_ready(server->cluster) || level_allows(state->build, state->level, CMD_AUDIT) != E_OK)
        return;
    while (!writer->backing_off && writer->in_flight < IN_FLIGHT_MAX &&
           audit_queue_pop(writer->queue, &record))
        submit(server, &record, (struct bytes){0});
}

static void report_losses(struct server *server)
{
    struct audit_writer *writer = &server->audit;
    const struct audit_archive *archive = &cluster_state(server->cluster)->audit.archive;
    struct audit_record summary = {.kind = AUDIT_REFUSED, .what = "(summary)"};
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (now_ms < writer->report_ms || (writer->omitted == 0 && archive->evicted == writer->evicted))
        return;
    writer->report_ms = now_ms + REPORT_MS;
    if (archive->evicted != writer->evicted)
        event(API_AUDIT_FULL, (unsigned)archive->max_mib, (unsigned long long)archive->evicted);
    writer->evicted = archive->evicted;
    unsigned omitted = writer->omitted;
    snprintf(summary.text, sizeof(summary.text), "%u more requests were not recorded individually", omitted);
    if (omitted > 0 && audit_queue_push(writer->queue, &summary) == E_OK)
        writer->omitted -= omitted;
}

static void load_saved(struct server *server)
{
    if (server->audit.loaded)
        return;
    server->audit.loaded = true;
    server->audit.evicted = cluster_state(server->cluster)->audit.archive.evicted;
    err_t err = audit_queue_load(server->audit.queue, server->config->data_dir);
    if (err != E_OK)
        event(API_AUDIT_LOST, 0ULL, err_text(err));
}

void server_audit_tick(struct server *server)
{
    if (server->stopping || server->cluster == NULL)
        return;
    load_saved(server);
    report_losses(server);
    server->audit.backing_off = false;
    server_audit_flush(server);
}

void server_audit_close(struct server *server)
{
    if (server->audit.queue != NULL && server->cluster != NULL) {
        load_saved(server);
        err_t err = audit_queue_save(server->audit.queue, server->config->data_dir);
        if (err != E_OK)
            event(API_AUDIT_LOST, 0ULL, err_text(err));
    }
    audit_queue_free(server->audit.queue);
    server->audit.queue = NULL;
}

err_t server_audit_retention(struct server *server, const struct mail *mail, cluster_done_fn done,
                             void *context)
{
    struct command command = {.type = CMD_AUDIT_RETENTION,
                              .time_ms = cluster_now_ms(server->cluster),
                              .u.audit_retention = {mail->retention.days, mail->retention.max_mib}};
    return cluster_propose(server->cluster, &command, done, context);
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
