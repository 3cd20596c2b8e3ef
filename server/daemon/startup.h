/* startup.h - the life cycle of a key server as a state machine without I/O. lifecycle.c feeds it events and
 * performs the actions that it returns.
 *
 *   WAIT_ADDRESS --> WAIT_NAME --> OPENING -------------- opened ------------------------> RUNNING
 *                                  |  ^  |                                                   ^
 *                   data directory |  |  +----------- join token -----------> JOINING -------+
 *                         is empty |  |                                        ^   |  opened
 *                                  v  | create                                 |   |
 *                     WAIT_CLUSTER or BOOTSTRAPPING ------- join token --------+   |
 *                                  ^                                               |
 *                                  +------------------- join failed ---------------+
 *
 * ON_STOP leads from every phase to STOPPING, which is final. A failure to open or join leads there too, unless
 * an operator's command or a bootstrap round made the attempt and can repeat it. Only then does the server
 * return to its previous phase, as the arrow "join failed" shows.
 *
 * An empty server never creates a cluster unasked, because it may have lost its disk while its cluster is
 * still running (docs/design/decisions/bootstrap.md). DO_CREATE therefore needs "ksd --init" or
 * "ksctl cluster init" on a server whose configuration names no other servers, or a bootstrap in which every
 * peer has pledged to join only this server's cluster (bootstrap.h). A standalone server has no cluster port
 * and no peers to diverge from, so DO_OPEN initializes it. */
#ifndef SERVER_DAEMON_STARTUP_H
#define SERVER_DAEMON_STARTUP_H

#include <stdbool.h>

enum startup_phase {
    PHASE_WAIT_ADDRESS,  /* The listen address is not on an interface yet. */
    PHASE_WAIT_NAME,     /* The DNS name in cluster.advertise has no address yet. */
    PHASE_OPENING,       /* The data directory is being read or initialized. */
    PHASE_WAIT_CLUSTER,  /* The server is empty, and waits for an operator or the token file. */
    PHASE_BOOTSTRAPPING, /* The server is empty, and queries cluster.peers. */
    PHASE_JOINING,       /* The server is requesting its certificate from a cluster. */
    PHASE_RUNNING,       /* The server runs Raft. It may still not be ready (readiness.h). */
    PHASE_STOPPING,
    PHASE_COUNT
};

enum startup_event {
    ON_TICK, /* at the start, and then every second */
    ON_ADDRESS_READY,
    ON_NAME_READY,
    ON_OPENED,
    ON_OPEN_FAILED,
    ON_EMPTY,       /* The data directory has no cluster, and there is no join token. */
    ON_TOKEN_FOUND, /* in --join, cluster.token_file or a saved request to rejoin */
    ON_JOIN_FAILED,
    ON_INIT_COMMAND,
    ON_JOIN_COMMAND,
    ON_BOOTSTRAP_CREATE,
    ON_BOOTSTRAP_JOIN,
    ON_BOOTSTRAP_REFUSED, /* The data directory holds remains of a cluster. */
    ON_STOP,              /* a signal or a fatal error */
    STARTUP_EVENT_COUNT
};

enum startup_action {
    DO_NOTHING,
    DO_CHECK_ADDRESS,
    DO_RESOLVE_NAME,
    DO_OPEN,
    DO_CREATE,
    DO_ASK_OPERATOR,
    DO_CHECK_TOKEN,
    DO_BEGIN_BOOTSTRAP,
    DO_QUERY_PEERS,
    DO_JOIN,
    DO_SERVE,
    DO_SHUT_DOWN,
    STARTUP_ACTION_COUNT
};

/* Passed with each event, because a reload can change cluster.join. */
struct startup_settings {
    bool init;  /* ksd --init */
    bool join;  /* cluster.join is set */
    bool peers; /* cluster.peers is set */
};

/* All zeros is the initial state. */
struct startup {
    enum startup_phase phase;
    enum startup_phase previous;
    enum startup_event cause; /* of the change from the previous phase */
};

/* An event that does not apply to the phase changes nothing and returns DO_NOTHING. */
enum startup_action startup_step(struct startup *startup, enum startup_event event,
                                 struct startup_settings settings);
/* True while the server opens or joins on an operator's command. A failure is then not fatal. */
bool startup_is_commanded(const struct startup *startup);

#endif
