#include "server/rest/idempotency.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/cluster_replication.h"
#include "cluster/state/ks_operation.h"
#include "proto/crypto/prf.h"

static struct bytes context_of(const struct cluster *cluster, const struct operation_mark *mark,
                               uint8_t out[WRAP_CONTEXT_MAX])
{
    return ks_state_wrap_context(cluster_state(cluster), 0, WRAP_ANSWER, BYTES_OF(mark->key), out);
}

err_t idempotency_blind(const struct cluster *cluster, struct operation_mark *mark)
{
    struct bytes parts[] = {BYTES_OF(mark->key), BYTES_OF(mark->request)};
    uint8_t out[HASH_LEN_MAX];
    if (!operation_mark_is_set(mark))
        return E_OK;
    err_t err =
        prf_parts(HASH_SHA256, secret_view(&cluster_wrap_key(cluster)->key), parts, ARRAY_LEN(parts), out);
    if (err == E_OK)
        memcpy(mark->request, out, OPERATION_MARK_LEN);
    return err;
}

/* Stops the encoder once the writer is full. */
static int append(const char *text, size_t len, void *writer)
{
    write_bytes(writer, (struct bytes){(const uint8_t *)text, len});
    return writer_end(writer) == E_OK ? 0 : -1;
}

size_t idempotency_seal(const struct op *op, uint8_t out[OPERATION_ANSWER_MAX])
{
    const struct cluster *cluster = op->cluster;
    const struct reply *reply = &op->reply;
    uint8_t context[WRAP_CONTEXT_MAX];
    size_t len = 0;
    if (!operation_mark_is_set(&op->mark) || reply->body == NULL)
        return 0;
    json_t *all = json_pack("{s:i, s:I, s:O}", "status", (int)reply->status, "index",
                            (json_int_t)(reply->has_index ? reply->applied_index : 0), "body", reply->body);
    uint8_t text[OPERATION_ANSWER_MAX - KEYWRAP_OVERHEAD];
    struct writer w = writer_over(text, sizeof(text));
    /* Only operations with OP_DEDUPLICATES have longer replies. */
    bool fits = json_dump_callback(all, append, &w, JSON_COMPACT) == 0 && writer_end(&w) == E_OK;
    json_decref(all);
    if (!fits ||
        keywrap_seal_bytes(cluster_wrap_key(cluster), &rng_system, context_of(cluster, &op->mark, context),
                           writer_bytes(&w), out, &len) != E_OK)
        len = 0;
    secret_wipe(text, sizeof(text));
    return len;
}

static void unseal(const struct cluster *cluster, const struct operation *o, struct reply *reply)
{
    uint8_t context[WRAP_CONTEXT_MAX], text[OPERATION_ANSWER_MAX];
    size_t len = 0;
    err_t err = keywrap_open_bytes(cluster_wrap_key(cluster), context_of(cluster, &o->mark, context),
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

bool idempotency_replay(struct op *op, const struct apply_result *audited)
{
    const struct operation *earlier = ks_operation_find(cluster_state(op->cluster), audited->revision);
    if (audited->err == E_UNEXPECTED) {
        reply_problem(&op->reply, PROBLEM_KEY_REUSED,
                      "Generate a new key for each request and reuse it only for retries");
    } else if (earlier != NULL && earlier->answer_len != 0) {
        unseal(op->cluster, earlier, &op->reply);
    } else if (earlier != NULL && earlier->group_id != 0 && op->def->recall != NULL) {
        op->def->recall(op, earlier);
    } else if ((op->flags & OP_DEDUPLICATES) != 0 || op->audit_uncertain) {
        return false; /* in the second case, the earlier record is this request's own */
    } else {
        reply_problem(&op->reply, PROBLEM_OUTCOME_UNKNOWN,
                      "An earlier request with this Idempotency-Key has no result yet; see 'ksctl audit'");
    }
    return true;
}
