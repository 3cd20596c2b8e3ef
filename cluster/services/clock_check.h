/* clock_check.h - exchanges wall clock readings with the peers, and logs any clock that is wrong. The leader
 * also corrects the cluster's date and time (node/calendar.h), if it has readings from a majority. */
#ifndef CLUSTER_SERVICES_CLOCK_CHECK_H
#define CLUSTER_SERVICES_CLOCK_CHECK_H

#include "cluster/node/peers.h"

struct clock_check {
    uint64_t send_due_ms, calendar_due_ms;
    bool offset_logged; /* CLOCK_OFF was logged for this server's own clock. */
    bool calendar_proposed;
};

void clock_check_on_message(struct cluster *c, struct peer *peer, struct bytes body);
/* Gets the offset of a peer's clock (NULL: this server's) from the median clock. False if it is unknown. */
bool clock_check_offset(const struct cluster *c, const struct peer *peer, int64_t *out_ms);
void clock_check_tick(struct cluster *c, uint64_t now_ms);
void clock_check_correct_calendar(struct cluster *c);
void clock_check_log_correction(const struct cluster *c, uint64_t previous_offset_ms);

#endif
