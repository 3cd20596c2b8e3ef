/* ks_ca.h - the cluster CA, which certifies the key servers. A rotation of its key has two phases, each of
 * which ends when all servers have confirmed it.
 *
 * Each server first trusts the next CA and then obtains a certificate from it, so any two can connect
 * after a restart at any point. A scheduled renewal keeps the key and the start date, so it waits for no
 * server and is harmless if a wrong clock triggers it. */
#ifndef CLUSTER_STATE_KS_CA_H
#define CLUSTER_STATE_KS_CA_H

#include "cluster/state/ks_write.h"

/* These wrap and unwrap the CA's PKCS#8 key, which the caller wipes. E_LIMIT: too long. E_STATE: no CA. */
err_t ks_ca_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                 struct bytes cert, struct bytes pkcs8, struct ca_record *out);
err_t ks_ca_open(const struct ks_state *state, const struct wrap_key *wrap, const struct ca_record *ca,
                 uint8_t out[CA_KEY_MAX], size_t *out_len);

err_t ks_apply_ca_set(struct ks_apply *a, const struct cmd_ca_set *c);
err_t ks_apply_ca_replace(struct ks_apply *a, const struct cmd_ca_replace *c);
err_t ks_apply_ca_confirm(struct ks_apply *a, const struct cmd_ca_confirm *c);

#endif
