/* sender_ids.h - sender IDs for counter modes. Two members must never send with the same TEK and the same
 * ID, because that would repeat nonces (RFC 6407 3.5).
 *
 * Every registration gets fresh IDs, and a member may use them with any TEK that its KEK delivers later. An
 * ID is therefore free again only after a group reset, once the TEKs from before that reset are gone.
 * IDs are allocated from a ring (struct sid_window):
 *
 *   first                      at_reset                      next              first + 2^bits
 *   |--- before the last reset ---|--- since the last reset ---|------ free ------|
 *
 * A rekey cannot carry IDs, and members use one ID length at a time. If the length changes, or no more IDs
 * can be assigned safely for the live TEKs, those TEKs are replaced by a bridge key: a TEK that uses AES-CBC
 * and needs no IDs. A group reset then assigns new IDs and returns to the counter mode. */
#ifndef CLUSTER_KEYS_SENDER_IDS_H
#define CLUSTER_KEYS_SENDER_IDS_H

#include "cluster/keys/timeline.h"

/*   OK ------> LOW -----------------------------------------------------------> group reset --> OK
 *   OK ------> RESIZING, EXHAUSTED or LOST --> bridge key, old TEKs deleted --> group reset --> OK
 *   UNUSED --> MISSING -------------------------------------------------------> group reset --> OK */
enum sid_state {
    SID_UNUSED,    /* The policy needs no IDs, and none are being assigned. */
    SID_OK,        /* No action is needed. */
    SID_LOW,       /* So few IDs are free that a group reset is due. */
    SID_MISSING,   /* The policy needs IDs and members have no valid ones, so a group reset is due. */
    SID_RESIZING,  /* The policy has a new ID length. */
    SID_EXHAUSTED, /* A group reset is due, but too few IDs are free for every member to register again. */
    SID_LOST,      /* After a rollback, it is unknown which IDs are in use with the live TEKs. */
};

struct sid_status {
    enum sid_state state;
    uint64_t low_ms; /* when SID_OK becomes SID_LOW even without further registrations, or NEVER */
};

struct sid_status sender_ids_status(const struct timeline *t);
/* True if members could not register until the live counter-mode TEKs are gone. */
bool sender_ids_block_reset(enum sid_state state);
/* True if the next TEK must be a bridge key instead of one with the configured transform. */
bool sender_ids_need_bridge(const struct timeline *t, enum sid_state state);
/* True while the bridge key for lost IDs is being delivered. After a power cut, members may become reachable
 * only after its activation time, so each must wait the whole activation delay from when it gets the key. */
bool sender_ids_bridge_is_in_transit(const struct timeline *t);

/* True from a rollback (rollback_guard.h) until the next group reset. No IDs are assigned meanwhile. */
bool sender_ids_are_lost(const struct ks_group *group);
/* True if too few IDs are free for every member to register again under the live TEKs. */
bool sender_ids_are_exhausted(const struct ks_group *group, uint64_t now_ms);
/* True if members hold about half of the IDs or more, so that the ring cannot provide their full reserve. */
bool sender_ids_are_crowded(const struct ks_group *group);
/* How many IDs the members may hold in total; 0 if the group uses none. */
uint32_t sender_ids_capacity(const struct ks_group *group);
/* The earliest time at which repeated registrations can cause another group reset. A member that has used
 * up its share gets IDs again then, or after that reset. */
uint64_t sender_ids_retry_ms(const struct ks_group *group);

/* How many IDs a member gets that requests that many (0 counts as 1); 0 if no live TEK needs any. */
uint16_t sender_ids_grant_count(const struct ks_group *group, uint16_t requested);
/* Keeps one member from using up the IDs of the others. member is NULL for a new one; registrations counts
 * its earlier ones since the last group reset. E_AGAIN: the remaining IDs are reserved. */
err_t sender_ids_check_share(const struct ks_group *group, const struct ks_member *member,
                             uint16_t registrations, uint16_t count, uint64_t now_ms);
/* For apply: allocates consecutive IDs. The caller writes the group's row. E_FULL: too few are free;
 * E_LIMIT: count is too high; E_STALE: the IDs are being replaced, and the member retries. */
err_t sender_ids_allocate(struct ks_group *group, uint16_t count, uint32_t *first);
/* For apply, after the TEKs changed: adopts the ID length of the live TEKs and frees unusable IDs. */
void sender_ids_reclaim(struct ks_group *group, uint64_t now_ms);

#endif
