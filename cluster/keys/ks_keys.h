/* ks_keys.h - how a group's keys follow each other, since the cluster's level 2 (docs/design/decisions/0019). Pure.
 *
 * A member receives on every key that it was told and sends on one; nobody can make it change at a given moment but by deleting
 * the old key. So each key has a turn: it is told, then members begin to send on it (use_ms), and an older one is deleted when all
 * send on another (leave_ms) or lives to its end. Whoever registers is told every key that lives.
 *
 *   planned      renewal due -> told ------------------------> in use shortly before the old key's end
 *   asked for    told -> in use after the activation delay [-> the older ones deleted]
 *   beginning    KEK deleted: all register, get new KEK, the keys in use and the next -> in use by all at T -> the older ones deleted */
#ifndef CLUSTER_KEYS_KS_KEYS_H
#define CLUSTER_KEYS_KS_KEYS_H

#include "cluster/state/ks_state.h"

enum {
    KEYS_DEFAULT_KBPS = 4000, /* rekey rate until one is measured */
    KEYS_MIN_KBPS = 256,
    KEYS_SETTLE_MS = 2000,  /* behind a key's turn, before the next one may be asked for */
    KEYS_LATE_MS = 10000,   /* so late may a registration be answered, and its member change keys */
    KEYS_DELETE_S = 13,     /* all that, and what told seconds are short of */
    KEYS_BEGIN_S = 60,      /* for all to register again, and a second more for each */
    KEYS_BEGIN_PER_S = 100, /* members */
    KEYS_MARGIN_S =
        30, /* before the end of a key at which its planned successor is sent on; less for short leads */
    KEYS_LIVE_MAX = 4,        /* keys that are told at once, where the policy has few entries */
    KEYS_REPEATS_AWAITED = 2, /* repeats of a push that no activation delay is shorter than */
    /* Of a lone key server that does not know its last seconds (ks_past.c): */
    PAST_SIDS_PER_S =
        64, /* sender ids that no group was given faster, from a copy of the disk to the start from it */
    PAST_SHORT_S = 600,      /* a reboot takes no longer */
    PAST_SEQ_JUMP = 1 << 20, /* rekeys of one group in a time that is forgotten */
};

/* The key that members send on: the last whose use has begun. NULL: none lives. */
const struct tek_record *ks_key_sent(const struct ks_group *group, uint64_t now_ms);
/* When members begin to send on the key; 0: it is none of the group's. */
uint64_t ks_key_use_ms(const struct ks_group *group, uint32_t spi);
/* From when on nobody needs TEK i of the group any more, as all send on a later one; UINT64_MAX: there is none. */
uint64_t ks_key_all_ms(const struct ks_group *group, size_t i);
/* Until then a new beginning calls members who hold an older KEK: they hear of no deletion. 0: none did yet. */
uint64_t ks_key_called_ms(const struct ks_group *group);
/* The last key that was made and lives; NULL: none does. */
const struct tek_record *ks_key_newest(const struct ks_group *group, uint64_t now_ms);
/* A member that has had more than its share of sender ids gets some again at that time, or a minute or so later: the next new beginning. */
uint64_t ks_sids_again_ms(const struct ks_group *group);
/* How many sender IDs the members may hold in total; 0 if the group uses none. */
uint32_t ks_sid_capacity(const struct ks_group *group);
/* True if too few sender IDs are free for every member to register again under the current keys. */
bool ks_sids_block_reset(const struct ks_group *group, uint64_t now_ms);
/* The rate at which unicast rekeys are expected to leave the primary. */
uint32_t ks_delivery_kbps(const struct ks_group *group);
/* The time allowed for sending a rekey to every member: twice what it takes at that rate. */
uint32_t ks_delivery_s(const struct ks_group *group);
/* Sets the activation delay, and a longer deactivation delay (RFC 6407 5.4.1). */
void ks_key_delays(const struct ks_group *group, uint64_t activation_s, struct group_policy *out);
/* Seconds until the awaited retransmissions of a rekey have been sent. */
uint32_t ks_push_repeats_s(const struct group_config *config);
/* Seconds until a key that is asked for is sent on: as configured, and never before delivery and retransmissions end. */
uint32_t ks_key_delay_s(const struct ks_group *group);
/* When members begin to send on the planned successor of a key that ends then: late enough for all to know it, also those whose key
 * server cannot push (ks_runway.h), and so early that who heard of it late changes before the end. */
uint64_t ks_key_planned_ms(const struct group_config *config, uint64_t end_ms);
/* For how long members may take to register in a new beginning. */
uint64_t ks_key_begin_ms(const struct ks_group *group, uint64_t now_ms);
/* How many keys live at most, as one message tells them all to each of the members (ks_room.c): 2 or more, as no key could follow another
 * otherwise. */
size_t ks_key_room(const struct ks_group *group);
/* Can a message tell two keys to each member? */
bool ks_key_has_room(const struct ks_group *group);
/* Lifetimes are told in whole seconds: a key that is over at once is in nobody's way any more, and told to nobody. */
bool ks_key_is_over(const struct ks_group *group, size_t i, uint64_t now_ms);
/* What the member can do: enum peer_level, or higher. */
uint8_t ks_member_level(const struct ks_member *member);
/* A message has no room for all keys, and a push that is going on brings the newest: who registers is told what was told before that push,
 * its sequence number too, and gets the push behind it. */
bool ks_push_follows(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms);
/* So long such a push goes on, whoever has acknowledged it: until the key before is deleted. repeated: the first copy was not enough. 0:
 * nobody needs it. */
uint64_t ks_push_needed_ms(const struct ks_group *group, bool repeated, uint64_t now_ms);
/* How late the last member heard of a push that is over now. */
uint64_t ks_push_took_ms(const struct ks_group *group, bool repeated, uint64_t now_ms);
/* There is no such push, and the newest key waits long for its turn: who registers is told those that are in use, and needs another one soon. */
bool ks_key_is_untold(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms);
/* Is there a wish of that kind without its keys? */
bool ks_key_wished(const struct ks_group *group, enum key_wish wish);
/* Does the member hold the KEK of now? Not if it registered before the latest new beginning. */
bool ks_key_holds(const struct ks_group *group, const struct member_record *member);
/* Were sender ids given that nobody remembers, since the latest new beginning? Then none is given until the next one: who holds them sends on
 * every key that a push brings. */
bool ks_sids_lost(const struct ks_group *group);
/* And does a key live that needs ids? Then nobody can register before it is gone. */
bool ks_sids_barred(const struct ks_group *group, uint64_t now_ms);
/* Where pushes come from: the configured address, but never that of a key server that is not the primary. */
struct addr ks_push_source(const struct ks_state *state, const struct group_config *config);

#endif
