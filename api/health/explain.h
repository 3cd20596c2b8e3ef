/* explain.h - presents a router's verdict as steps, in the order in which an engineer would check them. Only the
 * verdict can fail a step, and cause.def says which. Another step is good on positive evidence, and otherwise open. */
#ifndef API_HEALTH_EXPLAIN_H
#define API_HEALTH_EXPLAIN_H

#include "api/health/health.h"

struct explain_subject {
    struct addr address;                  /* family 0: unknown */
    const struct health_verdict *verdict; /* NULL: it is not in the branch list. */
    const struct barred_record *bar;      /* that keeps it out, or NULL */
    const char *bar_group;                /* the name of that bar's group; NULL for a removal */
    /* Its registration in one group. Each may be NULL, and member requires group and verdict. */
    const struct group_config *group;
    const struct member_record *member;
    const struct member_status *report;
};

/* Returns the address of a peer that this server has recently refused under that name, or one of family 0. */
struct addr health_find_refused(const char *name);
/* Returns "steps", "fails" and "problems", or NULL if there is no memory. health must hold a complete report. */
json_t *health_explain_json(struct health *health, const struct explain_subject *subject);

#endif
