/* attempts.h - finds peers that keep failing to register with this server. Such peers are not authenticated, so
 * they must not cause writes to the replicated state. The table has a fixed size, and each update takes constant
 * time. It performs no I/O. */
#ifndef SERVER_CORE_ATTEMPTS_H
#define SERVER_CORE_ATTEMPTS_H

#include "base/compiler.h"
#include "cluster/status/verdict.h"

enum { ATTEMPT_SETS = 256, ATTEMPT_WAYS = 4, ATTEMPT_MAX = ATTEMPT_SETS * ATTEMPT_WAYS };

/* A third-party router seems to reject a kind of message. It is reported between from_ms and until_ms. */
struct mismatch {
    const char *advice; /* static text */
    char group[GROUP_NAME_MAX];
    uint64_t first_ms, last_ms, from_ms, until_ms;
};

struct attempt {
    struct addr address; /* family 0: free */
    unsigned failures;
    unsigned retransmissions; /* These four describe its latest exchange. */
    bool authenticated, registered, has_large_reply;
    uint64_t seen_ms, first_ms, failed_ms; /* its last step, and its first and last failure */
    enum observation_kind kind;
    char text[OBSERVATION_TEXT_MAX];
    uint64_t branch_tag; /* of its latest exchange that reached a group request; see struct observation */
    struct mismatch policy, rekeys;
    uint32_t refetched_seq; /* so that a retried registration counts once */
};

struct attempts {
    uint64_t seed[2];
    uint64_t until_ms; /* No failure is recent after this time. */
    struct attempt list[ATTEMPT_MAX];
};

enum attempt_step {
    ATTEMPT_AUTHENTICATED,
    ATTEMPT_RETRANSMITTED, /* It repeated a request that was already answered. */
    ATTEMPT_LARGE_REPLY,   /* The answer to that request may need IP fragments. */
    ATTEMPT_CONFIRMED,     /* It answered the policy. */
    ATTEMPT_DEFERRED,      /* The server made it start again. */
    ATTEMPT_REGISTERED,
};

void attempts_step(struct attempts *attempts, const struct addr *peer, enum attempt_step step,
                   uint64_t now_ms);
void attempts_fail(struct attempts *attempts, const struct addr *peer, enum observation_kind kind,
                   uint64_t now_ms, const char *format, ...) PRINTF_LIKE(5, 6);
/* The peer has authenticated as that branch. A later failure in phase 1 may be another router's, and clears it. */
void attempts_identify(struct attempts *attempts, const struct addr *peer, uint64_t branch_tag,
                       uint64_t now_ms);
/* The kind of failure for an error in IKE phase 1. */
enum observation_kind attempts_kind_of(err_t err);
/* A third-party router was sent the policy. It is reported with this advice unless it answers. */
void attempts_offer(struct attempts *attempts, const struct addr *peer, const struct group_config *group,
                    const char *advice, uint64_t now_ms);
/* A third-party router registers again, having last done so at rekey seq. advice is NULL unless a rekey should have made that unnecessary. The router is
 * reported if that happens twice in a row with the same advice. */
void attempts_refetch(struct attempts *attempts, const struct addr *peer, const struct group_config *group,
                      uint32_t seq, const char *advice, uint64_t now_ms);
/* Iterates over the peers that keep failing. Start with *at = 0. */
bool attempts_next(const struct attempts *attempts, size_t *at, uint64_t now_ms, struct observation *out);

#endif
