#include "cluster/state/ks_absence.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_report_time.h"

static uint64_t checksum_of(const struct absence_record *record)
{
    uint8_t row[ABSENCE_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    absence_record_encode(&w, record);
    return ks_write_checksum(writer_bytes(&w));
}

err_t ks_absence_load(struct ks_group *group, const struct absence_record *record)
{
    const struct holder_record *from = &record->registration;
    const struct row_key key = member_row_key(from->group_id, &from->identity);
    size_t len = offsetof(struct absence_record, registration.identity.data) + from->identity.len;
    struct absence_record *copy = malloc(roundup(len + key.len, _Alignof(struct absence_record)));
    if (copy == NULL)
        return E_NO_MEMORY;
    memcpy(copy, record, len);
    const struct bytes own_key = {memcpy((uint8_t *)copy + len, key.data, key.len), key.len};
    copy->registration.path = from->path != NULL ? x509_path_clone(from->path) : NULL;
    err_t err = from->path != NULL && copy->registration.path == NULL
                    ? E_NO_MEMORY
                    : map_insert(&group->absent, own_key, copy);
    if (err != E_OK) {
        ks_group_free_absence(copy);
        return err;
    }
    group->absent_sum += checksum_of(record);
    group->iv_only_members += peer_level_is_iv_only(record->build.level);
    return E_OK;
}

bool ks_absence_end(const struct ks_apply *a, struct ks_group *group, const struct identity *identity)
{
    if (group->absent.count == 0)
        return false;
    const struct row_key key = member_row_key(group->record.id, identity);
    struct absence_record *record = map_remove(&group->absent, row_key_bytes(&key));
    if (record == NULL)
        return false;
    ks_write_delete(a, TABLE_ABSENCE, key);
    group->absent_sum -= checksum_of(record);
    group->iv_only_members -= peer_level_is_iv_only(record->build.level);
    ks_group_free_absence(record);
    return true;
}

static bool is_anonymous(const struct ks_state *state, const struct ks_group *group,
                         const struct ks_claim *claim)
{
    const struct group_config *config = &group->record.config;
    const size_t host_bits = 8 * addr_len(claim->peer);
    struct branch_record branch;
    struct addr addr;
    if (claim->proof == PROOF_CERT || identity_addr(claim->identity, &addr) != E_OK ||
        (claim->key.known && claim->key.bits == host_bits) || ks_branch_of(state, claim, &branch))
        return false;
    for (const struct member_rule *rule = config->rules; rule < config->rules + config->rule_count; rule++)
        if (rule->is_prefix && rule->prefix.bits == host_bits && addr_equal(&rule->prefix.addr, &addr))
            return false;
    return true;
}

bool ks_absence_is_move(const struct member_record *member, const struct member_record *other)
{
    return other->peer_level != PEER_FOREIGN && other->last_ms > member->last_ms &&
           endpoint_equal(&other->endpoint, &member->endpoint);
}

static bool has_moved(const struct ks_state *state, const struct member_record *member)
{
    const struct ks_claim claim = ks_claim_of(member);
    struct branch_record branch;
    for (size_t i = 0; i < state->group_count && state->level >= GROUP_MOVE_LEVEL; i++) {
        const struct ks_member *other = ks_group_member(state->groups[i], &member->identity);
        if (other != NULL && ks_absence_is_move(member, &other->record))
            return !ks_branch_of(state, &claim, &branch);
    }
    return false;
}

static void add(struct ks_apply *a, struct ks_group *group, const struct ks_member *member,
                bool may_be_renamed)
{
    if (a->state->level < ABSENCES_LEVEL)
        return;
    const struct member_record *m = &member->record;
    const struct ks_claim claim = ks_claim_of(m);
    struct absence_record record = {.is_anonymous = may_be_renamed || is_anonymous(a->state, group, &claim),
                                    .contact_ms = ks_report_time_contact_ms(a->state, member, a->now_ms),
                                    .registration = {.group_id = group->record.id,
                                                     .first_ms = m->first_ms,
                                                     .last_ms = m->last_ms,
                                                     .left_ms = a->now_ms,
                                                     .proof_mark = m->proof_mark,
                                                     .path = claim.cert->until_s != 0 ? claim.cert : NULL,
                                                     .proof = m->proof,
                                                     .protocol = m->protocol,
                                                     .key = m->key,
                                                     .addr = m->endpoint.addr,
                                                     .identity = ks_member_copy_identity(&m->identity)}};
    if (member->report != NULL) {
        record.build = member->report->build;
        memcpy(record.backend, member->report->backend, sizeof(record.backend));
    }
    err_t err = ks_absence_load(group, &record);
    if (err == E_OK)
        ks_write_absence(a, &record);
    else if (err == E_NO_MEMORY)
        a->fatal = E_NO_MEMORY;
}

void ks_absence_add(struct ks_apply *a, struct ks_group *group, const struct ks_member *member)
{
    if (!has_moved(a->state, &member->record))
        add(a, group, member, false);
}

void ks_absence_add_displaced(struct ks_apply *a, struct ks_group *group, const struct ks_member *member)
{
    const struct ks_claim claim = ks_claim_of(&member->record);
    if (ks_claim_has_pool_address(&claim) && group->absent.count < GROUP_MEMBER_MAX)
        add(a, group, member, true);
}

void ks_absence_set_key(const struct ks_apply *a, struct ks_group *group, struct absence_record *record,
                        struct key_ref key)
{
    if (key.replaced == record->registration.key.replaced && key.bits == record->registration.key.bits)
        return;
    group->absent_sum -= checksum_of(record);
    record->registration.key = key;
    group->absent_sum += checksum_of(record);
    ks_write_absence(a, record);
}

void ks_absence_clear(const struct ks_apply *a, struct ks_group *group)
{
    const struct absence_record *record;
    for (size_t at = 0; (record = map_next(&group->absent, &at)) != NULL;)
        ks_absence_end(a, group, &record->registration.identity);
}

/* Servers visit the entries in different orders, so each step deletes a whole class of them. */
void ks_absence_prune(const struct ks_apply *a, struct ks_group *group)
{
    const bool is_full = group->absent.count > GROUP_MEMBER_MAX;
    const struct absence_record *record;
    struct branch_record branch;
    for (size_t at = 0; (record = map_next(&group->absent, &at)) != NULL;)
        if (record->is_anonymous &&
            (is_full || record->registration.left_ms + ABSENCE_ANONYMOUS_MS <= a->now_ms) &&
            !ks_branch_find(a->state, &record->registration.identity, &branch))
            ks_absence_end(a, group, &record->registration.identity);
    if (group->absent.count <= GROUP_MEMBER_MAX)
        return;
    for (size_t at = 0; (record = map_next(&group->absent, &at)) != NULL;)
        if (!ks_branch_find(a->state, &record->registration.identity, &branch))
            ks_absence_end(a, group, &record->registration.identity);
}
