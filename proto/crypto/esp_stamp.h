/* esp_stamp.h - an AES-CBC IV that carries the sender and the time of an ESP packet.
 *
 * The IV is one AES block, encrypted under a key that is derived from the SA's integrity key. To anyone without
 * the SA it is unpredictable, as RFC 3602 2.1 requires. The ICV authenticates it, and a receiver that does not
 * know the format sees an ordinary IV. */
#ifndef PROTO_CRYPTO_ESP_STAMP_H
#define PROTO_CRYPTO_ESP_STAMP_H

#include "base/wire.h"

enum { ESP_STAMP_LEN = 16 };

struct esp_stamp {
    uint32_t sender; /* Random; replaced before the sequence number repeats. */
    uint32_t seq;    /* Equal to that of the ESP header, which tells a stamp from a random IV. */
    uint64_t time_us;
};

struct esp_stamp_key; /* One per SA and thread. */

err_t esp_stamp_key_open(struct bytes integrity, struct esp_stamp_key **out);
void esp_stamp_key_free(struct esp_stamp_key *key);
err_t esp_stamp_encode(struct esp_stamp_key *key, struct esp_stamp stamp, uint8_t iv[ESP_STAMP_LEN]);
/* Returns zeros if the IV is not a stamp for this sequence number. */
struct esp_stamp esp_stamp_decode(struct esp_stamp_key *key, const uint8_t iv[ESP_STAMP_LEN], uint32_t seq);

#endif
