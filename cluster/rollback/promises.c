#include "cluster/rollback/promises.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/rollback/rollback.h"
#include "storage/crc32c.h"
#include "storage/record_part.h"

static const char promises_file[] = "promises";
static const uint8_t magic[8] = {'Q', 'R', 'T', 'P', 'R', 'O', 'M', '1'};
enum {
    ROW_LEN = NODE_ID_LEN + PROMISE_LEN + 1,
    FILE_LEN_MAX = 8 + 1 + PROMISES_MAX * ROW_LEN + 4,
    SAVE_INTERVAL_MS = 60000,
};

/* A damaged file counts as empty. No peer then appears rolled back, and other servers keep records too. */
static void decode(struct promises *promises, struct bytes file)
{
    struct reader r = crc32c_reader(file, BYTES_OF(magic));
    uint8_t count = read_u8(&r);
    reader_require(&r, count <= PROMISES_MAX);
    for (uint8_t i = 0; i < count && r.err == E_OK; i++) {
        read_into(&r, promises->list[i].id, NODE_ID_LEN);
        promise_decode(&r, &promises->list[i].promise);
        promises->list[i].rolled_back = bool_decode(&r);
    }
    promises->count = reader_end(&r) == E_OK ? count : 0;
}

void promises_open(struct cluster *c)
{
    uint8_t buf[FILE_LEN_MAX];
    if (disk_exists(c->data_dir, ROLLED_BACK_FILE)) {
        conditions_set(c, CONDITION_BIT(ROLLED_BACK), true);
        raft_node_silence(c->raft, true);
    }
    struct reader r = disk_read_small(c->data_dir, promises_file, buf, sizeof(buf));
    decode(&c->rollback->promises, read_rest(&r));
}

void promises_start(struct cluster *c)
{
    first_word_begin(&c->rollback->promises.first_heartbeats, node_mono_ms(c), FIRST_WORD_MS);
}

static void on_saved(struct cluster *c, err_t err)
{
    c->rollback->promises.changed |= err != E_OK;
}

void promises_save(struct cluster *c)
{
    struct promises *promises = &c->rollback->promises;
    uint8_t buf[FILE_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(magic));
    write_u8(&w, (uint8_t)promises->count);
    for (size_t i = 0; i < promises->count; i++) {
        write_bytes(&w, BYTES_OF(promises->list[i].id));
        promise_encode(&w, &promises->list[i].promise);
        bool_encode(&w, promises->list[i].rolled_back);
    }
    write_u32(&w, crc32c(0, writer_bytes(&w)));
    promises->changed = false;
    cluster_save(c, promises_file, writer_bytes(&w), on_saved);
}

void promises_tick(struct cluster *c, uint64_t now_ms)
{
    struct promises *promises = &c->rollback->promises;
    if (!promises->changed || now_ms - promises->saved_ms < SAVE_INTERVAL_MS)
        return;
    promises->saved_ms = now_ms;
    promises_save(c);
}

/* Returns promises->count if the peer is unknown. */
static size_t index_of(const struct promises *promises, const uint8_t id[NODE_ID_LEN])
{
    size_t at = 0;
    while (at < promises->count && memcmp(promises->list[at].id, id, NODE_ID_LEN) != 0)
        at++;
    return at;
}

struct peer_promise promises_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    const struct promises *promises = &c->rollback->promises;
    size_t at = index_of(promises, id);
    return at < promises->count ? promises->list[at] : (struct peer_promise){0};
}

void promises_record(struct cluster *c, const uint8_t id[NODE_ID_LEN], const struct promise *promise)
{
    struct promises *promises = &c->rollback->promises;
    struct peer_promise row = {0};
    if (promise->term == 0)
        return;
    size_t at = index_of(promises, id);
    if (at < promises->count)
        row = promises->list[at];
    else if (promises->count == PROMISES_MAX)
        at = 0; /* Forget the peer that has been silent longest. */
    else
        promises->count++;
    memcpy(row.id, id, NODE_ID_LEN);
    promises->changed |= promise_add(&row.promise, promise);
    memmove(&promises->list[at], &promises->list[at + 1], (promises->count - 1 - at) * sizeof(row));
    promises->list[promises->count - 1] = row;
}

/* A server that has just started abstains until its peers have had time to report a forgotten vote. */
void promises_update_vote(struct cluster *c)
{
    size_t unheard = 0;
    for (size_t i = 0; i < c->peers.count; i++)
        unheard += c->peers.list[i].heard_ms == 0;
    bool waiting = first_word_is_awaited(&c->rollback->promises.first_heartbeats, node_mono_ms(c), unheard);
    raft_node_abstain(c->raft, waiting || own_address_is_suspect(c));
}

/* Without the file, a restarted server would take part again until a peer reports the rollback. */
static void on_rollback_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        fatal_stop(c, err, "cannot record the disk rollback");
}

void promises_retire(struct cluster *c)
{
    raft_node_silence(c->raft, true);
    cluster_save(c, ROLLED_BACK_FILE, bytes_of_text("this id is silent for good"), on_rollback_saved);
    conditions_set(c, CONDITION_BIT(ROLLED_BACK), true);
    pending_cancel_all(c);
    peers_request_heartbeat(c);
}

static void check_own_disk(struct cluster *c, const struct peer *peer, const struct promise *ours)
{
    struct promise disk;
    char id[2 * SHOWN_LEN + 1];
    if (CLUSTER_IS(c, ROLLED_BACK) || node_has_failed(c) || ours->term == 0)
        return;
    raft_node_kept(c->raft, &disk);
    if (promise_is_kept(ours, &disk))
        return;
    event(KS_FORGOT, (unsigned long long)disk.entry_index, (unsigned long long)disk.term,
          hex_text(id, peer->id, SHOWN_LEN), (unsigned long long)ours->entry_index,
          (unsigned long long)ours->term);
    promises_retire(c);
}

void promises_on_heartbeat(struct cluster *c, const struct peer *peer, const struct promise *theirs,
                           const struct promise *ours)
{
    struct promises *promises = &c->rollback->promises;
    promises_record(c, peer->id, theirs);
    size_t at = index_of(promises, peer->id);
    if (at < promises->count) {
        promises->changed |= promises->list[at].rolled_back != peer->rolled_back;
        promises->list[at].rolled_back = peer->rolled_back;
    }
    check_own_disk(c, peer, ours);
    promises_update_vote(c);
}
