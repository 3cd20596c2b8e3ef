/* gm_time.h - keeps the member's pseudotime in step with the key server (key_times.h). */
#ifndef GM_AGENT_MEMBER_GM_TIME_H
#define GM_AGENT_MEMBER_GM_TIME_H

#include "gm-agent/member/gm_keys.h"

struct gm_time {
    const struct gm_env *env;
    struct gm_reports *reports;
    struct gm_keys *keys;
    struct group_clock clock;
    uint32_t window_ms; /* 0 if the group has no time-based anti-replay */
    struct key_times key_times;
    bool withholds_key;      /* A new TEK is kept from the data path until the pseudotime is confirmed. */
    uint64_t release_ms;     /* That wait ends at this time, because other members may then send with it. */
    uint64_t next_report_ms; /* the earliest time at which rejected packets cause another report */
};

/* Returns the outbound key's lead: how far its pseudotime is ahead of the server's; 0 if negligible. */
uint64_t gm_time_lead_us(const struct gm_time *time);
/* Call it before the policy's TEKs are installed. requested_ms is the start of a registration. */
void gm_time_on_policy(struct gm_time *time, const struct group_policy *policy, enum gm_source source,
                       uint64_t requested_ms);
/* Returns how far the answer to a report has moved the clock, in microseconds. */
int64_t gm_time_on_answer(struct gm_time *time, const struct report_answer *answer);
/* Releases a withheld key without waiting for an answer, because this member or another sends with it. */
void gm_time_on_key_used(struct gm_time *time, uint32_t spi);
void gm_time_advance(struct gm_time *time); /* releases a withheld key that is needed now */
uint64_t gm_time_wake_ms(const struct gm_time *time);
void gm_time_on_rejected_packets(struct gm_time *time);

#endif
