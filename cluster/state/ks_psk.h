/* ks_psk.h - the table of pre-shared keys, by prefix. A key belongs to the policy, to a branch, or to an
 * enrolment. An enrolment token is part of the row of its member's key, so both count as one row. */
#ifndef CLUSTER_STATE_KS_PSK_H
#define CLUSTER_STATE_KS_PSK_H

#include "cluster/state/ks_state.h"

struct prefix ks_psk_prefix(const struct addr *addr, unsigned bits); /* clears the remaining bits */
/* Returns the entry for exactly this prefix, even if it has only a token. */
struct ks_psk *ks_psk_find(const struct ks_state *state, const struct prefix *peer);
/* Likewise, but adds an entry without a key if there is none. E_FULL, E_NO_MEMORY. */
err_t ks_psk_find_or_add(struct ks_state *state, const struct prefix *peer, struct ks_psk **out);
/* Returns the key that authenticates the address, which is the one with the longest prefix. */
const struct psk_record *ks_psk_for_peer(const struct ks_state *state, const struct addr *peer);
/* Iterates over psk_record.names, the host names that a key authorizes. Returns false at the end. */
bool ks_psk_next_name(const char **names, struct bytes *out);
/* Whether psk_record.names covers the identity. */
bool ks_psk_names_cover(const char *names, const struct identity *identity);
bool ks_psk_is_used_by(const struct ks_state *state, const struct psk_record *psk, const struct ks_member *m);
/* Counts the other members that use the peer's pre-shared key. A removed peer could register again by
 * impersonating any of them. *range receives the prefix of that key. */
size_t ks_psk_count_sharers(const struct ks_state *state, const struct ks_group *group,
                            const struct addr *peer, struct prefix *range);

/* Returns the row for exactly this address if it has an enrolment token, used or not. */
const struct psk_record *ks_psk_enrolled(const struct ks_state *state, const struct addr *member);
/* Iterates over the keys with this router_id, of which there are none for 0. *at starts as 0. */
const struct psk_record *ks_psk_next_of_router(const struct ks_state *state, uint64_t router_id, size_t *at);
/* E_EXISTS: this request has already used the token. E_REPLAY: another request has. E_EXPIRED. */
err_t ks_psk_check_token(const struct enrolment *token, const uint8_t request_mac[ENROL_MAC_LEN],
                         uint64_t now_ms);

/* These wrap and unwrap a key with the data key. The caller wipes the unwrapped key. */
err_t ks_psk_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                  const struct prefix *peer, struct bytes psk, struct psk_record *out);
err_t ks_psk_open(const struct ks_state *state, const struct wrap_key *wrap, const struct psk_record *record,
                  struct secret *out);

#endif
