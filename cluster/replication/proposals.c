#include "cluster/replication/proposals.h"

#include <string.h>

#include "base/array.h"
#include "cluster/replication/batch.h"
#include "cluster/replication/forwarding.h"
#include "cluster/replication/replication.h"

err_t cluster_propose(struct cluster *c, const struct command *command, cluster_done_fn done, void *context)
{
    if (node_is_shutting_down(c) || !cluster_ready(c))
        return E_STATE;
    if (node_is_leader(c))
        return proposals_queue(c, command, done, context);
    return c->transport != NULL ? forwarding_submit(c, command, done, context) : E_NOT_PRIMARY;
}

/* Makes room for one more command, and returns a writer for its origin and encoding. */
static err_t reserve(struct proposals *queue, struct writer *out)
{
    if (queue->count == PROPOSAL_MAX)
        return E_FULL;
    if (ARRAY_RESERVE(&queue->waiting, &queue->waiting_cap, queue->waiting_len + BATCH_LEN_MAX) != E_OK)
        return E_NO_MEMORY;
    *out = writer_over(queue->waiting + queue->waiting_len, BATCH_COMMAND_MAX);
    return E_OK;
}

static void append(struct cluster *c, struct proposal proposal)
{
    c->pending.proposals.waiting_len += proposal.len;
    *pending_proposal(c, c->pending.proposals.count++) = proposal;
}

err_t proposals_queue(struct cluster *c, const struct command *command, cluster_done_fn done, void *context)
{
    struct writer w;
    err_t err = node_check_level(c, command);
    if (err == E_OK)
        err = reserve(&c->pending.proposals, &w);
    if (err != E_OK)
        return err;
    write_u8(&w, BATCH_ORIGIN_LEADER);
    err = command_encode(&w, command, c->state.level);
    if (err != E_OK)
        return err == E_FULL ? E_LIMIT : err;
    append(c, (struct proposal){done, context, .len = (uint32_t)w.len, .is_maintenance = done == NULL});
    return E_OK;
}

err_t proposals_queue_forwarded(struct cluster *c, const uint8_t *origin, uint64_t request,
                                struct bytes command, cluster_done_fn done, void *context)
{
    struct writer w;
    err_t err = reserve(&c->pending.proposals, &w);
    if (err != E_OK)
        return err;
    write_u8(&w, BATCH_ORIGIN_FORWARDED);
    write_bytes(&w, (struct bytes){origin, NODE_ID_LEN});
    write_u64(&w, request);
    write_bytes(&w, command);
    if (writer_end(&w) != E_OK)
        return E_LIMIT;
    append(c, (struct proposal){done, context, .len = (uint32_t)w.len});
    return E_OK;
}

/* Returns an entry with as many waiting commands as fit, and gives their number and total length. */
static struct bytes encode_entry(struct cluster *c, size_t *count, size_t *len)
{
    const struct proposals *queue = &c->pending.proposals;
    *len = 0;
    for (*count = 0; queue->submitted + *count < queue->count && *count < BATCH_MAX; (*count)++) {
        size_t next_len = pending_proposal(c, queue->submitted + *count)->len;
        if (BATCH_HEADER_LEN + *len + next_len > BATCH_LEN_MAX)
            break;
        *len += next_len;
    }
    struct writer w = writer_over(c->replication->scratch, BATCH_LEN_MAX);
    write_u8(&w, BATCH_VERSION);
    write_u8(&w, 0);
    write_u16(&w, (uint16_t)*count);
    write_u32(&w, (uint32_t)*len);
    write_bytes(&w, (struct bytes){queue->waiting, *len});
    write_zeros(&w, (BATCH_ALIGN - w.len % BATCH_ALIGN) % BATCH_ALIGN);
    return writer_bytes(&w);
}

static err_t submit_entry(struct cluster *c)
{
    struct proposals *queue = &c->pending.proposals;
    struct raft_node_update update;
    size_t count, len;
    struct bytes entry = encode_entry(c, &count, &len);
    err_t err = raft_node_submit(c->raft, node_mono_ms(c), ENTRY_COMMAND, entry, &update);
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < count; i++) {
        struct proposal *proposal = pending_proposal(c, queue->submitted++);
        proposal->index = update.first_index;
        proposal->term = update.term;
    }
    queue->waiting_len -= len;
    memmove(queue->waiting, queue->waiting + len, queue->waiting_len);
    raft_update_process(c, &update);
    return E_OK;
}

/* While the disk lags (E_LIMIT) or leadership is being transferred (E_AGAIN), the commands keep waiting. */
void proposals_flush(struct cluster *c)
{
    err_t err = E_OK;
    while (err == E_OK && !node_has_failed(c) && c->pending.proposals.submitted < c->pending.proposals.count)
        err = submit_entry(c);
    if (err == E_NOT_PRIMARY)
        pending_fail_proposals(c, E_NO_QUORUM);
    else if (err != E_OK && err != E_LIMIT && err != E_AGAIN)
        fatal_stop(c, err, "Raft rejected a log entry");
}
