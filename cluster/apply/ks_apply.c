#include "cluster/apply/ks_apply.h"

#include <string.h>

#include "cluster/access/bar_edit.h"
#include "cluster/access/removals.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/branch_change.h"
#include "cluster/apply/group_change.h"
#include "cluster/apply/handlers.h"
#include "cluster/apply/removed_groups.h"
#include "cluster/apply/rollback_guard.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/default_replay.h"
#include "cluster/paths/path_check.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_api_token.h"
#include "cluster/state/ks_audit.h"
#include "cluster/state/ks_ca.h"
#include "cluster/state/ks_node.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_report_time.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_signing.h"
#include "cluster/state/ks_staging.h"

static err_t call_handler(struct ks_apply *a, const struct command *command)
{
    switch (command->type) {
#define COMMAND(name, field, number, level, text)                                                            \
    case CMD_##name:                                                                                         \
        return ks_apply_##field(a, &command->u.field);
#include "cluster/command/command.def"
#undef COMMAND
    }
    return E_CORRUPT; /* level_allows() accepts no other type. */
}

static bool changes_policy(const struct ks_state *state, const struct command *command)
{
    switch (command->type) {
    case CMD_GROUP_SET:
    case CMD_GROUP_DELETE:
    case CMD_PSK_SET:
    case CMD_ANCHOR_SET:
    case CMD_ANCHOR_DELETE:
        return true;
    case CMD_PSK_DELETE: { /* An enrolled key is not part of the policy. */
        const struct ks_psk *psk = ks_psk_find(state, &command->u.psk_delete.peer);
        return psk == NULL || !psk->record.enrolment.is_set;
    }
    default:
        return false;
    }
}

/* Once the policy has revisions, it changes only through POLICY_COMMIT, so that each change has an author. */
static bool needs_revision(const struct ks_state *state, const struct command *command)
{
    return command->type == CMD_SIGNING_KIND ||
           (state->policy.revision_count > 0 && changes_policy(state, command));
}

/* Before the first revision, a direct change of the policy must also make any prepared change stale. */
static void advance_revision_number(struct ks_apply *a, const struct command *command)
{
    struct ks_policy *policy = &a->state->policy;
    if (a->state->level < REVISIONS_LEVEL || policy->revision_count > 0 || a->result->err != E_OK ||
        !changes_policy(a->state, command))
        return;
    policy->last++;
    ks_revision_write_head(a);
}

err_t ks_apply_command(struct ks_state *state, const struct command *command, struct store_txn *txn,
                       struct apply_result *result, ks_member_fn removed, void *context)
{
    *result = (struct apply_result){.err = level_allows(state->build, state->level, command->type)};
    if (result->err != E_OK)
        return E_OK; /* The time is ignored too, as it is by a build that does not know the command. */
    if (command->time_ms > state->cluster.time_ms)
        state->cluster.time_ms = command->time_ms;
    struct access_changes changes = {0};
    struct ks_apply a = {state, txn, state->cluster.time_ms, result, removed, context, &changes, E_OK};
    if (!state->initialised && command->type != CMD_CLUSTER_INIT) {
        result->err = E_STATE;
        return E_OK;
    }
    const uint64_t ledger_version = state->ledger.version;
    removed_groups_expire(&a);
    err_t err = needs_revision(state, command) ? E_STATE : call_handler(&a, command);
    if (err == E_NO_MEMORY || err == E_CORRUPT || err == E_OLD_BUILD)
        a.fatal = err;
    else
        result->err = err;
    revoke_enforce(&a); /* evicts the holders that have lost access through this command */
    advance_revision_number(&a, command);
    if (state->ledger.version != ledger_version)
        ks_write_ledger(&a, &state->ledger);
    ks_write_cluster(&a, &state->cluster);
    return a.fatal;
}

void ks_apply_report_effects(struct ks_state *state, ks_applied_fn applied, void *context)
{
    for (size_t i = 0; i < state->policy.effect_count && applied != NULL; i++) {
        const struct ks_effect *effect = &state->policy.effects[i];
        struct command c = {.type = effect->type, .time_ms = state->cluster.time_ms};
        struct apply_result result = {
            .group_id = effect->group_id, .created = effect->created, .changed = true};
        if (c.type == CMD_GROUP_SET) {
            result.group = ks_state_group(state, effect->group_id);
            c.u.group_set.config = &result.group->record.config;
        } else if (c.type == CMD_GROUP_DELETE) {
            memcpy(c.u.group_delete.name, effect->name, sizeof(c.u.group_delete.name));
        } else if (c.type == CMD_ANCHOR_SET) {
            c.u.anchor_set.anchor = *ks_anchor_find(state, effect->name);
        } else {
            memcpy(c.u.anchor_delete.name, effect->name, sizeof(c.u.anchor_delete.name));
        }
        applied(context, &c, &result);
    }
    state->policy.effect_count = 0;
}
