/* timeline.h - the state of a group's keys at one moment. Start reading cluster/keys here.
 *
 * A member receives with every TEK that it holds and sends with one. To change keys without losing packets,
 * a TEK is therefore distributed first, activated when every member can have it, and dropped only when no
 * member sends with it (docs/design/decisions/key-rollover.md):
 *
 *        distributed         activate_ms         a newer TEK is activated          expire_ms
 *   ---------------> PENDING -----------> ACTIVE ------------------------> RETIRING --------> EXPIRED
 *                       |                   |                                 |
 *                       | overtaken by a    | immediate group reset           | superseded, and either marked
 *                       | requested TEK     |                                 | delete_early or in the way of
 *                       |                   |                                 | a new TEK (tek_limit.h)
 *                       +-------------------+-----> deleted <-----------------+
 *
 * Members count the activation delay from receipt, so they do not all switch at activate_ms. The last one
 * has switched at adopted_ms, and only then are the older TEKs superseded. Any TEK expires at expire_ms,
 * whatever its state. Deleted TEKs leave the records at once, and expired ones when the next TEK is added.
 *
 * A group reset locks out a removed member. That member holds the KEK, so no rekey can carry the new one:
 *
 *   1. The primary sends a KEK deletion notice, which makes every member register again.
 *   2. Each member that is admitted receives a new KEK, the live TEKs and a new, pending TEK.
 *   3. At the reset's deadline the new TEK is activated. Members that have not registered by then are sent
 *      the notice's final message, which deletes all their TEKs.
 *   4. A rekey deletes the older TEKs.
 *
 * Steps 3 and 4 come sooner if every member confirms that it is ready for them (replacement.h).
 *
 * A TEK is live until it expires or is deleted, and while it is live it occupies one of the group's slots
 * (tek_limit.h). Sender IDs have states of their own, which sender_ids.h derives from the timeline.
 *
 * The module performs no I/O. Each file calls only those listed before it:
 *
 *   facts       timeline, timing, member_index, sender_ids, tek_limit, tek_follow, rekey_terms,
 *               anti_replay, first_keys, pause, old_credentials
 *   keys        key_material, tek_runway
 *   decisions   tek_delete, replacement, schedule*: which rekey is due, and when
 *   messages    rekey_draft, build: rekeys; key_download: registrations; inband: G-IKEv2 updates
 *   forecasts   outage: when traffic stops; cut_off: the members that a change of keys does not reach
 *   changes     holders: who has received the keys; apply*: committed commands
 *
 * A group of an old cluster level is only replayed and shown (cluster/conversion/gate.h). At level 1
 * it has no keys_record (has_keys is false), and below level 3 its delivery_kbps is 0. */
#ifndef CLUSTER_KEYS_TIMELINE_H
#define CLUSTER_KEYS_TIMELINE_H

#include "cluster/state/ks_write.h"

constexpr uint64_t NEVER = UINT64_MAX; /* as a cluster time */

enum {
    KEYS_SETTLE_MS = 2000,   /* pause after an activation or a reset deadline, before the next step */
    KEYS_LATE_MS = 10000,    /* how long after activate_ms a member that was registering may switch */
    KEYS_EXPIRING_MS = 2000, /* A TEK with no more lifetime than this is not worth sending. */
};

enum tek_state {
    TEK_PENDING,  /* Members receive with it, but do not send with it yet. */
    TEK_ACTIVE,   /* the newest TEK that has been activated */
    TEK_RETIRING, /* Members still receive with it. Late ones may send with it until superseded_ms. */
    TEK_EXPIRED,
};

struct timeline_tek {
    const struct tek_record *record;
    enum tek_state state;
    uint64_t activate_ms;   /* The first members send with it. */
    uint64_t adopted_ms;    /* The last member has switched to it. */
    uint64_t superseded_ms; /* All members have switched to a newer TEK; NEVER for the newest. */
    uint64_t expire_ms;
    uint64_t
        pause_ms; /* Members may expire it this much earlier (pause.h); at most its lifetime and created_ms. */
    bool delete_early; /* A rekey deletes it once it is unused, instead of letting it expire. */
    bool overflowed;   /* A registration could not carry it together with the older TEKs (tek_limit.h). */
    bool exposed;      /* It predates the last group reset, so a removed member may hold it. */
    bool obsolete;     /* It is superseded and expiring or expired, so registrations omit it. */
    bool rejected; /* Members reject it ahead of its deletion (replacement.h), so registrations omit it. */
};

/* Borrows from the records, and is valid until the next command is applied. Times are cluster time. */
struct timeline {
    const struct ks_group *group; /* NULL from timeline_from_records */
    uint64_t now_ms;
    struct timeline_tek teks[GROUP_TEK_MAX]; /* oldest first */
    size_t count;
    size_t live_count;                /* not expired */
    size_t useful_count;              /* not expired, obsolete or rejected */
    const struct tek_record *newest;  /* the newest live TEK, or NULL */
    const struct tek_record *sending; /* the newest live TEK that is not pending, else the oldest live one */
    uint64_t reset_activate_ms;       /* when the TEK of the last group reset is activated */
    bool policy_changed;              /* The current policy has not been distributed yet. */
    bool reset_postponed;             /* Precautionary resets wait, and no other reset is requested. */
    /* Committed requests that no rekey has served yet. */
    struct {
        bool rekey;     /* a new TEK */
        bool replace;   /* a new TEK, after which the older ones are deleted */
        bool reset;     /* a group reset, unless it is postponed */
        bool reset_now; /* a group reset that deletes all TEKs immediately, interrupting traffic */
    } requested;
};

/* Takes two passes over at most GROUP_TEK_MAX keys, so callers compute a timeline when they need one.
 * Cluster level 1 records no activation times: its TEKs have an activate_ms of 0. */
struct timeline timeline_at(const struct ks_group *group, uint64_t now_ms);
/* The same for records read from LMDB. If keys is NULL, each TEK counts as activated at its creation. */
struct timeline timeline_from_records(const struct group_record *record, const struct keys_record *keys,
                                      uint64_t now_ms);
const struct timeline_tek *timeline_find(const struct timeline *t, uint32_t spi); /* or NULL */
/* Returns the activation time of that TEK, or 0 if the group does not have it. */
uint64_t timeline_activate_ms(const struct timeline *t, uint32_t spi);
/* Returns the newest live TEK that was distributed before the last group reset, or 0. */
uint32_t timeline_exposed_spi(const struct ks_group *group, uint64_t now_ms);

/* Returns the distributed TEK with that SPI, expired or not, or NULL. */
const struct tek_record *timeline_record(const struct group_record *record, uint32_t spi);
bool timeline_spi_is_listed(const uint32_t *spis, size_t count, uint32_t spi);
/* From RESET_CAUSES_LEVEL on, these two ignore precautionary resets. */
bool timeline_has_request(const struct ks_group *group, enum key_request request);
bool timeline_must_reset(const struct keys_record *keys); /* Either kind of reset is requested. */
/* Returns the end of the period in which members register again after a group reset, or 0. Until then some
 * hold only the previous KEK and cannot read rekeys. */
uint64_t timeline_reset_end_ms(const struct ks_group *group);
/* True if no member holds a KEK, as each is rekeyed over its own IKE SA. An eviction then needs no reset. */
bool timeline_rekeys_in_band(const struct ks_group *group);
/* False if the member has not registered since the last group reset. */
bool timeline_holds_kek(const struct ks_group *group, const struct member_record *member);

enum eviction_step {
    EVICTION_NONE,         /* No reachable member sends with or accepts an exposed key. */
    EVICTION_REQUESTED,    /* The new keys have yet to be generated. */
    EVICTION_DISTRIBUTING, /* Members are fetching them. */
    EVICTION_SWITCHING,    /* Members are starting to send with them. */
    EVICTION_DELETING,     /* Members are deleting the exposed keys. */
};

struct eviction_progress {
    enum eviction_step step;
    uint32_t members; /* that the step waits for */
    /* Those that have completed it. If some cannot confirm, this is known only while distributing. */
    uint32_t confirmed;
    /* When reachable members will have deleted the exposed keys if no confirmation shortens a wait; 0 with
     * EVICTION_NONE. An outage or a further request can postpone it. */
    uint64_t deadline_ms;
};

/* Describes the group reset or TEK replacement that is requested or under way, whatever caused it. While
 * there is one, this visits all members. Below cluster level 4, it ends when the deletion is committed. */
struct eviction_progress timeline_eviction_progress(const struct ks_group *group, uint64_t now_ms);
/* The same without the counts, at a cost that does not depend on the number of members. */
struct eviction_progress timeline_eviction_step(const struct ks_group *group, uint64_t now_ms);

#endif
