#include "cluster/join/bootstrap.h"

#include <string.h>

#include "proto/crypto/prf.h"

static const uint8_t no_id[NODE_ID_LEN];

static bool same_id(const uint8_t a[NODE_ID_LEN], const uint8_t b[NODE_ID_LEN])
{
    return memcmp(a, b, NODE_ID_LEN) == 0;
}

static bool same_list(const struct bootstrap *b, const struct bootstrap_message *message)
{
    return memcmp(b->list_digest, message->list_digest, BOOTSTRAP_DIGEST_LEN) == 0;
}

static struct bootstrap_message own_message(const struct bootstrap *b, enum bootstrap_kind kind,
                                            const uint8_t nonce[BOOTSTRAP_NONCE_LEN],
                                            const uint8_t subject[NODE_ID_LEN])
{
    struct bootstrap_message message = {.kind = kind, .index = (uint8_t)b->list.self};
    memcpy(message.nonce, nonce, BOOTSTRAP_NONCE_LEN);
    memcpy(message.list_digest, b->list_digest, BOOTSTRAP_DIGEST_LEN);
    memcpy(message.sender, b->id, NODE_ID_LEN);
    memcpy(message.subject, subject, NODE_ID_LEN);
    return message;
}

err_t bootstrap_init(struct bootstrap *b)
{
    char texts[BOOTSTRAP_PEER_MAX][HOST_PORT_TEXT_MAX];
    struct bytes parts[BOOTSTRAP_PEER_MAX];
    if (b->list.count < BOOTSTRAP_PEER_MIN || b->list.count > BOOTSTRAP_PEER_MAX)
        return E_RANGE;
    for (size_t i = 0; i < b->list.count; i++) {
        parts[i] = bytes_of_text(host_port_format(&b->list.peers[i], texts[i]));
        parts[i].len++; /* The NUL separates the entries. */
    }
    return hash_parts(HASH_SHA256, parts, b->list.count, b->list_digest);
}

void bootstrap_close(struct bootstrap *b)
{
    secret_close(&b->secret);
}

bool bootstrap_has_pledged(const struct bootstrap *b)
{
    return !same_id(b->pledge, no_id);
}

/* ---- querying ---- */

err_t bootstrap_round_begin(struct bootstrap *b, const struct rng *rng)
{
    for (size_t i = 0; i < b->list.count; i++)
        b->peers[i].status = PEER_UNREACHABLE;
    b->peers[b->list.self].status = PEER_PLEDGED;
    memcpy(b->peers[b->list.self].reply.sender, b->id, NODE_ID_LEN);
    return rng_fill(rng, b->nonce, sizeof(b->nonce));
}

err_t bootstrap_query(const struct bootstrap *b, size_t peer, uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    /* Naming the node keeps a delayed or replayed query from binding a later data directory. */
    const uint8_t *subject = b->asks_for_pledges ? b->peers[peer].reply.sender : no_id;
    struct bootstrap_message query = own_message(b, BOOTSTRAP_QUERY, b->nonce, subject);
    return bootstrap_message_encode(&query, &b->secret, out);
}

static bool is_duplicate(const struct bootstrap *b, size_t peer, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < b->list.count; i++) {
        if (i != peer && b->peers[i].status <= PEER_EMPTY && same_id(b->peers[i].reply.sender, id))
            return true;
    }
    return false;
}

static enum bootstrap_status classify(const struct bootstrap *b, size_t peer,
                                      const struct bootstrap_message *reply)
{
    if (reply->kind == BOOTSTRAP_MEMBER)
        return bootstrap_has_pledged(b) && same_id(reply->subject, b->id) ? PEER_ADMITS : PEER_MEMBER;
    if (!same_list(b, reply))
        return PEER_OTHER_LIST;
    if (reply->index != peer || is_duplicate(b, peer, reply->sender))
        return PEER_WRONG_SERVER;
    if (b->list.self == BOOTSTRAP_INITIATOR && !same_id(reply->subject, no_id))
        return same_id(reply->subject, b->id) ? PEER_PLEDGED : PEER_STALE_PLEDGE;
    if (peer == BOOTSTRAP_INITIATOR && bootstrap_has_pledged(b) && !same_id(reply->sender, b->pledge))
        return PEER_STALE_PLEDGE;
    return PEER_EMPTY;
}

void bootstrap_receive(struct bootstrap *b, size_t peer, struct bytes encoded)
{
    struct bootstrap_message reply;
    struct bootstrap_peer *p = &b->peers[peer];
    err_t err = bootstrap_message_decode(&reply, &b->secret, encoded);
    if (err == E_AUTH) {
        /* Members need not keep the secret. Either status only makes this server wait. */
        p->status = reply.kind == BOOTSTRAP_MEMBER ? PEER_MEMBER : PEER_OTHER_SECRET;
    } else if (err != E_OK || reply.kind == BOOTSTRAP_QUERY ||
               memcmp(reply.nonce, b->nonce, sizeof(b->nonce)) != 0) {
        p->status = PEER_BAD_REPLY;
    } else {
        p->status = classify(b, peer, &reply);
        p->reply = reply;
    }
}

void bootstrap_unresolved(struct bootstrap *b, size_t peer)
{
    b->peers[peer].status = PEER_UNRESOLVED;
}

enum bootstrap_action bootstrap_round_end(struct bootstrap *b, size_t *peer)
{
    bool initiates = b->list.self == BOOTSTRAP_INITIATOR, asked = b->asks_for_pledges;
    if (initiates && bootstrap_has_pledged(b)) /* The list changed after this server pledged (B3). */
        b->peers[b->list.self].status = PEER_STALE_PLEDGE;
    *peer = 0;
    for (size_t i = 1; i < b->list.count; i++) {
        if (b->peers[i].status > b->peers[*peer].status)
            *peer = i;
    }
    enum bootstrap_status highest = b->peers[*peer].status;
    /* Pledges cannot be withdrawn, so none is requested until the bootstrap can be expected to finish. */
    b->asks_for_pledges = initiates && highest == PEER_EMPTY;
    if (highest == PEER_ADMITS)
        return BOOTSTRAP_JOIN;
    if (initiates && highest == PEER_PLEDGED)
        return BOOTSTRAP_CREATE;
    return b->asks_for_pledges && !asked ? BOOTSTRAP_REPEAT : BOOTSTRAP_WAIT;
}

/* ---- replying ---- */

static err_t reply_unauthenticated(enum bootstrap_kind kind, uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    return bootstrap_message_encode(&(struct bootstrap_message){.kind = kind}, NULL, out);
}

static err_t decode_query(struct bootstrap_message *out, const struct secret *secret, struct bytes encoded)
{
    err_t err = bootstrap_message_decode(out, secret, encoded);
    return err == E_OK && out->kind != BOOTSTRAP_QUERY ? E_RANGE : err;
}

static bool should_pledge(const struct bootstrap *b, const struct bootstrap_message *query)
{
    return !bootstrap_has_pledged(b) && same_list(b, query) && same_id(query->subject, b->id) &&
           query->index == BOOTSTRAP_INITIATOR && b->list.self != BOOTSTRAP_INITIATOR;
}

err_t bootstrap_reply(struct bootstrap *b, struct bytes encoded, uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    struct bootstrap_message query;
    err_t err = decode_query(&query, &b->secret, encoded);
    if (err != E_OK)
        return err == E_AUTH ? reply_unauthenticated(BOOTSTRAP_EMPTY, out) : err;
    if (should_pledge(b, &query)) {
        err = b->store_pledge(b->context, query.sender);
        if (err != E_OK)
            return err;
        memcpy(b->pledge, query.sender, NODE_ID_LEN);
    }
    struct bootstrap_message reply = own_message(b, BOOTSTRAP_EMPTY, query.nonce, b->pledge);
    return bootstrap_message_encode(&reply, &b->secret, out);
}

err_t bootstrap_member_reply(const struct bootstrap_member *member, struct bytes encoded,
                             uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    struct bootstrap_message query, reply = {.kind = BOOTSTRAP_MEMBER};
    err_t err = decode_query(&query, member->secret, encoded);
    if (err != E_OK && err != E_AUTH)
        return err;
    if (err == E_AUTH || !member->is_reserved(member->context, query.sender))
        return reply_unauthenticated(BOOTSTRAP_MEMBER, out);
    memcpy(reply.nonce, query.nonce, sizeof(reply.nonce));
    memcpy(reply.subject, query.sender, sizeof(reply.subject));
    memcpy(reply.cluster_id, member->cluster_id, sizeof(reply.cluster_id));
    memcpy(reply.ca_fingerprint, member->ca_fingerprint, sizeof(reply.ca_fingerprint));
    return bootstrap_message_encode(&reply, member->secret, out);
}
