/* cause.c - the table of causes, and the verdicts that are made from it. */
#include <stdarg.h>
#include <string.h>

#include "api/health/health_internal.h"

const struct cause_info health_causes[CAUSE_NONE + 1] = {
#define CAUSE(id, name, scope, state, step, summary, remedy)                                                 \
    {name, SCOPE_##scope, HEALTH_##state, STEP_##step, summary, remedy},
#include "api/health/cause.def"
#undef CAUSE
};

bool health_needs_attention(enum health_state state, enum health_cause cause)
{
    return state > HEALTH_INACTIVE && cause != CAUSE_NONE;
}

bool health_is_quiet(const struct health_verdict *verdict)
{
    return verdict->cause == CAUSE_NO_REPORT || verdict->cause == CAUSE_SILENT ||
           verdict->cause == CAUSE_NO_ACKS || verdict->cause == CAUSE_MISSED_RESET ||
           verdict->cause == CAUSE_STOPPED || verdict->cause == CAUSE_UNREACHABLE;
}

unsigned health_rank(enum health_state state, enum health_cause cause)
{
    return 2 * (unsigned)state + (cause != CAUSE_NONE);
}

const char *health_state_name(enum health_state state)
{
    static const char *const names[HEALTH_STATE_COUNT] = {"healthy", "inactive", "unknown", "degraded",
                                                          "failed"};
    return names[state];
}

const char *health_cause_name(enum health_cause cause)
{
    return health_causes[cause].name;
}

enum health_cause health_cause_find(const char *name)
{
    enum health_cause cause = 0;
    while (cause < CAUSE_NONE && strcmp(health_causes[cause].name, name) != 0)
        cause++;
    return cause;
}

void verdict_set(struct health_verdict *verdict, enum health_cause cause, const char *format, ...)
{
    va_list arguments;
    verdict->cause = cause;
    verdict->state = health_causes[cause].state;
    va_start(arguments, format);
    vsnprintf(verdict->reason, sizeof(verdict->reason), format, arguments);
    va_end(arguments);
}
