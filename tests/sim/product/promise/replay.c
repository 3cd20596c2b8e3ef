/* replay.c - the anti-replay check of a host's data path. The verdicts are this file's own. The agent learns of late
 * senders and of time notices from a struct time_check, as it does from a real data path. */
#include "tests/sim/product/promise/promise.h"

enum {
    SHIPPED_WINDOW_MS = 30000,
    LAG_MS = 180000, /* After a step forward, the check may use the earlier time for this long. */
};

static const struct timed_key *find_key(const struct host *host, uint32_t spi)
{
    static const struct timed_key none;
    for (size_t i = 0; i < host->keys.in_count; i++)
        if (host->keys.in[i] == spi)
            return &host->replay.keys[i];
    return &none;
}

void replay_install(struct host *host, const struct datapath_state *state)
{
    struct host_replay *replay = &host->replay;
    bool lags = false;
    replay->clock = state->clock;
    for (size_t i = 0; i < state->in_count; i++) {
        replay->keys[i] = (struct timed_key){state->in[i]->replay, state->in_lead_us[i], state->in_lag_us[i]};
        lags |= state->in_lag_us[i] != 0 && state->direction != DATAPATH_RECEIVE_ONLY;
    }
    if (!lags || replay->lag_end_ms == 0)
        replay->lag_end_ms = lags ? host_mono_ms(host) + LAG_MS : 0;
}

void replay_expect_default(const struct host *host)
{
    for (size_t i = 0; i < host->keys.in_count; i++) {
        const struct tek_replay *terms = &host->replay.keys[i].terms;
        SIM_CHECK(host->sim, "replay",
                  host->replay.clock.set && terms->format == REPLAY_IN_SEQUENCE &&
                      terms->window_ms == SHIPPED_WINDOW_MS,
                  "key %08x lacks the default anti-replay: its window is %u ms", host->keys.in[i],
                  terms->window_ms);
    }
}

const struct tek_replay *replay_terms(const struct host *host, uint32_t spi)
{
    return &find_key(host, spi)->terms;
}

uint64_t replay_time_us(const struct host *host, uint32_t spi)
{
    return group_clock_us(&host->replay.clock, host_mono_ms(host)) + find_key(host, spi)->lead_us;
}

uint64_t replay_checked_time_us(const struct host *host, uint32_t spi)
{
    const struct timed_key *key = find_key(host, spi);
    const uint64_t time_us = replay_time_us(host, spi);
    if (key->terms.format != REPLAY_IN_SEQUENCE)
        return time_us;
    return time_us > key->lag_us ? time_us - key->lag_us : 0;
}

bool replay_passes(const struct host *to, uint32_t spi, uint64_t sent_us)
{
    const struct tek_replay *terms = replay_terms(to, spi);
    const uint64_t window_us = 1000 * (uint64_t)terms->window_ms;
    if (window_us == 0 || !to->replay.clock.set)
        return true;
    const uint64_t time_us = replay_checked_time_us(to, spi);
    return sent_us + window_us >= time_us &&
           (terms->format == REPLAY_IN_SEQUENCE || sent_us <= time_us + window_us);
}

bool replay_drops(const struct host *from, const struct host *to)
{
    return from->keys.has_out && !replay_passes(to, from->keys.out, replay_time_us(from, from->keys.out));
}

void replay_receive(const struct host *from, struct host *to)
{
    const uint32_t spi = from->keys.out;
    const struct timed_key *key = find_key(to, spi);
    if (!from->keys.has_out || key->terms.window_ms == 0)
        return;
    const bool drops = replay_drops(from, to);
    if (!drops && key->lag_us == 0)
        return;
    const struct time_reject packet = {.mine_us = replay_time_us(to, spi),
                                       .peer_us = replay_time_us(from, spi),
                                       .window_ms = key->terms.window_ms,
                                       .spi = spi,
                                       .src = from->site.addresses[0].addr,
                                       .dst = to->site.addresses[0].addr};
    if (drops)
        time_check_note_rejected(&to->replay.check, &packet, host_mono_ms(to));
    else
        time_check_note_lagging(&to->replay.check, &packet);
    to->replay.has_dropped |= drops;
}

void replay_receive_notice(const struct host *from, struct host *to, const struct probe *probe)
{
    if (to->sim->plant == PLANT_IGNORED_NOTICE || replay_drops(from, to))
        return;
    time_check_note_notice(&to->replay.check, probe->notice);
    tally("case", "a time notice arrived");
}

void replay_sample(struct host *host)
{
    struct host_replay *replay = &host->replay;
    SIM_CHECK(host->sim, "replay", replay->lag_end_ms == 0 || host_mono_ms(host) <= replay->lag_end_ms + 1,
              "a member's window is still widened %d s after a step of its time", LAG_MS / 1000);
    if (replay->check.heard != replay->sampled)
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_TIME_SAMPLE, .time_check = &replay->check});
    if (replay->has_dropped)
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_TIME_IN_DOUBT,
                                             .doubts = TIME_DOUBT_BIT(TIME_DOUBT_REJECTED)});
    replay->sampled = replay->check.heard;
    replay->has_dropped = false;
}
