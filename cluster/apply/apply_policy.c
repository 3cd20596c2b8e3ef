/* apply_policy.c - turns a policy change into a revision (docs/design/decisions/revisions.md).
 *
 * The proposer (cluster/policy) encodes the change as commands, stages them with POLICY_PART (ks_staging.h),
 * and then proposes POLICY_COMMIT. Every server handles that command in these steps:
 *
 *   1. If a revision has this change ID, the proposer is repeating the command, and gets the same result.
 *   2. If the change is not based on the current revision, it is rejected with E_STALE.
 *   3. The whole change is checked (revision_plan.h). It must be atomic, so any later failure is fatal.
 *   4. The groups are changed, and then the credentials. Deletions come first, to free room. Before each
 *      command, the command that would undo it is recorded.
 *   5. Members that have lost access are evicted, and new keys are requested (cluster/access/revoke.h).
 *   6. The change's audit records are appended, so that no crash can separate them from it.
 *   7. The revision is stored with its author, summary and undo commands (ks_revision.h).
 *
 * The staged parts are then deleted, whatever the outcome. Groups are matched by identity, so a group keeps
 * its keys and members when it is renamed, even to the former name of another group. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/access.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/group_change.h"
#include "cluster/apply/handlers.h"
#include "cluster/apply/removed_groups.h"
#include "cluster/apply/revision_plan.h"
#include "cluster/conversion/level3_policy.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_audit.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_signing.h"
#include "cluster/state/ks_staging.h"

struct change {
    struct ks_apply *a;
    struct revision_plan plan;
    struct command inverse;      /* the next undo command; it is too large to have one in each function */
    struct writer undo;          /* the encoded undo commands, on the heap */
    struct level3_policy level3; /* decides the evictions below HOLDERS_LEVEL */
    struct eviction_counts evictions;
    bool may_withdraw; /* A peer may lose access, whether or not it holds keys now. */
};

/* Appends change->inverse to the undo commands, as a command of this type. */
static err_t add_undo(struct change *change, enum command_type type)
{
    size_t needed = change->undo.len + BATCH_LEN_MAX / 2;
    if (type == CMD_ANCHOR_SET)
        needed += change->inverse.u.anchor_set.anchor.crl.len + change->inverse.u.anchor_set.anchor.chain.len;
    if (change->undo.cap < needed) {
        uint8_t *buf = realloc(change->undo.buf, needed * 2);
        if (buf == NULL)
            return E_NO_MEMORY;
        change->undo.buf = buf;
        change->undo.cap = needed * 2;
    }
    change->inverse.type = type;
    return command_encode(&change->undo, &change->inverse, CLUSTER_LEVEL);
}

static void add_effect(struct change *change, enum command_type type, uint32_t group_id, bool created,
                       const char *name)
{
    struct ks_policy *policy = &change->a->state->policy;
    if (policy->effect_count == EFFECT_MAX)
        return;
    struct ks_effect *effect = &policy->effects[policy->effect_count++];
    *effect = (struct ks_effect){.type = (uint8_t)type, .created = created, .group_id = group_id};
    memcpy(effect->name, name, strnlen(name, sizeof(effect->name) - 1));
}

/* ---- Groups ---- */

/* old is NULL if the change adds the group. */
static err_t add_group_undo(struct change *change, const struct ks_group *old,
                            const char name[GROUP_NAME_MAX])
{
    if (old != NULL)
        change->inverse.u.group_set.config = &old->record.config;
    else
        memcpy(change->inverse.u.group_delete.name, name, GROUP_NAME_MAX);
    return add_undo(change, old != NULL ? CMD_GROUP_SET : CMD_GROUP_DELETE);
}

static err_t delete_group(struct change *change, const char name[GROUP_NAME_MAX])
{
    const struct ks_group *group = ks_state_group_by_name(change->a->state, name);
    if (group == NULL || revision_plan_sets_group(&change->plan, &group->record.config.identity))
        return E_OK; /* The group is only renamed. */
    err_t err = add_group_undo(change, group, name);
    change->may_withdraw = true;
    change->evictions.by_group += (uint32_t)group->members.count;
    add_effect(change, CMD_GROUP_DELETE, group->record.id, false, name);
    removed_groups_add(change->a, group->record.id);
    return err;
}

static err_t set_group(struct change *change, const struct group_config *config)
{
    struct ks_apply *a = change->a;
    const struct ks_group *old = ks_state_group_by_identity(a->state, &config->identity);
    err_t err = add_group_undo(change, old, config->name);
    if (err != E_OK)
        return err;
    change->may_withdraw |= old != NULL && !access_only_grants(&old->record.config, config);
    if (old != NULL && strcmp(old->record.config.name, config->name) != 0)
        bar_lineage_leave(a, old);
    struct ks_group *group = old != NULL ? ks_state_mutable_group(a->state, old->record.id)
                                         : removed_groups_resume(a, &config->identity);
    uint32_t group_id = group != NULL ? group->record.id : a->state->cluster.next_group_id;
    level3_policy_set_group(&change->level3, old, config, group_id);
    a->result->changed = false;
    if (group != NULL)
        group_change_configure(a, group, config);
    else
        err = group_change_create(a, config);
    if (err == E_OK && (a->result->changed || old == NULL))
        add_effect(change, CMD_GROUP_SET, group_id, old == NULL, config->name);
    return err;
}

static err_t change_group(void *change, const struct command *c)
{
    return c->type == CMD_GROUP_DELETE ? delete_group(change, c->u.group_delete.name)
                                       : set_group(change, c->u.group_set.config);
}

/* Each group inherits the bars of the groups that had its name or identity before the change. */
static err_t change_groups(struct change *change)
{
    const struct revision_plan *plan = &change->plan;
    struct bar_lineage lineages[GROUP_MAX];
    for (size_t i = 0; i < plan->set_count; i++)
        lineages[i] = bar_lineage_of(change->a->state, &plan->set[i]);
    err_t err = command_each(plan->groups, change_group, change);
    return err == E_OK ? bar_lineage_enter(change->a, lineages, plan->set_count) : err;
}

/* ---- Credentials ---- */

static err_t add_psk_undo(struct change *change, const struct prefix *peer)
{
    const struct ks_psk *old = ks_psk_find(change->a->state, peer);
    bool existed = old != NULL && psk_is_policy(&old->record);
    if (!change->may_withdraw) /* A new key hides the key of an enclosing prefix. */
        change->may_withdraw = existed || ks_psk_for_peer(change->a->state, &peer->addr) != NULL;
    if (existed)
        change->inverse.u.psk_set.psk = old->record;
    else
        change->inverse.u.psk_delete.peer = *peer;
    return add_undo(change, existed ? CMD_PSK_SET : CMD_PSK_DELETE);
}

/* next is NULL if the change deletes the anchor. */
static err_t add_anchor_effect_and_undo(struct change *change, const char name[ANCHOR_NAME_MAX],
                                        const struct anchor_record *next)
{
    const struct anchor_record *old = ks_anchor_find(change->a->state, name);
    add_effect(change, next != NULL ? CMD_ANCHOR_SET : CMD_ANCHOR_DELETE, 0, old == NULL, name);
    if (old != NULL && next != NULL && ks_anchor_same_certificates(old, next))
        return E_OK; /* A CRL update is never undone, because the older CRL would admit revoked members. */
    change->may_withdraw |= old != NULL;
    if (old != NULL)
        change->inverse.u.anchor_set.anchor = *old;
    else
        memcpy(change->inverse.u.anchor_delete.name, name, ANCHOR_NAME_MAX);
    return add_undo(change, old != NULL ? CMD_ANCHOR_SET : CMD_ANCHOR_DELETE);
}

static err_t delete_credential(void *context, const struct command *c)
{
    struct change *change = context;
    if (c->type == CMD_PSK_DELETE) {
        err_t err = add_psk_undo(change, &c->u.psk_delete.peer);
        return err == E_OK ? ks_apply_psk_delete(change->a, &c->u.psk_delete) : err;
    }
    if (c->type == CMD_ANCHOR_DELETE) {
        err_t err = add_anchor_effect_and_undo(change, c->u.anchor_delete.name, NULL);
        return err == E_OK ? ks_apply_anchor_delete(change->a, &c->u.anchor_delete) : err;
    }
    return E_OK;
}

static err_t set_credential(void *context, const struct command *c)
{
    struct change *change = context;
    if (c->type == CMD_PSK_SET) {
        level3_policy_set_key(&change->level3, &c->u.psk_set.psk);
        err_t err = add_psk_undo(change, &c->u.psk_set.psk.peer);
        return err == E_OK ? ks_apply_psk_set(change->a, &c->u.psk_set) : err;
    }
    if (c->type == CMD_ANCHOR_SET) {
        err_t err = add_anchor_effect_and_undo(change, c->u.anchor_set.anchor.name, &c->u.anchor_set.anchor);
        return err == E_OK ? ks_apply_anchor_set(change->a, &c->u.anchor_set) : err;
    }
    if (c->type == CMD_SIGNING_KIND) {
        change->inverse.u.signing_kind.kind = ks_signing_kind(change->a->state);
        err_t err = add_undo(change, CMD_SIGNING_KIND);
        return err == E_OK ? ks_apply_signing_kind(change->a, &c->u.signing_kind) : err;
    }
    return E_OK;
}

/* ---- The revision ---- */

static void evict(struct change *change)
{
    level3_policy_end(&change->level3);
    struct eviction_counts counts =
        change->a->state->level >= HOLDERS_LEVEL ? revoke_enforce(change->a) : change->level3.evictions;
    change->evictions.by_list = counts.by_list;
    change->evictions.by_key = counts.by_key;
}

static err_t append_audit(void *a, const struct command *c)
{
    return ks_apply_audit(a, &c->u.audit);
}

static err_t apply_plan(struct change *change)
{
    change->a->state->policy.effect_count = 0;
    err_t err = level3_policy_begin(&change->level3, change->a, change->plan.credentials);
    if (err == E_OK)
        err = change_groups(change);
    if (err == E_OK && change->plan.deletes_credentials)
        err = command_each(change->plan.credentials, delete_credential, change);
    if (err == E_OK)
        err = command_each(change->plan.credentials, set_credential, change);
    if (err == E_OK)
        evict(change);
    if (err == E_OK)
        err = command_each(change->plan.audit, append_audit, change->a);
    ks_signing_prune(change->a);
    return err == E_OK || err == E_NO_MEMORY ? err : E_CORRUPT; /* A checked plan must not fail. */
}

/* The policy before the first change becomes a revision too, so that this change can be undone. */
static err_t store_initial_revision(struct ks_apply *a, const struct cmd_policy_commit *c)
{
    struct revision_record first = {.origin = POLICY_INITIAL, .author = "before revisions"};
    memcpy(first.digest, c->before, sizeof(first.digest));
    return a->state->policy.revision_count == 0 ? ks_revision_add(a, &first) : E_OK;
}

static err_t store_revision(struct ks_apply *a, const struct cmd_policy_commit *c,
                            const struct change *change)
{
    struct revision_record record = {.origin = c->origin,
                                     .evictions = change->evictions,
                                     .summary = c->summary,
                                     .undo = {change->undo.buf, change->undo.len}};
    record.keeps_access = !change->may_withdraw && a->state->level >= WITHDRAWAL_LEVEL;
    memcpy(record.change_id, c->change_id, sizeof(record.change_id));
    memcpy(record.node_id, c->node_id, sizeof(record.node_id));
    memcpy(record.author, c->author, sizeof(record.author));
    memcpy(record.digest, c->after, sizeof(record.digest));
    err_t err = ks_revision_add(a, &record);
    *a->result = (struct apply_result){.changed = true,
                                       .revision = record.number,
                                       .replaces_keys = a->result->replaces_keys,
                                       .evictions = change->evictions};
    return err;
}

static err_t create_revision(struct ks_apply *a, const struct cmd_policy_commit *c)
{
    a->result->revision = ks_revision_now(a->state);
    if (c->revision != a->result->revision)
        return E_STALE;
    struct change *change = calloc(1, sizeof(*change));
    if (change == NULL)
        return E_NO_MEMORY;
    change->a = a;
    err_t err = revision_plan_check(a->state, c, &change->plan);
    if (err == E_OK)
        err = store_initial_revision(a, c);
    a->state->is_merging_receipt = c->origin == POLICY_BY_RESTORE;
    if (err == E_OK)
        err = apply_plan(change);
    a->state->is_merging_receipt = false;
    if (err == E_OK)
        err = store_revision(a, c, change);
    free(change->plan.joined);
    free(change->undo.buf);
    free(change);
    return err;
}

err_t ks_apply_policy_commit(struct ks_apply *a, const struct cmd_policy_commit *c)
{
    const struct ks_revision *done = ks_revision_of_change(a->state, c->change_id);
    err_t err = E_OK;
    if (done != NULL)
        *a->result =
            (struct apply_result){.changed = true, .revision = done->number, .evictions = done->evictions};
    else
        err = create_revision(a, c);
    ks_staging_drop(a, c->change_id);
    return err;
}
