/* receipt_merge.h - brings a restored cluster up to date with a receipt of the cluster that it replaced.
 *
 * A revision first raises the group's mode, extends its ACL and deletes withdrawn keys and anchors. One command
 * then repeats the other withdrawals and records the receipt's version. Only one merge runs at a time, and the
 * member's retransmission starts an interrupted one again. */
#ifndef SERVER_RECEIPT_RECEIPT_MERGE_H
#define SERVER_RECEIPT_RECEIPT_MERGE_H

#include "server/receipt/receipt_body.h"

/* Whether the receipt has not been merged yet, and is not superseded by one that has. */
bool receipt_merge_is_needed(const struct ks_state *state, const struct receipt_body *body);
/* Takes ownership of the body, which is on the heap. */
void receipt_merge_start(struct core *core, struct receipt_body *body);
/* Records that a member without a receipt has asked to register in a restored group. */
void receipt_merge_first_contact(struct core *core, uint32_t group_id);

#endif
