/* explain.h - "gm-agent explain": the questions that an engineer asks one after the other, answered from the member's state and from what its
 * counters did in the last seconds. It ends at the first that fails, with what was seen and what to do. Pure. */
#ifndef GM_AGENT_EXPLAIN_EXPLAIN_H
#define GM_AGENT_EXPLAIN_EXPLAIN_H

#include "gm-agent/show/status.h"

enum {
    EXPLAIN_STEP_MAX = 16,
    EXPLAIN_TEXT_MAX = 320,  /* bytes with NUL */
    EXPLAIN_WATCH_MS = 3000, /* so long the counters are watched */
};

enum explain_verdict {
    EXPLAIN_GOOD,
    EXPLAIN_OPEN,  /* nothing says anything about it now */
    EXPLAIN_ODD,   /* worth a look, and not what stops it */
    EXPLAIN_FAILS, /* the last one */
};

struct explain_step {
    const char *name;
    enum explain_verdict verdict;
    char found[EXPLAIN_TEXT_MAX];
    char remedy[EXPLAIN_TEXT_MAX]; /* empty where all is well */
};

struct explain_view {
    const struct status_view *status;
    const struct datapath_counter *before; /* DP_COUNTER_COUNT of them, of a few seconds ago */
    struct guard_drops drops, drops_before;
    const char *finding;     /* The first conflict with the router's settings or firewall, or NULL. */
    bool legacy_unread;      /* The agent may not read iptables-legacy. */
    uint64_t fragments_lost; /* packets that could not be put together again meanwhile */
};

struct explain {
    struct explain_step steps[EXPLAIN_STEP_MAX];
    size_t count;
};

void explain_member(const struct explain_view *view, struct explain *out);
/* Does the last step fail? */
bool explain_fails(const struct explain *explain);
size_t explain_text(const struct explain *explain, char *out, size_t cap);
/* The same verdict, from the output of explain_text. */
bool explain_text_fails(const char *text);
size_t explain_json(const struct explain *explain, char *out, size_t cap);

#endif
