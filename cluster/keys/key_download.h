/* key_download.h - the keys and policy that a registration delivers: the KEK, and every TEK that another
 * member might send with. */
#ifndef CLUSTER_KEYS_KEY_DOWNLOAD_H
#define CLUSTER_KEYS_KEY_DOWNLOAD_H

#include "cluster/keys/timeline.h"

/* True if a registration needs sender IDs, which only a quorum can assign. */
bool key_download_needs_quorum(const struct group_config *config, const struct timeline *t);

/* Builds the policy for a member of that enum peer_level, with the sender IDs of member unless that is NULL.
 * The caller closes *out. If wrap is NULL the keys are left out, as in message 2 of GROUPKEY-PULL. A server
 * without a quorum adds the runway keys that have started, and omits an expired KEK.
 *
 * E_STATE: the group has no keys yet; E_EXPIRED: they have expired; E_NO_QUORUM: sender IDs need a commit. */
err_t key_download_build(const struct ks_state *state, const struct ks_group *group,
                         const struct wrap_key *wrap, const struct ks_member *member, uint8_t peer_level,
                         enum ks_contact contact, uint64_t now_ms, struct group_policy *out);

#endif
