/* explain.h - "gm-agent explain": the member's conditions, arranged in the order in which an engineer would check
 * them. A step without a condition is good only on positive evidence. Only a condition that makes the member
 * degraded or failed can fail a step, and the list ends there. Pure. */
#ifndef GM_AGENT_EXPLAIN_EXPLAIN_H
#define GM_AGENT_EXPLAIN_EXPLAIN_H

#include "gm-agent/health/traffic.h"
#include "gm-agent/show/status.h"
#include "gm-agent/site/router_networks.h"

enum { EXPLAIN_WATCH_MS = 3000 }; /* how long the counters are observed */

struct explain_step {
    const char *name;
    enum explain_verdict verdict;
    char found[2 * CONDITION_TEXT_MAX];
    char remedy[CONDITION_REMEDY_MAX]; /* empty if none is needed */
};

struct explain_view {
    const struct status_view *status;
    const struct condition_list *conditions;
    const struct condition_list *symptoms; /* seen within EXPLAIN_WATCH_MS */
    const struct local_networks *networks;
    uint64_t sent, received; /* ESP packets within EXPLAIN_WATCH_MS */
    bool legacy_unread;      /* The agent may not read iptables-legacy. */
};

struct explain {
    struct explain_step steps[EXPLAIN_STEP_COUNT];
    size_t count;
};

void explain_member(const struct explain_view *view, struct explain *out);
/* True if the last step fails. */
bool explain_fails(const struct explain *explain);
size_t explain_text(const struct explain *explain, char *out, size_t cap);
/* The same verdict, from the output of explain_text. */
bool explain_text_fails(const char *text);
size_t explain_json(const struct explain *explain, char *out, size_t cap);

struct json_t;
/* Writes and releases a JSON answer, which may be NULL. Returns the length. */
size_t explain_dump(struct json_t *root, char *out, size_t cap);

#endif
