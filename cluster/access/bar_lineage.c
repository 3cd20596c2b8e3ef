#include "cluster/access/bar_lineage.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/access/bar_edit.h"
#include "cluster/access/key_binding.h"
#include "cluster/access/removals.h"
#include "cluster/access/revoke.h"

/* Former groups whose heir has no bars are forgotten when former and present groups together exceed this. The
 * rest of the table is a reserve for the groups of one policy change. */
enum { FORMER_KEPT = FORMER_GROUP_MAX - 2 * GROUP_MAX };

/* ---- Sources ---- */

/* These return the ID of the group that has the bars of a name or an identity, or 0 if there is none. */
static uint32_t owner_of_name(const struct ks_state *state, const char *name)
{
    const struct ks_group *group = ks_state_group_by_name(state, name);
    for (size_t i = 0; group == NULL && i < state->bars.former_count; i++)
        if (strcmp(state->bars.former[i].name, name) == 0)
            return state->bars.former[i].heir_id;
    return group != NULL ? group->record.id : 0;
}

static uint32_t owner_of_identity(const struct ks_state *state, const struct identity *identity)
{
    uint32_t alike = 0;
    for (size_t i = 0; i < state->bars.former_count; i++) {
        const struct former_group *former = &state->bars.former[i];
        if (identity_equal(&former->identity, identity))
            return former->heir_id;
        if (identity_alike(&former->identity, identity))
            alike = former->heir_id;
    }
    return alike;
}

struct group_label bar_lineage_label(const struct group_config *config)
{
    struct group_label label = {.identity = config->identity};
    memcpy(label.name, config->name, sizeof(label.name));
    return label;
}

struct bar_lineage bar_lineage_of(const struct ks_state *state, const struct group_label *label)
{
    const struct ks_group *group = ks_state_group_by_identity(state, &label->identity);
    struct bar_lineage lineage = {.identity = label->identity, .exists = group != NULL};
    if (state->level < REMOVALS_LEVEL)
        return lineage;
    uint32_t by_identity = group != NULL ? group->record.id : owner_of_identity(state, &label->identity);
    uint32_t by_name = owner_of_name(state, label->name);
    if (by_identity != 0)
        lineage.sources[lineage.count++] = by_identity;
    if (by_name != 0 && by_name != by_identity)
        lineage.sources[lineage.count++] = by_name;
    for (size_t i = 0; i < state->policy.removed_count; i++) {
        const struct ks_group *removed = state->policy.removed[i];
        if (identity_equal(&removed->record.config.identity, &label->identity))
            lineage.resumes = bars_heir(state, removed)->record.id == by_identity;
    }
    return lineage;
}

bool bar_lineage_match(const struct ks_state *state, const struct bar_lineage *lineage, uint32_t group_id,
                       const struct ks_claim *claim)
{
    for (size_t i = 0; i < lineage->count; i++)
        if (bars_match_ids(state, lineage->sources[i],
                           lineage->is_copy ? BAR_ALL_GROUPS : lineage->sources[i], claim))
            return true;
    return lineage->count == 0 && bars_match_ids(state, group_id, group_id, claim);
}

/* ---- Capacity ---- */

/* Re-creating a deleted group frees its entry, so an operator can always do so to readmit its members. */
static bool was_deleted(const struct ks_state *state, const struct group_label *label)
{
    for (size_t i = 0; i < state->bars.former_count; i++) {
        const struct former_group *former = &state->bars.former[i];
        if (strcmp(former->name, label->name) == 0 && identity_equal(&former->identity, &label->identity) &&
            ks_state_group(state, former->heir_id) == NULL)
            return true;
    }
    return false;
}

/* Counts the entries that cannot be forgotten, including those that the present groups will need. */
static size_t count_needed_entries(const struct ks_state *state)
{
    size_t needed = state->group_count;
    for (size_t i = 0; i < state->bars.former_count; i++)
        needed += bar_table_count(state, state->bars.former[i].heir_id) > 0;
    return needed;
}

bool bar_lineage_is_full(const struct ks_state *state)
{
    return count_needed_entries(state) >= FORMER_KEPT;
}

static size_t count_inherited(const struct ks_state *state, const struct bar_lineage *lineage)
{
    size_t count = 0;
    for (size_t i = lineage->exists; i < lineage->count; i++)
        count += bar_table_count(state, lineage->sources[i]);
    return count;
}

bool bar_lineage_fits(const struct ks_state *state, const struct group_label *labels, size_t count)
{
    size_t added = 0, returning = 0, inherited = 0;
    for (size_t i = 0; i < count && state->level >= REMOVALS_LEVEL; i++) {
        const struct ks_group *group = ks_state_group_by_identity(state, &labels[i].identity);
        if (group != NULL && strcmp(group->record.config.name, labels[i].name) == 0)
            continue;
        const struct bar_lineage lineage = bar_lineage_of(state, &labels[i]);
        added++;
        returning += was_deleted(state, &labels[i]);
        inherited += count_inherited(state, &lineage);
    }
    return added == 0 ||
           (count_needed_entries(state) + added <= FORMER_KEPT + (added == returning ? GROUP_MAX : 0) &&
            (inherited == 0 || bars_have_room(state, inherited)));
}

/* ---- Former names and identities ---- */

void bar_lineage_leave(struct ks_apply *a, const struct ks_group *group)
{
    struct ks_bars *bars = &a->state->bars;
    const struct group_record *r = &group->record;
    if (a->state->level < REMOVALS_LEVEL || bars->former_count == FORMER_GROUP_MAX)
        return;           /* bar_lineage_fits keeps the table from filling up. */
    uint32_t key = r->id; /* A group can have several entries, so the next unused ID serves as the key. */
    size_t at = 0;
    for (; at < bars->former_count && bars->former[at].group_id <= key; at++)
        key += bars->former[at].group_id == key;
    struct former_group former = {.group_id = key, .heir_id = r->id, .identity = r->config.identity};
    memcpy(former.name, r->config.name, GROUP_NAME_MAX);
    KS_ARRAY_INSERT(bars->former, bars->former_count, at, former);
    ks_write_former(a, &former);
}

static void forget_former(struct ks_apply *a, size_t at)
{
    struct ks_bars *bars = &a->state->bars;
    ks_write_delete(a, TABLE_FORMER, group_row_key(bars->former[at].group_id));
    KS_ARRAY_REMOVE(bars->former, bars->former_count, at);
}

/* Clears the names and identities that are in use again, and forgets empty and surplus entries. */
static void prune_former(struct ks_apply *a)
{
    struct ks_state *state = a->state;
    for (size_t at = state->bars.former_count; at-- > 0;) {
        struct former_group *former = &state->bars.former[at];
        bool name_in_use = ks_state_group_by_name(state, former->name) != NULL;
        bool identity_in_use = ks_state_group_by_identity(state, &former->identity) != NULL;
        if (name_in_use)
            memset(former->name, 0, sizeof(former->name));
        if (identity_in_use)
            former->identity = (struct identity){0};
        if (former->name[0] == '\0' && former->identity.len == 0)
            forget_former(a, at);
        else if (name_in_use || identity_in_use)
            ks_write_former(a, former);
    }
    for (size_t at = 0;
         at < state->bars.former_count && state->bars.former_count + state->group_count > FORMER_KEPT;) {
        if (bar_table_count(state, state->bars.former[at].heir_id) == 0)
            forget_former(a, at);
        else
            at++;
    }
}

/* ---- Inheritance ---- */

static struct ks_group *inheriting_group(struct ks_state *state, const struct bar_lineage *lineage)
{
    return ks_state_mutable_group(state, ks_state_group_by_identity(state, &lineage->identity)->record.id);
}

/* An inherited bar replaces only a mirrored one. The bar that stays gains any credentials that it lacks. */
static err_t add_bar(struct ks_apply *a, const struct barred_record *inherited, bool is_withdrawal)
{
    struct barred_record bar = *inherited, present;
    bool exists = bar_table_get(a->state, bar.group_id, &bar.identity, &present);
    if (exists) {
        bool replaces = bars_is_mirrored(&present);
        const struct barred_record *other = replaces ? &present : inherited;
        if (!replaces)
            bar = present;
        if (bar.proof_mark == 0)
            bar.proof_issuer = other->proof_issuer;
        bar_edit_add_credentials(&bar, &other->addr, other->proof_mark);
    }
    bar_edit_report(a, ks_state_mutable_group(a->state, bar.group_id), &bar, is_withdrawal && !exists);
    return bar_table_put(a, &bar);
}

static void replace_heir(struct ks_apply *a, uint32_t from_id, uint32_t to_id)
{
    struct ks_bars *bars = &a->state->bars;
    struct barred_record bar;
    for (size_t at = 0; bar_table_next(a->state, from_id, &at, &bar);)
        bar_table_delete(a, from_id, &bar.identity);
    for (struct former_group *former = bars->former; former < bars->former + bars->former_count; former++) {
        if (former->heir_id == from_id) {
            former->heir_id = to_id;
            ks_write_former(a, former);
        }
    }
}

/* Whether the bars of the group's single source already applied to all holders concerned (bars_heir), as
 * after a renumbering or its undo. */
static bool only_continues(const struct ks_group *group, const struct bar_lineage *lineages, size_t count)
{
    for (const struct bar_lineage *l = lineages; l < lineages + count; l++)
        if (identity_equal(&l->identity, &group->record.config.identity))
            return l->count == 1 && (!group->record.has_kek || l->resumes);
    return false;
}

/* All rows are copied before any is added, because a group can both inherit bars and pass on its own. */
static err_t inherit_bars(struct ks_apply *a, const struct bar_lineage *lineages, size_t count)
{
    size_t capacity = 1, row_count = 0;
    for (size_t i = 0; i < count; i++)
        capacity += count_inherited(a->state, &lineages[i]);
    struct barred_record *rows = calloc(capacity, sizeof(*rows));
    if (rows == NULL)
        return E_NO_MEMORY;
    for (const struct bar_lineage *l = lineages; l < lineages + count; l++) {
        uint32_t id = inheriting_group(a->state, l)->record.id;
        for (size_t i = 0; i < l->count; i++)
            if (l->sources[i] != id)
                for (size_t at = 0; bar_table_next(a->state, l->sources[i], &at, &rows[row_count]);)
                    rows[row_count++].group_id = id;
    }
    for (const struct bar_lineage *l = lineages; l < lineages + count; l++)
        for (size_t i = 0; i < l->count; i++)
            if (ks_state_group(a->state, l->sources[i]) == NULL)
                replace_heir(a, l->sources[i], inheriting_group(a->state, l)->record.id);
    err_t err = E_OK;
    for (size_t i = 0; i < row_count && err == E_OK; i++)
        err = add_bar(a, &rows[i],
                      !only_continues(ks_state_group(a->state, rows[i].group_id), lineages, count));
    free(rows);
    return err;
}

/* A group is exempt from a removal only if all of its sources were exempt, and never if is_copy is set. */
static err_t inherit_exemption(struct ks_apply *a, const struct barred_record *before,
                               const struct bar_lineage *lineages, size_t count)
{
    struct barred_record removal = *before;
    for (const struct bar_lineage *l = lineages; l < lineages + count; l++) {
        struct ks_group *group = inheriting_group(a->state, l);
        bool is_exempt = !l->is_copy, was_exempt = !barred_record_applies(before, group->record.id);
        for (size_t i = 0; i < l->count; i++)
            is_exempt &= !barred_record_applies(before, l->sources[i]);
        if (l->count == 0 || is_exempt == was_exempt)
            continue;
        removals_set_exempt(a->state, &removal, group->record.id, is_exempt);
        if (!is_exempt)
            bar_edit_report(a, group, &removal, true);
    }
    return bar_table_put(a, &removal);
}

/* The rows are collected first, because the table cannot be changed while it is being read. */
static err_t inherit_exemptions(struct ks_apply *a, const struct bar_lineage *lineages, size_t count)
{
    const struct ks_barred *row;
    const struct ks_barred **rows =
        calloc(bar_table_count(a->state, BAR_ALL_GROUPS) + 1, sizeof(struct ks_barred *));
    struct barred_record removal;
    size_t row_count = 0;
    if (rows == NULL)
        return E_NO_MEMORY;
    for (size_t at = 0; (row = map_next(&a->state->barred, &at)) != NULL;)
        if (row->group_id == BAR_ALL_GROUPS)
            rows[row_count++] = row;
    err_t err = E_OK;
    for (size_t i = 0; i < row_count && err == E_OK; i++) {
        bar_table_decode(rows[i], &removal);
        if (removal.admitted_count > 0)
            err = inherit_exemption(a, &removal, lineages, count);
    }
    free(rows);
    return err;
}

err_t bar_lineage_enter(struct ks_apply *a, struct bar_lineage *lineages, size_t count)
{
    bool inherits = false;
    for (struct bar_lineage *l = lineages; l < lineages + count; l++) {
        struct ks_group *group = inheriting_group(a->state, l);
        for (size_t i = 0; i < l->count; i++) {
            if (l->sources[i] == group->record.id)
                continue;
            inherits = true;
            l->is_copy |= !l->exists && ks_state_group(a->state, l->sources[i]) != NULL;
            if (!l->exists && ks_state_group(a->state, l->sources[i]) == NULL)
                key_binding_inherit(a, l->sources[i], group->record.id);
            revoke_report(a, group, &(struct revoke_scope){.everyone = true, .no_withdrawal = true});
        }
    }
    err_t err = inherits ? inherit_bars(a, lineages, count) : E_OK;
    if (inherits && err == E_OK)
        err = inherit_exemptions(a, lineages, count);
    prune_former(a);
    return err;
}
