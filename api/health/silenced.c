/* silenced.c - notes about the settings and commands with which an operator has suppressed alarms. */
#include "api/health/health_internal.h"

void health_count_silenced(struct health *health, size_t group, const struct member_record *member,
                           const struct member_status *status)
{
    struct health_group *g = &health->groups[1 + group];
    const struct group_config *config = &g->record->config;
    if (!is_reported(health, &member->endpoint.addr))
        return;
    g->silenced.acks += config->ack == KEK_ACK_NONE && !member->protocol.gikev2;
    /* Other members would send no probes anyway. In receive-only mode, the note about the rollout names them. */
    const bool can_probe = status != NULL && status->site.host_name[0] != '\0' &&
                           status->datapath != REPORT_DATAPATH_NONE &&
                           status->mode != GROUP_MODE_RECEIVE_ONLY;
    g->silenced.group_probes += can_probe && config->path_probes == GROUP_PROBES_OFF;
    if (can_probe && !status->site.is_probing && g->silenced.branch_probes++ == 0)
        identity_format(&member->identity, g->silenced.first_branch);
}

static const char *branches(uint32_t count)
{
    return count == 1 ? "branch" : "branches";
}

void silenced_add_notes(struct health *health, const struct health_group *group)
{
    const struct silenced *s = &group->silenced;
    if (s->paths != 0)
        health_add_warning(
            health, group->name, WARNING_ACCEPTED_PATHS,
            json_sprintf("the faults of %u %s are accepted and raise no alarm; ksctl path list "
                         "shows them, and an acceptance ends when the path's state changes",
                         s->paths, s->paths == 1 ? "path" : "paths"));
    if (s->group_probes != 0)
        health_add_warning(health, group->name, WARNING_GROUP_PROBES_OFF,
                           json_sprintf("path probes are switched off for its %u %s; to check the paths, set "
                                        "path_probes = \"on\" in the group",
                                        s->group_probes, branches(s->group_probes)));
    if (s->branch_probes != 0)
        health_add_warning(
            health, group->name, WARNING_BRANCH_PROBES_OFF,
            json_sprintf("path probes are switched off on %u %s (%.48s%s); to check the paths, "
                         "remove datapath.path_probes from gm-agent.conf and restart the agent",
                         s->branch_probes, branches(s->branch_probes), s->first_branch,
                         s->branch_probes > 1 ? " and others" : ""));
    if (s->acks != 0)
        health_add_warning(
            health, group->name, WARNING_ACKS_OFF,
            json_sprintf("acknowledgements are switched off for %u %s, so only an agent's later "
                         "report reveals a missed rekey%s",
                         s->acks, branches(s->acks),
                         group->record->config.profile == GROUP_PROFILE_ROUTERS
                             ? ""
                             : "; if all members support RFC 8263, set kek.ack = \"sha256\""));
}
