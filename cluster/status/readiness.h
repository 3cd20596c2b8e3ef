/* readiness.h - what makes /readyz return 200. Start reading cluster/status here; verdict.h then reports the
 * result to the other servers. The module performs no I/O.
 *
 * In the normal case, a server is ready when it is in contact with a Raft leader, has applied everything that
 * the leader has committed, and has a signing key and keys for every group. cluster_ready() covers only the
 * first two of these.
 *
 * Each departure from that case is a condition, a row of condition.def. The cluster, the group manager and
 * the daemon each report which conditions hold, and they combine as follows:
 * - The first row that holds gives the status and text of /readyz. Some rows have status 200, so a witness, a
 *   degraded server and a server in minority service are ready too.
 * - The strictest row that holds limits what the server may serve.
 * - A server that is limited to committed keys accepts registrations only while MINORITY holds. */
#ifndef CLUSTER_STATUS_READINESS_H
#define CLUSTER_STATUS_READINESS_H

#include <stdbool.h>
#include <stdint.h>

enum condition {
#define CONDITION(name, service, status, finding, text) CONDITION_##name,
#include "cluster/status/condition.def"
#undef CONDITION
    CONDITION_NONE,
};

typedef uint64_t condition_set;
#define CONDITION_BIT(name) ((condition_set)1 << CONDITION_##name)

enum service {
    SERVE_NONE,      /* The server gives no keys to members. */
    SERVE_COMMITTED, /* It may distribute keys that are already committed, but can commit nothing. */
    SERVE_ALL,
};
enum { READINESS_TEXT_MAX = 128 };

struct readiness {
    enum condition cause; /* the first row that holds, or CONDITION_NONE */
    bool ready;           /* /readyz returns 200 */
    enum service service;
    bool accepts_registrations;
};

struct readiness readiness_of(condition_set conditions);
const char *condition_text(enum condition condition); /* static; empty for CONDITION_NONE */
/* Returns out, which receives the text with detail in place of "%s". */
char *condition_format(enum condition condition, const char *detail, char out[READINESS_TEXT_MAX]);

#endif
