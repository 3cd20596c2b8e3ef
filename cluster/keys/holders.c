#include "cluster/keys/holders.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/keys/member_index.h"
#include "cluster/keys/timeline.h"
#include "cluster/state/ks_departure.h"
#include "cluster/state/ks_report_time.h"

/* ---- The table of former members ---- */

static uint64_t checksum_of(const struct holder_record *record)
{
    uint8_t row[HOLDER_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    holder_record_encode(&w, record);
    return ks_write_checksum(writer_bytes(&w));
}

err_t holders_load(struct ks_group *group, const struct holder_record *record)
{
    size_t len = offsetof(struct holder_record, identity.data) + record->identity.len;
    struct ks_holder *holder =
        malloc(roundup(offsetof(struct ks_holder, record) + len, _Alignof(struct ks_holder)));
    if (holder == NULL)
        return E_NO_MEMORY;
    memcpy(holder->key, holder_row_key(record).data, sizeof(holder->key));
    memcpy(&holder->record, record, len);
    holder->record.path = record->path != NULL ? x509_path_clone(record->path) : NULL;
    err_t err = record->path != NULL && holder->record.path == NULL
                    ? E_NO_MEMORY
                    : map_insert(&group->former, BYTES_OF(holder->key), holder);
    if (err != E_OK)
        ks_group_free_holder(holder);
    else
        group->former_sum += checksum_of(record);
    return err;
}

static void erase(struct ks_apply *a, struct ks_group *group, struct ks_holder *holder)
{
    ks_write_delete(a, TABLE_HOLDER, holder_row_key(&holder->record));
    group->former_sum -= checksum_of(&holder->record);
    map_remove(&group->former, BYTES_OF(holder->key));
    ks_group_free_holder(holder);
}

void holders_set_key(struct ks_apply *a, struct ks_group *group, struct ks_holder *holder, struct key_ref key)
{
    group->former_sum -= checksum_of(&holder->record);
    holder->record.key = key;
    group->former_sum += checksum_of(&holder->record);
    ks_write_holder(a, &holder->record);
}

void holders_remove(struct ks_apply *a, struct ks_group *group, struct ks_holder *holder)
{
    ks_departure_add_holder(a, group, &holder->record);
    erase(a, group, holder);
}

static void put_summary(const struct ks_apply *a, struct ks_group *group)
{
    group->holders.group_id = group->record.id;
    ks_write_holders(a, &group->holders);
}

void holders_clear(struct ks_apply *a, struct ks_group *group)
{
    struct ks_holder *holder;
    for (size_t at = 0; (holder = map_next(&group->former, &at)) != NULL;)
        holders_remove(a, group, holder);
    if (group->holders.group_id != 0)
        ks_write_delete(a, TABLE_HOLDERS, group_row_key(group->record.id));
    group->holders = (struct holders_record){0};
}

/* ---- Unknown holders ---- */

static bool tracks_holders(const struct ks_apply *a, const struct ks_group *group)
{
    return a->state->level >= HOLDERS_LEVEL && group->record.has_kek;
}

void holders_set_unknown(struct ks_apply *a, struct ks_group *group)
{
    if (!tracks_holders(a, group))
        return;
    group->holders.unknown = true;
    group->holders.only_suspected = false;
    put_summary(a, group);
}

void holders_suspect(struct ks_apply *a, struct ks_group *group)
{
    if (!tracks_holders(a, group))
        return;
    group->holders.only_suspected |= !group->holders.unknown && a->state->level >= SUSPECTED_HOLDERS_LEVEL;
    group->holders.unknown = true;
    put_summary(a, group);
}

void holders_note_withdrawal(struct ks_apply *a, struct ks_group *group)
{
    if (!tracks_holders(a, group))
        return;
    group->holders.withdrawn_ms = MAX(a->now_ms, 1);
    put_summary(a, group);
}

void holders_note_replaced_secret(struct ks_apply *a, struct ks_group *group)
{
    if (!group->holders.unknown)
        return;
    bool is_new = a->state->level >= OLD_CREDENTIALS_LEVEL && !group->holders.may_have_replaced_key;
    group->holders.may_have_replaced_key |= is_new;
    if (is_new || group->holders.only_suspected)
        holders_set_unknown(a, group);
}

/* Empties a full table. Servers drop members in different orders, so each would keep different ones. */
static void handle_overflow(struct ks_apply *a, struct ks_group *group)
{
    struct ks_holder *holder;
    for (size_t at = 0; (holder = map_next(&group->former, &at)) != NULL;)
        erase(a, group, holder);
    ks_departure_set_complete_since(a, a->now_ms);
    group->holders.overflowed = true;
    holders_set_unknown(a, group);
}

void holders_upgrade(struct ks_apply *a, struct ks_group *group)
{
    struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        /* The member may have used an earlier key, which is safe because the holders become unknown. */
        member->record.key =
            ks_claim_current_key(a->state, member->record.proof, &member->record.endpoint.addr);
        if (member->record.key.known)
            ks_write_member(a, group, member);
    }
    if (group->members.count > 0 || group->record.rekeys_sent > 0 || a->state->departures.last > 0)
        holders_set_unknown(a, group);
}

/* ---- Members that leave or return ---- */

/* The ID is a digest of the credential and the salt (normally 0), so a returning member finds its record. */
static err_t make_record(struct holder_record *out, const struct ks_group *group,
                         const struct ks_claim *claim, uint64_t salt)
{
    uint8_t row[HOLDER_ROW_MAX], digest[32];
    struct writer w = writer_over(row, sizeof(row));
    *out =
        (struct holder_record){.group_id = group->record.id,
                               .last_ms = salt,
                               .proof_mark = claim->mark,
                               .path = claim->cert != NULL && claim->cert->until_s != 0 ? claim->cert : NULL,
                               .proof = claim->proof,
                               .protocol = claim->protocol,
                               .key = claim->key,
                               .addr = *claim->peer,
                               .identity = ks_member_copy_identity(claim->identity)};
    holder_record_encode(&w, out);
    struct bytes encoded = writer_bytes(&w);
    err_t err = hash_parts(HASH_SHA256, &encoded, 1, digest);
    memcpy(out->id, digest, sizeof(out->id));
    return err;
}

static struct ks_holder *find_former(const struct ks_group *group, const struct holder_record *record)
{
    struct row_key key = holder_row_key(record);
    return map_find(&group->former, row_key_bytes(&key));
}

static void add_former(struct ks_apply *a, struct ks_group *group, const struct ks_claim *claim,
                       uint64_t first_ms, uint64_t last_ms, uint64_t from_ms)
{
    struct holder_record record;
    if (!tracks_holders(a, group) || group->holders.overflowed)
        return;
    err_t err = make_record(&record, group, claim, 0);
    if (err == E_OK &&
        find_former(group, &record) != NULL) /* An older record, whose key was replaced, has this ID. */
        err = make_record(&record, group, claim, last_ms);
    record.first_ms = first_ms;
    record.last_ms = last_ms;
    record.left_ms = a->now_ms;
    record.from_ms = from_ms;
    if (err == E_OK)
        err = holders_load(group, &record);
    if (err == E_OK)
        ks_write_holder(a, &record);
    else if (err == E_EXISTS)
        holders_set_unknown(a, group);
    else if (err == E_FULL)
        handle_overflow(a, group);
    else
        a->fatal = E_NO_MEMORY;
}

void holders_add(struct ks_apply *a, struct ks_group *group, const struct ks_claim *claim, uint64_t at_ms)
{
    add_former(a, group, claim, at_ms, at_ms, at_ms);
}

static void record_as_former(struct ks_apply *a, struct ks_group *group, const struct member_record *member,
                             uint64_t from_ms)
{
    struct ks_claim claim = ks_claim_of(member);
    if (timeline_holds_kek(group, member))
        add_former(a, group, &claim, member->first_ms, member->last_ms, from_ms);
}

bool holders_drop_member(struct ks_apply *a, struct ks_group *group, const struct identity *identity)
{
    struct row_key key = member_row_key(group->record.id, identity);
    struct ks_member *member = map_remove(&group->members, row_key_bytes(&key));
    if (member == NULL)
        return false;
    member_index_remove(group, member);
    if (member->denial == DENIAL_NONE)
        record_as_former(a, group, &member->record, MAX(a->now_ms, ks_group_teks_end_ms(&group->record)));
    ks_departure_add_member(a, group, member);
    ks_write_delete(a, TABLE_MEMBER, key);
    ks_report_time_release(a, member->report);
    if (a->removed != NULL)
        a->removed(a->context, group, member);
    a->result->removed++;
    ks_member_free(member);
    return true;
}

static bool key_ref_equal(struct key_ref a, struct key_ref b)
{
    return a.known == b.known && a.replaced == b.replaced && a.bits == b.bits;
}

static uint64_t expiry_s(const struct ks_claim *claim)
{
    return claim->cert != NULL ? claim->cert->until_s : 0;
}

/* Two CAs with one name can issue the same mark, so the paths are compared too. */
static bool is_same_credential(const struct ks_claim *a, const struct ks_claim *b)
{
    return a->proof == b->proof && addr_equal(a->peer, b->peer) && key_ref_equal(a->key, b->key) &&
           a->protocol.gikev2 == b->protocol.gikev2 && a->protocol.has_ppk == b->protocol.has_ppk &&
           a->mark == b->mark && expiry_s(a) == expiry_s(b) &&
           (expiry_s(a) == 0 || memcmp(a->cert->cas, b->cert->cas, sizeof(a->cert->cas)) == 0);
}

void holders_member_registering(struct ks_apply *a, struct ks_group *group, const struct ks_member *member,
                                const struct ks_claim *claim, bool has_kek)
{
    struct holder_record record;
    if (member != NULL) {
        struct ks_claim previous = ks_claim_of(&member->record);
        if (has_kek && is_same_credential(&previous, claim))
            return;
        record_as_former(a, group, &member->record, member->record.first_ms);
    }
    if (!has_kek || group->former.count == 0 || make_record(&record, group, claim, 0) != E_OK)
        return;
    struct ks_holder *returned = find_former(group, &record);
    if (returned != NULL && key_ref_equal(returned->record.key, claim->key))
        holders_remove(a, group, returned); /* Its member entry represents it again. */
}
