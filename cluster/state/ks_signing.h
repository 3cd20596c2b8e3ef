/* ks_signing.h - the key that signs rekeys.
 *
 * Members receive a new public key with a new KEK, in a rekey that the previous key must sign. That key
 * therefore stays in the state, for whichever server is then the primary, until no KEK depends on it. */
#ifndef CLUSTER_STATE_KS_SIGNING_H
#define CLUSTER_STATE_KS_SIGNING_H

#include "cluster/state/ks_write.h"

const struct signing_record *ks_signing_of(const struct ks_state *state, uint32_t version);
/* Returns the configured key type, or else that of the current key. It is SIGN_NONE if there is neither. */
struct signing_kind ks_signing_kind(const struct ks_state *state);
/* Whether the KEK of a group still depends on the previous key. No further key can be set meanwhile. */
bool ks_signing_is_rotating(const struct ks_state *state);
/* Deletes the previous key unless a KEK depends on it. Must follow the deletion of a KEK or a group. */
void ks_signing_prune(struct ks_apply *a);

/* Wraps the next version of the key. priv is PKCS#8 and pub is SPKI. E_LIMIT: either is too long. */
err_t ks_signing_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                      enum sign_alg alg, uint16_t bits, struct bytes priv, struct bytes pub,
                      struct signing_record *out);
/* Unwraps a PKCS#8 key, which the caller wipes. E_STATE: there is no key of that version. */
err_t ks_signing_open(const struct ks_state *state, const struct wrap_key *wrap, uint32_t version,
                      uint8_t out[SIGN_PRIVATE_MAX], size_t *out_len);

err_t ks_apply_signing_key(struct ks_apply *a, const struct cmd_signing_key *c);
/* Sets the key type in memory only. It is valid only within a policy change, which then writes the row. */
err_t ks_apply_signing_kind(struct ks_apply *a, const struct cmd_signing_kind *c);

#endif
