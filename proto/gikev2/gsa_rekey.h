/* gsa_rekey.h - GSA_REKEY, the signed multicast rekey (RFC 9838 2.4.1). Pure. */
#ifndef PROTO_GIKEV2_GSA_REKEY_H
#define PROTO_GIKEV2_GSA_REKEY_H

#include "proto/gdoi/rekey_listen.h"
#include "proto/gikev2/gsa_message.h"

enum { GSA_BAD_SIGNATURES_PER_S = 8 }; /* Any member can forge the rest of a rekey. */

/* Turns a GDOI KEK into the Rekey SA with the same SPI and lifetime, and with independent keys. */
err_t gsa_rekey_sa_derive(struct kek *kek);

/* Appends the datagrams of one rekey, with the Message ID kek->gsa.next_message_id. kek and any KEK in the
 * content are in their GDOI form. The deletion of a KEK is sent with an SPI of zero, which tells members to
 * register again. The IVs count up from iv, which must be random. */
err_t gsa_rekey_build(const struct kek *kek, const struct sign_key *key, const struct push_content *content,
                      uint64_t iv, struct writer *w);

/* What a member needs beside its struct rekey_listen. Zero it to open it. */
struct gsa_receiver {
    struct ike2_reassembly *reassembly;
    uint64_t second_ms;
    unsigned bad_signatures; /* in that second */
};
void gsa_receiver_close(struct gsa_receiver *receiver);

/* As rekey_listen_look. A fragment of an incomplete message is REKEY_BAD with E_AGAIN. */
enum rekey_verdict gsa_rekey_look(struct gsa_receiver *receiver, struct rekey_listen *listen,
                                  struct bytes datagram, uint64_t now_ms, struct push_received *message,
                                  err_t *why);

#endif
