#include "server/policy/policy_gate.h"

#include <stdlib.h>

#include "api/inventory/survey.h"
#include "api/view/view.h"
#include "api/view/view_coverage.h"
#include "api/view/view_doc.h"
#include "cluster/state/ks_rows.h"
#include "storage/group_setting.h"

static bool is_exempt(const struct policy_draft *draft)
{
    return draft->author.origin == POLICY_BY_UPSTREAM || draft->author.origin == POLICY_BY_RESTORE ||
           policy_draft_find_earlier(draft) != NULL;
}

/* ---- restored access ---- */

bool policy_gate_needs_history(const struct policy_draft *draft)
{
    if (is_exempt(draft) || draft->store == NULL || draft->revision <= 1)
        return false;
    struct policy_grants grants;
    const bool may_grant = policy_grants_list(&draft->diff, &grants) != E_OK || grants.count > 0;
    free(grants.items);
    return may_grant;
}

void policy_gate_find_restored(struct policy_draft *draft)
{
    struct policy_text *found = NULL;
    const err_t err = policy_readmit_list(&draft->history, draft->store, &draft->diff, &found);
    draft->readmits = policy_draft_require(draft, err, DRAFT_FAILED) && found->count > 0;
    if (draft->restores == NULL) /* For a rollback or an undo, policy_report has listed every grant. */
        draft->restores = found;
    else
        free(found);
}

/* ---- lost protection ---- */

/* Also returns true if the record cannot be read. */
static bool has_departures(struct store *store, uint32_t group_id)
{
    struct store_txn *txn = NULL;
    struct departure_record left;
    bool found = false;
    err_t err = store_begin_read(store, &txn);
    if (err != E_OK)
        return true;
    struct ks_rows rows =
        ks_rows_from(txn, TABLE_DEPARTURE, audit_row_key(1), &err); /* Row 0 is no member. */
    while (!found && ks_rows_next_departure_record(&rows, &left))
        found = left.group_id == group_id;
    store_abort(txn);
    return found || err != E_OK;
}

/* The members of a group that shares its keys may be registered with the other key servers. */
static bool may_have_had_members(const struct policy_draft *draft, const struct group_config *config)
{
    const struct ks_group *group = ks_state_group_by_identity(draft->maker.state, &config->identity);
    if (group == NULL)
        return false;
    const bool is_shared = group->upstream.term != 0 || group->upstream.coop.peer_count != 0;
    return group->members.count + group->former.count + group->absent.count > 0 || group->holders.unknown ||
           is_shared || (draft->store != NULL && has_departures(draft->store, group->record.id));
}

static json_t *list_losses(const struct policy_draft *draft)
{
    size_t i;
    json_t *effect, *losses = json_array();
    json_array_foreach(json_object_get(draft->coverage, "groups"), i, effect)
    {
        const bool is_deleted = json_is_true(json_object_get(effect, "deleted"));
        const struct group_config *config =
            policy_find_group_named(is_deleted ? draft->current : draft->proposed,
                                    json_string_value(json_object_get(effect, "group")));
        if (json_is_true(json_object_get(effect, "loses_protection")) && may_have_had_members(draft, config))
            losses = view_coverage_losses(losses, effect);
    }
    return losses;
}

/* ---- the start of encryption ---- */

bool policy_gate_prepare_obstacles(struct policy_draft *draft)
{
    const struct core_ports *ports = &draft->core->ports;
    if (is_exempt(draft) || ports->api_options == nullptr || !draft->proposed->has_groups)
        return false;
    for (size_t i = 0; i < draft->proposed->group_count && draft->starting_count < GROUP_MAX; i++) {
        const struct group_config *to = &draft->proposed->groups[i];
        const struct group_config *from = policy_find_group(draft->current, &to->identity);
        if (from != nullptr && from->mode == GROUP_MODE_RECEIVE_ONLY && to->mode != from->mode &&
            may_have_had_members(draft, from))
            draft->starting[draft->starting_count++] = to;
    }
    if (draft->starting_count == 0)
        return false;
    draft->api = ports->api_options(ports->context);
    draft->is_large = true; /* The survey reads every branch. */
    return true;
}

void policy_gate_find_obstacles(struct policy_draft *draft)
{
    json_t *rollouts = survey_rollouts(draft->api);
    draft->obstacles = rollouts != nullptr ? json_array() : nullptr;
    for (size_t i = 0; i < draft->starting_count; i++) {
        const struct group_config *to = draft->starting[i];
        const char *name = policy_find_group(draft->current, &to->identity)->name;
        const json_t *required = json_object_get(json_object_get(rollouts, name), "required_before");
        const char *step = json_string_value(json_object_get(required, setting_word("mode", to->mode)));
        if (step != nullptr)
            draft->obstacles = view_append(draft->obstacles, json_sprintf("group %s: first %s", name, step));
    }
    json_decref(rollouts);
    policy_draft_require(draft, draft->obstacles != nullptr ? E_OK : E_NO_MEMORY, DRAFT_FAILED);
}

/* ---- the decision ---- */

bool policy_gate_check(struct policy_draft *draft)
{
    if (is_exempt(draft))
        return true;
    draft->losses = list_losses(draft);
    if (draft->losses == NULL)
        return policy_draft_require(draft, E_NO_MEMORY, DRAFT_FAILED);
    /* A change to an outdated revision cannot commit, and its differences may be another author's. */
    if (draft->dry_run || (!draft->base.needs_merge && draft->base.revision < draft->revision))
        return true;
    if (draft->readmits && !draft->author.consent.readmit)
        return policy_draft_require(draft, E_REFUSED, DRAFT_READMITS);
    if (json_array_size(draft->losses) > 0 && !draft->author.consent.confirm)
        return policy_draft_require(draft, E_REFUSED, DRAFT_UNCONFIRMED);
    if (json_array_size(draft->obstacles) > 0 && !draft->author.consent.confirm)
        return policy_draft_require(draft, E_REFUSED, DRAFT_PREMATURE);
    return true;
}

json_t *policy_gate_effects(const struct policy_draft *draft)
{
    if (draft->outcome == DRAFT_READMITS)
        return view_doc_changes(draft->restores);
    if (draft->outcome != DRAFT_UNCONFIRMED && draft->outcome != DRAFT_PREMATURE)
        return NULL;
    json_t *effects = json_deep_copy(draft->losses);
    json_array_extend(effects, draft->obstacles); /* One consent covers both lists. */
    return effects;
}

void policy_gate_reply(struct reply *reply, enum draft_outcome outcome, json_t *effects)
{
    if (outcome == DRAFT_READMITS)
        reply_problem(
            reply, PROBLEM_READMISSION_REQUIRED,
            "The change restores access that was withdrawn, and was not applied. To allow that, add "
            "--readmit (in the API, readmit=true)");
    else
        reply_problem(
            reply, PROBLEM_CONFIRMATION_REQUIRED,
            "The change %s, and was not applied. To confirm it, add --yes (in the API, confirm=true)",
            outcome == DRAFT_PREMATURE ? "starts encryption that could lose traffic" : "reduces protection");
    reply_add(reply, "effects", json_deep_copy(effects)); /* The reply goes to another thread. */
}
