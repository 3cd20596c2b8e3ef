/* agent_status.c - the read-only queries of agent.h, which combine several components. */
#include <sys/param.h>

#include "gm-agent/member/agent.h"

bool agent_is_rejected(const struct agent *agent)
{
    enum agent_stuck stuck = agent->stats.stuck;
    return agent->schedule.required_ms != 0 &&
           (stuck == STUCK_SECRET || stuck == STUCK_PHASE1 || stuck == STUCK_REFUSED);
}

bool agent_has_rejected_offer(const struct agent *agent)
{
    return agent->phase == GM_REGISTERING && agent->servers.fallback != FALLBACK_NONE;
}

bool agent_is_denied(const struct agent *agent)
{
    const struct gm_servers *servers = &agent->servers;
    size_t rejections = 0;
    for (size_t i = 0; i < agent->addresses.server_count; i++)
        if ((servers->distrusted >> i & 1) == 0)
            rejections += servers->stuck[i] == STUCK_SECRET || servers->stuck[i] == STUCK_PHASE1;
    /* A single server that fails to authenticate the member may have been reinstalled during an outage. */
    return (agent->schedule.failed_rounds != 0 || agent->reports.failed_rounds != 0) &&
           (2 * rejections > agent->addresses.server_count || gm_servers_any_stuck(servers, STUCK_REFUSED));
}

static bool is_out_of_sids(const struct agent *agent)
{
    return gm_keys_lack_sid(&agent->keys) || (agent->datapath.failed && agent->datapath.sids_exhausted);
}

bool agent_lost_counter(const struct agent *agent)
{
    return gm_keys_obtained(&agent->keys) && gm_keys_counter_is_inherited(&agent->keys) &&
           is_out_of_sids(agent);
}

uint64_t agent_traffic_stops_ms(const struct agent *agent, uint64_t now_ms)
{
    const struct gm_keys *keys = &agent->keys;
    const struct tek_entry *outbound = tek_table_out(&keys->teks),
                           *last = tek_table_longest(&keys->teks, now_ms);
    if (!gm_keys_obtained(keys) || outbound == NULL || last == NULL ||
        (tek_is_counter_mode(&outbound->tek) && is_out_of_sids(agent)))
        return 0;
    /* During a change to AES-GCM, the member may have the next key but no sender ID for it. */
    if (tek_is_counter_mode(&last->tek) && keys->sid_count == 0)
        return last->send_from_ms > now_ms ? MIN(last->send_from_ms, outbound->expires_ms)
                                           : outbound->expires_ms;
    return last->expires_ms;
}

bool agent_waits_for_server(const struct agent *agent)
{
    for (size_t i = 0; i < agent->addresses.server_count; i++)
        if (gm_addresses_knows_server(&agent->addresses, i) && agent->servers.silent_ms[i] == 0)
            return false;
    return !agent->keys.registered && agent->schedule.failed_rounds != 0;
}

enum clear_risk agent_clear_risk(const struct agent *agent, uint64_t since_ms)
{
    const struct gm_reports *reports = &agent->reports;
    const bool has_keys = agent->keys.registered || agent->keys.handover != GM_HANDOVER_NONE;
    if (!has_keys || agent->config->datapath.backend == GM_BACKEND_NONE)
        return CLEAR_SAFE;
    if (agent->schedule.failed_rounds != 0 || !agent->keys.registered)
        return CLEAR_CANNOT_REGISTER;
    if (!reports->supported)
        return CLEAR_UNVERIFIABLE;
    if (reports->answered_ms < MAX(since_ms, reports->sa_ms) ||
        (!agent->config->gikev2 && reports->sa_ms < since_ms))
        return CLEAR_NO_ANSWER;
    return reports->lacks_quorum ? CLEAR_NO_QUORUM : CLEAR_SAFE;
}

bool agent_is_in_band(const struct agent *agent)
{
    return agent->config->gikev2 && gm_ike_has_sa(&agent->ike) &&
           agent->keys.transport == REKEY_TRANSPORT_UNICAST;
}

bool agent_misses_rekeys(const struct agent *agent, uint64_t now_ms)
{
    const struct agent_stats *stats = &agent->stats;
    return stats->missed_ms != 0 && (stats->missed_again || now_ms - stats->missed_ms < AGENT_LOSS_SHOWN_MS);
}

uint32_t agent_last_seq(const struct agent *agent)
{
    if (agent_is_in_band(agent))
        return agent->ike.in_band_seq;
    return agent->keys.listen.active ? agent->keys.listen.member.last_seq : 0;
}

struct endpoint agent_rekey_group(const struct agent *agent)
{
    bool listening = agent->keys.listen.active && agent->phase != GM_STOPPED;
    return listening ? agent->keys.rekey_group : (struct endpoint){0};
}

uint64_t agent_reregisters_in_ms(const struct agent *agent, uint64_t now_ms)
{
    uint64_t due_ms = gm_schedule_due_ms(&agent->schedule);
    return due_ms != TIME_NEVER && due_ms > now_ms ? due_ms - now_ms : 0;
}

void agent_datapath_state(const struct agent *agent, struct datapath_state *out)
{
    const struct gm_datapath_config *config = &agent->config->datapath;
    const struct gm_keys *keys = &agent->keys;
    const bool on_hold = keys->handover == GM_HANDOVER_ON_HOLD;
    const struct tek_entry *outbound = on_hold ? NULL : tek_table_out(&keys->teks);
    /* With datapath.revert, the policy ends with the last key. */
    bool has_policy = !on_hold && keys->selector_count != 0 && !(config->revert && keys->teks.count == 0);
    *out = (struct datapath_state){
        .group = agent->config->group_name,
        .closed = !has_policy && !config->fail_open,
        .selectors = has_policy ? keys->selectors : NULL,
        .selector_count = has_policy ? keys->selector_count : 0,
        .direction = has_policy ? (enum datapath_direction)gm_keys_mode(keys) : config->direction,
        .group_is_receive_only = has_policy && keys->group_mode == GROUP_MODE_RECEIVE_ONLY,
        .clock = agent->time.clock,
        .out = outbound != NULL ? &outbound->tek : NULL,
        .out_until_ms = outbound != NULL ? outbound->expires_ms : 0,
        .rekey_group = agent_rekey_group(agent),
        .sid_bits = keys->sid_bits,
        .sids = keys->sids,
        .sid_count = on_hold || gm_keys_counter_is_inherited(keys) ? 0 : keys->sid_count};
    out->resumed = keys->handover == GM_HANDOVER_IN_USE;
    out->ipv6_closed = keys->ipv6_refused && !config->fail_open && out->direction != DATAPATH_RECEIVE_ONLY;
    exemptions_fill_state(&agent->exemptions, agent->config, &agent->learned, out);
    for (size_t i = 0; i < keys->teks.count && !on_hold; i++) {
        const struct key_time time = key_times_get(&agent->time.key_times, keys->teks.entries[i].tek.spi);
        if (time.withheld)
            continue;
        out->in_lead_us[out->in_count] = time.lead_us;
        /* In receive-only mode, the member accepts cleartext, so a late packet is no risk. */
        out->in_lag_us[out->in_count] =
            out->direction == DATAPATH_RECEIVE_ONLY ? DATAPATH_LAG_ENDLESS : time.lag_us;
        out->in_until_ms[out->in_count] = keys->teks.entries[i].keep_until_ms;
        out->in[out->in_count++] = &keys->teks.entries[i].tek;
    }
}

enum report_datapath agent_datapath_report(const struct agent *agent, const char **why)
{
    struct datapath_state state;
    *why = "";
    if (agent->config->datapath.backend == GM_BACKEND_NONE)
        return REPORT_DATAPATH_NONE;
    if (agent->datapath.failed || agent->datapath.obstacle != NULL) {
        *why = agent->datapath.failed ? agent->datapath.why : agent->datapath.obstacle;
        return REPORT_DATAPATH_FAILED;
    }
    agent_datapath_state(agent, &state);
    if (state.closed || state.selector_count == 0) {
        *why = agent->keys.registered ? "no policy" : "not registered";
        return state.closed ? REPORT_DATAPATH_CLOSED : REPORT_DATAPATH_OPEN;
    }
    if (state.out == NULL || gm_keys_lack_sid(&agent->keys)) {
        *why = state.out == NULL ? "no outbound key" : "no sender ID";
        return REPORT_DATAPATH_CLOSED;
    }
    return REPORT_DATAPATH_WORKS;
}
