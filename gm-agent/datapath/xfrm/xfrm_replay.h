/* xfrm_replay.h - time-based anti-replay in the kernel. It passes the keys' times (replay_plan.h) to the thread
 * that raises the outbound counters (sequence_clock.h), and maintains the table that checks inbound packets
 * (replay_rules.h). Both exist only while a key needs them. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_REPLAY_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_REPLAY_H

#include "gm-agent/datapath/kernel/managed_table.h"
#include "gm-agent/datapath/xfrm/replay_rules.h"
#include "gm-agent/datapath/xfrm/sequence_clock.h"
#include "gm-agent/datapath/xfrm/xfrm_host.h"

enum xfrm_replay_table_state {
    XFRM_REPLAY_UNKNOWN,   /* A previous run or a failed change may have left a table. */
    XFRM_REPLAY_ABSENT,    /* There is no table. */
    XFRM_REPLAY_INSTALLED, /* The last commit succeeded. */
};

struct xfrm_replay {
    const struct xfrm_host *host;
    struct datapath *backend; /* This component sets its fault and stale fields. */
    struct replay_plan plan;
    struct sequence_clock *clock; /* NULL while the plan is empty */
    int timer;                    /* When it is readable, call xfrm_replay_on_timer. */
    enum xfrm_replay_table_state state;
    struct managed_table table;
    uint32_t last_tag;
    uint64_t counted[REPLAY_COUNTER_COUNT]; /* the part of table.packets that needs no further counting */
    uint64_t sampled_ms;                    /* Packets that were dropped until then have been logged. */
    struct time_check check;
    struct datapath_counter drops;
    char group[GM_NAME_MAX];
};

void xfrm_replay_init(struct xfrm_replay *replay, const struct xfrm_host *host, struct datapath *backend);
/* If the snapshot has SAs of a previous run, loads that run's plan and continues their counters. */
err_t xfrm_replay_start(struct xfrm_replay *replay, const struct xfrm_kernel *kernel);
/* With keep, prepares the counters and the rules for the time without an agent. It never deletes the table. */
void xfrm_replay_close(struct xfrm_replay *replay, bool keep);
/* Deletes the table, whichever run created it. */
err_t xfrm_replay_remove(const struct xfrm_host *host);

/* Updates the plan and the rules. Call it before new SAs are added, and xfrm_replay_raise afterwards. */
err_t xfrm_replay_apply(struct xfrm_replay *replay, const struct datapath_state *state,
                        const struct xfrm_kernel *kernel, bool ipv6);
/* Maintains the rules for the previous run's plan. If there is none, it leaves that run's rules alone. */
err_t xfrm_replay_take_over(struct xfrm_replay *replay, const struct datapath_state *state);
void xfrm_replay_raise(struct xfrm_replay *replay); /* Raises the outbound counters now. */
void xfrm_replay_on_timer(struct xfrm_replay *replay);
/* The kernel reports a resume as a change of the clock, and set elements do not age during a suspend. */
void xfrm_replay_on_clock_set(struct xfrm_replay *replay);

/* Logs newly dropped packets and returns all drops of this run. accepted is the number of decrypted packets. */
struct datapath_counter xfrm_replay_count(struct xfrm_replay *replay, uint64_t accepted);
void xfrm_replay_status(const struct xfrm_replay *replay, struct datapath_replay *out);

#endif
