/* bars.c - exchanges lists of barred members. Each cluster announces only the bars that were set on it and
 * mirrors those of its peers, so a merge is a union and needs no common clock. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/access/bars.h"
#include "proto/coop/shared.h"
#include "proto/crypto/prf.h"
#include "server/announce/announce_parts.h"

enum {
    CHANGES_MAX = 64, /* proposals per received list; the peer repeats it until it is acknowledged */
    RECORD_MAX = ID_DATA_MAX + 32,
};

static const struct barred_record *next_bar(const struct core *core, uint32_t group_id, size_t *at)
{
    const struct ks_barred *row;
    while ((row = map_next(&core_state(core)->barred, at)) != NULL)
        if (row->record.group_id == group_id)
            return &row->record;
    return NULL;
}

static void encode(struct writer *w, const struct barred_record *bar)
{
    coop_bar_encode(w, &(struct coop_bar){bar->identity, bar->addr, bar->proof_mark});
}

static uint64_t hash_of(const struct barred_record *bar)
{
    uint8_t record[RECORD_MAX], digest[32];
    struct writer w = writer_over(record, sizeof(record));
    encode(&w, bar);
    const struct bytes part = writer_bytes(&w);
    if (hash_parts(HASH_SHA256, &part, 1, digest) != E_OK)
        return bar->since_ms;
    struct reader r = reader_over(BYTES_OF(digest));
    return read_u64(&r);
}

void bars_update(const struct core *core, struct concert *c)
{
    const struct barred_record *bar;
    uint64_t all = 0;
    c->bars = COOP_BARS_EMPTY;
    for (size_t at = 0; (bar = next_bar(core, c->group_id, &at)) != NULL;) {
        uint64_t hash = hash_of(bar);
        all += hash;
        c->bars += ks_bar_is_mirrored(bar) ? 0 : hash;
    }
    /* A local change may have lifted a bar that a peer still has, so its list is compared again. */
    for (size_t i = 0; i < c->config.peer_count && all != c->all_bars; i++)
        if (c->voices[i].bars_applied != COOP_BARS_EMPTY)
            c->voices[i].bars_applied = 0;
    c->all_bars = all;
}

void bars_add(const struct core *core, const struct concert *c, struct announcement *a, struct writer *w)
{
    const struct barred_record *bar;
    size_t start = w->len;
    for (size_t at = 0; (bar = next_bar(core, c->group_id, &at)) != NULL;)
        if (!ks_bar_is_mirrored(bar))
            encode(w, bar);
    a->barred = (struct bytes){w->buf + start, w->len - start};
    a->sections |= 1u << COOP_BARRED;
}

struct bar_list {
    size_t count;
    struct coop_bar bars[BARRED_MAX];
};

static int compare(const void *left, const void *right)
{
    const struct identity *a = &((const struct coop_bar *)left)->identity;
    const struct identity *b = &((const struct coop_bar *)right)->identity;
    if (a->type != b->type)
        return a->type - b->type;
    return a->len != b->len ? a->len - b->len : memcmp(a->data, b->data, a->len);
}

/* Returns the number of changes that it proposed. */
static size_t mirror(struct core *core, const struct concert *c, size_t peer, const struct bar_list *list)
{
    char address[ADDR_TEXT_MAX];
    struct command command = {.type = CMD_PEER_BARRED, .time_ms = core_cluster_now(core)};
    struct cmd_peer_barred *change = &command.u.peer_barred;
    const struct barred_record *bar;
    size_t changes = 0;
    change->bar.group_id = c->group_id;
    snprintf(change->bar.by, sizeof(change->bar.by), BARRED_BY_PEER "%016" PRIx64 " %.39s",
             c->voices[peer].sender, addr_format(&c->config.peers[peer].addresses[0], address));
    change->lifts = true;
    for (size_t at = 0; changes < CHANGES_MAX && (bar = next_bar(core, c->group_id, &at)) != NULL;) {
        const struct coop_bar key = {.identity = bar->identity};
        if (strcmp(bar->by, change->bar.by) != 0 ||
            bsearch(&key, list->bars, list->count, sizeof(key), compare) != NULL)
            continue;
        change->bar.identity = bar->identity;
        sync_propose(core, &command);
        changes++;
    }
    change->lifts = false;
    for (size_t i = 0; changes < CHANGES_MAX && i < list->count; i++) {
        if (ks_is_barred(core_state(core), c->group_id, &list->bars[i].identity))
            continue;
        changes++;
        if (core_state(core)->barred.count >= BARRED_MAX) {
            limited_event(core, KS_ANNOUNCEMENT_REFUSED, address, "the table of barred members is full");
            break;
        }
        change->bar.identity = list->bars[i].identity;
        change->addr = list->bars[i].addr;
        change->proof_mark = list->bars[i].proof_mark;
        sync_propose(core, &command);
    }
    return changes;
}

err_t bars_receive(struct core *core, struct concert *c, size_t peer, const struct announcement *a)
{
    struct voice *voice = &c->voices[peer];
    if (a->bars == voice->bars_applied)
        return E_OK;
    voice->bars_applied = 0;
    if ((a->sections & 1u << COOP_BARRED) == 0 && a->bars != COOP_BARS_EMPTY)
        return E_OK;
    struct bar_list *list = calloc(1, sizeof(*list));
    if (list == NULL)
        return E_NO_MEMORY;
    struct reader r = reader_over(a->barred);
    while (r.err == E_OK && reader_left(&r) != 0 && list->count < BARRED_MAX)
        coop_bar_decode(&r, &list->bars[list->count++]);
    err_t err = reader_end(&r);
    qsort(list->bars, list->count, sizeof(list->bars[0]), compare);
    if (err == E_OK && mirror(core, c, peer, list) == 0)
        voice->bars_applied = a->bars;
    free(list);
    return err;
}
