/* rollout.c - decides which changes of a group's mode would lose traffic. The note that names the next step, the
 * refusals of "ksctl policy mode" and those of server/policy/policy_gate.h all come from find_obstacle, so they agree. */
#include "api/health/health_internal.h"
#include "api/view/view.h"
#include "storage/group_setting.h"

enum { OBSTACLE_MAX = 480 };

/* Sites that cannot be checked come last, so that nobody confirms the step while the others' results are open. */
static const char *find_probe_obstacle(const struct rollout *rollout, char out[OBSTACLE_MAX])
{
    static const char by_hand[] = "; no probe can verify it, so the step needs confirmation";
    const struct {
        const struct rollout_waiting *branches;
        const char *action, *advice;
    } steps[] = {
        {&rollout->lost, "repair the path to", "; check its routes, its MTU and filters on IP protocol 50"},
        {&rollout->pending, "wait for probes to reach",
         "; that normally takes less than a minute, and ksctl path FROM TO explains a longer wait"},
        {&rollout->unprobed, "check that ESP reaches", by_hand},
        {&rollout->alone, "check that ESP reaches", by_hand},
    };
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        const struct rollout_waiting *branches = steps[i].branches;
        char more[32] = "";
        if (branches->count == 0)
            continue;
        if (branches->count > 1)
            snprintf(more, sizeof(more), " and %u more", branches->count - 1);
        snprintf(out, OBSTACLE_MAX, "%s branch %s%s%s", steps[i].action, branches->first, more,
                 steps[i].advice);
        return out;
    }
    return nullptr;
}

/* Returns what must happen before the group changes to that mode, or NULL. A lower mode protects more. */
static const char *find_obstacle(const struct health_group *group, enum group_mode to, char out[OBSTACLE_MAX])
{
    const struct rollout *rollout = &group->rollout;
    const bool is_forward = to < rollout->mode;
    const struct rollout_waiting *waiting = is_forward ? &rollout->forward : &rollout->back;
    if (to == rollout->mode || (!is_forward && rollout->members == 0))
        return NULL;
    if (waiting->count == 1)
        snprintf(out, OBSTACLE_MAX, "wait for branch %s", waiting->first);
    else if (waiting->count > 1)
        snprintf(out, OBSTACLE_MAX, "wait for branch %s and %u more", waiting->first, waiting->count - 1);
    else if (rollout->mode == GROUP_MODE_RECEIVE_ONLY && rollout->covered.count != 0)
        snprintf(out, OBSTACLE_MAX, "exempt the routing session of branch %s, as gm-agent -t there explains",
                 rollout->covered.first);
    else if (is_forward && rollout->members < 2)
        snprintf(out, OBSTACLE_MAX, "enrol every site with ksctl enrol command %s ADDRESS", group->name);
    else if (to != GROUP_MODE_PASSIVE && rollout->mode != GROUP_MODE_PASSIVE)
        snprintf(out, OBSTACLE_MAX, "run ksctl policy mode %s passive", group->name);
    else
        return find_probe_obstacle(rollout, out);
    return out;
}

static void note_covered_sessions(struct health *health, const struct health_group *group)
{
    const struct rollout_waiting *covered = &group->rollout.covered;
    char more[32] = "", text[OBSTACLE_MAX];
    if (covered->count > 1)
        snprintf(more, sizeof(more), " and %u more", covered->count - 1);
    snprintf(text, sizeof(text), "encryption can cut routing at branch %s%s; run gm-agent -t there",
             covered->first, more);
    health_add_warning(health, group->name, WARNING_ROUTING_IN_ACL, view_text(text));
}

void rollout_add_notes(struct health *health, const struct health_group *group)
{
    char text[OBSTACLE_MAX];
    if (group->rollout.covered.count != 0)
        note_covered_sessions(health, group);
    if (group->rollout.mode == GROUP_MODE_ENCRYPT)
        return;
    const enum group_mode next =
        group->rollout.mode == GROUP_MODE_PASSIVE ? GROUP_MODE_ENCRYPT : GROUP_MODE_PASSIVE;
    health_add_warning(
        health, group->name, WARNING_ROLLOUT_REQUIREMENTS,
        next == GROUP_MODE_PASSIVE
            ? json_string("before passive mode, every site needs an agent, as do key server and management "
                          "hosts inside the ACL; the sites' probes check that the WAN carries ESP")
            : json_sprintf("test with ksctl path FROM TO; if traffic is lost, go back with ksctl policy mode "
                           "%s receive-only",
                           group->name));
    if (find_obstacle(group, next, text) == NULL)
        snprintf(text, sizeof(text), "%s, run ksctl policy mode %s %s",
                 next == GROUP_MODE_PASSIVE ? "if ksctl branch list shows every site"
                                            : "if your applications work",
                 group->name, setting_word("mode", next));
    json_t *step = view_text(text);
    health_add_warning(health, group->name, WARNING_ROLLOUT_STEP,
                       step != NULL ? json_sprintf("next step: %s", json_string_value(step)) : NULL);
    json_decref(step);
}

static json_t *obstacle_json(const struct health_group *group, enum group_mode to)
{
    char text[OBSTACLE_MAX];
    return find_obstacle(group, to, text) != NULL ? view_text(text) : json_null();
}

json_t *rollout_json(const struct health_group *group)
{
    return json_pack("{s:s, s:b, s:{s:o, s:o, s:o}}", "mode", setting_word("mode", group->rollout.mode),
                     "sends_cleartext", group->rollout.sends_cleartext, "required_before", "receive-only",
                     obstacle_json(group, GROUP_MODE_RECEIVE_ONLY), "passive",
                     obstacle_json(group, GROUP_MODE_PASSIVE), "encrypt",
                     obstacle_json(group, GROUP_MODE_ENCRYPT));
}

json_t *health_rollouts_json(const struct health *health)
{
    json_t *all = json_object();
    for (size_t i = 1; i <= health->group_count; i++) {
        if (json_object_set_new(all, health->groups[i].name, rollout_json(&health->groups[i])) != 0) {
            json_decref(all);
            return nullptr;
        }
    }
    return all;
}
