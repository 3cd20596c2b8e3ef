#include "cluster/access/bar_lineage.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/access/bars.h"

/* Former groups whose heir has no bars are forgotten when former and present groups together exceed this. The rest
 * of the table is a reserve for the groups of one policy change. */
enum { FORMER_KEPT = FORMER_GROUP_MAX - 2 * GROUP_MAX };

static bool is_successor(const struct former_group *former, const struct group_config *config)
{
    return strcmp(former->name, config->name) == 0 || identity_alike(&former->identity, &config->identity);
}

/* Lists, without duplicates, the owners of the bars that a new group inherits. */
static size_t find_heirs(const struct ks_bars *bars, const struct group_config *config,
                         uint32_t out[FORMER_GROUP_MAX])
{
    size_t count = 0;
    for (const struct former_group *former = bars->former; former < bars->former + bars->former_count;
         former++) {
        if (!is_successor(former, config))
            continue;
        size_t at = 0;
        while (at < count && out[at] != former->heir_id)
            at++;
        out[at] = former->heir_id;
        count += at == count;
    }
    return count;
}

static bool is_same_group(const struct former_group *former, const struct group_config *config)
{
    return strcmp(former->name, config->name) == 0 && identity_equal(&former->identity, &config->identity);
}

/* Such a group replaces its own entry, so an operator can always bring it back to readmit its members. */
static bool was_deleted(const struct ks_state *state, const struct group_config *config)
{
    for (size_t i = 0; i < state->bars.former_count; i++) {
        const struct former_group *former = &state->bars.former[i];
        if (is_same_group(former, config) && ks_state_group(state, former->heir_id) == NULL)
            return true;
    }
    return false;
}

/* Counts the entries that cannot be forgotten, including those that the present groups will need. */
static size_t count_needed(const struct ks_state *state)
{
    size_t needed = state->group_count;
    for (size_t i = 0; i < state->bars.former_count; i++)
        needed += bar_table_count(state, state->bars.former[i].heir_id) > 0;
    return needed;
}

bool bar_lineage_is_full(const struct ks_state *state)
{
    return count_needed(state) >= FORMER_KEPT;
}

bool bar_lineage_fits(const struct ks_state *state, const struct group_config *configs, size_t count)
{
    uint32_t heirs[FORMER_GROUP_MAX];
    size_t added = 0, returning = 0, inherited = 0, needed = count_needed(state);
    for (size_t i = 0; i < count && state->level >= REMOVALS_LEVEL; i++) {
        if (ks_state_group_by_identity(state, &configs[i].identity) != NULL)
            continue;
        added++;
        returning += was_deleted(state, &configs[i]);
        for (size_t n = find_heirs(&state->bars, &configs[i], heirs); n > 0; n--)
            inherited += bar_table_count(state, heirs[n - 1]);
    }
    if (added == 0)
        return true;
    /* An heir can gain bars from another new group before it is copied, hence the product. */
    return needed + added <= FORMER_KEPT + (added == returning ? GROUP_MAX : 0) &&
           bars_have_room(state, added * inherited);
}

static void forget_former(struct ks_apply *a, size_t at)
{
    struct ks_bars *bars = &a->state->bars;
    struct row_key key = group_row_key(bars->former[at].group_id);
    ks_drop(a, TABLE_FORMER, &key);
    bars->former_count--;
    memmove(&bars->former[at], &bars->former[at + 1], (bars->former_count - at) * sizeof(bars->former[0]));
}

/* The rows are collected first, because the table cannot be changed while it is being read. */
static err_t list_rows(const struct ks_state *state, uint32_t group_id, const struct ks_barred ***out,
                       size_t *count)
{
    const struct ks_barred *row;
    *count = 0;
    *out = calloc(bar_table_count(state, group_id) + 1, sizeof(struct ks_barred *));
    if (*out == NULL)
        return E_NO_MEMORY;
    for (size_t at = 0;
         bar_table_count(state, group_id) > *count && (row = map_next(&state->barred, &at)) != NULL;)
        if (row->group_id == group_id)
            (*out)[(*count)++] = row;
    return E_OK;
}

static err_t inherit_bars(struct ks_apply *a, uint32_t from_id, uint32_t to_id, bool moves)
{
    const struct ks_barred **rows;
    struct barred_record bar, present;
    size_t count;
    err_t err = list_rows(a->state, from_id, &rows, &count);
    for (size_t i = 0; i < count && err == E_OK; i++) {
        bar_table_decode(rows[i], &bar);
        if (moves)
            bar_table_delete(a, from_id, &bar.identity);
        bar.group_id = to_id;
        if (!bar_table_get(a->state, to_id, &bar.identity, &present) || ks_bar_is_mirrored(&present))
            err = bar_table_put(a, &bar);
    }
    free(rows);
    return err;
}

/* A removed branch that was admitted to a group stays admitted to the group that replaces it. */
static err_t inherit_exemptions(struct ks_apply *a, uint32_t from_id, uint32_t to_id)
{
    const struct ks_barred **rows;
    struct barred_record removal;
    size_t count;
    err_t err = list_rows(a->state, BAR_ALL_GROUPS, &rows, &count);
    for (size_t i = 0; i < count && err == E_OK; i++) {
        bar_table_decode(rows[i], &removal);
        if (barred_record_applies(&removal, from_id))
            continue;
        for (size_t j = 0; j < removal.admitted_count; j++)
            if (removal.admitted[j] == from_id)
                removal.admitted[j] = to_id;
        err = bar_table_put(a, &removal);
    }
    free(rows);
    return err;
}

static err_t inherit(struct ks_apply *a, uint32_t from_id, uint32_t to_id, bool is_sole_source)
{
    struct ks_bars *bars = &a->state->bars;
    bool moves = ks_state_group(a->state, from_id) == NULL;
    for (struct former_group *former = bars->former; moves && former < bars->former + bars->former_count;
         former++) {
        if (former->heir_id == from_id) {
            former->heir_id = to_id;
            ks_put_former(a, former);
        }
    }
    err_t err = inherit_bars(a, from_id, to_id, moves);
    return err == E_OK && moves && is_sole_source ? inherit_exemptions(a, from_id, to_id) : err;
}

err_t bar_lineage_enter(struct ks_apply *a, const struct ks_group *group)
{
    struct ks_state *state = a->state;
    const struct ks_bars *bars = &state->bars;
    uint32_t heirs[FORMER_GROUP_MAX], id = group->record.id;
    err_t err = E_OK;
    for (size_t i = 0, count = find_heirs(bars, &group->record.config, heirs); i < count && err == E_OK; i++)
        if (heirs[i] != id)
            err = inherit(a, heirs[i], id, count == 1);
    for (size_t at = 0; at < bars->former_count;) {
        const struct former_group *former = &bars->former[at];
        bool is_surplus = bars->former_count + state->group_count > FORMER_KEPT &&
                          bar_table_count(state, former->heir_id) == 0;
        /* Deleting this group will record the same again. */
        bool is_redundant = former->heir_id == id && is_same_group(former, &group->record.config);
        if (former->group_id == id || is_redundant || is_surplus)
            forget_former(a, at);
        else
            at++;
    }
    return err;
}

void bar_lineage_leave(struct ks_apply *a, const struct ks_group *group)
{
    struct ks_bars *bars = &a->state->bars;
    const struct group_record *r = &group->record;
    if (a->state->level < REMOVALS_LEVEL || bars->former_count == FORMER_GROUP_MAX)
        return; /* bar_lineage_fits keeps the table from filling up. */
    size_t at = bars->former_count++;
    for (; at > 0 && bars->former[at - 1].group_id > r->id; at--)
        bars->former[at] = bars->former[at - 1];
    bars->former[at] =
        (struct former_group){.group_id = r->id, .heir_id = r->id, .identity = r->config.identity};
    memcpy(bars->former[at].name, r->config.name, GROUP_NAME_MAX);
    ks_put_former(a, &bars->former[at]);
}
