#include "gm-agent/health/host_conditions.h"

#include "base/text/text_append.h"
#include "gm-agent/datapath/packet/selector_text.h"

static void find_interfaces(const struct host_sample *sample, struct condition_list *out)
{
    const struct agent *agent = sample->agent;
    const struct topology_link *down = NULL;
    if (sample->missing != NULL) {
        /* If the member can try to register, the outcome explains a lack of keys, and a spare interface does not. */
        const bool can_try = agent->phase != GM_NO_ADDRESS && agent->stats.stuck != STUCK_NOWHERE;
        const bool works = sample->has_path && (can_try || agent_has_access(agent, sample->traffic.at_ms));
        condition_add(out, works ? COND_WAITING : COND_CANNOT_START, "waiting for %s", sample->missing);
    }
    if (sample->networks.down_lan[0] != '\0')
        condition_add(out, COND_LAN_DOWN,
                      "the LAN interface %s is down, and no other LAN has a protected network",
                      sample->networks.down_lan);
    if (sample->networks.empty_lan[0] != '\0')
        condition_add(out, COND_LAN_EMPTY,
                      "the LAN interface %s has no address, and no route leads through a LAN",
                      sample->networks.empty_lan);
    for (size_t i = 0; sample->topology != NULL && i < sample->topology->link_count; i++) {
        const struct topology_link *link = &sample->topology->links[i];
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
                condition_add(out, id,
                              "datapath.deny sends protected traffic in cleartext, which other members drop: "
                              "the local deny entry %s covers %s",
                              selector_format(&config->deny[i], deny), selector_format(s, entry));
}

static void find_coverage(const struct host_sample *sample, const struct host_evidence *evidence,
                          struct condition_list *out)
{
    char networks[NETWORKS_TEXT_MAX];
    const struct agent *agent = sample->agent;
    if (!gm_keys_obtained(&agent->keys) || gm_keys_mode(&agent->keys) == GROUP_MODE_RECEIVE_ONLY)
        return;
    const bool unprotected = router_networks_unprotected(&sample->networks);
    router_networks_text(&sample->networks, PROTECTS_NO_HOST, networks);
    if (unprotected && sample->networks.denied_locally && !sample->networks.incomplete) {
        find_denied_entry(agent, COND_ALL_DENIED, out);
        condition_add(out, COND_ALL_DENIED, "datapath.deny sends all traffic in cleartext: %s", networks);
        return;
    }
    if (unprotected && !evidence->acl_in_use)
        condition_add(out, COND_UNPROTECTED, "%s: %s",
                      sample->networks.incomplete
                          ? "too many local networks to check, and the first are not in the ACL"
                          : "no local network is in the ACL; traffic leaves in cleartext",
                      networks);
    find_denied_entry(agent, COND_ENTRY_DENIED, out);
}

enum agent_condition host_conditions_of_finding(const struct host_evidence *evidence,
                                                const struct host_finding *finding)
{
    const struct finding_info *info = &finding_table[finding->id];
    bool holds = true;
    if (finding_awaits_traffic(finding))
        holds = evidence->finding_confirmed;
    else if (info->evidence == EVIDENCE_NO_SYMPTOM)
        holds = condition_find(&evidence->watch.standing, info->condition) != nullptr;
    return holds ? info->condition : COND_ROUTER_ADVICE;
}

static void find_conflicts(const struct host_evidence *evidence, struct condition_list *out)
{
    const struct finding_list *findings = &evidence->findings;
    for (const struct host_finding *f = findings->items; f < findings->items + findings->count; f++)
        condition_add(out, host_conditions_of_finding(evidence, f), "%s", f->text);
}

/* A round that ran before the member had keys proves nothing, and the next one is a minute later. */
static bool is_silent(const struct host_sample *sample, const struct host_evidence *evidence,
                      const struct echo_target *target)
{
    const uint64_t round_ms = (uint64_t)ECHO_PROBE_TRIES * ECHO_PROBE_WAIT_MS;
    return target->verdict == ECHO_SILENT &&
           (target->since_ms >= evidence->access_ms + (round_ms / 2) ||
            sample->traffic.at_ms >= evidence->access_ms + ECHO_PROBE_ROUND_MS + (2 * round_ms));
}

/* True if the key servers would report that this site's ESP is lost, and can tell which site is at fault. */
static bool is_monitored(const struct agent *agent)
{
    for (size_t i = 0; i < agent->paths.count; i++)
        if (agent->paths.neighbours[i].plan.is_monitored &&
            agent->paths.neighbours[i].seen.sending == SENDING_YES)
            return true;
    return false;
}

static void find_paths(const struct host_sample *sample, const struct host_evidence *evidence,
                       struct condition_list *out)
{
    char host[ADDR_TEXT_MAX];
    const struct echo_probe *probe = sample->probe;
    char silent[GM_PROBE_MAX * sizeof(", 255.255.255.255")] = "";
    size_t silent_count = 0;
    if (probe == NULL)
        return;
    for (const struct echo_target *target = probe->targets; target < probe->targets + probe->count;
         target++) {
        if (is_silent(sample, evidence, target))
            text_append(silent, sizeof(silent), "%s%s", silent_count++ != 0 ? ", " : "",
                        addr_format(&target->addr, host));
        if (target->verdict == ECHO_BLACK_HOLE)
            condition_add(
                out, COND_BLACK_HOLE,
                "MTU black hole on the path to %s: %u-byte packets pass, %u-byte packets are silently "
                "dropped",
                addr_format(&target->addr, host), target->measured_mtu, target->known_mtu);
    }
    if (silent_count == 0 || !agent_has_access(sample->agent, sample->traffic.at_ms))
        return;
    if (silent_count == probe->count && !evidence->receives_esp && !is_monitored(sample->agent))
        condition_add(out, COND_PROBES_SILENT,
                      "no ESP is received, and no host in datapath.probe answers, such as %s",
                      addr_format(&probe->targets[0].addr, host));
    else
        condition_add(out, COND_PROBES_ONE_WAY, "hosts in datapath.probe do not answer: %s", silent);
}

static void find_sequence_lead(const struct host_sample *sample, struct condition_list *out)
{
    const struct tek_entry *outbound = tek_table_out(&sample->agent->keys.teks);
    if (outbound == NULL)
        return;
    const struct tek_replay *terms = &outbound->tek.replay;
    if (terms->format == REPLAY_IN_SEQUENCE &&
        sample->sequence_lead_us / 1000 > (uint64_t)terms->window_ms + DATAPATH_HANDOVER_LEAD_MS)
        condition_add(out, COND_SEQUENCE_AHEAD,
                      "it sent more than %u packets per second, so they can be replayed after the window",
                      tek_replay_share_pps(terms));
}

/* These failures are logged only once, but they last. */
static void find_lasting_errors(const struct host_sample *sample, struct condition_list *out)
{
    char text[ADDR_TEXT_MAX];
    const struct addr group = agent_rekey_group(sample->agent).addr;
    if (sample->backend_fault != NULL)
        condition_add(out, COND_BACKEND_FAULT, "%s", sample->backend_fault);
    if (sample->unguarded)
        condition_add(out, COND_UNGUARDED,
                      "nftables is unavailable, so protected traffic can leave in cleartext");
    if (sample->state_file_error != NULL)
        condition_add(out, COND_STATE_FILE, "cannot write its state file: %s (%s)", sample->state_file_error,
                      sample->agent->config->state_file);
    if (sample->handover_problem != NULL)
        condition_add(out, COND_NO_HANDOVER,
                      "a restarted agent would need a key server, because its keys cannot be kept: %s",
                      sample->handover_problem);
    if (sample->multicast_join_failed && group.family != 0)
        condition_add(out, COND_MULTICAST_JOIN, "cannot join the multicast group %s, so rekeys do not arrive",
                      addr_format(&group, text));
    if (sample->limitation != NULL)
        condition_add(out, COND_LIMITED, "%s", sample->limitation);
}

static void find_certificate_expiry(const struct host_sample *sample, struct condition_list *out)
{
    const struct gm_config *config = sample->agent->config;
    long long days = 0;
    if (!gm_config_cert_ends(config, learned_time_s(&sample->agent->learned, config, sample->wall_s), &days))
        return;
    if (days < 0)
        condition_add(out, COND_CERTIFICATE_EXPIRED, "its certificate has expired");
    else
        condition_add(out, COND_CERTIFICATE_EXPIRES, "its certificate expires in %lld days", days);
}

/* A member in receive-only mode replies in cleartext. Probes are sent less often than traffic is sampled, and
 * their replies may return through another router of the site. */
static void find_traffic(const struct host_sample *sample, const struct host_evidence *evidence,
                         struct condition_list *out)
{
    const struct condition_list *standing = &evidence->watch.standing;
    const struct gm_keys *keys = &sample->agent->keys;
    const bool expects_esp = !is_monitored(sample->agent) && keys->group_mode != GROUP_MODE_RECEIVE_ONLY &&
                             gm_keys_mode(keys) != GROUP_MODE_RECEIVE_ONLY &&
                             !(sample->probe != NULL && (evidence->receives_esp || sample->probe_answered));
    for (size_t i = 0; i < standing->count; i++)
        if (expects_esp || standing->items[i].id != COND_ONE_WAY)
            condition_add(out, standing->items[i].id, "%s", standing->items[i].reason);
}

void host_conditions(const struct host_sample *sample, const struct host_evidence *evidence,
                     struct condition_list *out)
{
    find_interfaces(sample, out);
    find_lasting_errors(sample, out);
    find_certificate_expiry(sample, out);
    if (sample->agent->config->datapath.backend == GM_BACKEND_NONE)
        return;
    find_coverage(sample, evidence, out);
    if (sample->site_problem[0] != '\0')
        condition_add(out, COND_SITE_ADDRESS, "%s", sample->site_problem);
    find_conflicts(evidence, out);
    find_paths(sample, evidence, out);
    find_sequence_lead(sample, out);
    find_traffic(sample, evidence, out);
}
