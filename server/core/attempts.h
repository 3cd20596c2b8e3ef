/* attempts.h - finds peers that keep failing to register with this server. Such peers are not authenticated, so
 * they must not cause writes to the replicated state. The table has a fixed size, and each update takes constant
 * time. It performs no I/O. */
#ifndef SERVER_CORE_ATTEMPTS_H
#define SERVER_CORE_ATTEMPTS_H

#include "base/compiler.h"
#include "cluster/status/verdict.h"

enum { ATTEMPT_SETS = 256, ATTEMPT_WAYS = 4, ATTEMPT_MAX = ATTEMPT_SETS * ATTEMPT_WAYS };

struct attempt {
    struct addr address; /* family 0: free */
    unsigned failures;
    unsigned retransmissions; /* These three describe its latest exchange. */
    bool authenticated, registered;
    uint64_t seen_ms, first_ms, failed_ms; /* its last step, and its first and last failure */
    enum observation_kind kind;
    char text[OBSERVATION_TEXT_MAX];
};

struct attempts {
    uint64_t seed[2];
    uint64_t until_ms; /* No failure is recent after this time. */
    struct attempt list[ATTEMPT_MAX];
};

enum attempt_step {
    ATTEMPT_AUTHENTICATED,
    ATTEMPT_RETRANSMITTED, /* It repeated a request that was already answered. */
    ATTEMPT_DEFERRED,      /* The server made it start again. */
    ATTEMPT_REGISTERED,
};

void attempts_step(struct attempts *attempts, const struct addr *peer, enum attempt_step step,
                   uint64_t now_ms);
/* trace is the name of the failure in the event trace, such as "MM_WRONG_KEY". */
void attempts_fail(struct attempts *attempts, const struct addr *peer, const char *trace, uint64_t now_ms,
                   const char *format, ...) PRINTF_LIKE(5, 6);
/* Iterates over the peers that keep failing. Start with *at = 0. */
bool attempts_next(const struct attempts *attempts, size_t *at, uint64_t now_ms, struct observation *out);

#endif
