/* key_status.h - the part of a status report that lists a member's TEKs, and the part of the answer that tells
 * it what to do with them. They let a key replacement advance as soon as all members are ready.
 *
 * Both travel under the member's own IKE SA, which no holder of group keys can forge. A removed router may still
 * have an IKE SA under the name of its successor, so the status also proves possession of the newest TEK.
 *
 *   status:    outbound SPI (4) | count (1), inbound SPIs (4 each) | proven SPI (4) | proof (16)
 *   directive: spread in ms (4) | next report in ms (4) | SPI to send with (4) | delay in ms (4)
 *              | count (1), SPIs to reject after that delay (4 each) */
#ifndef PROTO_GROUP_KEY_STATUS_H
#define PROTO_GROUP_KEY_STATUS_H

#include "proto/group/policy.h"

enum {
    KEY_STATUS_SPI_MAX = 16,
    KEY_PROOF_LEN = 16,
    KEY_STATUS_LEN_MAX = 4 + 1 + 4 * KEY_STATUS_SPI_MAX + 4 + KEY_PROOF_LEN,
    KEY_DIRECTIVE_LEN_MAX = 16 + 1 + 4 * KEY_STATUS_SPI_MAX,
    KEY_DELETION_SLACK_S =
        4, /* A deleted TEK is accepted for this long after the last copy of its deletion. */
};

/* The TEKs that are installed in the member's data path. */
struct key_status {
    uint32_t out; /* 0: it cannot send */
    uint32_t in[KEY_STATUS_SPI_MAX];
    size_t in_count;     /* 0: the report has no status */
    uint32_t proven_spi; /* its newest TEK; 0: there is no proof */
    uint8_t proof[KEY_PROOF_LEN];
};

struct key_directive {
    uint32_t spread_ms; /* After a KEK deletion, register within this time. 0: the answer has no directive. */
    uint32_t report_ms; /* Report again after this time. 0: at the normal interval. */
    uint32_t send_spi;  /* Send with this TEK now, without waiting for its activation delay. 0: no change. */
    uint32_t reject_ms; /* Stop sending with the following TEKs, and stop accepting them after this time. */
    uint32_t reject[KEY_STATUS_SPI_MAX];
    size_t reject_count;
};

/* The TEKs of a deleted group that remain valid: sequence number (4) | count (1), SPIs (4 each). Any other
 * TEK that a member received before that sequence number has been withdrawn. */
struct valid_teks {
    uint32_t seq;
    uint32_t spis[KEY_STATUS_SPI_MAX];
    size_t count;
};
enum { VALID_TEKS_LEN_MAX = 4 + 1 + 4 * KEY_STATUS_SPI_MAX };
void valid_teks_encode(struct writer *w, const struct valid_teks *valid);
err_t valid_teks_decode(struct valid_teks *out, struct bytes data);

/* Sets the proven SPI and the proof. E_CRYPTO, E_NO_MEMORY. */
err_t key_status_prove(struct key_status *status, const struct tek *tek);
bool key_status_proves(const struct key_status *status, const struct tek *tek);

/* Errors are left in the writer or reader. */
void key_status_write(struct writer *w, const struct key_status *status);
void key_status_read(struct reader *r, struct key_status *out);
void key_directive_write(struct writer *w, const struct key_directive *directive);
void key_directive_read(struct reader *r, struct key_directive *out);

#endif
