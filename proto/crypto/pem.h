/* pem.h - encodes public data as PEM (RFC 7468). Nothing is wiped, so it is not for private keys. */
#ifndef PROTO_CRYPTO_PEM_H
#define PROTO_CRYPTO_PEM_H

#include "base/wire.h"

/* Returns a string that the caller frees, or nullptr if der is empty or there is no memory. */
char *pem_encode(const char *label, struct bytes der);

#endif
