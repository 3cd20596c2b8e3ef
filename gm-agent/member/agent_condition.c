#include "gm-agent/member/agent_condition.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

const struct agent_condition_info agent_condition_table[AGENT_CONDITION_COUNT] = {
#define AGENT_CONDITION(id, name, state, problem, step, verdict, remedy)                                     \
    {name, remedy, AGENT_##state, REPORT_PROBLEM_##problem, STEP_##step, EXPLAIN_##verdict},
#include "gm-agent/member/agent_condition.def"
#undef AGENT_CONDITION
};

#define AGENT_CONDITION(id, name, state, problem, step, verdict, remedy)                                     \
    _Static_assert(EXPLAIN_##verdict != EXPLAIN_FAILS || AGENT_##state >= AGENT_DEGRADED,                    \
                   name " cannot fail a step");
#include "gm-agent/member/agent_condition.def"
#undef AGENT_CONDITION

static bool precedes(enum agent_condition a, enum agent_condition b)
{
    const enum agent_state own = agent_condition_table[a].state, other = agent_condition_table[b].state;
    return own != other ? own > other : a < b;
}

void condition_add(struct condition_list *list, enum agent_condition id, const char *format, ...)
{
    size_t at = 0;
    while (at < list->count && precedes(list->items[at].id, id))
        at++;
    if (at == CONDITION_LIST_MAX || (at < list->count && list->items[at].id == id))
        return;
    list->count += list->count < CONDITION_LIST_MAX;
    memmove(&list->items[at + 1], &list->items[at], (list->count - 1 - at) * sizeof(list->items[0]));
    list->items[at].id = id;
    va_list args;
    va_start(args, format);
    vsnprintf(list->items[at].reason, sizeof(list->items[at].reason), format, args);
    va_end(args);
}

const struct held_condition *condition_find(const struct condition_list *list, enum agent_condition id)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].id == id)
            return &list->items[i];
    return NULL;
}

const struct held_condition *condition_to_report(const struct condition_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        if (agent_condition_table[list->items[i].id].problem != REPORT_PROBLEM_NONE)
            return &list->items[i];
    return NULL;
}

enum agent_state condition_state(const struct condition_list *list)
{
    return list->count != 0 ? agent_condition_table[list->items[0].id].state : AGENT_HEALTHY;
}

const char *condition_remedy(enum agent_condition id, const struct gm_addresses *addresses,
                             char out[CONDITION_REMEDY_MAX])
{
    const struct gm_config *config = addresses->config;
    char address[ADDR_TEXT_MAX];
    snprintf(out, CONDITION_REMEDY_MAX, "%s", agent_condition_table[id].remedy);
    char *end = strstr(out, "{credential}");
    if (end == NULL)
        return out;
    const size_t left = CONDITION_REMEDY_MAX - (size_t)(end - out);
    if (config->own != NULL && id != COND_WRONG_KEY)
        snprintf(end, left,
                 "correct or renew certificate and trust_anchors in gm-agent.conf, and restart the agent");
    else if (config->enrolled)
        snprintf(end, left,
                 "enrol again: run ksctl enrol command %s %s on a key server, then run the printed command "
                 "here with --force",
                 config->group_name, addr_format(&addresses->local.addr, address));
    else
        snprintf(end, left,
                 "set psk or psk_file in gm-agent.conf to the key that the key servers have for this member, "
                 "and restart the agent");
    return out;
}

const char *agent_state_name(enum agent_state state)
{
    static const char *const names[] = {"healthy", "inactive", "unknown", "degraded", "failed"};
    return names[state];
}
