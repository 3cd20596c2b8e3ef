#include "cluster/replication/forwarding.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/replication/batch.h"
#include "cluster/replication/replication.h"

enum { MESSAGE_LEN_MAX = sizeof(uint64_t) + BATCH_COMMAND_MAX - BATCH_ORIGIN_LEN };
static const struct apply_result unknown_outcome = {.err = E_NO_QUORUM};

static uint64_t last_applied_request(const struct cluster *c)
{
    const struct node_record *row = node_own_row(c);
    return row != NULL ? row->request : 0;
}

/* After a restart, numbering starts at the cluster time multiplied by 2^20. To reach that number, the
 * previous process would have had to forward a million commands per millisecond. */
static uint64_t next_request(const struct cluster *c)
{
    uint64_t last = c->pending.forwards.last_request;
    if (last == 0)
        last = cluster_now_ms(c) << 20;
    return MAX(last, last_applied_request(c)) + 1;
}

static bool send_to_leader(struct cluster *c, const struct forward *forward)
{
    const struct peer *leader = peers_leader(c);
    struct bytes message = {forward->message, forward->len};
    return leader != NULL && leader->connected &&
           raft_transport_send(c->transport, leader->id, MSG_FORWARD, message) == E_OK;
}

void forwarding_retransmit(struct cluster *c, struct forward *forward, uint64_t now_ms)
{
    send_to_leader(c, forward);
    forward->sent_ms = now_ms;
}

void forwarding_on_new_leader(struct cluster *c)
{
    if (c->pending.forwards.count > 0)
        pending_forward(c, 0)->sent_ms = 0;
}

err_t forwarding_submit(struct cluster *c, const struct command *command, cluster_done_fn done, void *context)
{
    struct forwards *queue = &c->pending.forwards;
    err_t err = node_check_level(c, command);
    if (err != E_OK)
        return err;
    if (queue->count == FORWARD_MAX)
        return E_FULL;

    uint64_t request = next_request(c);
    struct writer w = writer_over(c->replication->scratch, MESSAGE_LEN_MAX);
    write_u64(&w, request);
    err = command_encode(&w, command, c->state.level);
    if (err != E_OK)
        return err == E_FULL ? E_LIMIT : err;
    uint8_t *message = malloc(w.len);
    if (message == NULL)
        return E_NO_MEMORY;
    memcpy(message, c->replication->scratch, w.len);

    uint64_t now_ms = node_mono_ms(c);
    struct forward *forward = pending_forward(c, queue->count++);
    *forward = (struct forward){request, message, w.len, .done = done, .context = context};
    forward->deadline_ms = now_ms + FORWARD_LIMIT_MS;
    queue->last_request = request;
    forward->sent_ms = send_to_leader(c, forward) ? now_ms : 0;
    return E_OK;
}

void forwarding_on_applied(struct cluster *c, uint64_t request, const struct apply_result *result)
{
    while (c->pending.forwards.count > 0 && pending_forward(c, 0)->request <= request)
        pending_finish_forward(c, pending_forward(c, 0)->request == request ? result : &unknown_outcome);
}

void forwarding_expire(struct cluster *c, uint64_t now_ms)
{
    while (c->pending.forwards.count > 0) {
        const struct forward *oldest = pending_forward(c, 0);
        if (now_ms < oldest->deadline_ms && oldest->request > last_applied_request(c))
            break;
        pending_finish_forward(c, &unknown_outcome);
    }
}
