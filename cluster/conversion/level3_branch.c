#include "cluster/conversion/level3_branch.h"

#include <string.h>

#include "cluster/access/bar_edit.h"
#include "cluster/access/bar_lineage.h"
#include "cluster/access/removals.h"
#include "cluster/conversion/level3_evict.h"
#include "cluster/keys/apply.h"
#include "cluster/state/ks_psk.h"

/* A branch that is offline still holds its keys, so a group may need new ones without losing a member. */
void level3_branch_note_edit(struct level3_branches *effects, const struct ks_state *state,
                             const struct branch_record *old, const struct branch_edit *edit)
{
    const struct branch_record *branch = &edit->branch;
    effects->name_count += branch->identity.type == ID_FQDN;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *group = state->groups[i];
        if (old ==
            NULL) { /* A new branch may match a member that registered under another spelling or name. */
            effects->recheck[i] |=
                !group->record.config.branches_only && (branch->identity.type == ID_FQDN || group->named > 0);
        } else if (branch_has_group(old, group->record.id) && !ks_branch_awaits_enrolment(state, old)) {
            effects->reset[i] |= edit->remove || old->credential != branch->credential ||
                                 !branch_has_group(branch, group->record.id);
        }
    }
}

void level3_branch_evict(struct level3_branches *effects, struct ks_apply *a, const struct identity *branch)
{
    if (effects->name_count > 1)
        return; /* One pass over the members at the end is faster than a search for each name. */
    for (size_t i = 0; i < a->state->group_count; i++)
        if (effects->recheck[i] || effects->reset[i])
            effects->reset[i] |= level3_evict_branch(a, a->state->groups[i], branch, false);
}

void level3_branch_end(const struct level3_branches *effects, struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->group_count; i++) {
        struct ks_group *group = a->state->groups[i];
        bool scan = effects->name_count > 1 && (effects->recheck[i] || effects->reset[i]);
        if ((scan && level3_evict_all_denied(a, group) > 0) || effects->reset[i])
            apply_request_eviction(a, group);
    }
}

const char *level3_branch_removal_conflict(const struct ks_state *state)
{
    size_t needed = 0;
    for (size_t i = 0; i < state->group_count; i++)
        needed += !state->groups[i]->record.config.branches_only;
    if (state->barred.count + needed <= BARRED_FIRST)
        return NULL;
    return "too many members are barred; set branches_only in the groups, or run 'ksctl members admit'";
}

/* A certificate or a shared key outlives the branch, so the identity is barred from the groups that admit
 * other peers. */
err_t level3_branch_remove(struct ks_apply *a, const struct branch_record *old)
{
    struct prefix host;
    err_t err = E_OK;
    if (branch_host(old, &host) && old->credential != BRANCH_CERTIFICATE &&
        ks_psk_for_peer(a->state, &host.addr) == NULL)
        return E_OK;
    for (size_t i = 0; i < a->state->group_count && err == E_OK; i++) {
        struct ks_group *group = a->state->groups[i];
        const struct cmd_member_barred bar = {group->record.id, old->identity, BARRED_BY_REMOVAL};
        if (group->record.config.branches_only)
            continue;
        err = bar_edit_add_member(a, group, &bar);
        level3_evict_branch(a, group, &old->identity, true);
    }
    return err;
}

void level3_branch_readmit(struct ks_apply *a, const struct identity *identity)
{
    const struct ks_barred *row;
    struct barred_record bar;
    for (size_t at = 0; (row = map_next(&a->state->barred, &at)) != NULL;) {
        bar_table_decode(row, &bar);
        if (identity_alike(&bar.identity, identity) && strcmp(bar.by, BARRED_BY_REMOVAL) == 0)
            bar_table_delete(a, bar.group_id, &bar.identity);
    }
}

/* The upgrade changes no access, so the removal exempts the groups that admit the identity at present. */
static err_t convert_bar(struct ks_apply *a, const struct barred_record *bar)
{
    struct barred_record removal;
    if (!removals_find_or_init(a->state, &bar->identity, bar->since_ms, &removal)) {
        for (size_t i = 0; i < a->state->group_count; i++) {
            const struct group_record *group = &a->state->groups[i]->record;
            if (!group->config.branches_only && !bars_has_identity(a->state, group->id, &bar->identity))
                removal.admitted[removal.admitted_count++] = group->id;
        }
    }
    bar_edit_add_credentials(&removal, &bar->addr, bar->proof_mark);
    bar_table_delete(a, bar->group_id, &bar->identity);
    return bar_table_put(a, &removal);
}

static err_t convert_group(struct ks_apply *a, const struct ks_group *group)
{
    struct barred_record bar;
    err_t err = E_OK;
    for (size_t at = 0; err == E_OK && bar_table_next(a->state, group->record.id, &at, &bar);) {
        if (strcmp(bar.by, BARRED_BY_REMOVAL) != 0)
            continue;
        err = convert_bar(a, &bar);
        at = 0; /* The table has changed. It has at most BARRED_FIRST rows. */
    }
    return err;
}

err_t level3_branch_upgrade(struct ks_apply *a)
{
    const struct ks_state *state = a->state;
    err_t err = E_OK;
    for (size_t i = 0; i < state->group_count && err == E_OK; i++)
        err = convert_group(a, state->groups[i]);
    for (size_t i = 0; i < state->policy.removed_count && err == E_OK; i++) {
        bar_lineage_leave(a, state->policy.removed[i]);
        err = convert_group(a, state->policy.removed[i]);
    }
    return err;
}
