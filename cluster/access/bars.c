#include "cluster/access/bars.h"

#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/access/bar_filter.h"
#include "cluster/apply/ks_apply.h"

/* The author of the bars that are lifted when the branch is added again. */
#define BARRED_BY_REMOVAL "(branch removed)"

const struct barred_record *ks_barred(const struct ks_state *state, uint32_t group_id,
                                      const struct identity *identity)
{
    struct row_key key = member_row_key(group_id, identity);
    const struct ks_barred *barred = map_find(&state->barred, row_key_bytes(&key));
    return barred != NULL ? &barred->record : NULL;
}

bool ks_bar_is_mirrored(const struct barred_record *bar)
{
    return strncmp(bar->by, BARRED_BY_PEER, strlen(BARRED_BY_PEER)) == 0;
}

bool ks_is_barred(const struct ks_state *state, uint32_t group_id, const struct identity *identity)
{
    return ks_barred(state, group_id, identity) != NULL;
}

/* Who has a pre-shared key may call itself by any name, so there the place counts too. A certificate may have several names: it is out with
 * all of them, wherever it is shown. */
static bool is_same(const struct barred_record *barred, const struct ks_claim *claim)
{
    if (claim->proof == PROOF_CERT)
        return claim->mark != 0 && barred->proof_mark == claim->mark;
    return addr_equal(&barred->addr, claim->peer);
}

bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim)
{
    if (ks_is_barred(state, group->record.id, claim->identity))
        return true;
    const struct ks_barred *barred;
    struct identity alias = ks_claim_alias(claim);
    if (!ks_bar_filter_may_match(state, claim, &alias))
        return false;
    for (size_t at = 0; (barred = map_next(&state->barred, &at)) != NULL;)
        if (barred->record.group_id == group->record.id &&
            (is_same(&barred->record, claim) ||
             (state->level >= BRANCH_LEVEL && (identity_alike(&barred->record.identity, claim->identity) ||
                                               identity_alike(&barred->record.identity, &alias)))))
            return true;
    return false;
}

static struct ks_barred *find_bar(const struct ks_apply *a, const struct cmd_member_barred *c)
{
    struct row_key key = member_row_key(c->group_id, &c->identity);
    return map_find(&a->state->barred, row_key_bytes(&key));
}

static err_t ks_bar(struct ks_apply *a, const struct ks_group *group, const struct cmd_member_barred *c)
{
    const struct ks_member *member = ks_group_member(group, &c->identity);
    struct addr claimed;
    struct ks_barred *barred = find_bar(a, c);
    if (barred != NULL) {
        if (a->state->level >= PEER_SYNC_LEVEL && ks_bar_is_mirrored(&barred->record)) {
            memcpy(barred->record.by, c->by, sizeof(barred->record.by));
            ks_put_barred(a, &barred->record);
        }
        return E_OK;
    }
    barred = calloc(1, sizeof(*barred));
    if (barred == NULL)
        return E_NO_MEMORY;
    barred->key = member_row_key(c->group_id, &c->identity);
    barred->record =
        (struct barred_record){.group_id = c->group_id, .identity = c->identity, .since_ms = a->now_ms};
    if (member != NULL) {
        barred->record.addr = member->record.endpoint.addr;
        barred->record.proof_mark = member->record.proof_mark;
    } else if (identity_addr(&c->identity, &claimed) == E_OK)
        barred->record.addr = claimed;
    memcpy(barred->record.by, c->by, sizeof(barred->record.by));
    err_t err = map_insert(&a->state->barred, row_key_bytes(&barred->key), barred);
    if (err != E_OK) {
        free(barred);
        return err;
    }
    ks_bar_filter_add(a->state, &barred->record);
    ks_put_barred(a, &barred->record);
    return E_OK;
}

/* One certificate may be several members, by its several names. */
static bool drop_namesakes(struct ks_apply *a, struct ks_group *group, uint64_t proof_mark)
{
    const struct ks_member *member;
    bool dropped = false;
    for (size_t at = 0; proof_mark != 0 && (member = map_next(&group->members, &at)) != NULL;)
        if (member->record.proof_mark == proof_mark)
            dropped |= ks_member_drop(a, group, &member->record.identity);
    return dropped;
}

err_t ks_apply_member_barred(struct ks_apply *a, const struct cmd_member_barred *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    a->result->group = group;
    a->result->group_id = c->group_id;
    bool is_new = find_bar(a, c) == NULL;
    err_t err = ks_bar(a, group, c);
    if (err != E_OK)
        return err;
    a->result->changed |= is_new;
    bool dropped = ks_member_drop(a, group, &c->identity);
    dropped |= drop_namesakes(a, group, ks_barred(a->state, c->group_id, &c->identity)->proof_mark);
    if (dropped || a->result->changed)
        apply_request_eviction(a, group); /* one that had fallen out for silence holds keys too */
    return E_OK;
}

err_t ks_apply_member_readmitted(struct ks_apply *a, const struct cmd_member_readmitted *c)
{
    struct row_key key = member_row_key(c->group_id, &c->identity);
    struct ks_barred *barred = map_remove(&a->state->barred, row_key_bytes(&key));
    a->result->group = ks_state_group(a->state, c->group_id);
    a->result->group_id = c->group_id;
    if (barred == NULL)
        return E_NOT_FOUND;
    ks_drop(a, TABLE_BARRED, &key);
    free(barred);
    a->result->changed = true;
    return E_OK;
}

err_t ks_apply_peer_barred(struct ks_apply *a, const struct cmd_peer_barred *c)
{
    struct ks_barred *barred = find_bar(a, &c->bar);
    if (c->lifts && (barred == NULL || strcmp(barred->record.by, c->bar.by) != 0))
        return E_NOT_FOUND;
    if (c->lifts)
        return ks_apply_member_readmitted(a,
                                          &(struct cmd_member_readmitted){c->bar.group_id, c->bar.identity});
    err_t err = barred != NULL ? E_EXISTS : ks_apply_member_barred(a, &c->bar);
    if (err != E_OK)
        return err;
    /* The peer's address and certificate keep the member from registering here under another name. */
    barred = find_bar(a, &c->bar);
    if (barred->record.addr.family == 0)
        barred->record.addr = c->addr;
    if (barred->record.proof_mark == 0)
        barred->record.proof_mark = c->proof_mark;
    ks_bar_filter_add(a->state, &barred->record);
    ks_put_barred(a, &barred->record);
    IGNORE(drop_namesakes(a, ks_group_at(a->state, c->bar.group_id), barred->record.proof_mark));
    return E_OK;
}

const char *bars_removal_conflict(const struct ks_state *state)
{
    size_t needed = 0;
    for (size_t i = 0; i < state->group_count; i++)
        needed += !state->groups[i]->record.config.branches_only;
    return state->barred.count + needed <= BARRED_MAX
               ? NULL
               : "too many members are barred; set branches_only in the groups, or run 'ksctl members admit'";
}

/* A certificate or a shared key outlives the branch, so the identity is barred from the groups that admit other peers. */
err_t bars_remove_branch(struct ks_apply *a, const struct branch_record *old)
{
    struct prefix host;
    err_t err = E_OK;
    if (branch_host(old, &host) && old->credential != BRANCH_CERTIFICATE &&
        ks_state_psk(a->state, &host.addr) == NULL)
        return E_OK;
    for (size_t i = 0; i < a->state->group_count && err == E_OK; i++) {
        struct ks_group *group = a->state->groups[i];
        if (group->record.config.branches_only)
            continue;
        err =
            ks_bar(a, group, &(struct cmd_member_barred){group->record.id, old->identity, BARRED_BY_REMOVAL});
        ks_branch_evict(a, group, &old->identity, true);
    }
    return err;
}

void bars_add_branch(struct ks_apply *a, const struct identity *identity)
{
    struct ks_barred *barred;
    for (size_t at = 0; (barred = map_next(&a->state->barred, &at)) != NULL;) {
        if (!identity_alike(&barred->record.identity, identity) ||
            strcmp(barred->record.by, BARRED_BY_REMOVAL) != 0)
            continue;
        ks_drop(a, TABLE_BARRED, &barred->key);
        free(map_remove(&a->state->barred, row_key_bytes(&barred->key)));
    }
}

err_t ks_load_barred(struct ks_state *state, const struct barred_record *record)
{
    struct ks_barred *barred = calloc(1, sizeof(*barred));
    if (barred == NULL)
        return E_NO_MEMORY;
    barred->key = member_row_key(record->group_id, &record->identity);
    barred->record = *record;
    err_t err = map_insert(&state->barred, row_key_bytes(&barred->key), barred);
    if (err != E_OK)
        free(barred);
    else
        ks_bar_filter_add(state, record);
    return err;
}
