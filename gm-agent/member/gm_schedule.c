/* agent_behind.c - registrations that are owed: this member lacks something that no rekey will bring. They
 * are spread, so that a group does not come at once, and those that change nothing become rare. */
#include <stdarg.h>
#include <stdio.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"

/* Nothing can be sent. */
static bool is_mute(const struct agent *agent)
{
    return tek_table_out(&agent->teks) == NULL || agent_lacks_sid(agent);
}

/* Who can send may wait: the one before this did not help. But not without a rekey key: its deletion is signed, all come for another one
 * then, and the traffic key that they get with it is soon the only one. Nor when the key server tells of a rekey that is newer than the one
 * before this was for. */
static uint64_t rest_until_ms(const struct agent *agent)
{
    const struct agent_owed *owed = &agent->owed;
    uint64_t rest_ms = (uint64_t)AGENT_OWED_REST_MS << owed->in_row;
    bool has_rekeys = agent_is_in_band(agent) ||
                      (agent->listen.active &&
                       (!agent_protocol(agent)->sa_is_registration || agent->session.ike.state != IKE2_IDLE));
    if (owed->paid_ms == 0 || is_mute(agent) || !has_rekeys || owed->cured_by > owed->known)
        return 0;
    return owed->paid_ms + (rest_ms < AGENT_OWED_REST_MS_MAX ? rest_ms : AGENT_OWED_REST_MS_MAX);
}

static void plan(struct agent *agent, uint64_t spread_ms, uint64_t now_ms)
{
    uint64_t rest_ms = rest_until_ms(agent);
    uint64_t at_ms = (rest_ms > now_ms ? rest_ms : now_ms) + agent_random(agent, spread_ms + 1);
    if (agent->owed.cured_by != 0)
        at_ms += AGENT_PUSH_WAIT_MS;
    trail(REGISTRATION, EVENT, "REG_OWED", NULL, agent->config->group_name, "%s", agent->owed.why);
    event(GM_BEHIND, agent->config->group_name, agent->owed.why, (unsigned)((at_ms - now_ms + 999) / 1000));
    event(GM_RE_REGISTER, agent->config->group_name);
    if (at_ms < agent->next_round_ms)
        agent_round_at(agent, at_ms, now_ms);
}

void agent_owe(struct agent *agent, uint32_t cured_by, uint64_t spread_ms, uint64_t now_ms,
               const char *format, ...)
{
    struct agent_owed *owed = &agent->owed;
    bool planned = owed->since_ms != 0;
    va_list args;
    owed->cured_by = planned && owed->cured_by == 0 ? 0 : cured_by;
    owed->since_ms = now_ms;
    if (planned)
        return;
    va_start(args, format);
    vsnprintf(owed->why, sizeof(owed->why), format, args);
    va_end(args);
    agent_note_failure(agent, "%s", owed->why);
    if (!agent_is_registering(agent) ||
        agent->greets) /* else agent_owed_paid looks whether that one is enough */
        plan(agent, spread_ms, now_ms);
    if (cured_by > owed->known)
        owed->known = cured_by;
}

void agent_owe_soon(struct agent *agent, uint64_t spread_ms, uint64_t now_ms)
{
    uint64_t at_ms = now_ms + agent_random(agent, spread_ms + 1);
    if ((!agent_is_registering(agent) || agent->greets) && at_ms < agent->next_round_ms)
        agent_round_at(agent, at_ms, now_ms);
}

/* A busy member needs new IDs regularly, so earlier registrations do not lengthen the delay. */
void agent_owe_sids(struct agent *agent, uint64_t now_ms)
{
    if (agent->owed.since_ms != 0)
        return;
    agent->owed.in_row = 0;
    agent_owe(agent, 0, AGENT_ASK_WAIT_MS, now_ms, "sequence numbers are running out");
}

bool agent_owes(struct agent *agent)
{
    struct agent_owed *owed = &agent->owed;
    if (owed->cured_by != 0 && agent->listen.active && agent->listen.member.last_seq >= owed->cured_by)
        owed->since_ms = 0;
    return owed->since_ms != 0;
}

void agent_owed_paid(struct agent *agent, uint64_t started_ms, uint64_t now_ms)
{
    struct agent_owed *owed = &agent->owed;
    if (owed->since_ms == 0)
        return;
    if (started_ms != 0) {
        bool in_row = owed->paid_ms != 0 && now_ms - owed->paid_ms < AGENT_OWED_FORGET_MS;
        owed->in_row = !in_row                                      ? 0
                       : owed->in_row < AGENT_BACKOFF_DOUBLINGS_MAX ? owed->in_row + 1
                                                                    : owed->in_row;
        owed->paid_ms = now_ms;
    }
    if (started_ms >= owed->since_ms)
        owed->since_ms = 0;
    else
        plan(agent, AGENT_DELETE_JITTER_MS, now_ms);
}
