/* health.h - the oracle for the promise "Healthy means protected". It compares what the routers really hold, and
 * whom they can reach, with GET /v1/health and GET /v1/branches. It uses none of the product's verdict code.
 * A run states the facts below once a second. */
#ifndef TESTS_SIM_PRODUCT_PROMISE_HEALTH_H
#define TESTS_SIM_PRODUCT_PROMISE_HEALTH_H

#include "tests/sim/product/promise/promise.h"

enum {
    HEALTH_ROUTERS_MAX = 16,
    HEALTH_UNINSTALLED_MAX = 10,
    HEALTH_SHORT_INTERVAL_S = 60, /* Few runs last for three report intervals of the default length. */
    HEALTH_NOTICE_MS = 10000,     /* for evidence to reach every server */
    HEALTH_FORGET_MS = 610000,    /* A rejected router that is switched off is no longer reported. */
};

enum router_role {
    ROUTER_UNDECIDED, /* The promise allows any verdict. */
    ROUTER_AUTHORIZED,
    ROUTER_RETIRED, /* It was removed, or another router has taken over its identity. */
};

/* One agent in one group. Agents of the same site may share a row of the branch list. */
struct router_facts {
    struct host *host;
    char other_name[ID_TEXT_MAX]; /* in its certificate, if that is a provisioned branch; or empty */
    int site;
    enum router_role role;
    bool known;        /* The cluster's history includes its registration. */
    bool refuses;      /* It has moved to a successor of the cluster. */
    bool elsewhere;    /* It may be reporting to another cluster, or to a server without a quorum. */
    bool misdated;     /* Its wall clock differs from that of the servers, which is a cause for an alarm. */
    unsigned peers;    /* the routers, by bit, with which it shares a network */
    unsigned untimely; /* those whose packets are outside its replay window */
};

struct health_facts {
    const char *step; /* for messages */
    unsigned serving; /* the cluster's running servers that have a quorum, by bit */
    bool sound;       /* All its servers run and work, and it has no other cause for an alarm. */
    bool frozen;      /* All its servers are paused, and their monotonic clocks are stopped. */
    struct router_facts routers[HEALTH_ROUTERS_MAX];
    int router_count;
    char uninstalled[HEALTH_UNINSTALLED_MAX][ID_TEXT_MAX]; /* branches that never had a router */
    int uninstalled_count;
};

/* Returns the agents' report_interval_s, which depends on the seed and on the scenario's needs. */
uint32_t health_interval_s(const struct sim *sim);
void health_use_short_interval(void); /* before the first router starts */
/* True if the run ends with one of the scenarios that exist only for this oracle. */
bool health_wants_scenario(const struct sim *sim);
uint64_t health_silence_ms(const struct sim *sim);  /* A silent router needs attention after this time. */
uint64_t health_recovery_ms(const struct sim *sim); /* A working router is healthy after this time. */

bool health_is_member(const struct sim_server *server, const struct host *host);
/* Call it once for each command of the cluster. */
void health_applied(const struct sim_server *server, const struct command *command,
                    const struct apply_result *result);
void health_begin_again(void); /* The cluster was replaced, or has lost history. */
void health_look(struct sim *sim, const struct health_facts *facts);

/* ---- health_log.c ---- */

enum { LOG_WORD_MAX = 40 };

struct logged_problem {
    char subject[EVENT_TEXT_MAX]; /* without the name of its site */
    char cause[LOG_WORD_MAX], reason[EVENT_TEXT_MAX];
    uint64_t at_ms;
    bool is_unprobed; /* It is being cleared because its path or site has left the probe ring. */
};

enum fault_truth {
    FAULT_UNCERTAIN,
    FAULT_PERSISTS, /* without interruption since the problem was logged */
    FAULT_ABSENT,   /* for so long that status must not show it */
};

/* The oracle of the run sets it. It is called only for branches and paths. */
typedef enum fault_truth (*fault_truth_fn)(const struct sim_server *server,
                                           const struct logged_problem *problem);
extern fault_truth_fn health_log_truth;

void health_log_start(struct sim_server *server); /* at each start of its process */
unsigned health_log_count(void);                  /* the messages of all servers */

#endif
