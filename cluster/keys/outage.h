/* outage.h - when a group's traffic stops if no further rekey is sent. Health, readiness, the metrics and the log
 * all take that time from here. */
#ifndef CLUSTER_KEYS_OUTAGE_H
#define CLUSTER_KEYS_OUTAGE_H

#include "cluster/keys/timeline.h"

/* What one server knows about a group. */
struct outage_facts {
    const struct group_record *record;
    const struct keys_record *keys; /* may be NULL if the data is not converted yet */
    bool is_pushing;                /* Its latest rekey is still being sent. */
    bool has_quorum;
    uint64_t serve_until_ms; /* the server's time limit for registrations without a quorum, or 0 */
};

/* Returns that cluster time, which may have passed, or 0 if the group has no TEK. A TEK counts only once it has
 * been distributed, so the time is too early if the servers fail just before they record that. */
uint64_t outage_traffic_stop_ms(const struct outage_facts *facts, uint64_t now_ms);
/* The same for members that have received nothing from the running servers since contact_ms. If other members
 * still receive renewals, the two sides lose each other when those switch to the next TEK. */
uint64_t outage_isolated_stop_ms(const struct group_record *record, const struct timeline *t,
                                 uint64_t contact_ms, bool others_renew);

#endif
