/* aes_wrap.h - AES Key Wrap with Padding (RFC 5649), which protects group keys in G-IKEv2 messages. */
#ifndef PROTO_CRYPTO_AES_WRAP_H
#define PROTO_CRYPTO_AES_WRAP_H

#include "base/secret.h"

/* Appends the wrapped key. E_BAD_KEY unless kwk has 16, 24 or 32 bytes and key has 1 to SECRET_LEN_MAX. */
err_t aes_wrap(struct bytes kwk, struct bytes key, struct writer *w);
/* E_BAD_KEY: an invalid length, or the integrity check failed. */
err_t aes_unwrap(struct bytes kwk, struct bytes wrapped, struct secret *out);

#endif
