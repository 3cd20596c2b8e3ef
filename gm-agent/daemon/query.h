/* query.h - how the running agent answers a command. The command table (cli/command_table.c) has one for each. */
#ifndef GM_AGENT_DAEMON_QUERY_H
#define GM_AGENT_DAEMON_QUERY_H

#include "gm-agent/show/status.h"

enum query_kind {
    QUERY_NONE,    /* The command does not involve the running agent. */
    QUERY_RENDER,  /* The query's renderer gives the answer. */
    QUERY_SUMMARY, /* explain/summary.h */
    QUERY_EXPLAIN, /* explain/explain.h, after the member has sent a report and the traffic was observed */
    QUERY_CONTACT, /* status_clear_risk, once a key server has answered or the time is up */
    QUERY_DEBUG,   /* base/trail/debug.h; there is no JSON form */
};

enum query_flag {
    QUERY_CHECKS_ROUTER = 1 << 0, /* The router's settings are checked first. */
    QUERY_TESTS_CIPHERS = 1 << 1, /* The view needs the backend's abilities. */
    QUERY_CLEARS_KEYS = 1 << 2,
};

struct query {
    enum query_kind kind;
    struct status_renderer renderer;
    unsigned flags;
};

/* Returns the query that a line on the status socket selects, or NULL. */
typedef const struct query *query_finder(const char *line);

#endif
