#include "server/policy/policy_costs.h"

#include <string.h>
#include <sys/param.h>

#include "api/view/view.h"
#include "api/view/view_cut_off.h"
#include "base/text/duration_text.h"
#include "cluster/keys/anti_replay.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_group.h"
#include "server/group/group.h"
#include "storage/group_setting.h"

#define NOTE(draft, config, format, ...)                                                                     \
    json_array_append_new((draft)->findings, json_sprintf("group %s: " format, (config)->name, __VA_ARGS__))

enum { PPS_LOW = 100000 }; /* about 1 Gbit/s in large packets */

/* ---- timers ---- */

static void note_anti_replay(const struct policy_draft *draft, const struct ks_group *group,
                             const struct group_config *config)
{
    const char *iv_reason = anti_replay_iv_reason(draft->maker.state, group, config);
    const struct tek_replay replay =
        tek_replay_plan(REPLAY_IN_SEQUENCE, config->replay_window_ms, config->tek_lifetime_s);
    if (iv_reason != NULL)
        NOTE(draft, config,
             "every member needs the user backend and its firewall rules for anti-replay, because %s",
             iv_reason);
    else if (tek_replay_share_pps(&replay) < PPS_LOW)
        NOTE(draft, config,
             "anti-replay is weaker for a member that sends more than %u packets per second; a shorter "
             "tek.lifetime_s raises that limit",
             tek_replay_share_pps(&replay));
}

static void note_third_parties(const struct policy_draft *draft, const struct ks_group *group,
                               const struct group_config *config)
{
    char name[ID_TEXT_MAX];
    struct cut_off routers;
    cut_off_find_third_party(group, &routers);
    if (routers.count > 0)
        NOTE(draft, config,
             "anti-replay disconnects %zu third-party %s%s), because only gm-agent supports it",
             routers.count, routers.count == 1 ? "router (" : "routers (such as ",
             identity_format(routers.listed[0], name));
}

/* A requested TEK is in use for its whole lifetime. */
static void note_sender_ids(const struct policy_draft *draft, const struct group_config *config)
{
    const uint32_t pps = UINT32_MAX / config->tek_lifetime_s;
    if (config->reserve_s != 0 || pps < PPS_LOW)
        NOTE(draft, config,
             "one AES-GCM sender ID covers an average of %u packets per second; a busier member needs a "
             "quorum to get another, and stops sending without one",
             pps);
}

static void note_reserve(const struct policy_draft *draft, const struct ks_group *group,
                         const struct group_config *config)
{
    char text[DURATION_TEXT_MAX];
    /* A shorter lifetime applies only after the current TEKs have expired. */
    const uint64_t end_ms = group != NULL ? ks_group_teks_end_ms(&group->record) : 0;
    const uint64_t lifetime_s =
        MAX(config->tek_lifetime_s, timing_until_s(end_ms, core_cluster_now(draft->core)));
    NOTE(draft, config,
         "a branch that is cut off from all key servers accepts a removed router for up to %s, and a rekey "
         "command or policy change disconnects it",
         duration_text(lifetime_s, text));
    if (group != NULL && tek_follow_is_on(group))
        NOTE(draft, config, "the reserve of %s applies only when this cluster generates the keys",
             duration_text(config->reserve_s, text));
    else if (group != NULL && group->limited_members != 0 &&
             policy_teks_room(config->selectors, config->selector_count, PEER_FIRST) < 2)
        NOTE(draft, config,
             "a cut-off branch has no reserve, because third-party routers can register for only one TEK "
             "with these %zu entries",
             config->selector_count);
    else if (config->reserve_s > KEYS_DELAY_S_MAX)
        NOTE(draft, config, "a cut-off branch has a reserve of only %s while the others receive renewals",
             duration_text(KEYS_DELAY_S_MAX, text));
}

void policy_costs_of_timers(const struct policy_draft *draft)
{
    for (size_t i = 0; draft->proposed->has_groups && i < draft->proposed->group_count; i++) {
        const struct group_config *to = &draft->proposed->groups[i];
        const struct group_config *from = policy_find_group(draft->current, &to->identity);
        const struct ks_group *group = ks_state_group_by_identity(draft->maker.state, &to->identity);
        const bool new_timers =
            from == NULL || from->tek_lifetime_s != to->tek_lifetime_s || from->reserve_s != to->reserve_s;
        const bool new_rate = new_timers || from->sid_bits != to->sid_bits;
        if (to->reserve_s != 0 && new_timers)
            note_reserve(draft, group, to);
        if (to->profile == GROUP_PROFILE_ROUTERS && from != NULL && from->profile != to->profile &&
            to->ack != KEK_ACK_NONE && group_timers_suit_routers(to))
            NOTE(draft, to, "set %s, unless every third-party router supports RFC 8263",
                 "kek.ack = \"none\"");
        if (to->sid_bits != 0 && new_rate)
            note_sender_ids(draft, to);
        if (to->replay_window_ms != 0 && (new_rate || from->replay_window_ms != to->replay_window_ms))
            note_anti_replay(draft, group, to);
        if (from != NULL && !group_sets_replay(from) && !group_sets_replay(to) &&
            group_default_replay_conflict(from) == NULL && group_default_replay_conflict(to) != NULL)
            NOTE(draft, to, "it has no anti-replay by default, because %s",
                 group_default_replay_conflict(to));
        if (to->replay_window_ms != 0 && from != NULL && from->replay_window_ms == 0 && group != NULL)
            note_third_parties(draft, group, to);
    }
}

/* ---- branches that leave the kernel ---- */

/* Returns why the xfrm backend does not support the configuration, or NULL. */
static const char *xfrm_obstacle(const struct ks_state *state, const struct ks_group *group,
                                 const struct group_config *config)
{
    if (config->sid_bits > XFRM_SID_BITS_MAX)
        return "AES-GCM with more than 12 sender ID bits";
    if (config->replay_window_ms != 0 && anti_replay_iv_reason(state, group, config) != NULL)
        return "anti-replay in the IV format";
    return NULL;
}

static size_t count_xfrm_members(const struct ks_group *group)
{
    const struct ks_member *member;
    size_t count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        count += member->report != NULL && strcmp(member->report->backend, "xfrm") == 0;
    return count;
}

json_t *policy_costs_leaves_xfrm(const struct policy_draft *draft)
{
    const struct ks_state *state = draft->maker.state;
    json_t *list = NULL;
    for (size_t i = 0; draft->proposed->has_groups && i < draft->proposed->group_count; i++) {
        const struct group_config *to = &draft->proposed->groups[i];
        const struct group_config *from = policy_find_group(draft->current, &to->identity);
        const struct ks_group *group = ks_state_group_by_identity(state, &to->identity);
        if (from == NULL || group == NULL || xfrm_obstacle(state, group, from) != NULL)
            continue;
        const char *obstacle = xfrm_obstacle(state, group, to);
        const size_t count = obstacle != NULL ? count_xfrm_members(group) : 0;
        if (count == 0)
            continue;
        json_t *text = json_sprintf("group %s: %zu %s the xfrm backend, which does not support %s; traffic "
                                    "stops at a branch that is set to xfrm, or whose firewall lacks the "
                                    "rules for the user backend",
                                    to->name, count, count == 1 ? "branch uses" : "branches use", obstacle);
        json_array_append(draft->findings, text);
        list = list != NULL ? list : json_array();
        json_array_append_new(
            list, json_pack("{s:s, s:I, s:o}", "group", to->name, "count", (json_int_t)count, "text", text));
    }
    return list;
}

/* ---- branches that are cut off ---- */

/* With a NULL member, any eviction from the group matches. */
static bool is_evicted(const json_t *evictions, const struct ks_group *group, const json_t *member)
{
    for (size_t i = 0; i < json_array_size(evictions); i++) {
        const json_t *eviction = json_array_get(evictions, i);
        if (strcmp(json_string_value(json_object_get(eviction, "group")), group->record.config.name) == 0 &&
            (member == NULL || json_equal(json_object_get(eviction, "member"), member)))
            return true;
    }
    return false;
}

/* In a dry run, the routers that would be evicted are still members. */
static void omit_evicted(const json_t *evictions, const struct ks_group *group, struct cut_off *list)
{
    for (size_t i = list->listed_count; i-- > 0;) {
        json_t *member = view_identity(list->listed[i]);
        if (member != NULL && is_evicted(evictions, group, member))
            cut_off_omit(list, i);
        json_decref(member);
    }
}

static bool sends_rekey(const struct policy_draft *draft, const struct ks_group *group)
{
    const struct identity *identity = &group->record.config.identity;
    const struct group_config *from = policy_find_group(draft->current, identity);
    const struct group_config *to = policy_find_group(draft->proposed, identity);
    return from != NULL && to != NULL && !ks_group_same_for_members(from, to);
}

json_t *policy_costs_cut_off(const struct policy_draft *draft, const json_t *evictions)
{
    const struct ks_state *state = draft->maker.state;
    const uint64_t now_ms = core_cluster_now(draft->core);
    json_t *list = NULL;
    struct cut_off cut_off;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *group = state->groups[i];
        const bool evicts = draft->dry_run ? is_evicted(evictions, group, NULL)
                                           : timeline_eviction_step(group, now_ms).step == EVICTION_REQUESTED;
        if (evicts && (draft->dry_run || timeline_must_reset(&group->keys))) {
            cut_off_find_third_party(group, &cut_off);
            omit_evicted(evictions, group, &cut_off);
            view_add_third_party(draft->findings, group, &cut_off);
        }
        if (tek_follow_is_on(group) || (!evicts && !sends_rekey(draft, group)))
            continue;
        cut_off_predict(core_cut_off_facts(draft->core), group, &cut_off);
        omit_evicted(evictions, group, &cut_off);
        if (cut_off.count == 0)
            continue;
        list = list != NULL ? list : json_array();
        json_array_append_new(list, view_cut_off(group, &cut_off, evicts));
        json_array_append_new(draft->findings, view_cut_off_text(group, &cut_off, evicts));
    }
    return list;
}
