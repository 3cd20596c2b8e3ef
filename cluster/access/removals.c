/* removals.c - removed branches. A removal is a row of BAR_ALL_GROUPS whose identity is in lower case. */
#include "cluster/access/removals.h"

#include <string.h>

#include "cluster/access/bar_lineage.h"
#include "cluster/apply/ks_apply.h"

/* The author of a removal, and of the bars that stand for one below REMOVALS_LEVEL. */
#define BARRED_BY_REMOVAL "(branch removed)"

static struct barred_record new_removal(const struct identity *identity, uint64_t since_ms)
{
    struct barred_record removal = {
        .group_id = BAR_ALL_GROUPS, .identity = *identity, .since_ms = since_ms, .by = BARRED_BY_REMOVAL};
    identity_fold_case(&removal.identity);
    if (identity_addr(identity, &removal.addr) != E_OK)
        removal.addr = (struct addr){0};
    return removal;
}

static bool find_removal(const struct ks_state *state, enum bar_field field, const struct identity *identity,
                         struct barred_record *out)
{
    if (state->barred.count == 0)
        return false;
    const struct barred_record like = new_removal(identity, 0);
    return bar_table_search(state, &(struct bar_search){field, &like, NULL}, out);
}

bool bars_branch_removal(const struct ks_state *state, const struct identity *identity)
{
    struct barred_record removal;
    return find_removal(state, BAR_BY_IDENTITY, identity, &removal) ||
           find_removal(state, BAR_BY_ADDRESS, identity, &removal);
}

/* ---- below REMOVALS_LEVEL ---- */

const char *bars_removal_conflict(const struct ks_state *state)
{
    size_t needed = 0;
    for (size_t i = 0; i < state->group_count; i++)
        needed += !state->groups[i]->record.config.branches_only;
    if (state->level >= REMOVALS_LEVEL || state->barred.count + needed <= BARRED_FIRST)
        return NULL;
    return "too many members are barred; set branches_only in the groups, or run 'ksctl members admit'";
}

/* A certificate or a shared key outlives the branch, so the identity is barred from the groups that admit other
 * peers. */
static err_t bar_from_each_group(struct ks_apply *a, const struct branch_record *old)
{
    struct prefix host;
    err_t err = E_OK;
    if (branch_host(old, &host) && old->credential != BRANCH_CERTIFICATE &&
        ks_state_psk(a->state, &host.addr) == NULL)
        return E_OK;
    for (size_t i = 0; i < a->state->group_count && err == E_OK; i++) {
        struct ks_group *group = a->state->groups[i];
        const struct cmd_member_barred bar = {group->record.id, old->identity, BARRED_BY_REMOVAL};
        if (group->record.config.branches_only)
            continue;
        err = bars_add_member(a, group, &bar);
        ks_branch_evict(a, group, &old->identity, true);
    }
    return err;
}

static void lift_from_each_group(struct ks_apply *a, const struct identity *identity)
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
    if (!find_removal(a->state, BAR_BY_IDENTITY, &bar->identity, &removal)) {
        removal = new_removal(&bar->identity, bar->since_ms);
        for (size_t i = 0; i < a->state->group_count; i++) {
            const struct group_record *group = &a->state->groups[i]->record;
            if (!group->config.branches_only && !ks_is_barred(a->state, group->id, &bar->identity))
                removal.admitted[removal.admitted_count++] = group->id;
        }
    }
    bars_add_credentials(&removal, &bar->addr, bar->proof_mark);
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

err_t bars_upgrade(struct ks_apply *a)
{
    const struct ks_state *state = a->state;
    err_t err = E_OK;
    for (size_t i = 0; i < state->group_count && err == E_OK; i++)
        err = convert_group(a, state->groups[i]);
    for (size_t i = 0; i < state->policy.resting_count && err == E_OK; i++) {
        bar_lineage_leave(a, state->policy.resting[i]);
        err = convert_group(a, state->policy.resting[i]);
    }
    return err;
}

/* ---- removal and readmission ---- */

err_t bars_remove_branch(struct ks_apply *a, const struct branch_record *old)
{
    struct ks_state *state = a->state;
    struct barred_record removal;
    if (state->level < REMOVALS_LEVEL)
        return bar_from_each_group(a, old);
    if (!find_removal(state, BAR_BY_IDENTITY, &old->identity, &removal))
        removal = new_removal(&old->identity, a->now_ms);
    removal.admitted_count = 0;
    for (size_t i = 0; i < state->group_count; i++)
        if (!bars_add_registration(state, &removal, state->groups[i], &removal.identity))
            bars_add_registration(state, &removal, state->groups[i], &old->identity);
    bars_add_named_key(state, &removal);
    /* The caller reports the withdrawal of the branch's own groups. Its address is withdrawn from all groups. */
    bars_enforce(a, NULL, &removal, old->identity.type == ID_FQDN && removal.addr.family != 0);
    /* Where the holders are unknown, the router may have joined under another name before it was a branch. */
    access_revoke(a, NULL, &(struct revoke_scope){0});
    return bar_table_put(a, &removal);
}

err_t bars_readmit_branch(struct ks_apply *a, const struct identity *identity)
{
    struct barred_record removal;
    err_t err = E_OK;
    if (a->state->level < REMOVALS_LEVEL)
        lift_from_each_group(a, identity);
    if (find_removal(a->state, BAR_BY_IDENTITY, identity, &removal))
        bar_table_delete(a, BAR_ALL_GROUPS, &removal.identity);
    /* The address now belongs to this branch. Removed branches that used it stay out by their names. */
    while (err == E_OK && find_removal(a->state, BAR_BY_ADDRESS, identity, &removal)) {
        removal.addr = (struct addr){0};
        err = bar_table_put(a, &removal);
    }
    return err;
}

void removals_set_exempt(const struct ks_state *state, struct barred_record *removal, uint32_t group_id,
                         bool is_exempt)
{
    size_t kept = 0;
    for (size_t i = 0; i < removal->admitted_count; i++) /* Deleted groups make room if the list is full. */
        if (removal->admitted[i] != group_id &&
            (removal->admitted_count < GROUP_MAX || ks_state_group(state, removal->admitted[i]) != NULL))
            removal->admitted[kept++] = removal->admitted[i];
    if (is_exempt)
        removal->admitted[kept++] = group_id;
    removal->admitted_count = kept;
}

err_t removals_exempt(struct ks_apply *a, uint32_t group_id, const struct identity *identity)
{
    struct barred_record removal;
    if (!find_removal(a->state, BAR_BY_IDENTITY, identity, &removal) ||
        !barred_record_applies(&removal, group_id))
        return E_NOT_FOUND;
    removals_set_exempt(a->state, &removal, group_id, true);
    return bar_table_put(a, &removal);
}
