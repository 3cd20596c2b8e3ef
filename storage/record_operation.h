/* record_operation.h - API requests that a client may query or repeat: rekey requests, and any request with
 * an Idempotency-Key. */
#ifndef STORAGE_RECORD_OPERATION_H
#define STORAGE_RECORD_OPERATION_H

#include "storage/record.h"

enum {
    OPERATION_MAX = 256,         /* kept; the oldest are dropped */
    OPERATION_MARK_LEN = 16,     /* bytes of a truncated SHA-256 */
    OPERATION_ANSWER_MAX = 2048, /* bytes of a stored response */
    OPERATION_ROW_MAX = OPERATION_ANSWER_MAX + 256,
};

/* Recognizes a repeated request. Zeros: the request had no Idempotency-Key. */
struct operation_mark {
    uint8_t key[OPERATION_MARK_LEN];     /* digest of the user and the Idempotency-Key */
    uint8_t request[OPERATION_MARK_LEN]; /* digest of the method, target and body */
};
bool operation_mark_is_set(const struct operation_mark *mark);

struct operation {
    uint64_t number; /* of its record in the audit log */
    uint64_t asked_ms;
    struct operation_mark mark;
    /* For a rekey request: */
    uint32_t group_id; /* 0: not a rekey request, or not committed yet */
    enum key_request kind;
    uint32_t request_number;
    uint32_t seq;        /* of the rekey that fulfils it; 0: pending */
    uint32_t generation; /* of the new keys; older ones may be deleted afterwards */
    uint64_t made_ms, in_use_ms;
    uint64_t delivered_ms;           /* when that rekey was delivered; 0: not yet */
    uint32_t members, acked, silent; /* of that rekey */
    /* The response, if the request can be repeated. It is encrypted, because it may contain a token. */
    uint16_t answer_len;
    uint8_t answer[OPERATION_ANSWER_MAX];
};
void operation_record_encode(struct writer *w, const struct operation *o);
err_t operation_record_decode(struct operation *out, struct bytes row);

#endif
