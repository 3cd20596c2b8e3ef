#include "cluster/keys/default_replay.h"

#include "cluster/keys/apply.h"
#include "storage/group_setting.h"

/* Members of other key servers may join long after a migration, so a group that has shared keys counts too. */
const char *default_replay_conflict(const struct ks_group *group)
{
    const char *conflict = group_default_replay_conflict(&group->record.config);
    return conflict == NULL && group->upstream.term != 0 ? "it has used coop or upstream" : conflict;
}

bool default_replay_suits_member(const struct ks_member *member)
{
    return member->report != NULL && member->record.peer_level != PEER_FOREIGN &&
           (member->report->replay_formats & REPLAY_DEFAULT_BIT) != 0;
}

bool default_replay_is_absent_router(const struct absence_record *absence)
{
    return absence->build.level == PEER_FOREIGN;
}

/* With awaits_reports, an agent that has yet to report counts as unsuitable. */
static bool suits_all_members(const struct ks_group *group, bool awaits_reports)
{
    const struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const bool is_unknown = member->report == NULL && member->record.peer_level != PEER_FOREIGN;
        if (is_unknown ? awaits_reports : !default_replay_suits_member(member))
            return false;
    }
    const struct absence_record *absence;
    for (size_t at = 0; (absence = map_next(&group->absent, &at)) != NULL;)
        if (default_replay_is_absent_router(absence))
            return false;
    return group->iv_only_members == 0;
}

void default_replay_review(const struct ks_apply *a, struct ks_group *group, bool had_section,
                           bool had_window)
{
    enum default_replay *state = &group->record.default_replay;
    const bool has_section = group_sets_replay(&group->record.config);
    if (a->state->level < DEFAULT_REPLAY_LEVEL)
        return;
    if (had_section || has_section)
        *state = DEFAULT_REPLAY_PENDING;
    if (*state < DEFAULT_REPLAY_PENDING || has_section)
        return;
    /* If members have yet to receive a change, that rekey disconnects the cut-off branches anyway. */
    const bool is_rekeying =
        !group->record.has_kek || group->record.distributed_version != group->record.policy_version;
    if (default_replay_conflict(group) != NULL)
        *state = DEFAULT_REPLAY_PENDING;
    else if ((had_window || is_rekeying) && suits_all_members(group, !had_window))
        *state = DEFAULT_REPLAY_ON;
}

void default_replay_end_if_shared(struct ks_group *group)
{
    if (group->record.default_replay == DEFAULT_REPLAY_ON && default_replay_conflict(group) != NULL)
        group->record.default_replay = DEFAULT_REPLAY_PENDING;
}

err_t ks_apply_default_replay(struct ks_apply *a, const struct cmd_default_replay *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    struct group_record *r = &group->record;
    const bool starts = c->state == DEFAULT_REPLAY_ON;
    if (r->default_replay != (starts ? DEFAULT_REPLAY_PENDING : DEFAULT_REPLAY_UNEXAMINED) ||
        group_sets_replay(&r->config))
        return E_STALE;
    if (starts && (default_replay_conflict(group) != NULL || group->third_party_members != 0))
        return E_STATE;
    r->default_replay = c->state;
    a->result->changed = true;
    ks_write_group(a, group);
    return E_OK;
}
