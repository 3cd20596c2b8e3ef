/* agent_time.c - keeps the member's pseudotime in step with the key server (key_times.h). */
#include <sys/param.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"

_Static_assert((int)KEY_TIMES_MAX >= TEK_TABLE_MAX + POLICY_TEK_MAX, "no installed TEK is forgotten");

enum {
    HINT_GAP_MS = 10000, /* between reports that rejected packets cause */
    STALE_US = 10000000, /* After a longer step forward, the key lifetimes are refreshed too. */
};

static uint64_t tolerance_us(const struct agent *agent)
{
    return report_time_tolerance_us(agent->time_window_ms);
}

static void log_step(const struct agent *agent, const char *source, int64_t step_us, uint64_t before_us)
{
    char mine[32], told[32];
    int64_t window_us = (int64_t)agent->time_window_ms * 1000;
    trail(REPLAY, EVENT, "PSEUDOTIME", NULL, agent->config->group_name,
          "%s by the key server, local offset was %lld us, window %u ms", source, (long long)step_us,
          agent->time_window_ms);
    bool expected = step_us > 0 && !agent->registered; /* The clock stands still during a reboot. */
    if (expected || (step_us <= window_us && step_us >= -window_us))
        return;
    time_check_format(before_us, mine);
    time_check_format(before_us + (uint64_t)step_us, told);
    event(PSEUDO_TIME_LARGE, agent->config->group_name, mine, told);
}

static int64_t push(struct agent *agent, uint64_t told_us, uint64_t now_ms)
{
    uint64_t before_us = group_clock_us(&agent->clock, now_ms);
    int64_t step_us = key_times_push(&agent->key_times, &agent->clock, told_us, now_ms);
    log_step(agent, "pushed", step_us, before_us);
    return step_us;
}

static int64_t pull(struct agent *agent, uint64_t told_us, uint64_t asked_ms, uint64_t now_ms)
{
    uint64_t before_us = group_clock_us(&agent->clock, now_ms);
    int64_t step_us =
        key_times_pull(&agent->key_times, &agent->clock, told_us, tolerance_us(agent), asked_ms, now_ms);
    log_step(agent, "sent", step_us, before_us);
    return step_us;
}

static void report_soon(struct agent *agent, uint64_t now_ms)
{
    uint64_t at_ms = now_ms + agent_report_jitter_ms(agent);
    agent->ask.number = 0; /* An answer to an earlier report must not cancel this one. */
    agent->ask.at_ms = MIN(agent->ask.at_ms, at_ms);
}

void agent_take_time(struct agent *agent, const struct group_policy *policy, bool pushed, uint64_t now_ms)
{
    const struct policy_time *time = &policy->time;
    bool enabled = time->attribute != 0 && time->attribute == agent->config->datapath.time_attribute;
    agent->time_window_ms = enabled ? time->window_ms : 0;
    if (enabled && pushed)
        push(agent, time->pseudotime_us, now_ms);
    else if (enabled)
        pull(agent, time->pseudotime_us, agent->reg.started_ms, now_ms);
    /* Either the rekey was delayed or the clock is ahead. Only a report can tell which, and a key that has been
     * used can no longer follow the clock back. */
    bool doubtful = enabled && pushed && agent->ask.able &&
                    group_clock_us(&agent->clock, now_ms) - time->pseudotime_us > tolerance_us(agent);
    bool held = false;
    for (size_t i = 0; i < agent->teks.count; i++)
        key_times_note(&agent->key_times, agent->teks.entries[i].tek.spi, false);
    for (size_t i = 0; i < policy->tek_count; i++)
        held |= key_times_note(&agent->key_times, policy->teks[i].spi, doubtful);
    agent->holds_key |= held;
    /* With a lead, this is probably the awaited replacement, which confirmations speed up. */
    if (held || (pushed && agent->ask.able && agent_time_lead_us(agent) != 0))
        report_soon(agent, now_ms);
}

static void release(struct agent *agent, struct agent_effects *out)
{
    out->apply |= agent->holds_key;
    agent->holds_key = false;
    key_times_release(&agent->key_times);
}

void agent_time_need_key(struct agent *agent, uint32_t spi, struct agent_effects *out)
{
    if (key_times_get(&agent->key_times, spi).held)
        release(agent, out);
}

void agent_time_start(struct agent *agent)
{
    agent->clock = agent->learned.time.clock;
    agent->key_times = agent->learned.time.keys;
}

void agent_time_settle(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    agent_time_need_key(agent, agent->teks.out_spi, out);
    if (agent->time_window_ms != 0 || !agent->registered) /* The clock of the previous run goes on. */
        time_mark_update(&agent->learned.time, &agent->clock, &agent->key_times, agent->stopped, now_ms);
}

uint64_t agent_time_lead_us(const struct agent *agent)
{
    uint64_t lead_us = key_times_get(&agent->key_times, agent->teks.out_spi).lead_us;
    return agent->time_window_ms != 0 && lead_us > tolerance_us(agent) / 2 ? lead_us : 0;
}

struct report_time agent_time_report(const struct agent *agent, uint64_t now_ms)
{
    if (agent->time_window_ms == 0)
        return (struct report_time){0};
    uint64_t lead_us = agent_time_lead_us(agent);
    return (struct report_time){.pseudotime_us = group_clock_us(&agent->clock, now_ms) + lead_us,
                                .needs_key = lead_us != 0};
}

void agent_time_answer(struct agent *agent, const struct report_answer *answer, uint64_t now_ms,
                       struct agent_effects *out)
{
    if (answer->pseudotime_us != 0 && agent->time_window_ms != 0) {
        bool was_slewing = agent->clock.ahead_us != 0, had_lead = agent_time_lead_us(agent) != 0;
        /* A server without quorum may have been paused alone, so its time is only a lower bound. */
        int64_t step_us = answer->no_quorum ? push(agent, answer->pseudotime_us, now_ms)
                                            : pull(agent, answer->pseudotime_us, agent->ask.sent_ms, now_ms);
        out->apply |= step_us != 0 || was_slewing;
        if (had_lead != (agent_time_lead_us(agent) != 0))
            report_soon(agent, now_ms);
        if (step_us > STALE_US && !agent_owes(agent))
            agent_owe(agent, 0, agent_spread_ms(agent, true, now_ms), now_ms, "the pseudotime was behind");
    }
    release(agent, out);
    if (agent_time_lead_us(agent) != 0)
        agent_ask_at(agent, now_ms + AGENT_ASK_SOON_MS);
}

void agent_time_hint(struct agent *agent, uint64_t now_ms)
{
    if (now_ms < agent->time_hint_ms)
        return;
    agent->time_hint_ms = now_ms + HINT_GAP_MS;
    agent_ask_at(agent, now_ms + agent_report_jitter_ms(agent));
}
