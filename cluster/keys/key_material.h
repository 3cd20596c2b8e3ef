/* key_material.h - generating, wrapping and unwrapping TEKs and KEKs, and choosing their SPIs. The state
 * holds only wrapped keys. Callers wipe every plaintext key that they receive. */
#ifndef CLUSTER_KEYS_KEY_MATERIAL_H
#define CLUSTER_KEYS_KEY_MATERIAL_H

#include "base/rng.h"
#include "cluster/state/ks_state.h"

/* Generates a TEK with the configured transform, or a bridge key (sender_ids.h), as a record and in
 * plaintext. Its SPI is unused, and its created_ms and generation are 0. E_CRYPTO, E_UNSUPPORTED. */
err_t key_material_new_tek(const struct ks_state *state, const struct ks_group *group, bool bridge,
                           const struct wrap_key *wrap, const struct rng *rng, struct tek_record *record,
                           struct tek *clear);
/* Generates a KEK for the group's configuration. The record's generation is 0. */
err_t key_material_new_kek(const struct ks_state *state, const struct ks_group *group,
                           const struct wrap_key *wrap, const struct rng *rng, uint64_t now_ms,
                           struct kek_record *record, struct kek *clear);
/* Wraps the keys of a plaintext TEK into the record, bound to the group and the SPI. */
err_t key_material_wrap_tek(const struct ks_state *state, uint32_t group_id, const struct wrap_key *wrap,
                            const struct rng *rng, const struct tek *tek, struct tek_record *record);
/* Unwrap a record and set its remaining lifetime. If wrap is NULL, they fill in everything but the keys. */
err_t key_material_open_tek(const struct ks_state *state, const struct ks_group *group,
                            const struct tek_record *record, const struct wrap_key *wrap, uint64_t now_ms,
                            struct tek *out);
err_t key_material_open_kek(const struct ks_state *state, const struct ks_group *group,
                            const struct kek_record *record, const struct wrap_key *wrap, uint64_t now_ms,
                            struct kek *out);

/* True if any group has a TEK with that SPI. Removed groups count, because members may still hold it. */
bool key_material_spi_is_used(const struct ks_state *state, uint32_t spi);
/* Returns the current group that has a locally generated TEK with that SPI, or NULL. */
const struct ks_group *key_material_spi_owner(const struct ks_state *state, uint32_t spi);
/* The low bits of every SPI that the cluster generates. A restored cluster (ks_restore.h) gets an ID with
 * another suffix, so it cannot repeat an SPI of the cluster that it replaces. */
uint32_t key_material_spi_suffix(const uint8_t cluster_id[CLUSTER_ID_LEN]);

#endif
