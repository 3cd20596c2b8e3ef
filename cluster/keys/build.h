/* build.h - turns a due rekey into a draft: generates its keys, fixes the activation time and the deletions,
 * and describes the message. The state changes only when the draft's command is committed (apply.h). */
#ifndef CLUSTER_KEYS_BUILD_H
#define CLUSTER_KEYS_BUILD_H

#include "cluster/keys/rekey_draft.h"
#include "cluster/keys/rekey_due.h"

/* E_STALE: another rekey is being sent; E_STATE: there is no signing key or no KEK to protect the message;
 * E_FOLLOWS: no upstream TEK is waiting; E_UNKNOWN_GROUP, E_NO_MEMORY, E_CRYPTO, E_UNSUPPORTED. */
err_t build_rekey(const struct ks_state *state, const struct rekey_due *due, const struct wrap_key *wrap,
                  const struct rng *rng, uint64_t now_ms, struct rekey_draft **out);
/* Builds the rekey that would distribute another configuration, to be inspected and discarded. */
err_t build_preview(const struct ks_state *state, const struct ks_group *group,
                    const struct group_config *config, const struct wrap_key *wrap, const struct rng *rng,
                    uint64_t now_ms, struct rekey_draft **out);

#endif
