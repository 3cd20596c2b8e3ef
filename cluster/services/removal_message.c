#include "cluster/services/removal_message.h"

#include <string.h>

#include "base/ignore.h"
#include "cluster/node/node.h"

enum { MESSAGE_VERSION = 1, MESSAGE_LEN = 2 + 8 + 8 + NODE_ID_LEN };

/* The values are part of the message format. */
enum removal_verdict {
    VERDICT_REQUESTED,
    VERDICT_HAS_ROLE,
    VERDICT_NO_QUORUM,
    VERDICT_LAST_SERVER,
    VERDICT_COUNT
};
static const err_t verdict_errors[VERDICT_COUNT] = {
    [VERDICT_HAS_ROLE] = E_STATE, [VERDICT_NO_QUORUM] = E_NO_QUORUM, [VERDICT_LAST_SERVER] = E_MISSING};

static err_t send_message(struct cluster *c, const uint8_t to[NODE_ID_LEN], enum removal_verdict verdict,
                          uint64_t number, const uint8_t id[NODE_ID_LEN])
{
    uint8_t buf[MESSAGE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u8(&w, MESSAGE_VERSION);
    write_u8(&w, (uint8_t)verdict);
    write_u64(&w, raft_node_term(c->raft));
    write_u64(&w, number);
    write_bytes(&w, (struct bytes){id, NODE_ID_LEN});
    return raft_transport_send(c->transport, to, MSG_REMOVAL, writer_bytes(&w));
}

err_t removal_message_request(struct cluster *c, const struct peer *leader,
                              const struct removal_request *request)
{
    return send_message(c, leader->id, VERDICT_REQUESTED, request->number, request->id);
}

static void on_refusal(struct cluster *c, uint64_t number, err_t err)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->pending.removals[i];
        if (request->in_use && !request->forwarded && request->number == number)
            pending_finish_removal(request, err);
    }
}

void removal_message_refuse(struct cluster *c, const struct removal *removal, err_t err)
{
    if (node_is_self(c, removal->requester)) {
        on_refusal(c, removal->number, err);
        return;
    }
    for (enum removal_verdict verdict = VERDICT_HAS_ROLE; verdict < VERDICT_COUNT; verdict++)
        if (verdict_errors[verdict] == err) /* Without this message, the request times out. */
            IGNORE(send_message(c, removal->requester, verdict, removal->number, removal->id));
}

bool removal_message_receive(struct cluster *c, const struct peer *from, struct bytes body,
                             struct removal *out)
{
    struct reader r = reader_over(body);
    reader_require(&r, read_u8(&r) == MESSAGE_VERSION);
    uint8_t verdict = read_u8(&r);
    uint64_t term = read_u64(&r);
    uint64_t number = read_u64(&r);
    struct bytes id = read_bytes(&r, NODE_ID_LEN);
    if (reader_end(&r) != E_OK || verdict >= VERDICT_COUNT || term != raft_node_term(c->raft))
        return false;
    if (verdict != VERDICT_REQUESTED && from->raft_id == raft_node_leader(c->raft))
        on_refusal(c, number, verdict_errors[verdict]);
    *out = (struct removal){.source = REMOVAL_BY_REQUEST, .number = number};
    memcpy(out->id, id.data, NODE_ID_LEN);
    memcpy(out->requester, from->id, NODE_ID_LEN);
    return verdict == VERDICT_REQUESTED && node_is_leader(c) && ks_state_node(&c->state, from->id) != NULL;
}
