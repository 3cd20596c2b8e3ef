/* readiness.h - what makes a key server ready. Pure.
 *
 * The cluster, the group manager and the daemon each report which conditions of condition.def hold. With no
 * condition, the server is ready and serves everything. Otherwise:
 * - The first row that holds gives the status and text of /readyz.
 * - The strictest row that holds limits what the server may serve.
 * - A server that is limited to committed keys accepts registrations only while MINORITY holds. */
#ifndef CLUSTER_STATUS_READINESS_H
#define CLUSTER_STATUS_READINESS_H

#include <stdbool.h>
#include <stdint.h>

enum condition {
#define CONDITION(name, service, status, text) CONDITION_##name,
#include "cluster/status/condition.def"
#undef CONDITION
    CONDITION_NONE,
};

typedef uint64_t condition_set;
#define CONDITION_BIT(name) ((condition_set)1 << CONDITION_##name)

enum service { SERVE_NONE, SERVE_COMMITTED, SERVE_ALL };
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
