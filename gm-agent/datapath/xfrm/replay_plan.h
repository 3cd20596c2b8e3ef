/* replay_plan.h - the keys whose sequence numbers carry the time (proto/group/tek_replay.h), related to the
 * monotonic clock. The plan is all that the kernel path needs for anti-replay, so a restarted agent can continue
 * from a saved one without a key server. Pure. */
#ifndef GM_AGENT_DATAPATH_XFRM_REPLAY_PLAN_H
#define GM_AGENT_DATAPATH_XFRM_REPLAY_PLAN_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum {
    REPLAY_PLAN_KEY_MAX = TEK_TABLE_MAX,
    REPLAY_PLAN_LEN_MAX = 6 + REPLAY_PLAN_KEY_MAX * (4 + TEK_REPLAY_LEN + 8),
};

struct replay_key {
    uint32_t spi;
    struct tek_replay terms;
    uint64_t offset_us; /* the key's pseudotime less the monotonic time, modulo 2^64 */
    /* What the rules have of this key (replay_rules.h); zero until they have it: */
    uint32_t tag, horizon;
};

struct replay_plan {
    struct replay_key keys[REPLAY_PLAN_KEY_MAX];
    size_t count;
    bool ipv6;
};

/* Follows the state. A key stays until its SAs have left the kernel. A key whose time has moved loses its tag.
 * Returns true if the keys or their times have changed. */
bool replay_plan_update(struct replay_plan *plan, const struct datapath_state *state,
                        const struct xfrm_kernel *kernel, bool ipv6, uint64_t now_ms);
const struct replay_key *replay_plan_find(const struct replay_plan *plan, uint32_t spi); /* or NULL */
uint64_t replay_key_time_us(const struct replay_key *key, uint64_t now_ms);
void replay_plan_encode(struct writer *w, const struct replay_plan *plan);
err_t replay_plan_decode(struct replay_plan *out, struct bytes data) MUST_USE;

#endif
