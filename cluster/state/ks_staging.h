/* ks_staging.h - the staged parts of a change, which may be larger than one log entry. POLICY_PART stores a
 * part under the ID of its change. It has no effect until POLICY_COMMIT or BRANCH_CHANGE names that ID. */
#ifndef CLUSTER_STATE_KS_STAGING_H
#define CLUSTER_STATE_KS_STAGING_H

#include "cluster/state/ks_write.h"

enum {
    PARTS_BYTES_MAX = 16 << 20, /* of all staged parts */
    PARTS_LIFETIME_MS = 600000, /* Older parts are deleted when the next one is staged. */
};

/* Extends the digest of a change, which starts as 0, with its next part. */
uint64_t ks_staging_digest(uint64_t before, struct bytes blob);
/* Finds the first part of a change. E_MISSING unless all 'count' parts are staged and have that digest. */
err_t ks_staging_find(const struct ks_state *state, const uint8_t change_id[POLICY_CHANGE_ID_LEN],
                      uint16_t count, uint64_t digest, const struct ks_part **first);
/* Concatenates the parts, because a command may span them. Returns a heap buffer, or NULL without memory. */
uint8_t *ks_staging_join(const struct ks_part *first, uint16_t count, size_t *len);
void ks_staging_drop(struct ks_apply *a, const uint8_t change_id[POLICY_CHANGE_ID_LEN]);
err_t ks_staging_load(struct ks_state *state, struct bytes key, struct bytes value);

err_t ks_apply_policy_part(struct ks_apply *a, const struct cmd_policy_part *c);

#endif
