/* clock_check.h - the clock check component. */
#ifndef CLUSTER_SERVICES_CLOCK_CHECK_H
#define CLUSTER_SERVICES_CLOCK_CHECK_H

#include "cluster/node/peers.h"

struct clock_check {
    uint64_t wall_due_ms;
    bool told_off;
    bool calendar_proposed;
    uint64_t calendar_due_ms;
};

/* The message: how the wall clock of that server stands. */
void clock_check_on_message(struct cluster *c, struct peer *peer, struct bytes body);
/* How far that server's clock, NULL: ours, is ahead of the others'. false: not known. */
bool clock_check_offset(const struct cluster *c, const struct peer *peer, int64_t *out_ms);
/* Tells ours, compares, and says what is new. */
void clock_check_tick(struct cluster *c, uint64_t now_ms);
void clock_check_correct_calendar(struct cluster *c); /* the leader corrects the calendar */
void clock_check_log_correction(const struct cluster *c, uint64_t previous_offset_ms);

#endif
