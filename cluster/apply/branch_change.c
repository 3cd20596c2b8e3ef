#include "cluster/apply/ks_branch.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/access/bars.h"
#include "cluster/apply/compat/level3_policy.h"
#include "cluster/apply/ks_act.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/member_index.h"
#include "proto/wire/subject_text.h"

bool ks_branch_find(const struct ks_state *state, const struct identity *identity, struct branch_record *out)
{
    if (state->branches.count == 0)
        return false;
    struct row_key key = branch_row_key(identity);
    const struct ks_branch *branch = map_find(&state->branches, row_key_bytes(&key));
    return branch != NULL && branch_record_decode(out, branch->row) == E_OK;
}

struct identity ks_claim_alias(const struct ks_claim *claim)
{
    const struct identity *identity = claim->identity;
    struct identity alias = {.type = ID_FQDN};
    struct bytes host;
    if (claim->proof == PROOF_PSK)
        return identity_from_addr(claim->peer);
    if (identity->type == ID_DER_ASN1_DN && claim->cert != NULL && claim->cert->host_in_subject &&
        subject_host((struct bytes){identity->data, identity->len}, &host)) {
        alias.len = (uint8_t)host.len;
        memcpy(alias.data, host.data, host.len);
    }
    return alias;
}

bool ks_branch_of(const struct ks_state *state, const struct ks_claim *claim, struct branch_record *out)
{
    struct identity alias = ks_claim_alias(claim);
    return ks_branch_find(state, claim->identity, out) || ks_branch_find(state, &alias, out);
}

const struct psk_record *ks_branch_key(const struct ks_state *state, const struct branch_record *branch)
{
    struct prefix host;
    if (!branch_host(branch, &host))
        return NULL;
    struct row_key key = psk_row_key(&host);
    const struct ks_psk *psk = map_find(&state->psks, row_key_bytes(&key));
    return psk != NULL ? &psk->record : NULL;
}

static bool awaits_enrolment(const struct ks_state *state, const struct branch_record *branch)
{
    if (branch->credential != BRANCH_ENROLMENT)
        return false;
    const struct psk_record *key = ks_branch_key(state, branch);
    return key == NULL || key->psk.len == 0;
}

/* A key shared by a range of addresses does not stand in for an enrolled one. */
bool ks_branch_allows(const struct ks_state *state, const struct branch_record *branch, uint32_t group_id,
                      enum member_proof proof)
{
    enum member_proof wrong = branch->credential == BRANCH_CERTIFICATE ? PROOF_PSK : PROOF_CERT;
    return proof != wrong && branch_has_group(branch, group_id) && !awaits_enrolment(state, branch);
}

size_t ks_branch_count(const struct ks_state *state, uint32_t group_id)
{
    const struct ks_branch *branch;
    struct branch_record record;
    size_t count = 0;
    for (size_t at = 0; (branch = map_next(&state->branches, &at)) != NULL;)
        count += branch_record_decode(&record, branch->row) == E_OK && branch_has_group(&record, group_id);
    return count;
}

static err_t insert_row(struct ks_state *state, struct bytes key, struct bytes row)
{
    struct ks_branch *branch = malloc(sizeof(*branch) + key.len + row.len);
    if (branch == NULL)
        return E_NO_MEMORY;
    branch->key = (struct bytes){memcpy(branch->data, key.data, key.len), key.len};
    branch->row = (struct bytes){memcpy(branch->data + key.len, row.data, row.len), row.len};
    err_t err = map_insert(&state->branches, branch->key, branch);
    if (err != E_OK)
        free(branch);
    else
        state->branch_sum += ks_row_checksum(row);
    return err == E_OK || err == E_NO_MEMORY ? err : E_CORRUPT;
}

err_t ks_load_branch(struct ks_state *state, struct bytes key, struct bytes row)
{
    struct branch_record record;
    return branch_record_decode(&record, row) == E_OK ? insert_row(state, key, row) : E_CORRUPT;
}

void ks_put_branches(const struct ks_apply *a)
{
    const struct ks_branch *branch;
    for (size_t at = 0; a->txn != NULL && (branch = map_next(&a->state->branches, &at)) != NULL;)
        store_put(a->txn, TABLE_BRANCH, branch->key, branch->row);
}

/* ---- checks ---- */

/* Here and in find_conflict, key is the result of ks_branch_key. */
static bool deletes_key(const struct branch_edit *edit, const struct psk_record *key)
{
    return key != NULL && !psk_is_policy(key) &&
           (edit->remove || edit->branch.credential != (key->of_branch ? BRANCH_PSK : BRANCH_ENROLMENT));
}

bool ks_branch_deletes_key(const struct ks_state *state, const struct branch_edit *edit)
{
    return deletes_key(edit, ks_branch_key(state, &edit->branch));
}

static bool disconnects_member(const struct ks_state *state, const struct branch_record *branch)
{
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_member *member = ks_group_member(state->groups[i], &branch->identity);
        if (member != NULL && !ks_branch_allows(state, branch, member->record.group_id, member->record.proof))
            return true;
    }
    return false;
}

static const char *find_conflict(const struct ks_state *state, const struct branch_edit *edit,
                                 const struct psk_record *key)
{
    const struct branch_record *branch = &edit->branch;
    bool own_key = branch->credential == BRANCH_ENROLMENT || edit->psk.len != 0,
         is_new = branch->modified_ms == 0;
    struct prefix host;
    bool has_address = branch_host(branch, &host);
    if (edit->remove)
        return bars_removal_conflict(state);
    if (is_new && !bars_have_room(state, 1))
        return BARS_FULL;
    if (edit->psk.len != 0 && branch->credential != BRANCH_PSK)
        return "secret requires the credential psk";
    if (own_key && !has_address)
        return "a branch with its own key must be identified by its address";
    if (own_key && key != NULL && psk_is_policy(key))
        return "the policy has a pre-shared key for this address; use the credential psk without a secret";
    if (is_new && deletes_key(edit, key))
        return "this address is enrolled; use the credential enrolment, or revoke the enrolment first";
    if (branch->credential == BRANCH_PSK && !own_key && has_address &&
        (ks_state_psk(state, &host.addr) == NULL || deletes_key(edit, key)))
        return "secret is required, because no pre-shared key covers this address";
    if (is_new && disconnects_member(state, branch))
        return "this member is registered with another credential or in another group and would be "
               "disconnected; add it with its current credential (such as psk) and groups, then change it";
    return NULL;
}

const char *ks_branch_conflict(const struct ks_state *state, const struct branch_edit *edit)
{
    return find_conflict(state, edit, ks_branch_key(state, &edit->branch));
}

struct change {
    struct ks_apply *a;
    const struct ks_part *parts; /* the first of the staged parts */
    struct identity previous;
    size_t count, names, new_branches, new_keys;
    bool sweep[GROUP_MAX], reset[GROUP_MAX]; /* by position in the state */
};

/* Any router can be removed, even without a row. Room is reserved for members and enrolled routers. */
static bool is_removable(const struct ks_state *state, const struct branch_record *branch)
{
    const struct psk_record *key = ks_branch_key(state, branch);
    bool has_room = (key != NULL && key->enrolment.is_set) || bars_have_room(state, 1);
    for (size_t i = 0; i < state->group_count && !has_room; i++)
        has_room = ks_group_member(state->groups[i], &branch->identity) != NULL;
    return state->level >= REMOVALS_LEVEL && has_room;
}

static err_t check_edit(struct change *change, const struct branch_edit *edit)
{
    const struct ks_state *state = change->a->state;
    struct branch_record old;
    bool exists = ks_branch_find(state, &edit->branch.identity, &old);
    const struct psk_record *key = ks_branch_key(state, &edit->branch);
    if (edit->readmit && state->level < REMOVALS_LEVEL)
        return E_RANGE; /* An older server cannot decode the edit. */
    if (change->count++ > 0 && (edit->remove || branch_order(&change->previous, &edit->branch.identity) >= 0))
        return E_RANGE;
    change->previous = edit->branch.identity;
    if (edit->branch.modified_ms != (exists ? old.modified_ms : 0) ||
        (edit->remove && !exists && !is_removable(state, &edit->branch)) ||
        find_conflict(state, edit, key) != NULL)
        return E_STALE;
    for (size_t i = 0; i < edit->branch.group_count; i++)
        if (ks_state_group(state, edit->branch.groups[i]) == NULL)
            return E_STALE;
    change->new_branches += !exists && !edit->remove;
    change->new_keys += edit->psk.len != 0 && key == NULL;
    bool fits = state->branches.count + change->new_branches <= BRANCH_MAX &&
                state->psks.count + change->new_keys <= PSK_ROW_MAX;
    return fits && (edit->remove || exists || bars_have_room(state, change->new_branches + change->new_keys))
               ? E_OK
               : E_LIMIT;
}

/* ---- apply ---- */

/* Whether the edit takes a group away from whoever may have registered as this identity. */
static bool withdraws_group(const struct ks_group *group, const struct branch_record *old,
                            const struct branch_edit *edit)
{
    const struct group_config *config = &group->record.config;
    bool was_admitted = old != NULL ? branch_has_group(old, group->record.id)
                                    : !config->branches_only || config->rule_count > 0;
    return was_admitted && (edit->remove || !branch_has_group(&edit->branch, group->record.id) ||
                            (old != NULL && old->credential != edit->branch.credential));
}

static void report_edit(struct ks_apply *a, const struct branch_record *old, const struct branch_edit *edit)
{
    if (old != NULL && !edit->remove && branch_same_access(old, &edit->branch))
        return;
    access_revoke(a, NULL, &(struct revoke_scope){.identity = &edit->branch.identity, .is_renewal = true});
    for (size_t i = 0; i < a->state->group_count; i++)
        if (withdraws_group(a->state->groups[i], old, edit))
            access_revoke(a, a->state->groups[i], &(struct revoke_scope){0});
    for (size_t i = 0; i < a->state->policy.resting_count; i++)
        if (withdraws_group(a->state->policy.resting[i], old, edit))
            access_revoke(a, a->state->policy.resting[i], &(struct revoke_scope){0});
}

/* ---- Evictions below HOLDERS_LEVEL ---- */

static bool evict_member(struct ks_apply *a, struct ks_group *group, const struct ks_member *member,
                         const struct identity *branch, bool barred)
{
    struct ks_claim claim = ks_claim_of(&member->record);
    struct identity alias = ks_claim_alias(&claim);
    bool matches = identity_alike(branch, claim.identity) || identity_alike(branch, &alias);
    /* A member from level 1 has no recorded credential, but may depend on the key for its address. */
    bool affected = matches || claim.proof == PROOF_UNKNOWN;
    return (barred ? matches : affected && level3_lost_access(a->state, group, &member->record)) &&
           ks_member_drop(a, group, claim.identity);
}

/* Drops the branch's members if it is barred or they lost access, and returns their number. An address is
 * looked up. A name needs a search, because a member may spell it differently or have it in its subject. */
size_t ks_branch_evict(struct ks_apply *a, struct ks_group *group, const struct identity *branch, bool barred)
{
    const struct ks_member *member, *next;
    struct addr addr;
    size_t count = 0;
    if (identity_addr(branch, &addr) != E_OK) {
        for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
            count += evict_member(a, group, member, branch, barred);
        return count;
    }
    for (member = member_index_next_at(group, &addr, NULL); member != NULL; member = next) {
        next = member_index_next_at(group, &addr, member);
        count += evict_member(a, group, member, branch, barred);
    }
    member = ks_group_member(group, branch);
    return count + (member != NULL && evict_member(a, group, member, branch, barred));
}

/* Notes the groups in which a member may lose access. A branch that is offline still holds its keys. */
static void note_effects(struct change *change, const struct branch_record *old,
                         const struct branch_edit *edit)
{
    const struct ks_state *state = change->a->state;
    const struct branch_record *branch = &edit->branch;
    change->names += branch->identity.type == ID_FQDN;
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *group = state->groups[i];
        if (old == NULL) { /* disconnects_member misses a member that has another spelling or name */
            change->sweep[i] |=
                !group->record.config.branches_only && (branch->identity.type == ID_FQDN || group->named > 0);
        } else if (branch_has_group(old, group->record.id) && !awaits_enrolment(state, old)) {
            change->reset[i] |= edit->remove || old->credential != branch->credential ||
                                !branch_has_group(branch, group->record.id);
        }
    }
}

static err_t enforce_edit(struct change *change, const struct branch_edit *edit)
{
    struct ks_apply *a = change->a;
    for (size_t i = 0; i < a->state->group_count; i++)
        if (change->sweep[i] || change->reset[i])
            change->reset[i] |= ks_branch_evict(a, a->state->groups[i], &edit->branch.identity, false) > 0;
    return E_OK;
}

/* ---- Edits ---- */

static err_t update_key(struct ks_apply *a, const struct branch_edit *edit)
{
    struct cmd_psk_set set = {.psk = {.psk = edit->psk, .of_branch = true}};
    err_t err = E_OK;
    if (branch_host(&edit->branch, &set.psk.peer) && ks_branch_deletes_key(a->state, edit))
        err = ks_apply_psk_delete(a, &(struct cmd_psk_delete){set.psk.peer});
    return err == E_OK && !edit->remove && edit->psk.len != 0 ? ks_apply_psk_set(a, &set) : err;
}

static err_t apply_edit(struct change *change, const struct branch_edit *edit)
{
    struct ks_apply *a = change->a;
    struct branch_record old = {0}, next = edit->branch;
    struct row_key key = branch_row_key(&next.identity);
    bool exists = ks_branch_find(a->state, &next.identity, &old);
    if (a->state->level >= HOLDERS_LEVEL)
        report_edit(a, exists ? &old : NULL, edit);
    else
        note_effects(change, exists ? &old : NULL, edit);
    err_t err = update_key(a, edit);
    if (err != E_OK)
        return err;
    struct ks_branch *replaced = exists ? map_remove(&a->state->branches, row_key_bytes(&key)) : NULL;
    if (replaced != NULL)
        a->state->branch_sum -= ks_row_checksum(replaced->row);
    free(replaced);
    if (edit->remove) {
        ks_drop(a, TABLE_BRANCH, &key);
        return bars_remove_branch(a, exists ? &old : &next);
    }
    if (a->state->level >= REMOVALS_LEVEL ? edit->readmit : !exists)
        err = bars_readmit_branch(a, &next.identity);
    if (err != E_OK)
        return err;
    uint8_t row[BRANCH_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    next.modified_ms = a->now_ms > old.modified_ms ? a->now_ms : old.modified_ms + 1;
    branch_record_encode(&w, &next);
    ks_put_row(a, TABLE_BRANCH, row_key_bytes(&key), &w);
    return writer_end(&w) == E_OK ? insert_row(a->state, row_key_bytes(&key), writer_bytes(&w)) : E_CORRUPT;
}

err_t ks_branch_readmit_for_enrolment(struct ks_apply *a, const struct identity *identity, uint32_t group_id)
{
    const struct branch_edit edit = {.branch = {.identity = *identity,
                                                .credential = BRANCH_ENROLMENT,
                                                .group_count = 1,
                                                .groups = {group_id}},
                                     .readmit = true};
    struct branch_record old;
    if (ks_branch_find(a->state, identity, &old))
        return bars_readmit_branch(a, identity);
    return apply_edit(&(struct change){.a = a}, &edit);
}

static err_t each_edit(struct change *change, const struct cmd_branch_change *c,
                       err_t (*visit)(struct change *change, const struct branch_edit *edit))
{
    const struct ks_part *part = change->parts;
    struct branch_edit edit;
    err_t err = E_OK;
    for (size_t i = 0; i <= c->part_count && err == E_OK; i++) {
        struct reader r = reader_over(i < c->part_count ? (struct bytes){part->blob, part->len} : c->edits);
        while (err == E_OK && reader_left(&r) > 0) {
            branch_edit_decode(&r, &edit);
            err = r.err == E_OK ? visit(change, &edit) : E_RANGE;
        }
        if (i < c->part_count)
            part = part->next;
    }
    return err;
}

err_t ks_apply_branch_change(struct ks_apply *a, const struct cmd_branch_change *c)
{
    struct change change = {.a = a};
    struct cmd_policy_act staged = {.part_count = c->part_count, .part_digest = c->part_digest};
    memcpy(staged.act_id, c->id, sizeof(c->id));
    err_t err = ks_parts_find(a->state, &staged, &change.parts);
    if (err == E_OK)
        err = each_edit(&change, c, check_edit);
    if (err == E_OK)
        err = each_edit(&change, c, apply_edit);
    bool check_all = change.names > 1; /* one pass over the members instead of a search for each name */
    if (err == E_OK && !check_all && a->state->level < HOLDERS_LEVEL)
        err = each_edit(&change, c, enforce_edit);
    for (size_t i = 0; i < a->state->group_count; i++) {
        struct ks_group *group = a->state->groups[i];
        bool is_reset = check_all && (change.sweep[i] || change.reset[i]) && level3_sweep(a, group) > 0;
        if (change.reset[i] && !is_reset)
            apply_request_eviction(a, group);
    }
    ks_parts_drop(a, c->id);
    return err;
}
