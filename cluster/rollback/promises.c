/* cluster_memory.c - nobody forgets what he promised: a term, a vote, an entry that he acknowledged. A disk that is put back forgets all three,
 * and Raft's rules break. So each server tells its word with its signs of life, and what it remembers of the receiver's. Who hears of a promise that his
 * disk does not know is silent from then on, for good under this id: to Raft he has crashed. docs/design/decisions/0023. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"
#include "storage/crc32c.h"
#include "storage/record_part.h"

static const char promises_name[] = "promises", back_name[] = "went-back";
static const uint8_t magic[8] = {'Q', 'R', 'T', 'P', 'R', 'O', 'M', '1'};
enum {
    ROW_LEN = NODE_ID_LEN + PROMISE_LEN + 1,
    FILE_LEN_MAX = 8 + 1 + MEMORY_MAX * ROW_LEN + 4,
    SHOWN_LEN = 8,
};

/* ---- on disk: best effort, the others remember too ---- */

static err_t read_promises(struct memory *m, struct bytes file)
{
    struct reader r = reader_over(bytes_slice(file, 0, file.len - 4));
    struct reader tail = reader_over(bytes_slice(file, file.len - 4, 4));
    reader_require(&r, bytes_equal(read_bytes(&r, sizeof(magic)), BYTES_OF(magic)));
    reader_require(&r, read_u32(&tail) == crc32c(0, bytes_slice(file, 0, file.len - 4)));
    uint8_t count = read_u8(&r);
    reader_require(&r, count <= MEMORY_MAX);
    for (uint8_t i = 0; i < count && r.err == E_OK; i++) {
        read_into(&r, m->list[i].id, NODE_ID_LEN);
        promise_decode(&r, &m->list[i].promise);
        m->list[i].went_back = bool_decode(&r);
    }
    m->count = reader_end(&r) == E_OK ? count : 0;
    return r.err;
}

void cluster_memory_open(struct cluster *c)
{
    char path[DISK_PATH_MAX];
    uint8_t *data = NULL;
    size_t len = 0;
    cluster_home_open(c);
    cluster_conditions_set(c, CONDITION_BIT(ROLLED_BACK),
                           disk_path(path, c->data_dir, back_name) != E_OK || access(path, F_OK) == 0);
    if (CLUSTER_IS(c, ROLLED_BACK))
        raft_node_silence(c->node, true);
    err_t err = disk_path(path, c->data_dir, promises_name);
    if (err == E_OK)
        err = disk_read(path, FILE_LEN_MAX, &data, &len);
    if (err == E_OK && len > 4)
        err = read_promises(&c->memory, (struct bytes){data, len});
    if (err != E_OK)
        c->memory.count = 0; /* it knows of no promise, and accuses nobody */
    free(data);
}

static void on_promises_saved(struct cluster *c, err_t err)
{
    c->memory.changed |= err != E_OK;
}

static void write_promises(struct cluster *c)
{
    uint8_t buf[FILE_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(magic));
    write_u8(&w, (uint8_t)c->memory.count);
    for (size_t i = 0; i < c->memory.count; i++) {
        write_bytes(&w, BYTES_OF(c->memory.list[i].id));
        promise_encode(&w, &c->memory.list[i].promise);
        bool_encode(&w, c->memory.list[i].went_back);
    }
    write_u32(&w, crc32c(0, writer_bytes(&w)));
    c->memory.changed = false;
    cluster_save(c, promises_name, writer_bytes(&w), on_promises_saved);
}

void cluster_memory_tick(struct cluster *c, uint64_t now_ms)
{
    if (!c->memory.changed || now_ms - c->memory.written_ms < MEMORY_WRITE_MS)
        return;
    c->memory.written_ms = now_ms;
    write_promises(c);
}

void cluster_memory_stop(struct cluster *c)
{
    if (c->memory.changed && !c->dead)
        write_promises(c);
}

/* ---- of others ---- */

void cluster_memory_note(struct cluster *c, const uint8_t id[NODE_ID_LEN], const struct promise *promise)
{
    struct memory *m = &c->memory;
    struct remembered row = {0};
    size_t at = 0;
    if (promise->term == 0)
        return;
    while (at < m->count && memcmp(m->list[at].id, id, NODE_ID_LEN) != 0)
        at++;
    if (at < m->count)
        row = m->list[at];
    else if (m->count == MEMORY_MAX)
        at = 0; /* who was silent for longest is forgotten */
    else
        m->count++;
    memcpy(row.id, id, NODE_ID_LEN);
    m->changed |= promise_add(&row.promise, promise);
    memmove(&m->list[at], &m->list[at + 1], (m->count - 1 - at) * sizeof(row));
    m->list[m->count - 1] = row;
}

void cluster_memory_note_back(struct cluster *c, const uint8_t id[NODE_ID_LEN], bool went_back)
{
    for (size_t i = 0; i < c->memory.count; i++) {
        struct remembered *row = &c->memory.list[i];
        if (memcmp(row->id, id, NODE_ID_LEN) != 0)
            continue;
        c->memory.changed |= went_back != row->went_back;
        row->went_back = went_back;
    }
}

bool cluster_memory_is_back(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->memory.count; i++)
        if (memcmp(c->memory.list[i].id, id, NODE_ID_LEN) == 0)
            return c->memory.list[i].went_back;
    return false;
}

void cluster_memory_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN], struct promise *out)
{
    *out = (struct promise){0};
    for (size_t i = 0; i < c->memory.count; i++)
        if (memcmp(c->memory.list[i].id, id, NODE_ID_LEN) == 0)
            *out = c->memory.list[i].promise;
}

/* ---- of this server ---- */

void cluster_memory_begin(struct cluster *c)
{
    first_word_begin(&c->memory.word, cluster_mono_ms(c), FIRST_WORD_MS);
}

void cluster_memory_judge(struct cluster *c)
{
    size_t silent = 0;
    for (size_t i = 0; i < c->peers.count; i++)
        silent += c->peers.list[i].heard_ms == 0;
    bool early = first_word_is_awaited(&c->memory.word, cluster_mono_ms(c), silent);
    raft_node_abstain(c->node, early || cluster_has_moved(c));
}

/* Without the file, a restarted server would take part again until a peer reports the rollback. */
static void on_rollback_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        cluster_fatal(c, err, "cannot record the disk rollback");
}

void cluster_memory_compare(struct cluster *c, const struct peer *peer, const struct promise *of_us)
{
    struct promise disk;
    char id[2 * SHOWN_LEN + 1];
    if (CLUSTER_IS(c, ROLLED_BACK) || c->dead || of_us->term == 0)
        return;
    raft_node_kept(c->node, &disk);
    if (promise_is_kept(of_us, &disk))
        return;
    raft_node_silence(c->node, true);
    event(KS_FORGOT, (unsigned long long)disk.entry_index, (unsigned long long)disk.term,
          hex_text(id, peer->id, SHOWN_LEN), (unsigned long long)of_us->entry_index,
          (unsigned long long)of_us->term);
    cluster_save(c, back_name, bytes_of_text("this id is silent for good"), on_rollback_saved);
    cluster_conditions_set(c, CONDITION_BIT(ROLLED_BACK), true);
    cluster_drop_proposals(c, E_CANCELED);
    cluster_forward_drop(c, E_CANCELED);
    cluster_lead_drop(c, E_CANCELED);
    cluster_peers_tell(c);
}

/* How many voters of Raft's list say so, this one among them? */
bool cluster_most_rolled_back(const struct cluster *c)
{
    unsigned back = CLUSTER_IS(c, ROLLED_BACK);
    for (size_t i = 0; i < c->peers.count; i++)
        back += c->peers.list[i].went_back;
    return back > raft_node_voters(c->node) / 2;
}

bool cluster_is_suspended(const struct cluster *c)
{
    return CLUSTER_IS(c, ROLLED_BACK) || CLUSTER_IS(c, CLONED);
}

bool cluster_must_rejoin(const struct cluster *c)
{
    return CLUSTER_IS(c, ROLLED_BACK) || CLUSTER_IS(c, REMOVED);
}

/* ---- twins: the one that came later is refused by who hears the first ---- */

void cluster_twin_hear(struct cluster *c, const struct peer *peer, enum transport_reason reason)
{
    char id[2 * SHOWN_LEN + 1], first[ADDR_TEXT_MAX] = "?", own[ADDR_TEXT_MAX];
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    struct addr here = cluster_own_address(c);
    uint64_t now_ms = cluster_mono_ms(c);
    if (reason != REASON_TWIN || c->dead || c->stopping || c->memory.twin_left)
        return;
    if (peer->up)
        return; /* the one that it hears is this process: builds of before take a question that our call crossed for a clone's */
    if (CLUSTER_IS(c, CLONED)) {
        /* Who was ready in this life is the first, or will be again. The other would slip in when the first is started anew. */
        c->memory.twin_left = now_ms - c->memory.twin_ms >= TWIN_SURE_MS && !c->was_ready;
        if (c->memory.twin_left)
            cluster_peers_leave(c);
        return;
    }
    c->memory.twin_ms = now_ms;
    memcpy(c->memory.twin_by, peer->id, NODE_ID_LEN);
    raft_node_silence(c->node, true);
    if (row != NULL)
        addr_format(&row->cluster.addr, first);
    event(KS_TWIN, hex_text(id, c->node_id, SHOWN_LEN), first,
          c->options.name[0] != '\0' && !c->options.name_is_local ? "this host" : addr_format(&here, own));
    cluster_conditions_set(c, CONDITION_BIT(CLONED), true);
}

/* Who refused it takes it: the connection of its own process before was not over yet. */
void cluster_twin_welcome(struct cluster *c, const struct peer *peer)
{
    if (!CLUSTER_IS(c, CLONED) || c->memory.twin_left ||
        memcmp(c->memory.twin_by, peer->id, NODE_ID_LEN) != 0)
        return;
    cluster_conditions_set(c, CONDITION_BIT(CLONED), false);
    raft_node_silence(c->node, CLUSTER_IS(c, ROLLED_BACK));
}
