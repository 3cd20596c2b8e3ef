/* rollout_waiting.c - counts the branches that delay a change of their group's mode. */
#include <stdio.h>

#include "api/health/health_internal.h"
#include "api/health/problem_subject.h"

static void add_waiting(struct rollout_waiting *waiting, const struct identity *identity, const char *reason)
{
    char name[ID_TEXT_MAX];
    if (waiting->count++ == 0)
        snprintf(waiting->first, sizeof(waiting->first), "%.64s (%s)", identity_format(identity, name),
                 reason);
}

void health_add_expected(struct health *health, size_t group, const struct identity *identity,
                         bool must_enrol)
{
    add_waiting(&health->groups[1 + group].rollout.forward, identity,
                must_enrol ? "it has not enrolled; if it never will, use ksctl branch remove"
                           : "it has not registered");
}

void rollout_add_member(struct rollout *rollout, const struct identity *identity,
                        const struct health_verdict *verdict)
{
    const enum health_cause cause = verdict->cause;
    if (cause == CAUSE_NO_DATAPATH)
        return;
    rollout->members++;
    char session[COVERED_SESSION_TEXT_MAX], covered[HEALTH_REASON_MAX];
    if (verdict->covered.protocol != ROUTING_NONE) {
        snprintf(covered, sizeof(covered), "the ACL covers %s",
                 covered_session_format(&verdict->covered, session));
        add_waiting(&rollout->covered, identity, covered);
    }
    if (rollout->mode == GROUP_MODE_ENCRYPT)
        return;
    const bool is_behind = cause == CAUSE_ROLLOUT && verdict->lacks_mode;
    rollout->sends_cleartext |= is_behind || cause == CAUSE_CLEARTEXT;
    if (is_behind || verdict->state == HEALTH_FAILED || cause == CAUSE_NO_REPORT || cause == CAUSE_DEPARTED ||
        cause == CAUSE_OUTDATED_KEYS || cause == CAUSE_NO_REPLIES || cause == CAUSE_CLEARTEXT)
        add_waiting(&rollout->forward, identity, verdict->reason);
    else if (verdict->lacks_mode)
        add_waiting(&rollout->forward, identity, "it has not confirmed the current mode");
    /* Going back is the remedy for a failed rollout, so faults do not delay it. */
    if (verdict->drops_cleartext)
        add_waiting(&rollout->back, identity, "it is still in encrypt mode");
}

static const char *why_unprobed(const struct group_config *config, const struct member_status *status)
{
    if (status == NULL || status->site.host_name[0] == '\0')
        return "it is a third-party router or an older agent";
    if (config->path_probes == GROUP_PROBES_OFF)
        return "the group's probes are switched off";
    if (!status->site.is_probing)
        return "its probes are switched off, or its agent is 0.7.0 or older";
    if (site_lacks_address(&status->site, 0) || site_lacks_address(&status->site, 1))
        return "it has no site address inside the ACL";
    for (size_t i = 0; i < status->paths.report.count; i++)
        if (status->paths.report.observations[i].sending == SENDING_UNPROTECTED)
            return "the ACL does not encrypt its probes to another site";
    return nullptr;
}

/* Changes nothing if the path needs no attention. A neighbour that is down has its own entry, unless it was replaced. */
static void describe_path(const struct path_site *to, const struct path *path, bool *is_lost,
                          char out[HEALTH_REASON_MAX])
{
    char from[PROBLEM_SITE_MAX], target[ADDR_TEXT_MAX];
    if (path->state == PATH_WORKS || path->state == PATH_ACCEPTED || !path->from->is_active)
        return;
    const char *result = "is not verified yet";
    *is_lost =
        path->is_probed && (path->reception == RECEPTION_SILENT || path->reception == RECEPTION_SHORT_ONLY);
    if (*is_lost)
        result = path->reception == RECEPTION_SILENT ? "does not arrive" : "arrives only in small packets";
    snprintf(out, HEALTH_REASON_MAX, "ESP from %s to its address %s %s",
             problem_subject_site(path->from, from), addr_format(&to->target, target), result);
}

/* Every path of the ring counts. One working path for each site would miss a filter between two parts of the WAN. */
void health_add_readiness(struct health *health, size_t group, const struct member_record *member,
                          const struct member_status *status)
{
    struct health_group *g = &health->groups[1 + group];
    if (g->rollout.mode != GROUP_MODE_RECEIVE_ONLY ||
        (status != NULL && status->datapath == REPORT_DATAPATH_NONE))
        return;
    if (status != nullptr && status->problem == REPORT_PROBLEM_UNLISTED)
        add_waiting(&g->rollout.forward, &member->identity, status->why);
    const char *unprobed = why_unprobed(&g->record->config, status);
    char reason[HEALTH_REASON_MAX] = "";
    bool is_lost = false, has_neighbour = false;
    for (size_t family = 0; family < SITE_FAMILIES && unprobed == nullptr && !is_lost; family++) {
        const struct site_address *address = &status->site.addresses[family];
        const struct path_site *site = path_map_find(health->paths, g->id, address);
        if (site == nullptr && address->addr.family != 0)
            snprintf(reason, sizeof(reason), "its paths are not verified yet");
        if (site != nullptr && site->is_ambiguous)
            unprobed = "another router has the same site address";
        for (size_t i = 0; site != nullptr && i < site->path_count && !is_lost; i++) {
            has_neighbour |= site->paths[i].from->is_active;
            describe_path(site, &site->paths[i], &is_lost, reason);
        }
    }
    if (unprobed != nullptr)
        add_waiting(&g->rollout.unprobed, &member->identity, unprobed);
    else if (reason[0] != '\0')
        add_waiting(is_lost ? &g->rollout.lost : &g->rollout.pending, &member->identity, reason);
    else if (!has_neighbour)
        add_waiting(&g->rollout.alone, &member->identity, "no other site sends probes to it");
}
