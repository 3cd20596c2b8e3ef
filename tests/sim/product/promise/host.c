/* host.c - a machine that runs the real gm-agent core, and its path to the key servers. */
#include <stdlib.h>
#include <string.h>

#include "gm-agent/member/handover.h"
#include "proto/wire/numbers.h"
#include "tests/sim/product/promise/health.h"

enum { DELAY_MAX_MS = 5, EXCHANGE_TYPE_OFFSET = 18 };

struct delivery {
    struct host *host;
    uint32_t boots;
    struct sim_server *server;
    struct agent_event event;
    uint8_t *data;
};

static void on_delivery(struct sim *sim, void *arg, bool live)
{
    struct delivery *d = arg;
    struct host *h = d->host;
    struct sim_server *s = d->server;
    uint64_t paused_until_ms = s != NULL ? s->paused_until_ms : h->paused_until_ms;
    if (live && paused_until_ms > sim->now_ms) { /* It waits in the socket's buffer. */
        sim_at(sim, paused_until_ms, -1, on_delivery, d);
        return;
    }
    if (live && s != NULL && s->up && !s->dying && !s->stopping) {
        core_datagram(s->core, &(struct ike_path){.peer = h->config.local, .local = s->addr},
                      d->event.datagram);
        shell_turn_soon(s);
    } else if (live && s == NULL && h->running && h->boots == d->boots) {
        if (d->event.job != NULL)
            mm_job_run(d->event.job);
        host_step(h, d->event);
    } else if (d->event.job != NULL) {
        mm_job_close(d->event.job);
    }
    free(d->event.job);
    free(d->data);
    free(d);
}

/* Delivers the event's datagram to the server or, if that is NULL, the event to the host. */
static void deliver(struct host *h, struct sim_server *server, struct agent_event event)
{
    const bool is_datagram = event.job == NULL;
    if (is_datagram && h->loss != 0 && sim_chance(h->sim, h->loss))
        return;
    const uint64_t earliest_ms = h->sim->now_ms + 1 + (is_datagram ? h->latency_ms : 0);
    struct delivery *d = sim_alloc(sizeof(*d));
    *d = (struct delivery){h, h->boots, server, event, sim_copy(event.datagram)};
    d->event.datagram.data = d->data;
    sim_at(h->sim, earliest_ms + sim_below(h->sim, DELAY_MAX_MS), -1, on_delivery, d);
}

void host_offer(struct host *h, const struct sim_server *from, const struct endpoint *to,
                struct bytes datagram)
{
    bool multicast = addr_is_multicast(&to->addr);
    if (!h->running || from->dying || !h->ops->reaches(h, from))
        return;
    struct endpoint listens = multicast ? agent_rekey_group(&h->agent) : h->config.local;
    if (endpoint_equal(&listens, to))
        deliver(h, NULL,
                (struct agent_event){.kind = AGENT_EVENT_DATAGRAM,
                                     .from = {from->addr, GDOI_PORT},
                                     .group = multicast ? to->addr : (struct addr){0},
                                     .datagram = datagram});
}

static void on_wake(struct sim *sim, void *arg, bool live)
{
    struct host *h = arg;
    if (!live || !h->running || h->wake_ms > sim->now_ms)
        return;
    if (h->paused_until_ms > sim->now_ms) {
        sim_at(sim, h->paused_until_ms, -1, on_wake, h);
        return;
    }
    h->wake_ms = TIME_NEVER;
    host_step(h, (struct agent_event){.kind = AGENT_EVENT_TIMER});
}

bool host_has_contact(const struct host *h, const struct sim_server *server)
{
    return h->filter == FILTER_NONE && h->ops->reaches(h, server);
}

static bool passes_filter(const struct host *h, const struct agent_send *send)
{
    if (h->sim->now_ms < h->unlucky_until_ms && send->data[EXCHANGE_TYPE_OFFSET] == EXCHANGE_MAIN)
        return false;
    return h->filter == FILTER_NONE ||
           (h->filter == FILTER_ALL_BUT_ACKS && send->data[EXCHANGE_TYPE_OFFSET] == EXCHANGE_PUSH_ACK);
}

bool host_accepts(const struct host *h, uint32_t spi)
{
    for (size_t i = 0; i < h->keys.in_count; i++)
        if (h->keys.in[i] == spi)
            return true;
    return false;
}

bool host_fails_to_register(const struct host *h)
{
    for (size_t i = 0; i < ARRAY_LEN(h->failures); i++)
        if (h->failures[i] != 0)
            return true;
    return false;
}

void host_note_second_agent(const struct host *h, const struct host *other)
{
    if (other != h && addr_equal(&h->config.local.addr, &other->config.local.addr) &&
        (other->running || strcmp(h->config.group_name, other->config.group_name) != 0))
        settings_note("agents", "two-at-one-address");
}

static void note_keys(struct host *h)
{
    struct datapath_state state;
    struct sim_keys keys = {0};
    agent_datapath_state(&h->agent, &state);
    for (; keys.in_count < state.in_count; keys.in_count++) {
        keys.in[keys.in_count] = state.in[keys.in_count]->spi;
        if (host_accepts(h, keys.in[keys.in_count]))
            continue;
        h->new_spi = keys.in[keys.in_count];
        h->new_key_ms = h->sim->now_ms;
    }
    if (state.out == NULL || state.out->spi != h->kernel_spi)
        h->kernel_spi = 0;
    keys.has_out =
        state.out != NULL && (!tek_is_counter_mode(state.out) || state.sid_count > 0 || h->kernel_spi != 0);
    if (keys.has_out)
        h->last_spi = keys.out = state.out->spi;
    h->setbacks += h->keys.has_out && !keys.has_out;
    h->keys = keys;
    replay_install(h, &state);
}

static void step_agent(struct host *h, const struct agent_event *event)
{
    const struct agent_stats *stats = &h->agent.stats;
    uint32_t failures = stats->failures, successes = stats->registrations + stats->rekeys;
    bool was_registering = h->agent.phase == GM_REGISTERING;
    agent_step(&h->agent, event, host_mono_ms(h), &h->effects);
    if (stats->registrations + stats->rekeys != successes) /* A rekey can make a registration unnecessary. */
        memset(h->failures, 0, sizeof(h->failures));
    h->setbacks += stats->failures - failures;
    if (!was_registering || stats->failures == failures)
        return;
    int server = net_end_of(h->sim, &stats->stuck_at);
    if (server >= 0 && stats->stuck != STUCK_SILENT && h->sim->servers[server].ready)
        h->failures[server]++;
}

void host_step(struct host *h, struct agent_event event)
{
    struct sim *sim = h->sim;
    struct agent_effects *effects = &h->effects;
    event.now_s = (sim_epoch_ms + sim->now_ms) / 1000;
    step_agent(h, &event);
    for (size_t i = 0; i < effects->send_count; i++) {
        int server = net_end_of(sim, &effects->sends[i].to.addr);
        if (server >= 0 && h->ops->reaches(h, &sim->servers[server]) && passes_filter(h, &effects->sends[i]))
            deliver(h, &sim->servers[server],
                    (struct agent_event){.datagram = {effects->sends[i].data, effects->sends[i].len}});
    }
    if (effects->compute) {
        struct mm_job *job = sim_alloc(sizeof(*job));
        *job = effects->job;
        memset(&effects->job, 0, sizeof(effects->job));
        deliver(h, NULL,
                (struct agent_event){.kind = AGENT_EVENT_JOB_DONE, .job = job, .job_id = effects->job_id});
    }
    h->ops->observe(h);
    struct probe_round *round = effects->probes;
    if (effects->apply) {
        note_keys(h);
        h->ops->install(h);
        host_step(h, (struct agent_event){.kind = AGENT_EVENT_APPLIED});
    } else if (effects->wake_at_ms != TIME_NEVER && host_sim_ms(h, effects->wake_at_ms) < h->wake_ms) {
        uint64_t at_ms = host_sim_ms(h, effects->wake_at_ms);
        h->wake_ms = at_ms > sim->now_ms ? at_ms : sim->now_ms + 1;
        sim_at(sim, h->wake_ms, -1, on_wake, h);
    }
    if (round != NULL) {
        probes_complete(h, round);
        host_step(h, (struct agent_event){.kind = AGENT_EVENT_PROBED});
    }
}

void host_configure(struct host *h, struct endpoint local, const char *group, bool gikev2)
{
    struct gm_config *c = &h->config;
    *c = *settings_agent();
    c->local = local;
    c->report_interval_s = health_interval_s(h->sim);
    c->gikev2 = gikev2;
    snprintf(c->group_name, sizeof(c->group_name), "%s", group);
}

void host_start(struct host *h, struct bytes state_file)
{
    const uint8_t boot_id[CLOCK_BOOT_LEN] = {1, h->reboots};
    if (h->config.report_interval_s != settings_agent()->report_interval_s)
        settings_note("report_interval_s", "other");
    h->rng = rng_seeded_init(&h->seeded, sim_random(h->sim));
    h->running = true;
    h->boots++;
    h->wake_ms = TIME_NEVER;
    agent_init(&h->agent, &h->config, &h->rng, datapath_user_check);
    if (state_file.len > 0) {
        err_t err = learned_decode(&h->agent.learned, &h->agent.addresses, state_file);
        SIM_CHECK(h->sim, "state file", err == E_OK || (err == E_STALE && h->servers_replaced),
                  "an agent cannot read its own: %s", err_text(err));
        h->servers_replaced &= err != E_OK;
    }
    h->agent.learned.receipt = h->receipt;
    time_mark_set_boot(&h->agent.learned.time, boot_id, host_mono_ms(h));
    if (h->handover.len > 0)
        sim_trace(h->sim, "handover: %s",
                  err_text(handover_restore(&h->agent, h->handover, host_mono_ms(h))));
    h->handover = (struct bytes){0};
    exemptions_derive(&h->agent.exemptions, &h->agent.addresses, &h->agent.learned);
    host_step(h, (struct agent_event){.kind = AGENT_EVENT_START});
    if (h->site.networks_len > 0)
        host_step(h, (struct agent_event){.kind = AGENT_EVENT_SITE, .site = &h->site});
}

void host_stop(struct host *h)
{
    if (h->running) {
        h->receipt = h->agent.learned.receipt;
        agent_close(&h->agent);
    }
    h->setbacks += h->running;
    h->running = false;
    h->arrival_count = 0;
    h->keys = (struct sim_keys){0};
    h->replay = (struct host_replay){};
    memset(h->failures, 0, sizeof(h->failures));
}
