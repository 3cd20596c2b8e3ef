/* esp_salt.h - tells the AES-CBC SAs of Linux senders apart, although they share a key and an SPI.
 *
 * The kernel draws a salt for each SA. Its IV generator (echainiv) multiplies the salt by the sequence number
 * and encrypts the product with the SA's key. A receiver can undo both steps, and the ICV covers the IV. */
#ifndef PROTO_CRYPTO_ESP_SALT_H
#define PROTO_CRYPTO_ESP_SALT_H

#include "base/wire.h"

enum { ESP_SALT_IV_LEN = 16 };

struct esp_salt_key; /* One per SA and thread. */

err_t esp_salt_key_open(struct bytes cipher_key, struct esp_salt_key **out);
void esp_salt_key_free(struct esp_salt_key *key);
/* Returns the low bits of the salt if a little-endian kernel generated the IV. For any other IV the result
 * is random, or 0. */
uint32_t esp_salt_of(struct esp_salt_key *key, const uint8_t iv[ESP_SALT_IV_LEN], uint32_t seq);

#endif
