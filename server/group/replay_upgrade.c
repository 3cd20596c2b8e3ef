/* replay_upgrade.c - gives an existing group the default anti-replay (cluster/keys/default_replay.h).
 *
 * The primary first reads the retained revisions, because a group that once had a replay section has chosen. The change
 * needs a new TEK, which a branch that is cut off would miss. It therefore waits until every member is a suitable agent
 * and has answered a roll call, except for those that have no traffic to lose. Every server knows what it waits for. */
#include <stdio.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/keys/cut_off.h"
#include "cluster/keys/default_replay.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/outage.h"
#include "cluster/policy/policy_history.h"
#include "cluster/state/ks_report_time.h"
#include "cluster/state/ks_revision.h"
#include "server/group/group_internal.h"
#include "server/group/member_wake.h"
#include "storage/group_setting.h"

enum {
    CHECK_MS = 1000,
    REVISIONS_PER_CHECK = 16,
    WAKES_PER_CHECK = 200,
};

static void propose(struct core *core, const struct ks_group *group, enum default_replay state)
{
    const struct command command = {.type = CMD_DEFAULT_REPLAY,
                                    .time_ms = core_cluster_now(core),
                                    .u.default_replay = {group->record.id, state}};
    IGNORE(core_propose(core, &command, core_ignore_result, NULL));
}

/* ---- The history ---- */

/* E_EXISTS: the command restores a replay section to the group. */
static err_t find_section(void *context, const struct command *command)
{
    const struct group_config *group = context;
    if (command->type != CMD_GROUP_SET || !group_sets_replay(command->u.group_set.config))
        return E_OK;
    const struct group_config *earlier = command->u.group_set.config;
    const bool is_same =
        identity_equal(&earlier->identity, &group->identity) || strcmp(earlier->name, group->name) == 0;
    return is_same ? E_EXISTS : E_OK;
}

/* Reads the next revisions, oldest first. E_AGAIN: more remain. */
static err_t search_history(struct core *core, const struct ks_group *group, uint64_t *revision)
{
    const struct ks_policy *policy = &core_state(core)->policy;
    struct store_txn *txn = NULL;
    if (policy->revision_count == 0 || core->ports.store == NULL)
        return E_OK;
    if (*revision < policy->revisions[0].number)
        *revision = policy->revisions[0].number;
    err_t err = store_begin_read(core->ports.store(core->ports.context), &txn);
    if (err != E_OK)
        return err;
    for (unsigned i = 0;
         i < REVISIONS_PER_CHECK && err == E_OK && *revision <= ks_revision_now(core_state(core)); i++) {
        struct revision_record record;
        err = policy_history_record(txn, *revision, &record);
        if (err == E_OK)
            err = command_each(record.undo, find_section, (void *)&group->record.config);
        *revision += err == E_OK;
    }
    store_abort(txn);
    return err == E_OK && *revision <= ks_revision_now(core_state(core)) ? E_AGAIN : err;
}

static void examine(struct core *core, const struct ks_group *group, struct replay_upgrade *upgrade)
{
    const err_t err = search_history(core, group, &upgrade->revision);
    if (err == E_OK || err == E_EXISTS)
        propose(core, group, err == E_OK ? DEFAULT_REPLAY_PENDING : DEFAULT_REPLAY_DECLINED);
    else if (err == E_AGAIN)
        upgrade->check_ms = core->now_ms + 1;
}

/* ---- The members ---- */

struct survey {
    const struct core *core;
    const struct ks_group *group;
    struct timeline timeline;
    uint64_t now_ms;
};

static bool has_expired_keys(const struct survey *s, uint64_t contact_ms)
{
    return outage_isolated_stop_ms(&s->group->record, &s->timeline, contact_ms, false) <= s->now_ms;
}

/* True if the member's site does not answer the key servers, and no neighbour receives its probes. */
static bool is_unheard(const struct survey *s, const struct ks_member *member)
{
    bool is_lost = false;
    for (size_t family = 0; member->report != NULL && family < SITE_FAMILIES; family++) {
        const struct path_site *site = path_map_find(s->core->manager->paths.map, s->group->record.id,
                                                     &member->report->site.addresses[family]);
        if (site != NULL && site->has_outbound_path)
            return false;
        is_lost |=
            site != NULL && (site->fault == SITE_FAULT_UNHEARD || site->fault == SITE_FAULT_UNREACHABLE);
    }
    return is_lost;
}

static const char out_of_contact[] = "is out of contact", unanswered[] = "has yet to report";
static const char third_party[] = "is a third-party router";

/* Returns why the group waits for the member, or NULL. */
static const char *judge(const struct survey *s, const struct ks_member *member, uint64_t roll_call_ms)
{
    const uint64_t contact_ms = ks_report_time_contact_ms(core_state(s->core), member, s->now_ms);
    const bool is_overdue = cut_off_is_overdue(member, contact_ms, s->now_ms);
    const bool is_ready = default_replay_suits_member(member);
    if (member_index_is_third_party(member))
        return third_party;
    if (is_ready && !is_overdue && contact_ms >= roll_call_ms)
        return NULL;
    if ((is_overdue && has_expired_keys(s, contact_ms)) || is_unheard(s, member))
        return NULL;
    if (is_overdue)
        return out_of_contact;
    return is_ready || member->report == NULL ? unanswered
                                              : "needs a newer agent with the default time_attribute";
}

static void note_wait(struct replay_upgrade *upgrade, const struct identity *identity, const char *why)
{
    char name[ID_TEXT_MAX];
    snprintf(upgrade->waits_for, sizeof(upgrade->waits_for), "%.64s %s", identity_format(identity, name),
             why);
}

/* Sets waits_for. Returns true if nothing but the roll call remains. */
static bool survey_members(const struct survey *s, struct replay_upgrade *upgrade)
{
    const struct ks_member *member;
    const struct absence_record *absence;
    upgrade->waits_for[0] = '\0';
    for (size_t at = 0; (member = map_next(&s->group->members, &at)) != NULL;) {
        const char *why = judge(s, member, upgrade->roll_call_ms);
        if (why != NULL && (why != unanswered || upgrade->waits_for[0] == '\0'))
            note_wait(upgrade, &member->record.identity, why);
        if (why != NULL && why != unanswered)
            return false;
    }
    for (size_t at = 0; (absence = map_next(&s->group->absent, &at)) != NULL;) {
        const bool is_router = default_replay_is_absent_router(absence);
        if (is_router || !has_expired_keys(s, absence->contact_ms)) {
            note_wait(upgrade, &absence->registration.identity, is_router ? third_party : out_of_contact);
            return false;
        }
    }
    if (s->group->iv_only_members != 0)
        snprintf(upgrade->waits_for, sizeof(upgrade->waits_for), "some agents are older than 0.5.0");
    return s->group->iv_only_members == 0;
}

/* Each member is woken once. If that is lost, its next regular report serves. */
static void wake_members(struct core *core, const struct ks_group *group, struct replay_upgrade *upgrade)
{
    const struct ks_member *member;
    for (unsigned i = 0;
         i < WAKES_PER_CHECK && (member = map_next(&group->members, &upgrade->cursor)) != NULL; i++)
        member_wake_by_hint(core, group, member);
}

static void check_members(struct core *core, const struct ks_group *group, struct replay_upgrade *upgrade)
{
    const uint64_t now_ms = core_cluster_now(core);
    const struct survey survey = {core, group, timeline_at(group, now_ms), now_ms};
    if (upgrade->roll_call_ms == 0) {
        upgrade->roll_call_ms = now_ms - (now_ms % 1000); /* Report times have whole seconds. */
        upgrade->cursor = 0;
    }
    if (!survey_members(&survey, upgrade))
        upgrade->roll_call_ms = 0;
    else if (core_is_primary(core) && upgrade->waits_for[0] != '\0')
        wake_members(core, group, upgrade);
    else if (core_is_primary(core) && timeline_eviction_step(group, now_ms).step == EVICTION_NONE)
        propose(core, group, DEFAULT_REPLAY_ON);
}

/* Every server logs a change that it sees, whatever caused it. */
static void log_change(const struct core *core, const struct ks_group *group, struct replay_upgrade *upgrade)
{
    const uint32_t window_ms = group_replay_window_ms(&group->record);
    const bool is_default = !group_sets_replay(&group->record.config);
    if (upgrade->is_known && window_ms != 0 && upgrade->window_ms == 0 && is_default)
        event(KS_ANTI_REPLAY_ON, group->record.config.name, window_ms / 1000);
    else if (upgrade->is_known && window_ms == 0 && upgrade->window_ms != 0)
        event(KS_ANTI_REPLAY_OFF, group->record.config.name, core_anti_replay_absence(core, group));
    upgrade->window_ms = window_ms;
    upgrade->is_known = group->record.has_kek;
}

void replay_upgrade_tick(struct core *core, uint64_t *next_ms)
{
    const struct ks_state *state = core_state(core);
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *group = state->groups[i];
        struct group_task *task = group_task_get(core, group->record.id);
        if (task == NULL)
            continue;
        struct replay_upgrade *upgrade = &task->replay_upgrade;
        const enum default_replay step = group->record.default_replay;
        const bool is_waiting = step == DEFAULT_REPLAY_PENDING && default_replay_conflict(group) == NULL;
        log_change(core, group, upgrade);
        if (state->level < DEFAULT_REPLAY_LEVEL || group_sets_replay(&group->record.config) ||
            (step != DEFAULT_REPLAY_UNEXAMINED && !is_waiting)) {
            upgrade->roll_call_ms = 0;
            continue;
        }
        if (core->now_ms >= upgrade->check_ms) {
            upgrade->check_ms = core->now_ms + CHECK_MS;
            if (is_waiting)
                check_members(core, group, upgrade);
            else if (core_is_primary(core))
                examine(core, group, upgrade);
        }
        if (upgrade->check_ms < *next_ms)
            *next_ms = upgrade->check_ms;
    }
}

const char *core_anti_replay_absence(const struct core *core, const struct ks_group *group)
{
    const struct group_record *record = &group->record;
    const struct group_task *task = group_task_find((struct core *)core, record->id);
    if (group_replay_window_ms(record) != 0)
        return "";
    if (group_sets_replay(&record->config))
        return "replay.window_ms is 0";
    if (default_replay_conflict(group) != NULL)
        return default_replay_conflict(group);
    if (core_state(core)->level < DEFAULT_REPLAY_LEVEL)
        return "the upgrade of the key servers is not finished";
    if (record->default_replay == DEFAULT_REPLAY_DECLINED)
        return "it was turned off before the upgrade";
    return task != NULL && task->replay_upgrade.waits_for[0] != '\0' ? task->replay_upgrade.waits_for
                                                                     : "its members are being checked";
}
