#include "cluster/access/bars.h"

#include <string.h>

bool bars_is_mirrored(const struct barred_record *bar)
{
    return strncmp(bar->by, BARRED_BY_PEER, strlen(BARRED_BY_PEER)) == 0;
}

bool bars_is_for_gap(const struct barred_record *bar)
{
    return strcmp(bar->by, BARRED_BY_GAP) == 0;
}

bool bars_has_identity(const struct ks_state *state, uint32_t group_id, const struct identity *identity)
{
    return bar_table_get(state, group_id, identity, NULL);
}

uint64_t bars_issuer_of(const struct ks_state *state, uint64_t mark, const struct x509_path *path)
{
    struct x509_serial serials[X509_PATH_SERIAL_MAX];
    if (state->level < CERT_BINDING_LEVEL || mark == 0 || x509_path_serials(mark, path, serials) == 0)
        return 0;
    return serials[0].issuer;
}

static bool has_match(const struct ks_state *state, uint32_t group_id, enum bar_field field,
                      const struct barred_record *wanted)
{
    struct barred_record found;
    for (struct bar_search search = {field, wanted, NULL}; bar_table_search(state, &search, &found);)
        if (barred_record_applies(&found, group_id))
            return true;
    return false;
}

/* Searches the rows that are stored under owner_id. A pre-shared key can claim several names, so its address
 * is matched too. A certificate is barred under all of its names, from any address. */
static bool matches_rows(const struct ks_state *state, uint32_t owner_id, uint32_t group_id,
                         const struct ks_claim *claim)
{
    if (bar_table_count(state, owner_id) == 0)
        return false;
    struct barred_record wanted = {.group_id = owner_id, .addr = *claim->peer, .proof_mark = claim->mark};
    wanted.proof_issuer = bars_issuer_of(state, claim->mark, claim->cert);
    if (has_match(state, group_id, claim->proof == PROOF_CERT ? BAR_BY_CERTIFICATE : BAR_BY_ADDRESS, &wanted))
        return true;
    if (state->level < BRANCH_LEVEL)
        return bars_has_identity(state, group_id, claim->identity);
    wanted.identity = ks_member_copy_identity(claim->identity);
    if (has_match(state, group_id, BAR_BY_IDENTITY, &wanted))
        return true;
    wanted.identity = ks_claim_alias(claim);
    if (has_match(state, group_id, BAR_BY_IDENTITY, &wanted))
        return true;
    if (state->level < REMOVALS_LEVEL || claim->cert == NULL)
        return false;
    for (size_t at = 0; x509_names_next(&claim->cert->names, &at, &wanted.identity);)
        if (has_match(state, group_id, BAR_BY_IDENTITY, &wanted))
            return true;
    return false;
}

bool bars_match_ids(const struct ks_state *state, uint32_t owner_id, uint32_t exempt_id,
                    const struct ks_claim *claim)
{
    return matches_rows(state, owner_id, owner_id, claim) ||
           matches_rows(state, BAR_ALL_GROUPS, exempt_id, claim);
}

bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim)
{
    return bars_match_ids(state, group->record.id, group->record.id, claim);
}

bool bars_have_room(const struct ks_state *state, size_t count)
{
    if (state->level < REMOVALS_LEVEL)
        return true;
    size_t reserved = state->branches.count + state->psks.count - state->policy_psk_count;
    const struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(state, i)) != NULL; i++)
        reserved += group->members.count;
    return state->barred.count + reserved + count <= state->barred.max;
}

bool bars_accept_unknown(const struct ks_state *state)
{
    if (state->level < REMOVALS_LEVEL)
        return state->barred.count < state->barred.max;
    return state->barred.count < BARRED_UNKNOWN_MAX && bars_have_room(state, 1);
}

const struct ks_group *bars_heir(const struct ks_state *state, const struct ks_group *removed)
{
    const struct ks_group *heir = NULL;
    for (size_t i = 0; i < state->bars.former_count && heir == NULL; i++)
        if (identity_equal(&state->bars.former[i].identity, &removed->record.config.identity))
            heir = ks_state_any_group(state, state->bars.former[i].heir_id);
    return heir != NULL && state->level >= DELETED_RESET_LEVEL ? heir : removed;
}
