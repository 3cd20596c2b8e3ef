/* timing.h - the durations from which a key schedule is computed. docs/protocols/gdoi.md lists the defaults.
 *
 *   created                           renewal: the successor is distributed       switch     expiry
 *   |---------------------------------------------|---------------------------------|----------|
 *                                                 |<- delivery ->|<-------- lead time -------->|
 *
 * For example, take a lifetime of 7200 s, the default of two retransmissions 10 s apart, and a small group,
 * whose delivery time is 0. The lead time is 720 + 20 + 5 = 745 s, so the successor is distributed at 6455 s.
 * Members switch to it 28 s before the expiry, at 7172 s.
 *
 * With a reserve, the lead time is the reserve plus the minimum lead time of 115 s, so a successor is pending
 * nearly all the time. If the reserve is half of the lifetime, two are pending for a few minutes. */
#ifndef CLUSTER_KEYS_TIMING_H
#define CLUSTER_KEYS_TIMING_H

#include "cluster/keys/timeline.h"

enum {
    KEYS_DEFAULT_KBPS = 4000, /* rekey rate until one is measured */
    KEYS_MIN_KBPS = 256,
    KEYS_REPEATS_AWAITED = 2,      /* The schedule waits for at most this many retransmissions of a rekey. */
    KEYS_HURRIED_REPEAT_MS = 1000, /* between those retransmissions while an eviction is waiting */
    KEYS_DELAY_S_MAX = 64800,      /* The activation and deactivation delays must fit in 16 bits. */
    KEYS_RESET_S = 60,             /* the base time that members get to register again in a group reset */
    KEYS_RESET_PER_S = 100,        /* That time grows by one second for every this many members. */
};

/* The rate at which unicast rekeys are expected to leave the primary. */
uint32_t timing_delivery_kbps(const struct ks_group *group);
/* The delivery time: twice as long as sending a rekey to every member takes at that rate. It is 0 with
 * multicast, and below cluster level 3. */
uint32_t timing_delivery_s(const struct ks_group *group);
/* The time until the awaited retransmissions of a rekey have been sent, plus 1 s. */
uint32_t timing_retransmit_s(const struct group_config *config);
/* The activation delay of a requested TEK: as configured, but at least delivery plus retransmissions. */
uint32_t timing_activation_s(const struct ks_group *group);
uint64_t timing_activation_ms(const struct ks_group *group);
/* The time that members get to register again in a group reset: at most half of the newest TEK's remaining
 * lifetime, and 0 if no TEK is live. */
uint64_t timing_reset_window_ms(const struct ks_group *group, uint64_t now_ms);
/* The shortest period over which all members can register again without overloading a server or its link. */
uint32_t timing_reset_spread_ms(const struct ks_group *group);
/* The time from the deletion of a TEK until its last awaited copy has reached every member. */
uint64_t timing_deletion_ms(const struct ks_group *group);

/* A lead time is a base time plus all configured retransmissions plus 5 s, and at most half of the lifetime.
 * The base is 200 s for a KEK. For a TEK it is a tenth of the lifetime, but between 90 s and 12 h; below
 * cluster level 3, and in timing_tek_min_lead_s, it is always 90 s. */
uint32_t timing_tek_min_lead_s(const struct group_config *config);
uint32_t timing_tek_lead_s(const struct group_record *record, uint32_t lifetime_s);
/* How long members can forward if the key servers fail just before a renewal: tek.reserve_s, or without that
 * setting a little less than the time from the renewal to the switch. */
uint32_t timing_reserve_s(const struct group_record *record);
/* These return the expiry minus the lead time, for the lifetime that the key was created with. The schedule
 * passes the result to timing_before_delivery_ms. */
uint64_t timing_tek_renewal_ms(const struct group_record *record, const struct tek_record *tek);
uint64_t timing_kek_renewal_ms(const struct group_record *record);
/* Brings a renewal forward by the delivery time, or by a quarter of the lifetime if that is less. The runway
 * does not use this, because a partitioned server does not learn of changes to the delivery time. */
uint64_t timing_before_delivery_ms(const struct ks_group *group, uint64_t renewal_ms, uint32_t lifetime_s);
/* Returns when members switch from a TEK that expires at expire_ms to its scheduled successor: a quarter of
 * the minimum lead time before the expiry, but at most 30 s. That is late enough for members of a partitioned
 * server to fetch the successor (tek_runway.h), and early enough for the last recipients to switch in
 * time. */
uint64_t timing_switch_ms(const struct group_config *config, uint64_t expire_ms);

/* The remaining lifetime to announce: rounded down, but at least 1, because members reject 0. */
uint32_t timing_remaining_s(uint64_t expire_ms, uint64_t now_ms);
/* The seconds until at_ms, rounded up; 0 if it has passed. */
uint64_t timing_until_s(uint64_t at_ms, uint64_t now_ms);

#endif
