/* agent.c - the events of a member, one by one. */
#include "gm-agent/member/agent.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"
#include "proto/ike/packet_trail.h"

void agent_init(struct agent *agent, const struct gm_config *config, const struct rng *rng,
                err_t (*check)(const struct group_policy *policy, const char **why))
{
    memset(agent, 0, sizeof(*agent));
    agent->config = config;
    agent->rng = rng;
    agent->check = check;
    agent->next_round_ms = TIME_NEVER;
    agent->reregister_ms = TIME_NEVER;
    agent->apply_retry_ms = TIME_NEVER;
    agent->ask.at_ms = TIME_NEVER;
    agent->succession.query_ms = TIME_NEVER;
}

void agent_close(struct agent *agent)
{
    agent_attempt_close(agent);
    isakmp_sa_close(&agent->idle_sa);
    ike2_session_close(&agent->session.ike);
    gsa_receiver_close(&agent->gsa);
    rekey_listen_close(&agent->listen);
    tek_table_clear(&agent->teks);
    secret_wipe(agent, sizeof(*agent));
}

uint64_t agent_random(const struct agent *agent, uint64_t bound)
{
    uint64_t value = 0;
    if (rng_fill(agent->rng, (uint8_t *)&value, sizeof(value)) != E_OK)
        return bound / 2;
    return value % bound;
}

uint32_t agent_random_id(const struct agent *agent)
{
    return (uint32_t)agent_random(agent, UINT32_MAX) + 1;
}

void agent_send(struct agent_effects *out, const struct endpoint *to, struct bytes datagram)
{
    if (out->send_count == AGENT_SEND_MAX || datagram.len == 0 || datagram.len > ISAKMP_MESSAGE_FIRST)
        return;
    packet_trail_sent(datagram);
    struct agent_send *send = &out->sends[out->send_count++];
    send->to = *to;
    send->len = datagram.len;
    memcpy(send->data, datagram.data, datagram.len);
}

static void on_datagram(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                        struct agent_effects *out)
{
    bool marker;
    trail_step();
    struct bytes datagram = non_esp_marker_strip(event->datagram, &marker);
    if (!agent_on_query_reply(agent, &event->from, datagram, now_ms))
        agent_protocol(agent)->on_datagram(agent, event, datagram, now_ms, out);
}

static void on_applied(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                       struct agent_effects *out)
{
    char ks[ADDR_TEXT_MAX], self[ADDR_TEXT_MAX];
    if (event->sids_lost)
        agent->sid_count = 0;
    if (event->obstacle != agent->obstacle) {
        if (event->obstacle != NULL)
            event(DATAPATH_ERROR, "forwarding", event->obstacle);
        agent->obstacle = event->obstacle;
        agent_report_change(agent, now_ms);
    }
    if (event->err != E_OK) {
        const char *why = event->why != NULL ? event->why : err_text(event->err);
        if (!agent->apply_failed || strncmp(agent->apply_why, why, AGENT_WHY_MAX - 1) != 0) {
            event(DATAPATH_ERROR, "policy", why);
            trail(INFRA, ERROR, "POLICY_FAILED", NULL, agent->config->group_name, "%s", why);
            snprintf(agent->apply_why, sizeof(agent->apply_why), "%s", why);
            agent_note_failure(agent, "data path: %s", why);
            agent_report_change(agent, now_ms);
            agent->lacked_sids = event->err == E_FULL && agent->sid_bits != 0;
            if (agent->lacked_sids) /* a registration brings new ones */
                agent_owe(agent, 0, AGENT_ASK_WAIT_MS, now_ms, "sender IDs exhausted");
        }
        agent->apply_failed = true;
        agent->apply_retry_ms = now_ms + AGENT_APPLY_RETRY_MS;
        return;
    }
    if (agent->apply_failed) {
        event(DATAPATH_STATE, "policy", "recovered");
        if (agent->lacked_sids)
            agent->owed.paid_ms = 0; /* that registration did help: the next one need not wait */
        agent->lacked_sids = false;
        agent_report_change(agent, now_ms);
    }
    trail(INFRA, DETAIL, "POLICY_APPLIED", NULL, agent->config->group_name, "%zu keys, %zu entries", agent->teks.count,
          agent->selector_count);
    agent->apply_failed = false;
    agent->apply_retry_ms = TIME_NEVER;
    if (agent->announce) {
        agent->announce = false;
        trail(INFRA, EVENT, "POLICY_INSTALLED", &agent->registered_with.addr, agent->config->group_name, "%zu keys, %zu entries",
              agent->teks.count, agent->selector_count);
        event(GM_INSTALL_POLICIES_SUCCESS, addr_format(&agent->registered_with.addr, ks),
              agent->config->group_name, addr_format(&agent->config->local.addr, self));
    }
    if (agent->ack_len != 0)
        agent->ack_applied = true;
    agent_ack_flush(agent, now_ms, out);
}

static void on_clear(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    event(GM_CLEAR_REGISTER, agent->config->group_name);
    trail(REGISTRATION, EVENT, "CLEAR", NULL, agent->config->group_name, "keys cleared by command");
    agent_attempt_close(agent);
    if (agent_protocol(agent)->sa_is_registration)
        agent_protocol(agent)->hang_up(agent, now_ms, out);
    rekey_listen_drop(&agent->listen);
    tek_table_clear(&agent->teks);
    agent->sid_count = 0;
    agent->time_window_ms = 0;
    agent->ack_len = 0;
    agent->registered = false;
    agent->owed.since_ms = 0;
    agent->reregister_ms = TIME_NEVER;
    agent->failed_rounds = 0;
    out->apply = true;
    agent_round_at(agent, now_ms, now_ms);
}

/* Keys that have ended, keys that take over, the KEK that has ended. */
static void advance_keys(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    if (tek_table_advance(&agent->teks, now_ms))
        out->apply = true;
    if ((agent->listen.active || agent->listen.deleted) && now_ms >= agent->listen.expires_ms)
        rekey_listen_drop(&agent->listen);
    if (agent->idle_sa.established && now_ms >= agent->idle_until_ms)
        isakmp_sa_close(&agent->idle_sa);
}

static void on_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    if (now_ms >= agent->apply_retry_ms) {
        agent->apply_retry_ms = TIME_NEVER;
        out->apply = true;
    }
    agent_ack_flush(agent, now_ms, out);
    agent_query_timer(agent, now_ms, out);
    /* Keys do not wait for an exchange that only serves a report. */
    if (agent->greets && (now_ms >= agent->reregister_ms || now_ms >= agent->next_round_ms))
        agent_abort_exchange(agent, now_ms);
    if (agent_protocol(agent)->on_timer(agent, now_ms, out))
        return;
    if (now_ms >= agent->reregister_ms) {
        agent->reregister_ms = TIME_NEVER;
        event(GM_RE_REGISTER, agent->config->group_name);
        agent_round_at(agent, now_ms, now_ms);
    }
    if (now_ms >= agent->next_round_ms)
        agent_round_start(agent, now_ms, out);
    else
        agent_ask_timer(agent, now_ms, out);
}

static void on_stop(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    agent->stopped = true;
    agent_protocol(agent)->hang_up(agent, now_ms, out);
    agent_attempt_close(agent);
    agent->next_round_ms = agent->reregister_ms = TIME_NEVER;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t wake_at(const struct agent *agent, uint64_t now_ms)
{
    if (agent->stopped)
        return TIME_NEVER;
    uint64_t at = agent_protocol(agent)->wake_ms(agent);
    at = earlier(at, tek_table_next_ms(&agent->teks, now_ms));
    at = earlier(at, agent->apply_retry_ms);
    at = earlier(at, agent->succession.query_ms);
    if (!agent_is_registering(agent))
        at = earlier(at, agent->ask.at_ms);
    if (!agent_is_registering(agent) || agent->greets)
        at = earlier(at, earlier(agent->next_round_ms, agent->reregister_ms));
    if (agent->listen.active || agent->listen.deleted)
        at = earlier(at, agent->listen.expires_ms);
    if (agent->ack_len != 0 && agent->ack_applied)
        at = earlier(at, agent->ack_at_ms);
    return at;
}

void agent_step(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                struct agent_effects *out)
{
    trail_step();
    trail_about(event->kind == AGENT_EVENT_DATAGRAM ? &event->from.addr : NULL);
    out->send_count = 0;
    out->compute = out->apply = false;
    if (event->now_s != 0)
        agent->wall_s = event->now_s;
    if (agent->stopped && event->kind != AGENT_EVENT_JOB_DONE)
        return;
    if (event->kind != AGENT_EVENT_APPLIED)
        advance_keys(agent, now_ms, out);
    switch (event->kind) {
    case AGENT_EVENT_START:
        agent_time_start(agent);
        out->apply = true; /* closed, until there is a policy */
        agent_round_start(agent, now_ms, out);
        break;
    case AGENT_EVENT_TIMER:
        on_timer(agent, now_ms, out);
        break;
    case AGENT_EVENT_DATAGRAM:
        on_datagram(agent, event, now_ms, out);
        break;
    case AGENT_EVENT_JOB_DONE:
        agent_protocol(agent)->on_job_done(agent, event, now_ms, out);
        break;
    case AGENT_EVENT_APPLIED:
        on_applied(agent, event, now_ms, out);
        break;
    case AGENT_EVENT_SERVERS:
        out->apply = true;
        break;
    case AGENT_EVENT_NETWORK:
        agent_network(agent, now_ms);
        break;
    case AGENT_EVENT_AWAY:
        agent_go_away(agent, now_ms);
        break;
    case AGENT_EVENT_HOME:
        out->apply |= event->moved; /* The exemptions contain the address. */
        agent_come_home(agent, event->moved, now_ms);
        break;
    case AGENT_EVENT_ROUTER:
        agent_note_failure(agent, "%s", event->why);
        agent_report_change(agent, now_ms);
        break;
    case AGENT_EVENT_LACKS:
        agent_time_need_key(agent, event->spi, out);
        agent_hint(agent, event->spi, now_ms, "received packets with an unknown SPI");
        break;
    case AGENT_EVENT_UNTIMELY:
        agent_time_hint(agent, now_ms);
        break;
    case AGENT_EVENT_NEEDS_SIDS:
        agent_owe_sids(agent, now_ms);
        break;
    case AGENT_EVENT_ASK:
        agent_report_change(agent, now_ms);
        break;
    case AGENT_EVENT_CLEAR:
        on_clear(agent, now_ms, out);
        break;
    case AGENT_EVENT_STOP:
        on_stop(agent, now_ms, out);
        break;
    }
    if (event->kind != AGENT_EVENT_APPLIED)
        agent_time_settle(agent, now_ms, out);
    if (out->apply)
        exemptions_derive(&agent->exemptions, agent->config, &agent->learned);
    out->wake_at_ms = wake_at(agent, now_ms);
}

bool agent_is_in_band(const struct agent *agent)
{
    return agent->session.ike.state == IKE2_ESTABLISHED && agent->transport == REKEY_TRANSPORT_UNICAST;
}

uint32_t agent_last_seq(const struct agent *agent)
{
    return agent_is_in_band(agent) ? agent->in_band_seq : agent->listen.active ? agent->listen.member.last_seq : 0;
}

enum group_mode agent_mode(const struct agent *agent)
{
    _Static_assert((int)DATAPATH_INBOUND_OPTIONAL == (int)GROUP_MODE_PASSIVE &&
                       (int)DATAPATH_RECEIVE_ONLY == (int)GROUP_MODE_RECEIVE_ONLY,
                   "directions and modes correspond");
    enum group_mode local = (enum group_mode)agent->config->datapath.direction;
    return local > agent->group_mode ? local : agent->group_mode;
}

const char *agent_mode_name(const struct agent *agent)
{
    static const char *const names[] = {"encrypt", "passive", "receive-only"};
    return names[agent_mode(agent)];
}

bool agent_uses_legacy(const struct agent *agent)
{
    for (size_t i = 0; i < agent->teks.count; i++)
        if (agent->teks.entries[i].tek.suite.auth == AUTH_HMAC_SHA1)
            return true;
    return agent->listen.active && agent->listen.member.kek.sig_hash == HASH_SHA1;
}

/* Without a policy, or without keys when it is to go back to that state: closed, or open by choice. */
static void fill_policy(const struct agent *agent, struct datapath_state *out)
{
    const struct gm_datapath_config *config = &agent->config->datapath;
    bool without = agent->selector_count == 0 || (config->revert && agent->teks.count == 0);
    out->closed = without && !config->fail_open;
    if (!without) {
        out->selectors = agent->selectors;
        out->selector_count = agent->selector_count;
    }
    out->direction = without ? config->direction : (enum datapath_direction)agent_mode(agent);
    out->ipv6_closed =
        agent->ipv6_refused && !config->fail_open && out->direction != DATAPATH_RECEIVE_ONLY;
    exemptions_fill_state(&agent->exemptions, agent->config, &agent->learned, out);
    out->group = agent->config->group_name;
    out->clock = agent->clock;
    out->time_window_ms = agent->time_window_ms;
}

void agent_datapath_state(const struct agent *agent, struct datapath_state *out)
{
    memset(out, 0, sizeof(*out));
    fill_policy(agent, out);
    for (size_t i = 0; i < agent->teks.count; i++) {
        const struct key_time time = key_times_get(&agent->key_times, agent->teks.entries[i].tek.spi);
        if (time.held)
            continue;
        out->in_lead_us[out->in_count] = time.lead_us;
        out->in_until_ms[out->in_count] = agent->teks.entries[i].keep_until_ms;
        out->in[out->in_count++] = &agent->teks.entries[i].tek;
    }
    const struct tek_entry *entry = tek_table_out(&agent->teks);
    out->out = entry != NULL ? &entry->tek : NULL;
    out->out_until_ms = entry != NULL ? entry->expires_ms : 0;
    out->rekey_group = agent_rekey_group(agent);
    out->sid_bits = agent->sid_bits;
    out->sids = agent->sids;
    out->sid_count = agent->sid_count;
}

struct endpoint agent_rekey_group(const struct agent *agent)
{
    return agent->listen.active && !agent->stopped ? agent->rekey_group : (struct endpoint){0};
}

uint64_t agent_reregisters_in_ms(const struct agent *agent, uint64_t now_ms)
{
    uint64_t at = earlier(agent->reregister_ms, agent->next_round_ms);
    if (at == TIME_NEVER || at <= now_ms)
        return 0;
    return at - now_ms;
}
