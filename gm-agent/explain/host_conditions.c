#include "gm-agent/explain/host_conditions.h"

#include "gm-agent/datapath/packet/selector_text.h"

static void find_interfaces(const struct host_facts *facts, struct condition_list *out)
{
    const struct status_view *status = facts->status;
    const struct topology_link *down = NULL;
    if (status->waits != NULL && !agent_waits_for_server(status->agent)) {
        const bool works = facts->has_path && agent_has_access(status->agent, status->now_ms);
        condition_add(out, works ? COND_WAITING : COND_CANNOT_START, "waiting for %s", status->waits);
    }
    if (facts->networks->down_lan[0] != '\0')
        condition_add(out, COND_LAN_DOWN,
                      "the LAN interface %s is down, and no other LAN has a protected network",
                      facts->networks->down_lan);
    if (facts->networks->empty_lan[0] != '\0')
        condition_add(out, COND_LAN_EMPTY,
                      "the LAN interface %s has no address, and no route leads through a LAN",
                      facts->networks->empty_lan);
    for (size_t i = 0; status->topology != NULL && i < status->topology->link_count; i++) {
        const struct topology_link *link = &status->topology->links[i];
        if (link->role == LINK_LAN && link->running)
            return;
        down = link->role == LINK_LAN && down == NULL ? link : down;
    }
    if (down != NULL)
        condition_add(out, COND_LAN_DOWN, "the LAN interface %s is down, and no other LAN is up", down->name);
}

/* Adds the condition if a local deny entry leaves nothing of an entry that protects. */
static void find_denied_entry(const struct agent *agent, enum agent_condition id, struct condition_list *out)
{
    char entry[SELECTOR_TEXT_MAX], deny[SELECTOR_TEXT_MAX];
    const struct gm_datapath_config *config = &agent->config->datapath;
    for (const struct selector *s = agent->keys.selectors;
         s < agent->keys.selectors + agent->keys.selector_count; s++)
        for (size_t i = 0; i < config->deny_count && !s->deny; i++)
            if (selector_covers(&config->deny[i], s))
                condition_add(
                    out, id, "the local deny entry %s sends all of %s in cleartext, which other members drop",
                    selector_format(&config->deny[i], deny), selector_format(s, entry));
}

static void find_coverage(const struct host_facts *facts, struct condition_list *out)
{
    char networks[NETWORKS_TEXT_MAX];
    const struct agent *agent = facts->status->agent;
    if (!gm_keys_obtained(&agent->keys) || gm_keys_mode(&agent->keys) == GROUP_MODE_RECEIVE_ONLY)
        return;
    const bool unprotected = router_networks_unprotected(facts->networks);
    router_networks_text(facts->networks, PROTECTS_NO_HOST, networks);
    if (unprotected && facts->networks->denied_locally && !facts->networks->incomplete) {
        find_denied_entry(agent, COND_ALL_DENIED, out);
        condition_add(out, COND_ALL_DENIED, "local deny entries send all traffic of %s in cleartext",
                      networks);
        return;
    }
    if (unprotected && !facts->acl_in_use)
        condition_add(out, COND_UNPROTECTED, "%s: %s",
                      facts->networks->incomplete
                          ? "too many local networks to check, and the first are not in the ACL"
                          : "no local network is in the ACL; traffic leaves in cleartext",
                      networks);
    find_denied_entry(agent, COND_ENTRY_DENIED, out);
}

static void find_conflicts(const struct host_facts *facts, struct condition_list *out)
{
    const struct router_report *findings = facts->findings;
    for (size_t i = 0; i < findings->count; i++) {
        enum agent_condition id = findings->kinds[i] == FINDING_RISK ? COND_ROUTER_RISK : COND_ROUTER_ADVICE;
        if (findings->kinds[i] == FINDING_LOSES ||
            (finding_blocks(findings->kinds[i]) && facts->finding_confirmed))
            id = COND_ROUTER_BLOCKS;
        if (findings->kinds[i] == FINDING_SOURCE && facts->drops_own)
            id = COND_DROPS_SOURCE;
        if (findings->kinds[i] == FINDING_MODEM)
            id = COND_MODEM_IN_ACL;
        condition_add(out, id, "%s", findings->lines[i]);
    }
}

/* A round that ran before the member had keys proves nothing, and the next one is a minute later. */
static bool is_silent(const struct host_facts *facts, const struct path_target *target)
{
    const uint64_t round_ms = (uint64_t)PATH_PROBE_TRIES * PATH_PROBE_WAIT_MS;
    return target->verdict == PATH_SILENT &&
           (target->since_ms >= facts->access_ms + (round_ms / 2) ||
            facts->status->now_ms >= facts->access_ms + PATH_PROBE_ROUND_MS + (2 * round_ms));
}

static void find_paths(const struct host_facts *facts, struct condition_list *out)
{
    char host[ADDR_TEXT_MAX];
    const struct path_probe *probe = facts->status->probe;
    bool all_silent = true;
    if (probe == NULL)
        return;
    for (const struct path_target *target = probe->targets; target < probe->targets + probe->count;
         target++) {
        all_silent = all_silent && is_silent(facts, target);
        if (target->verdict == PATH_BLACK_HOLE)
            condition_add(
                out, COND_BLACK_HOLE,
                "MTU black hole on the path to %s: %u-byte packets pass, %u-byte packets are silently "
                "dropped",
                addr_format(&target->addr, host), target->measured_mtu, target->known_mtu);
    }
    if (all_silent && !facts->receives_esp)
        condition_add(out, COND_PROBES_SILENT,
                      "no ESP is received, and no host in datapath.probe answers, such as %s",
                      addr_format(&probe->targets[0].addr, host));
    else if (all_silent)
        condition_add(out, COND_PROBES_ONE_WAY,
                      "ESP arrives, but no host in datapath.probe answers, such as %s",
                      addr_format(&probe->targets[0].addr, host));
}

static void find_sequence_lead(const struct status_view *status, struct condition_list *out)
{
    const struct tek_entry *outbound = tek_table_out(&status->agent->keys.teks);
    if (!status->has_replay || outbound == NULL)
        return;
    const struct tek_replay *terms = &outbound->tek.replay;
    if (terms->format == REPLAY_IN_SEQUENCE &&
        status->replay.lead_us / 1000 > (uint64_t)terms->window_ms + DATAPATH_HANDOVER_LEAD_MS)
        condition_add(out, COND_SEQUENCE_AHEAD,
                      "it sent more than %u packets per second, so they can be replayed after the window",
                      tek_replay_share_pps(terms));
}

void host_conditions(const struct host_facts *facts, struct condition_list *out)
{
    find_interfaces(facts, out);
    if (facts->status->agent->config->datapath.backend == GM_BACKEND_NONE)
        return;
    find_coverage(facts, out);
    find_conflicts(facts, out);
    find_paths(facts, out);
    find_sequence_lead(facts->status, out);
}
