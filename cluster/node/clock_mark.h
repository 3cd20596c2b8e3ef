/* clock_mark.h - a simultaneous reading of cluster time and this machine's clocks. A restarted server adds
 * its downtime to the saved mark. The monotonic clock measures the downtime within one boot, and the wall
 * clock estimates it after a reboot. These functions perform no I/O. */
#ifndef CLUSTER_NODE_CLOCK_MARK_H
#define CLUSTER_NODE_CLOCK_MARK_H

#include "base/clock.h"
#include "base/wire.h"

enum {
    CLOCK_MARK_LEN = 1 + 3 * 8 + CLOCK_BOOT_LEN,
    CLOCK_MARK_DRIFT_MS = 1000,     /* A mark is outdated when the clocks have drifted further apart. */
    CLOCK_DOWNTIME_MAX_DAYS = 3650, /* A longer downtime means that the wall clock is wrong. */
};

struct clock_mark {
    uint64_t cluster_ms, mono_ms, wall_ms; /* cluster_ms is 0 if there is no mark. */
    uint8_t boot[CLOCK_BOOT_LEN];          /* the kernel's boot ID */
};

bool clock_mark_is_same_boot(const struct clock_mark *mark, const struct clock_mark *now);
bool clock_mark_is_outdated(const struct clock_mark *mark, const struct clock_mark *now); /* or missing */
/* Returns the cluster time at startup, which is at least committed_ms. If mark is NULL, this is the wall
 * clock's time. now->cluster_ms is ignored. */
uint64_t clock_mark_resume_ms(uint64_t committed_ms, const struct clock_mark *mark,
                              const struct clock_mark *now);
void clock_mark_encode(struct writer *w, const struct clock_mark *mark);
err_t clock_mark_decode(struct clock_mark *out, struct bytes data);

#endif
