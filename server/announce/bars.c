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

/* The newest bars and removals that apply to a group, as a min-heap. Mirrored bars are not announced. */
struct selection {
    size_t count;
    bool partial;
    const struct ks_barred *rows[COOP_BARS_MAX];
};

/* The order is total, so that every server of the cluster selects the same rows. */
static bool is_older(const struct ks_barred *a, const struct ks_barred *b)
{
    if (a->since_ms != b->since_ms)
        return a->since_ms < b->since_ms;
    return a->key_len != b->key_len ? a->key_len < b->key_len : memcmp(a->data, b->data, a->key_len) < 0;
}

static void select_row(struct selection *s, const struct ks_barred *row)
{
    size_t at = 0;
    if (s->count < COOP_BARS_MAX) {
        for (at = s->count++; at > 0 && is_older(row, s->rows[(at - 1) / 2]); at = (at - 1) / 2)
            s->rows[at] = s->rows[(at - 1) / 2];
        s->rows[at] = row;
        return;
    }
    s->partial = true;
    if (is_older(row, s->rows[0]))
        return;
    for (size_t child; (child = 2 * at + 1) < s->count; at = child) {
        child += child + 1 < s->count && is_older(s->rows[child + 1], s->rows[child]);
        if (is_older(row, s->rows[child]))
            break;
        s->rows[at] = s->rows[child];
    }
    s->rows[at] = row;
}

static void select_bars(const struct ks_state *state, uint32_t group_id, struct selection *out)
{
    const struct ks_barred *row;
    struct barred_record bar;
    out->count = 0;
    out->partial = false;
    for (size_t at = 0; (row = map_next(&state->barred, &at)) != NULL;) {
        if ((row->group_id != group_id && row->group_id != BAR_ALL_GROUPS) ||
            (out->partial && is_older(row, out->rows[0])))
            continue;
        bar_table_decode(row, &bar);
        if (!bars_is_mirrored(&bar) && barred_record_applies(&bar, group_id))
            select_row(out, row);
    }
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
    const struct ks_state *state = core_state(core);
    struct selection selection;
    struct barred_record bar;
    if (c->bars != 0 && c->bars_sum == state->bars.sum)
        return;
    select_bars(state, c->group_id, &selection);
    const struct ks_group *group = ks_state_group(state, c->group_id);
    if (selection.partial && !c->bars_partial && group != NULL)
        event(KS_BARS_PARTIAL, group->record.config.name, (unsigned)COOP_BARS_MAX);
    c->bars_sum = state->bars.sum;
    c->bars_partial = selection.partial;
    c->bars = COOP_BARS_EMPTY + selection.partial;
    for (size_t i = 0; i < selection.count; i++) {
        bar_table_decode(selection.rows[i], &bar);
        c->bars += hash_of(&bar);
    }
    /* A local change may have lifted a bar that a peer still has, so its list is compared again. */
    for (size_t i = 0; i < c->config.peer_count; i++)
        if (c->voices[i].bars_applied != COOP_BARS_EMPTY)
            c->voices[i].bars_applied = 0;
}

void bars_add(const struct core *core, const struct concert *c, struct announcement *a, struct writer *w)
{
    struct selection selection;
    struct barred_record bar;
    size_t start = w->len;
    select_bars(core_state(core), c->group_id, &selection);
    for (size_t i = 0; i < selection.count; i++) {
        bar_table_decode(selection.rows[i], &bar);
        encode(w, &bar);
    }
    a->barred = (struct bytes){w->buf + start, w->len - start};
    a->sections |= 1u << COOP_BARRED;
}

struct bar_list {
    size_t count;
    bool partial; /* A bar that is missing has not necessarily been lifted. */
    struct coop_bar bars[COOP_BARS_MAX];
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
    struct barred_record bar;
    size_t changes = 0;
    change->bar.group_id = c->group_id;
    snprintf(change->bar.by, sizeof(change->bar.by), BARRED_BY_PEER "%016" PRIx64 " %.39s",
             c->voices[peer].sender, addr_format(&c->config.peers[peer].addresses[0], address));
    change->lifts = true;
    for (size_t at = 0; !list->partial && changes < CHANGES_MAX &&
                        bar_table_next(core_state(core), c->group_id, &at, &bar);) {
        const struct coop_bar key = {.identity = bar.identity};
        if (strcmp(bar.by, change->bar.by) != 0 ||
            bsearch(&key, list->bars, list->count, sizeof(key), compare) != NULL)
            continue;
        change->bar.identity = bar.identity;
        sync_propose(core, &command);
        changes++;
    }
    change->lifts = false;
    for (size_t i = 0; changes < CHANGES_MAX && i < list->count; i++) {
        if (bars_has_identity(core_state(core), c->group_id, &list->bars[i].identity))
            continue;
        changes++;
        if (!bars_accept_unknown(core_state(core))) {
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
    list->partial = (a->sync_flags & COOP_BARS_PARTIAL) != 0;
    struct reader r = reader_over(a->barred);
    while (r.err == E_OK && reader_left(&r) != 0 && list->count < COOP_BARS_MAX)
        coop_bar_decode(&r, &list->bars[list->count++]);
    err_t err = reader_end(&r);
    qsort(list->bars, list->count, sizeof(list->bars[0]), compare);
    if (err == E_OK && mirror(core, c, peer, list) == 0)
        voice->bars_applied = a->bars;
    free(list);
    return err;
}
