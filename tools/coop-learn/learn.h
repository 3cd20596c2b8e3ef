/* learn.h - the peer of a key server that keeps quiet and opens what it is sent. Pure: datagrams in, what they were and answers out.
 *
 * It does main mode in both roles with a pre-shared key, answers R-U-THERE, and says nothing else. Nobody but the peers that it was given
 * gets an answer, or into the transcript. */
#ifndef COOP_LEARN_LEARN_H
#define COOP_LEARN_LEARN_H

#include "proto/ike/informational.h"
#include "proto/ike/main_mode.h"

enum {
    LEARN_PEERS_MAX = 8,
    LEARN_SAS_MAX = 8,       /* of each peer, half-open ones included; the oldest goes */
    LEARN_EXCHANGES_MAX = 8, /* under one SA, whose next message may come */
    LEARN_REPEAT_MS = 2000,
    LEARN_BEGIN_MS = 20000, /* a phase 1 that we began and that did not come about is begun anew */
};

struct learn_terms {
    struct addr local;
    struct addr peers[LEARN_PEERS_MAX];
    size_t peer_count;
    struct bytes psk;
    bool begin;   /* we begin phase 1 */
    uint32_t doi; /* then, with this DOI */
    const struct rng *rng;
};

/* What HASH covers, of the ways that are known (RFC 2409 5.7). */
enum learn_hash {
    HASH_OPEN,    /* there is none: a message in clear, or of main mode */
    HASH_GOOD,    /* M-ID and all payloads behind it */
    HASH_PADDED,  /* the same with the padding */
    HASH_OTHER,   /* something else, or the message was not decrypted well */
    HASH_MISSING, /* protected, and the first payload is none */
};

struct learn_seen {
    struct isakmp_header header;
    enum learn_hash hash;
    bool opened;        /* payloads are as they were before encryption, or were never encrypted */
    bool dpd;           /* a sign of life, and its answer */
    struct bytes clear; /* what follows the header, if opened */
    size_t peer;
    bool established;       /* a phase-1 SA, by this message */
    struct ike_suite suite; /* its */
    uint32_t doi;
    err_t err; /* why it was not understood */
};

struct learn;
err_t learn_open(struct learn **out, const struct learn_terms *terms);
void learn_free(struct learn *learn);
/* E_NOT_AUTHORIZED: from a stranger, who gets nothing. Else *seen tells of it; what it views, and reply, live until the next call. reply is
 * empty if there is no answer. */
err_t learn_datagram(struct learn *learn, const struct addr *from, struct bytes datagram, uint64_t now_ms,
                     struct learn_seen *seen, struct bytes *reply);
/* What is due without a datagram: phase 1 begun, or its last message again. False: nothing more for now. */
bool learn_tick(struct learn *learn, uint64_t now_ms, size_t *peer, struct bytes *datagram);

#endif
