/* answer_cache.h - replies by hash of the request, so that a retransmitted request gets the same bytes again
 * and changes nothing (RFC 6407 3.2: keep a hash of recent messages). One small cache per phase-1 SA or
 * exchange. */
#ifndef PROTO_IKE_ANSWER_CACHE_H
#define PROTO_IKE_ANSWER_CACHE_H

#include <stdbool.h>

#include "base/wire.h"

enum {
    ANSWER_CACHE_SLOTS = 4, /* newest requests that are remembered */
    ANSWER_RESEND_MAX = 10, /* the same answer is given at most so often: no amplifier */
};

struct answer_slot {
    uint8_t digest[32];
    uint8_t *reply; /* heap, may be NULL (no answer was due) */
    uint32_t stamp;
    uint16_t reply_len;
    uint8_t resent;
    bool used : 1;
    bool pending : 1; /* request is being worked on: a repeat is dropped silently */
};

struct answer_cache {
    struct answer_slot slots[ANSWER_CACHE_SLOTS];
    uint32_t stamp;
};

enum answer_state { ANSWER_NEW, ANSWER_PENDING, ANSWER_RESEND, ANSWER_SILENT };

/* Is the request known? RESEND: *reply views the bytes to send again. PENDING, SILENT: drop. NEW: go on.
 * E_CRYPTO is NEW. */
enum answer_state answer_cache_look(struct answer_cache *cache, struct bytes request, struct bytes *reply);
/* Remember the request as being worked on (oldest slot that is not pending is reused; else the oldest). */
void answer_cache_begin(struct answer_cache *cache, struct bytes request);
/* Keep the answer to a request that was begun, or was not (copied; E_NO_MEMORY: forgotten, the peer's repeat
 * is worked again; E_LIMIT: longer than ISAKMP_MESSAGE_MAX). The answer before it in the same exchange (M-ID)
 * goes: the peer had it, or it could not have asked on. */
err_t answer_cache_put(struct answer_cache *cache, struct bytes request, struct bytes reply);
/* Forget a request that failed, so that a repeat is looked at again. */
void answer_cache_forget(struct answer_cache *cache, struct bytes request);
void answer_cache_close(struct answer_cache *cache); /* wipes and frees */

#endif
