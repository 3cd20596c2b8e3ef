/* keyring.h - every key of a run, and the parties that hold it. A party never forgets a key. It also records every
 * rekey on the WAN, so whoever holds a KEK holds everything that was ever sent under it. */
#ifndef TESTS_SIM_PRODUCT_REVOCATION_KEYRING_H
#define TESTS_SIM_PRODUCT_REVOCATION_KEYRING_H

#include "proto/gdoi/push.h"

enum { KEYRING_KEY_MAX = 512, KEYRING_REKEY_MAX = 1024 };

struct known_key {
    uint64_t id;                  /* a hash of a TEK's key material or of a KEK's SPI */
    uint32_t spi;                 /* for messages */
    uint32_t holders;             /* parties, by bit */
    struct push_member *forms[2]; /* of a KEK: for GDOI and for G-IKEv2, once known */
};

struct recorded_rekey {
    uint8_t *data;
    size_t len;
    struct known_key *under; /* NULL until it has been decrypted */
    struct known_key *carries[POLICY_TEK_MAX + 1];
    size_t carried;
};

/* Zero it to open it. It lasts until the process ends. */
struct keyring {
    struct known_key keys[KEYRING_KEY_MAX];
    struct recorded_rekey rekeys[KEYRING_REKEY_MAX];
    size_t key_count, rekey_count;
    struct ike2_reassembly *reassembly;
};

const struct known_key *keyring_add_tek(struct keyring *ring, const struct tek *tek, int party);
const struct known_key *keyring_add_kek(struct keyring *ring, const struct kek *kek, bool gikev2, int party);
/* Ignores datagrams other than GROUPKEY-PUSH and GSA_REKEY. */
void keyring_overhear(struct keyring *ring, struct bytes datagram);

#endif
