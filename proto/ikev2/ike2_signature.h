/* ike2_signature.h - the Digital Signature authentication method (RFC 7427), with RSA PKCS #1 v1.5 or ECDSA and
 * SHA-2. It authenticates IKE peers and GSA_REKEY messages. Pure. */
#ifndef PROTO_IKEV2_IKE2_SIGNATURE_H
#define PROTO_IKEV2_IKE2_SIGNATURE_H

#include "proto/crypto/sign.h"

enum { IKE2_AUTH_MAX = 4 + 1 + 15 + SIGNATURE_MAX }; /* content of an AUTH payload */

/* Returns the DER AlgorithmIdentifier, which is static; empty for SHA-1. */
struct bytes ike2_algorithm(enum sign_alg key, enum hash_alg hash);
/* Returns the hash of an AlgorithmIdentifier for that kind of key, or HASH_NONE. */
enum hash_alg ike2_algorithm_hash(enum sign_alg key, struct bytes algorithm);

/* Writes the content of an AUTH payload up to its signature. */
void ike2_signature_begin(struct writer *w, struct bytes algorithm);
/* Splits the content of an AUTH payload. E_AUTH if it has another method. */
err_t ike2_signature_decode(struct bytes content, struct bytes *algorithm, struct bytes *signature);

#endif
