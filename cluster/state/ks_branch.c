#include "cluster/state/ks_branch.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_psk.h"

bool ks_branch_find(const struct ks_state *state, const struct identity *identity, struct branch_record *out)
{
    if (state->branches.count == 0)
        return false;
    struct row_key key = branch_row_key(identity);
    const struct ks_branch *branch = map_find(&state->branches, row_key_bytes(&key));
    return branch != NULL && branch_record_decode(out, branch->row) == E_OK;
}

bool ks_branch_of(const struct ks_state *state, const struct ks_claim *claim, struct branch_record *out)
{
    struct identity alias = ks_claim_alias(claim);
    return ks_branch_find(state, claim->identity, out) || ks_branch_find(state, &alias, out);
}

const struct psk_record *ks_branch_key(const struct ks_state *state, const struct branch_record *branch)
{
    struct prefix host;
    const struct ks_psk *psk = branch_host(branch, &host) ? ks_psk_find(state, &host) : NULL;
    return psk != NULL ? &psk->record : NULL;
}

bool ks_branch_awaits_enrolment(const struct ks_state *state, const struct branch_record *branch)
{
    if (branch->credential != BRANCH_ENROLMENT)
        return false;
    const struct psk_record *key = ks_branch_key(state, branch);
    return key == NULL || key->psk.len == 0;
}

bool ks_branch_has_own_key(const struct ks_state *state, const struct prefix *peer)
{
    const struct ks_psk *psk = ks_psk_find(state, peer);
    if (psk != NULL)
        return !psk_is_policy(&psk->record);
    struct identity identity = identity_from_addr(&peer->addr);
    struct branch_record branch;
    return peer->bits == 8 * addr_len(&peer->addr) && ks_branch_find(state, &identity, &branch) &&
           branch.credential == BRANCH_ENROLMENT;
}

/* A branch that has yet to enrol is refused, even if a key for an enclosing prefix authenticated it. */
bool ks_branch_allows(const struct ks_state *state, const struct branch_record *branch, uint32_t group_id,
                      enum member_proof credential_type)
{
    enum member_proof refused_type = branch->credential == BRANCH_CERTIFICATE ? PROOF_PSK : PROOF_CERT;
    return credential_type != refused_type && branch_has_group(branch, group_id) &&
           !ks_branch_awaits_enrolment(state, branch);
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
        state->branch_sum += ks_write_checksum(row);
    return err == E_OK || err == E_NO_MEMORY ? err : E_CORRUPT;
}

static void remove_row(struct ks_state *state, const struct row_key *key)
{
    struct ks_branch *branch = map_remove(&state->branches, row_key_bytes(key));
    if (branch != NULL)
        state->branch_sum -= ks_write_checksum(branch->row);
    free(branch);
}

err_t ks_branch_put(const struct ks_apply *a, const struct branch_record *record)
{
    uint8_t row[BRANCH_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct row_key key = branch_row_key(&record->identity);
    branch_record_encode(&w, record);
    remove_row(a->state, &key);
    ks_write_row(a, TABLE_BRANCH, key, &w);
    return writer_end(&w) == E_OK ? insert_row(a->state, row_key_bytes(&key), writer_bytes(&w)) : E_CORRUPT;
}

void ks_branch_delete(const struct ks_apply *a, const struct identity *identity)
{
    struct row_key key = branch_row_key(identity);
    remove_row(a->state, &key);
    ks_write_delete(a, TABLE_BRANCH, key);
}

err_t ks_branch_load(struct ks_state *state, struct bytes key, struct bytes row)
{
    struct branch_record record;
    return branch_record_decode(&record, row) == E_OK ? insert_row(state, key, row) : E_CORRUPT;
}
