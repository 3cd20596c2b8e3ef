/* agent_condition.h - the conditions of a member (agent_condition.def). "gm-agent status", "explain",
 * enrolment and status reports all judge the member by them. Pure. */
#ifndef GM_AGENT_MEMBER_AGENT_CONDITION_H
#define GM_AGENT_MEMBER_AGENT_CONDITION_H

#include "base/compiler.h"
#include "gm-agent/member/gm_addresses.h"
#include "proto/group/member_report.h"

enum {
    CONDITION_LIST_MAX = 16,  /* Beyond this, the mildest conditions are omitted. */
    CONDITION_TEXT_MAX = 320, /* bytes with NUL */
    CONDITION_REMEDY_MAX = 512,
};

enum agent_state { AGENT_HEALTHY, AGENT_INACTIVE, AGENT_UNKNOWN, AGENT_DEGRADED, AGENT_FAILED };

enum explain_step_id {
    STEP_MACHINE,
    STEP_REACHABLE,
    STEP_PHASE1,
    STEP_REGISTERED,
    STEP_POLICY,
    STEP_DATAPATH,
    STEP_REKEYED,
    STEP_ACKNOWLEDGED,
    STEP_CLOCK,
    STEP_MTU,
    STEP_FRAGMENTS,
    STEP_SPI,
    STEP_GUARD,
    STEP_ESP,
    EXPLAIN_STEP_COUNT
};

enum explain_verdict {
    EXPLAIN_GOOD,
    EXPLAIN_OPEN,  /* There is no evidence either way. */
    EXPLAIN_ODD,   /* It deserves attention, but later steps can still succeed. */
    EXPLAIN_FAILS, /* "explain" stops here. */
};

enum agent_condition {
#define AGENT_CONDITION(id, name, state, problem, step, verdict, remedy) COND_##id,
#include "gm-agent/member/agent_condition.def"
#undef AGENT_CONDITION
    AGENT_CONDITION_COUNT
};

struct agent_condition_info {
    const char *name, *remedy;
    enum agent_state state;
    enum report_problem problem;
    enum explain_step_id step;
    enum explain_verdict verdict;
};
extern const struct agent_condition_info agent_condition_table[AGENT_CONDITION_COUNT];

/* A condition that holds, and the evidence for it. */
struct held_condition {
    enum agent_condition id;
    char reason[CONDITION_TEXT_MAX];
};

/* Sorted, worst first. Only count needs to be initialized. */
struct condition_list {
    size_t count;
    struct held_condition items[CONDITION_LIST_MAX];
};

/* Does nothing if the list has the condition already. */
void condition_add(struct condition_list *list, enum agent_condition id, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* These return NULL if there is none. */
const struct held_condition *condition_find(const struct condition_list *list, enum agent_condition id);
const struct held_condition *condition_to_report(const struct condition_list *list);
enum agent_state condition_state(const struct condition_list *list);
/* Returns the remedy for a member with this configuration. */
const char *condition_remedy(enum agent_condition id, const struct gm_addresses *addresses,
                             char out[CONDITION_REMEDY_MAX]);
const char *agent_state_name(enum agent_state state);

#endif
