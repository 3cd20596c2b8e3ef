#include "server/group/delivery_tally.h"

#include <stdlib.h>
#include <string.h>

#include "storage/record_part.h"

enum { IDENTITY_HEAD = 2 };

struct entry {
    uint64_t head;           /* the first bytes of identity, which decide most comparisons */
    const uint8_t *identity; /* encoded: type, length, data */
};

struct delivery_tally {
    uint8_t *identities;
    size_t count;
    size_t first, end; /* of the current batch */
    uint8_t batch[TALLY_BATCH_BYTES];
    struct entry entries[]; /* in the order of the rows, so that a batch touches few pages of the store */
};

static struct bytes encoded(const struct entry *entry)
{
    return (struct bytes){entry->identity, IDENTITY_HEAD + (size_t)entry->identity[1]};
}

static int by_identity(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    if (x->head != y->head)
        return x->head < y->head ? -1 : 1;
    return memcmp(x->identity, y->identity, encoded(x).len); /* Equal heads imply equal lengths. */
}

struct delivery_tally *delivery_tally_open(const struct ks_group *group)
{
    const struct ks_member *member;
    size_t size = 1;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        size += IDENTITY_HEAD + (size_t)member->record.identity.len;
    struct delivery_tally *tally = calloc(1, sizeof(*tally) + group->members.count * sizeof(struct entry));
    uint8_t *identities = malloc(size);
    if (tally == NULL || identities == NULL) {
        free(tally);
        free(identities);
        return NULL;
    }
    tally->identities = identities;
    struct writer w = writer_over(identities, size);
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        struct entry *entry = &tally->entries[tally->count++];
        size_t start = w.len;
        entry->identity = identities + start;
        identity_encode(&w, &member->record.identity);
        for (size_t i = start; i < start + sizeof(entry->head); i++)
            entry->head = entry->head << 8 | (i < w.len ? identities[i] : 0);
    }
    qsort(tally->entries, tally->count, sizeof(struct entry), by_identity);
    return tally;
}

void delivery_tally_free(struct delivery_tally *tally)
{
    if (tally != NULL)
        free(tally->identities);
    free(tally);
}

struct bytes delivery_tally_batch(struct delivery_tally *tally, struct delivery *run)
{
    struct writer w = writer_over(tally->batch, sizeof(tally->batch));
    size_t at = tally->first;
    for (;
         at < tally->count && at - tally->first < TALLY_BATCH_MEMBERS && w.len + TALLY_ENTRY_LEN_MAX <= w.cap;
         at++) {
        struct tally_entry entry;
        struct reader r = reader_over(encoded(&tally->entries[at]));
        identity_decode(&r, &entry.identity);
        delivery_result(run, &entry);
        tally_entry_encode(&w, &entry);
    }
    tally->end = at;
    return writer_bytes(&w);
}

void delivery_tally_advance(struct delivery_tally *tally)
{
    tally->first = tally->end;
}
