/* rekey_listen.h - takes GROUPKEY-PUSH datagrams: which Rekey SA, is it new, is it genuine, and what to
 * answer (RFC 6407 4.4, RFC 8263). Pure. Nothing is used before signature and sequence number were checked.
 */
#ifndef PROTO_GDOI_REKEY_LISTEN_H
#define PROTO_GDOI_REKEY_LISTEN_H

#include "proto/gdoi/push.h"
#include "proto/gdoi/push_ack.h"

enum rekey_verdict {
    REKEY_NEW,      /* message is filled in: install it, then rekey_listen_accept */
    REKEY_REPEATED, /* the one that was taken last, again: acknowledge again, nothing else */
    REKEY_SAME,     /* genuine, with the number of the newest, in other bytes: if all that message says is
                       installed, as by a     registration, rekey_listen_acknowledge; else it is another rekey,
                       which     we lack */
    REKEY_UNKNOWN,  /* no Rekey SA under this SPI */
    REKEY_REPLAYED, /* an old sequence number; message->seq has it */
    REKEY_BAD,      /* not genuine or not understood; why tells */
};

enum { REKEY_OVER_MAX = 4 }; /* Rekey SAs that were replaced or deleted, the latest ones */

struct rekey_listen {
    bool active;
    bool deleted; /* by a push: its key opens one thing more, that all traffic keys are gone too */
    struct push_member member;
    uint64_t expires_ms; /* of the KEK, monotonic */
    uint64_t installed_ms;
    uint64_t
        taken_ms; /* when the newest push was accepted; 0: none since the Rekey SA came by registration */
    /* The push that was taken last, and its acknowledgement: for repeats, also when it replaced the KEK. */
    uint8_t last_push[ISAKMP_MESSAGE_MAX];
    size_t last_push_len;
    uint8_t last_ack[PUSH_ACK_LEN_MAX];
    size_t last_ack_len; /* 0: none was asked for */
    uint8_t over[REKEY_OVER_MAX][KEK_SPI_LEN];
    size_t over_at;
    uint8_t plain[ISAKMP_MESSAGE_MAX]; /* scratch */
};

/* A new Rekey SA from a registration. seq: highest number in use there. When the same KEK is told again the
 * number does not go back. E_BAD_KEY and others: the old one is kept. */
err_t rekey_listen_open(struct rekey_listen *listen, const struct kek *kek, uint32_t seq, bool any_dialect,
                        uint64_t now_ms);
/* Does the answer to a registration that began at since_ms not know of a push that was taken? It was made at
 * sequence number seq, with that Rekey SA. Then it is older than what we have, and its keys and policy must
 * not undo it. */
bool rekey_listen_overtook(const struct rekey_listen *listen, const uint8_t kek_spi[KEK_SPI_LEN],
                           uint32_t seq, uint64_t since_ms);
/* The steps of rekey_listen_look that GSA_REKEY shares. is_over: that Rekey SA was recently replaced or deleted. */
bool rekey_listen_owns(const struct rekey_listen *listen, struct bytes datagram);
bool rekey_listen_is_over(const struct rekey_listen *listen, const uint8_t spi[KEK_SPI_LEN]);
bool rekey_listen_wants(const struct rekey_listen *listen, const struct push_received *message);
/* *message must be zeroed; the caller closes it by push_received_close whatever the verdict. */
enum rekey_verdict rekey_listen_look(struct rekey_listen *listen, struct bytes datagram,
                                     struct push_received *message, err_t *why);
/* The message was installed: sequence number and KEK move on, and the acknowledgement stands in last_ack, if
 * the latest KEK asked for one that we can give (RFC 8263 7.2). member: our address in the latest PULL. After
 * an error (the new KEK cannot be used) all is as before. */
err_t rekey_listen_accept(struct rekey_listen *listen, struct bytes datagram,
                          const struct push_received *message, const struct addr *member, uint64_t now_ms);
/* What a REKEY_SAME says is installed: last_ack is for it. */
void rekey_listen_acknowledge(struct rekey_listen *listen, struct bytes datagram,
                              const struct push_received *message, const struct addr *member);
/* A push deleted the Rekey SA: no answer that is still on its way brings it back. Until there is another one its key is kept for
 * what may still come to all who had it: the deletion of all traffic keys (REKEY_NEW). Anything else under it is REKEY_UNKNOWN. */
void rekey_listen_delete(struct rekey_listen *listen);
/* The Rekey SA is over. What was acknowledged last is remembered, for repeats. */
void rekey_listen_drop(struct rekey_listen *listen);
void rekey_listen_close(struct rekey_listen *listen); /* wipes; fine on a zeroed struct */

#endif
