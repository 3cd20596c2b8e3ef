#include "cluster/services/removal_message.h"

#include "cluster/node/node.h"

enum { MESSAGE_VERSION = 1, MESSAGE_LEN = 2 + 8 + 8 + NODE_ID_LEN };

/* A message's verdict is an index into this table, so the order is part of the wire format. */
static const err_t verdicts[] = {E_OK, E_STATE, E_NO_QUORUM, E_MISSING};

static void on_refusal(struct cluster *c, uint64_t number, err_t err)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->pending.removals[i];
        if (request->in_use && !request->forwarded && request->number == number)
            pending_finish_removal(request, err);
    }
}

err_t removal_message_send(struct cluster *c, const uint8_t to[NODE_ID_LEN], uint64_t number,
                           const uint8_t id[NODE_ID_LEN], err_t refusal)
{
    uint8_t buf[MESSAGE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    size_t verdict = 0;
    if (node_is_self(c, to)) {
        on_refusal(c, number, refusal);
        return E_OK;
    }
    while (verdict < ARRAY_LEN(verdicts) && verdicts[verdict] != refusal)
        verdict++;
    write_u8(&w, MESSAGE_VERSION);
    write_u8(&w, (uint8_t)verdict);
    write_u64(&w, raft_node_term(c->raft));
    write_u64(&w, number);
    write_bytes(&w, (struct bytes){id, NODE_ID_LEN});
    return verdict < ARRAY_LEN(verdicts)
               ? raft_transport_send(c->transport, to, MSG_REMOVAL, writer_bytes(&w))
               : E_RANGE;
}

bool removal_message_receive(struct cluster *c, const struct peer *from, struct bytes body, uint64_t *number,
                             uint8_t id[NODE_ID_LEN])
{
    struct reader r = reader_over(body);
    reader_require(&r, read_u8(&r) == MESSAGE_VERSION);
    uint8_t verdict = read_u8(&r);
    reader_require(&r, read_u64(&r) == raft_node_term(c->raft));
    *number = read_u64(&r);
    read_into(&r, id, NODE_ID_LEN);
    if (reader_end(&r) != E_OK || verdict >= ARRAY_LEN(verdicts))
        return false;
    if (verdicts[verdict] != E_OK && from->raft_id == raft_node_leader(c->raft))
        on_refusal(c, *number, verdicts[verdict]);
    return verdicts[verdict] == E_OK && node_is_leader(c) && ks_state_node(&c->state, from->id) != NULL;
}
