/* gm_path_check.h - the member's part in an operator's check of a path: it sends a ladder, and then answers the
 * query about the peer's ladder. */
#ifndef GM_AGENT_MEMBER_GM_PATH_CHECK_H
#define GM_AGENT_MEMBER_GM_PATH_CHECK_H

#include "gm-agent/datapath/packet/tek_table.h"
#include "gm-agent/member/probe_burst.h"

enum {
    GM_PATH_QUERY_WAIT_MS = 500, /* before any query is answered, because it may have overtaken the probes */
    GM_PATH_ARRIVAL_MAX = 16,
};

/* Starts zeroed. */
struct gm_path_check {
    struct path_check_order order;   /* the latest */
    struct path_check_result result; /* It outlasts the order, because removing it would cost a commit. */
    struct probe_burst burst;
    uint64_t answer_ms; /* when the query is answered; 0 if none is open */
    /* The longest probe of each check and sender. The peer may receive its order first, and only the query names
     * the router whose probes count. */
    struct probe arrivals[GM_PATH_ARRIVAL_MAX];
    unsigned next_arrival;
};

void gm_path_check_on_order(struct gm_path_check *check, const struct path_check_order *order,
                            uint64_t now_ms);
/* Returns true if the result has changed. */
bool gm_path_check_on_round(struct gm_path_check *check, const struct probe_round *round,
                            const struct tek_table *teks, uint64_t now_ms);
uint64_t gm_path_check_wake_ms(const struct gm_path_check *check);

#endif
