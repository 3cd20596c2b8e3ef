/* ks_state_hash.c - the hash by which key servers compare their replicated state.
 *
 * The hash is a chain over items, digest = SHA-256(digest | item), in the order of storage/tables.def. An
 * item is usually an encoded record. It is computed from memory, so it also shows whether a loaded state
 * equals the one that was written.
 *
 * Releases must agree on the hash during a rolling upgrade. A table or record that was introduced after
 * level 1 must therefore add nothing while it is unused, and a sum must not be added below its table's level.
 *
 * Hashing every member, pre-shared key and branch would stall the event loop in a large cluster. From
 * LARGE_GROUP_LEVEL on, ks_state_digest() represents each of these tables by its size and the sum of its row
 * checksums, which every write and deletion keeps current. */
#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_revision.h"

struct chain {
    uint32_t level;
    bool summed; /* Use the running sums of the large tables. */
    err_t err;
    uint8_t digest[32];
    struct writer item; /* The next item is encoded here, then passed to add_item(). */
};

static void add_bytes(struct chain *chain, struct bytes item)
{
    struct bytes parts[] = {BYTES_OF(chain->digest), item};
    if (chain->err == E_OK)
        chain->err = hash_parts(HASH_SHA256, parts, ARRAY_LEN(parts), chain->digest);
}

static void add_item(struct chain *chain)
{
    add_bytes(chain, writer_bytes(&chain->item));
    chain->item = writer_over(chain->item.buf, chain->item.cap);
}

static void add_pair(struct chain *chain, uint64_t first, uint64_t second)
{
    write_u64(&chain->item, first);
    write_u64(&chain->item, second);
    add_item(chain);
}

/* Defines add_NAME() for every kind of record. */
#define ROW(name, table, type, codec, bound, key)                                                            \
    UNUSED static void add_##name(struct chain *chain, const type *r)                                        \
    {                                                                                                        \
        codec##_encode(&chain->item, r);                                                                     \
        add_item(chain);                                                                                     \
    }
#include "storage/tables.def"

static int by_key(const void *a, const void *b)
{
    return row_key_order(((const struct map_slot *)a)->key, ((const struct map_slot *)b)->key);
}

/* Each server seeds its maps differently, so the entries must be sorted. */
static void add_map(struct chain *chain, const struct map *map, void (*add)(struct chain *, const void *))
{
    struct map_slot *sorted = calloc(map->count + 1, sizeof(*sorted));
    if (sorted == NULL) {
        chain->err = E_NO_MEMORY;
        return;
    }
    size_t count = 0;
    for (size_t i = 0; i < map->cap; i++)
        if (map->slots[i].value != NULL)
            sorted[count++] = map->slots[i];
    qsort(sorted, count, sizeof(*sorted), by_key);
    for (size_t i = 0; i < count; i++)
        add(chain, sorted[i].value);
    free(sorted);
}

static void add_member(struct chain *chain, const void *value)
{
    const struct ks_member *member = value;
    member_record_encode(&chain->item, &member->record);
    add_item(chain);
    if (member->report == NULL)
        return;
    write_u64(&chain->item, member->report->since_ms);
    member_status_encode(&chain->item, member->report);
    if (member->report->time_slot != 0)
        write_u32(&chain->item, member->report->time_slot);
    add_item(chain);
}

static void add_former_holder(struct chain *chain, const void *value)
{
    add_holder(chain, &((const struct ks_holder *)value)->record);
}

static void add_psk(struct chain *chain, const void *value)
{
    psk_record_encode(&chain->item, &((const struct ks_psk *)value)->record);
    add_item(chain);
}

static void add_bar(struct chain *chain, const void *value)
{
    add_bytes(chain, ks_barred_row(value));
}

static void add_branch(struct chain *chain, const void *value)
{
    add_bytes(chain, ((const struct ks_branch *)value)->row);
}

static void add_push(struct chain *chain, const struct ks_group *group)
{
    add_bytes(chain, (struct bytes){group->push, group->push_len});
}

static void add_meta(struct chain *chain, const struct ks_state *state)
{
    add_cluster(chain, &state->cluster);
    if (state->level == 1)
        return;
    level_record_encode(&chain->item, state->level);
    add_item(chain);
    if (state->level >= RECEIPTS_LEVEL)
        add_ledger(chain, &state->ledger);
}

static void add_signing(struct chain *chain, const struct ks_state *state)
{
    add_signing_key(chain, &state->signing);
    if (state->previous_signing.version != 0)
        add_previous_key(chain, &state->previous_signing);
}

static void add_ca(struct chain *chain, const struct ks_state *state)
{
    add_ca_record(chain, &state->ca);
    if (state->rollover.step != 0)
        add_ca_rollover(chain, &state->rollover);
}

/* The certificate and the CRL are separate items, because a CRL can exceed the item buffer. */
static void add_anchor_entry(struct chain *chain, const struct ks_anchor *entry)
{
    struct anchor_record anchor = entry->record;
    add_bytes(chain, anchor.cert);
    add_bytes(chain, anchor.crl);
    if (anchor.facts.ca_id != 0)
        add_bytes(chain, anchor.facts.der_marks);
    if (anchor.chain.len != 0)
        add_bytes(chain, anchor.chain);
    anchor.cert = anchor.chain = anchor.crl = anchor.facts.der_marks = (struct bytes){0};
    add_anchor(chain, &anchor);
}

/* A revision's contents are only in the store, so the checksum of its row stands for them. */
static void add_revisions(struct chain *chain, const struct ks_policy *policy)
{
    if (policy->last != 0 || policy->seq_floor != 0) {
        ks_revision_head_encode(&chain->item, policy);
        add_item(chain);
    }
    for (size_t i = 0; i < policy->revision_count; i++)
        add_pair(chain, policy->revisions[i].number, policy->revisions[i].checksum);
}

static void add_parts(struct chain *chain, const struct ks_policy *policy)
{
    for (const struct ks_part *part = policy->parts; part != NULL; part = part->next) {
        write_bytes(&chain->item, BYTES_OF(part->change_id));
        write_u16(&chain->item, part->index);
        write_u64(&chain->item, part->time_ms);
        add_item(chain);
        add_bytes(chain, (struct bytes){part->blob, part->len});
    }
}

/* The policy fingerprints are a separate item, because they can exceed the item buffer. */
static void add_file_entry(struct chain *chain, const struct policy_file *entry)
{
    struct policy_file file = *entry;
    add_bytes(chain, file.fingerprints);
    file.fingerprints = (struct bytes){0};
    add_file(chain, &file);
}

/* Each audit record contains the hash of its predecessor, so the hash of the last one covers the log. */
static void add_audit_log(struct chain *chain, const struct ks_audit *audit)
{
    if (audit->last == 0)
        return;
    write_u64(&chain->item, audit->first);
    write_u64(&chain->item, audit->last);
    write_bytes(&chain->item, BYTES_OF(audit->hash));
    if (audit->archive.days != 0)
        audit_archive_encode(&chain->item, &audit->archive);
    add_item(chain);
}

/* Only the range of row numbers is in memory, so the rows themselves are not compared. */
static void add_departures(struct chain *chain, const struct ks_departures *departures)
{
    if (departures->last != 0)
        add_pair(chain, departures->first, departures->last);
}

static void add_absences(struct chain *chain, const struct ks_group *group)
{
    if (group->absent.count != 0)
        add_pair(chain, group->absent.count, group->absent_sum);
}

static void add_report_times(struct chain *chain, const struct ks_report_times *times)
{
    if (times->len != 0)
        add_bytes(chain, (struct bytes){times->rows, times->len});
}

/* The hashing rules that tables.def names. APPLY_RULE prepends RULE_, so an unknown one does not compile. */
#define RULE_HASH_RECORD(name, record, condition) ((condition) ? add_##name(chain, &(record)) : (void)0)
#define RULE_HASH_ARRAY(name, array, count)                                                                  \
    for (size_t i = 0; i < (count); i++) {                                                                   \
        add_##name(chain, &(array)[i]);                                                                      \
    }
#define RULE_HASH_EACH(add, pointers, count)                                                                 \
    for (size_t i = 0; i < (count); i++) {                                                                   \
        add(chain, (pointers)[i]);                                                                           \
    }
#define RULE_HASH_SUMMED(map, sum, add) RULE_HASH_SUMMED_FROM(table_level, map, sum, add)
#define RULE_HASH_SUMMED_FROM(first, map, sum, add)                                                          \
    (chain->summed && chain->level >= (first) ? add_pair(chain, (map).count, sum)                            \
                                              : add_map(chain, &(map), add))
#define RULE_HASH_WITH(add, argument) add(chain, argument)
#define RULE_HASHED_WITH(table) (void)TABLE_##table
#define RULE_NOT_HASHED(reason) _Static_assert(sizeof(reason "") > 1, "state why the table is not hashed")
#define APPLY_RULE(id, name, number, since, load, hash)                                                      \
    {                                                                                                        \
        UNUSED const uint32_t table_level = (since);                                                         \
        RULE_##hash;                                                                                         \
    }

static void add_group(struct chain *chain, const struct ks_group *group)
{
    add_group_record(chain, &group->record);
#define GROUP_TABLE APPLY_RULE
#include "storage/tables.def"
}

static err_t hash_state(const struct ks_state *state, bool summed, uint8_t out[32])
{
    uint8_t buf[RECORD_LEN_MAX];
    struct chain *chain = &(struct chain){state->level, summed, .item = writer_over(buf, sizeof(buf))};
#define TABLE APPLY_RULE
#define GROUP_TABLE(...)
#include "storage/tables.def"
    memcpy(out, chain->digest, sizeof(chain->digest));
    return chain->err;
}

err_t ks_state_hash(const struct ks_state *state, uint8_t out[32])
{
    return hash_state(state, false, out);
}

err_t ks_state_digest(const struct ks_state *state, uint8_t out[32])
{
    return hash_state(state, state->level >= LARGE_GROUP_LEVEL, out);
}
