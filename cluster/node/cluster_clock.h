/* cluster_clock.h - cluster time, also called key time, by which keys expire. Dates use calendar.h instead.
 * It performs no I/O: the caller supplies its monotonic time.
 *
 * Cluster time starts at the wall clock's time when the cluster is created. It then advances with the
 * leader's monotonic clock, so setting a wall clock does not affect it. Each heartbeat of the leader carries
 * its time. A follower selects the recent sample with the least delay, and slews towards it by running
 * slightly faster or slower. A new leader therefore continues where the old one was, to within the network
 * delay. The clock is never behind an applied command, and only a guess is ever stepped back.
 *
 * A restarted server resumes from a file (clock_mark.h). After a reboot the result is a guess, which is not
 * sent to members, and which the first time from a more trusted clock replaces. A guess becomes the cluster's
 * time only if all the servers that elect the leader have rebooted. */
#ifndef CLUSTER_NODE_CLUSTER_CLOCK_H
#define CLUSTER_NODE_CLUSTER_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

enum {
    CLOCK_SAMPLES = 8,        /* heartbeats that are compared */
    CLOCK_SLEW_PERMILLE = 50, /* the largest difference in rate from the monotonic clock */
    CLOCK_STEP_MS = 2000,     /* A clock that is this far behind steps forward instead of slewing. */
};

enum clock_trust {
    CLOCK_GUESS, /* estimated from the wall clock */
    CLOCK_KEPT,  /* resumed within the same boot, by this server or by the peer that it was copied from */
    CLOCK_SET,   /* a leader's time */
};

struct cluster_clock {
    uint64_t base_ms;    /* cluster time minus monotonic time at updated_ms, modulo 2^64 */
    uint64_t updated_ms; /* monotonic */
    int64_t slew_ms;     /* the correction that remained at updated_ms; negative if the clock is ahead */
    enum clock_trust trust;
    uint64_t source;                /* the Raft ID of the server that sent the samples */
    int64_t samples[CLOCK_SAMPLES]; /* candidates for base_ms */
    uint64_t sample_count;
};

void cluster_clock_open(struct cluster_clock *clock, uint64_t cluster_ms, uint64_t mono_ms); /* CLOCK_GUESS */
uint64_t cluster_clock_now(const struct cluster_clock *clock, uint64_t mono_ms);
/* Steps the clock forward if it is before floor_ms. */
void cluster_clock_floor(struct cluster_clock *clock, uint64_t floor_ms, uint64_t mono_ms);
/* Adjusts the clock to the time in a heartbeat of the leader. */
void cluster_clock_follow(struct cluster_clock *clock, uint64_t source, uint64_t time_ms, uint64_t mono_ms,
                          enum clock_trust trust);
/* Handles the time of a peer that is not the leader. A more trusted clock is followed. If an equally trusted
 * one is ahead and is not a guess, this clock steps forward to it, as its own first sample may have been
 * delayed or have come from an isolated server. While there is a leader, a CLOCK_SET clock steps only for a
 * difference of at least CLOCK_STEP_MS, which suggests that the leader was paused. */
void cluster_clock_on_peer_time(struct cluster_clock *clock, uint64_t peer, uint64_t time_ms,
                                uint64_t mono_ms, enum clock_trust trust, bool has_leader);
/* Makes this clock the cluster's reference, because this server is the leader. */
void cluster_clock_lead(struct cluster_clock *clock, uint64_t mono_ms);

#endif
