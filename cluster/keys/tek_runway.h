/* tek_runway.h - the runway: a group's next TEKs, which the primary commits in advance. A server that loses
 * its quorum can then keep answering registrations, and both sides of a partition switch to the same keys at
 * the same times (docs/design/decisions/key-runway.md).
 *
 *   current TEK   |-------------------------------|
 *   runway[0]                         |-------------------------------|
 *   runway[1]                                             |-----...
 *                                     ^ start 0           ^ start 1
 *
 * A key starts when its predecessor is due for renewal, which follows from committed state alone. Its
 * lifetime counts from that start, and only a rekey distributes it earlier.
 *
 * In a partition, the majority's members get the key by a rekey, and the minority's members only when they
 * register again. Its activation delay (RFC 6407 4.4) therefore extends almost to the expiry of the old key.
 * Counter modes have no runway, because sender IDs need a commit. */
#ifndef CLUSTER_KEYS_TEK_RUNWAY_H
#define CLUSTER_KEYS_TEK_RUNWAY_H

#include "base/rng.h"
#include "cluster/state/ks_state.h"

/* How many keys the configuration asks for. */
size_t tek_runway_wanted(const struct group_config *config);
/* How many keys, from the first, still match the configured transform and lifetime. */
size_t tek_runway_usable(const struct group_record *record);
/* True if the group has its first keys and its runway must be refilled or replaced. */
bool tek_runway_is_due(const struct group_record *record);
const struct tek_record *tek_runway_find(const struct group_record *record, uint32_t spi); /* or NULL */
/* Returns the start of key i (< runway_count). The group must have a TEK. */
uint64_t tek_runway_start_ms(const struct group_record *record, size_t i);
/* Returns when the newest TEK and the first count keys of the runway have expired. The group must have a TEK. */
uint64_t tek_runway_end_ms(const struct group_record *record, size_t count);
/* With CONTACT_MINORITY, lists the keys that the server may distribute by now, expired or not, with created_ms
 * set to their start. A server that has a quorum gets an empty list. Returns the number of keys. */
size_t tek_runway_list(const struct group_record *record, enum ks_contact contact, uint64_t now_ms,
                       struct tek_record out[RUNWAY_MAX]);
/* Returns the key for a rekey at now_ms and the start of its lifetime, or NULL if one must be generated. An
 * early rekey brings the start forward, unless keep_start is set for the sake of a partitioned server. */
const struct tek_record *tek_runway_next(const struct group_record *record, uint64_t now_ms, bool keep_start,
                                         uint64_t *created_ms);
/* Builds the RUNWAY_SET command, which keeps the usable keys and adds new ones. E_UNKNOWN_GROUP, E_STATE
 * (nothing to do), E_CRYPTO, E_UNSUPPORTED. */
err_t tek_runway_refill(const struct ks_state *state, uint32_t group_id, const struct wrap_key *wrap,
                        const struct rng *rng, uint64_t now_ms, struct command *out);

#endif
