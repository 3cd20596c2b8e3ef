/* ks_operation.h - API requests that a client may poll or repeat. They are replicated, so that any server can
 * answer even if the one that received the request has failed. Each has the number of its audit record. */
#ifndef CLUSTER_STATE_KS_OPERATION_H
#define CLUSTER_STATE_KS_OPERATION_H

#include "cluster/state/ks_write.h"

const struct operation *ks_operation_find(const struct ks_state *state, uint64_t number);
err_t ks_operation_load(const struct ks_apply *a, const struct operation *operation);

/* mark holds digests of a request and of its Idempotency-Key. If an operation has that key, this puts its
 * number into a->result->revision and returns E_DUPLICATE, or E_UNEXPECTED if the request differs. */
err_t ks_operation_check_repeat(struct ks_apply *a, const struct operation_mark *mark);
/* These record a request that has an idempotency key, and its outcome. E_NO_MEMORY. */
err_t ks_operation_begin(struct ks_apply *a, uint64_t number, const struct operation_mark *mark);
void ks_operation_end(struct ks_apply *a, const struct cmd_audit *c);

/* Links a rekey request to an operation, unless number is 0. E_NO_MEMORY. */
err_t ks_operation_request(struct ks_apply *a, uint64_t number, const struct ks_group *group,
                           enum key_request kind);
/* These advance the operations that a rekey fulfils: when its keys are created, when members switch to its
 * TEK (which may be sooner than planned), and when its delivery ends. */
void ks_operation_keys_made(struct ks_apply *a, const struct ks_group *group, uint64_t in_use_ms);
void ks_operation_activated(struct ks_apply *a, const struct ks_group *group, uint32_t seq);
void ks_operation_delivered(struct ks_apply *a, const struct ks_group *group);

#endif
