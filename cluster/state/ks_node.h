/* ks_node.h - changes to the cluster's key servers, and the tokens with which new ones join. */
#ifndef CLUSTER_STATE_KS_NODE_H
#define CLUSTER_STATE_KS_NODE_H

#include "cluster/state/ks_write.h"

/* True if two different servers have the same cluster port, by DNS name or else by address. Only one of them
 * can run there, so the other has been replaced. */
bool ks_node_shares_cluster_port(const struct node_record *a, const struct node_record *b);
const struct join_record *ks_node_join_token(const struct ks_state *state, const uint8_t id[JOIN_ID_LEN]);
void ks_node_withdraw_join_tokens(struct ks_apply *a); /* deletes the unused ones */
/* Each server numbers the commands that it forwards, so that none is applied twice. This records the number,
 * or returns false if it does not exceed the last one or, from MEMBERSHIP_LEVEL on, the server is unknown. */
bool ks_node_accept_request(struct ks_state *state, struct store_txn *txn, const uint8_t node_id[NODE_ID_LEN],
                            uint64_t request);
/* E_NOT_FOUND. E_STATE: the server is the primary. E_MISSING: it is the last that can serve members. */
err_t ks_node_remove(struct ks_apply *a, const uint8_t id[NODE_ID_LEN]);

err_t ks_apply_node_set(struct ks_apply *a, const struct cmd_node_set *c);
err_t ks_apply_node_priority(struct ks_apply *a, const struct cmd_node_priority *c);
err_t ks_apply_node_cert(struct ks_apply *a, const struct cmd_node_cert *c);
err_t ks_apply_node_cert_issued(struct ks_apply *a, const struct cmd_node_cert_issued *c);
err_t ks_apply_join_token_set(struct ks_apply *a, const struct cmd_join_token_set *c);
err_t ks_apply_join_token_used(struct ks_apply *a, const struct cmd_join_token_used *c);

#endif
