/* timing.h - the durations from which a key schedule is computed. docs/reference/gdoi.md lists the defaults.
 *
 *   created                           renewal: the successor is distributed       switch     expiry
 *   |---------------------------------------------|---------------------------------|----------|
 *                                                 |<- delivery ->|<-------- lead time -------->| */
#ifndef CLUSTER_KEYS_TIMING_H
#define CLUSTER_KEYS_TIMING_H

#include "cluster/keys/timeline.h"

enum {
    KEYS_DEFAULT_KBPS = 4000, /* rekey rate until one is measured */
    KEYS_MIN_KBPS = 256,
    KEYS_REPEATS_AWAITED = 2, /* retransmissions that the schedule waits for */
    KEYS_RESET_S = 60,        /* for members to register again in a group reset, */
    KEYS_RESET_PER_S = 100,   /* plus a second for this many members */
};

/* The rate at which unicast rekeys are expected to leave the primary. */
uint32_t timing_delivery_kbps(const struct ks_group *group);
/* The time allowed for sending a rekey to every member: twice what it takes at that rate. */
uint32_t timing_delivery_s(const struct ks_group *group);
/* The time until the awaited retransmissions of a rekey have been sent, plus 1 s. */
uint32_t timing_retransmit_s(const struct group_config *config);
/* The activation delay of a requested TEK: as configured, but at least delivery plus retransmissions. */
uint32_t timing_activation_s(const struct ks_group *group);
uint64_t timing_activation_ms(const struct ks_group *group);
/* The time that members get to register again in a group reset: at most half of the newest TEK's remaining
 * lifetime, and 0 if no TEK is live. */
uint64_t timing_reset_window_ms(const struct ks_group *group, uint64_t now_ms);

/* The lead time of a TEK is a tenth of its lifetime but at least 90 s, and that of a KEK is 200 s. Both are
 * extended by all retransmissions and 5 s, and capped at half of the lifetime. */
uint32_t timing_tek_min_lead_s(const struct group_config *config);
uint32_t timing_kek_lead_s(const struct group_config *config);
/* Return the expiry minus the lead time. A key keeps its lifetime when the configuration changes. */
uint64_t timing_tek_renewal_ms(const struct group_record *record, const struct tek_record *tek);
uint64_t timing_kek_renewal_ms(const struct group_record *record);
/* Brings a renewal forward by the delivery time, or by a quarter of the lifetime if that is less. The runway
 * does not use this, because a partitioned server does not learn of changes to the delivery time. */
uint64_t timing_before_delivery_ms(const struct ks_group *group, uint64_t renewal_ms, uint32_t lifetime_s);
/* Returns when members switch from a TEK that expires at expire_ms to its scheduled successor. That is late
 * enough for members of a partitioned server to fetch the successor (tek_runway.h), and early enough for
 * the last recipients to switch before the expiry. */
uint64_t timing_switch_ms(const struct group_config *config, uint64_t expire_ms);

/* The remaining lifetime to announce: rounded down, but at least 1, because members reject 0. */
uint32_t timing_remaining_s(uint64_t expire_ms, uint64_t now_ms);
/* The seconds until at_ms, rounded up; 0 if it has passed. */
uint64_t timing_until_s(uint64_t at_ms, uint64_t now_ms);

#endif
