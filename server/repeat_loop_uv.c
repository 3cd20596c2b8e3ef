/* repeat_loop_uv.c - requests that come again: who lost the answer to one with an Idempotency-Key gets the same one, from any key server,
 * and nothing happens twice. What was answered is kept sealed, as it may be a token. */
#include <stdlib.h>
#include <string.h>

#include "api/route.h"
#include "proto/crypto/prf.h"
#include "server/loop_uv_parts.h"

static struct bytes context_of(const struct server *server, const struct operation_mark *mark,
                               uint8_t out[WRAP_CONTEXT_MAX])
{
    return wrap_context(cluster_state(server->cluster), 0, WRAP_ANSWER, BYTES_OF(mark->key), out);
}

/* Nobody without the cluster's key can try what was in a body: a pre-shared key may have been. */
err_t server_repeat_mark(const struct server *server, struct operation_mark *mark)
{
    struct bytes parts[] = {BYTES_OF(mark->key), BYTES_OF(mark->request)};
    uint8_t out[HASH_LEN_MAX];
    if (!operation_mark_is_set(mark))
        return E_OK;
    err_t err = prf_parts(HASH_SHA256, secret_view(&cluster_wrap_key(server->cluster)->key), parts,
                          ARRAY_LEN(parts), out);
    if (err == E_OK)
        memcpy(mark->request, out, OPERATION_MARK_LEN);
    return err;
}

static char *text_of(const struct mail *mail, const struct mail_answer *answer)
{
    struct reply made = {.mail = *mail}, *reply = answer->reply;
    if (reply == NULL) {
        route_answered(&made, answer);
        reply = &made;
    }
    json_t *all = json_pack("{s:i, s:I, s:O}", "status", (int)reply->status, "index",
                            (json_int_t)(reply->has_index ? reply->applied_index : 0), "body", reply->body);
    char *text = json_dumps(all, JSON_COMPACT);
    json_decref(all);
    reply_close(&made);
    return text;
}

size_t server_repeat_keep(const struct server *server, const struct mail *mail,
                          const struct mail_answer *answer, uint8_t out[OPERATION_ANSWER_MAX])
{
    uint8_t context[WRAP_CONTEXT_MAX];
    size_t len = 0;
    if (!operation_mark_is_set(&mail->mark) || answer->octets != NULL)
        return 0;
    char *text = text_of(mail, answer);
    if (text == NULL)
        return 0;
    struct bytes plain = bytes_of_text(text);
    if (plain.len + KEYWRAP_OVERHEAD > OPERATION_ANSWER_MAX ||
        keywrap_seal_bytes(cluster_wrap_key(server->cluster), &rng_system,
                           context_of(server, &mail->mark, context), plain, out, &len) != E_OK)
        len = 0; /* longer ones are those of the policy, whose acts know themselves */
    secret_wipe(text, plain.len);
    free(text);
    return len;
}

static void answer_again(const struct server *server, const struct operation *o, struct reply *reply)
{
    uint8_t context[WRAP_CONTEXT_MAX], text[OPERATION_ANSWER_MAX];
    size_t len = 0;
    err_t err = keywrap_open_bytes(cluster_wrap_key(server->cluster), context_of(server, &o->mark, context),
                                   (struct bytes){o->answer, o->answer_len}, text, &len);
    json_t *all = err == E_OK ? json_loadb((const char *)text, len, 0, NULL) : NULL;
    secret_wipe(text, sizeof(text));
    if (all == NULL) {
        reply_error(reply, err != E_OK ? err : E_NO_MEMORY, "Reading the stored response");
        return;
    }
    reply_json(reply, (unsigned)json_integer_value(json_object_get(all, "status")),
               json_incref(json_object_get(all, "body")));
    reply->applied_index = (uint64_t)json_integer_value(json_object_get(all, "index"));
    reply->has_index = reply->applied_index != 0;
    reply->operation = (uint64_t)json_integer_value(json_object_get(reply->body, "operation"));
    json_decref(all);
}

/* The server that was asked ended before it could answer, or has not yet. */
static struct mail_answer answer_late(const struct operation *o, struct reply *reply)
{
    if (o != NULL && o->group_id != 0) {
        reply_free(reply);
        return (struct mail_answer){
            .seq = o->seq,
            .operation = o->number,
            .keys = {.in_use_ms = o->in_use_ms, .joined = o->seq == 0, .members = o->members}};
    }
    reply_problem(reply, PROBLEM_OUTCOME_UNKNOWN,
                  "An earlier request with this Idempotency-Key has no result yet; see 'ksctl audit'");
    reply->retry_after_s = 1;
    return (struct mail_answer){.reply = reply};
}

void server_repeat(struct server *server, struct mail *mail, err_t err, uint64_t number)
{
    const struct operation *o = ks_state_operation(cluster_state(server->cluster), number);
    bool kept = o != NULL && o->answer_len != 0, wished = o != NULL && o->group_id != 0;
    /* An act happens once, and its answer is made again. And what was recorded here, behind a leader's back, is still to be done. */
    if (err == E_DUPLICATE && !kept && (mail->kind == MAIL_POLICY || (mail->tried && !wished))) {
        mail->audit.number = number;
        server_mail_take(server, mail);
        return;
    }
    struct reply *reply = calloc(1, sizeof(*reply));
    struct mail_answer answer = {.err = reply != NULL ? E_OK : E_NO_MEMORY, .reply = reply};
    if (reply != NULL && err == E_UNEXPECTED)
        reply_problem(reply, PROBLEM_KEY_REUSED,
                      "Generate a new key for each request and reuse it only for retries");
    else if (reply != NULL && kept)
        answer_again(server, o, reply);
    else if (reply != NULL)
        answer = answer_late(o, reply);
    server_mail_give(server, mail, &answer);
}
