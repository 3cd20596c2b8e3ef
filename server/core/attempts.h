/* attempts.h - finds peers that keep failing to register with this server. Most are not authenticated, so
 * they must not cause writes to the replicated state. The table has a fixed size, and each step of a peer takes
 * constant time. It performs no I/O. */
#ifndef SERVER_CORE_ATTEMPTS_H
#define SERVER_CORE_ATTEMPTS_H

#include "base/compiler.h"
#include "cluster/state/ks_state.h"
#include "cluster/status/verdict.h"

enum { ATTEMPT_SETS = 256, ATTEMPT_WAYS = 4, ATTEMPT_MAX = ATTEMPT_SETS * ATTEMPT_WAYS };
enum { SYMPTOM_GROUPS = 2 }; /* per address; IOS needs separate groups for IPv4 and IPv6 */

/* A sign that an authenticated peer cannot use what it receives. It is suspected until until_ms, and reported from
 * from_ms on. */
struct symptom {
    char group[GROUP_NAME_MAX];
    uint64_t first_ms, last_ms, from_ms, until_ms;
    uint64_t member_ms; /* the first_ms of the member's record, which tells members at one address apart */
    uint32_t count, explained; /* its registrations; in a loop, those of them that followed a rekey */
    bool is_prompt;            /* Each unused rekey was followed by a registration at once. */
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
    struct symptom policy, loops[SYMPTOM_GROUPS], rekeys[SYMPTOM_GROUPS];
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
    ATTEMPT_ANSWERED, /* Its first report over an IKE SA shows that it received the replies. */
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
/* A third-party router was sent the policy. It is reported unless it answers. */
void attempts_offer(struct attempts *attempts, const struct addr *peer, const char *group, uint64_t now_ms);
/* A registration has been committed. Every server sees all of them, because a router may try each server in turn. */
void attempts_repeat(struct attempts *attempts, const struct ks_group *group,
                     const struct member_record *member, struct previous_registration previous,
                     uint64_t cluster_ms, uint64_t now_ms);
/* The group has sent a rekey, which shows whether a router still registers after each one. */
void attempts_rekeyed(struct attempts *attempts, const char *group, uint64_t now_ms);
/* Iterates over the peers that keep failing. Start with *at = 0. */
bool attempts_next(const struct attempts *attempts, size_t *at, uint64_t now_ms, struct observation *out);

#endif
