/* sequence_clock.h - raises the counters of the outbound SAs at the start of each slot (replay_plan.h).
 * It has a thread and a netlink socket of its own, because other members drop this site's packets if it is late by
 * a window, and the event loop can spend seconds on a full routing table. */
#ifndef GM_AGENT_DATAPATH_XFRM_SEQUENCE_CLOCK_H
#define GM_AGENT_DATAPATH_XFRM_SEQUENCE_CLOCK_H

#include "gm-agent/datapath/xfrm/replay_plan.h"

struct sequence_clock;

/* What the last round found. */
struct sequence_status {
    uint64_t lead_us; /* These two are those of datapath_replay. */
    uint32_t exhausted_spi;
    bool failed; /* The kernel did not let it read or set a counter. */
};

err_t sequence_clock_open(const struct xfrm_site *site, struct sequence_clock **out) MUST_USE;
/* Copies the plan, and makes the thread raise the counters now. Call it again when an outbound SA was added. */
void sequence_clock_set(struct sequence_clock *clock, const struct replay_plan *plan);
struct sequence_status sequence_clock_status(struct sequence_clock *clock);
/* Raises the counters a last time, to lead_ms from now. Accepts NULL. */
void sequence_clock_free(struct sequence_clock *clock, uint64_t lead_ms);

#endif
