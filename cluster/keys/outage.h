/* outage.h - when a group's traffic stops if no further rekey is sent. Health, readiness, the metrics and the log
 * all take that time from here. */
#ifndef CLUSTER_KEYS_OUTAGE_H
#define CLUSTER_KEYS_OUTAGE_H

#include "cluster/keys/timeline.h"

/* Returns that cluster time, which may have passed, or 0 if the group has no TEK. t is the record's timeline.
 * is_pushing is true while its latest rekey is being sent. serve_until_ms is the time limit of a server that
 * answers registrations without a quorum, or 0 if no server does. */
uint64_t outage_traffic_stop_ms(const struct group_record *record, const struct timeline *t, bool is_pushing,
                                uint64_t serve_until_ms);

#endif
