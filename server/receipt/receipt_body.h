/* receipt_body.h - the contents of a receipt (proto/group/receipt.h):
 *
 *   member | group identity | group ID (4) | mode (1) | ACL | mode version (8) | ACL version (8) |
 *   forgotten version (8) | withdrawals, oldest first
 *
 * The withdrawals are those of all groups, so that any agent can repair the cluster. The body is therefore
 * encrypted, with the header as associated data. */
#ifndef SERVER_RECEIPT_RECEIPT_BODY_H
#define SERVER_RECEIPT_RECEIPT_BODY_H

#include "proto/group/receipt.h"
#include "server/core/context.h"

struct receipt_body {
    uint64_t version, mode_version, acl_version, forgotten_version; /* storage/record_ledger.h */
    struct identity member, group;
    enum group_mode mode;
    struct selector acl[POLICY_SELECTOR_MAX];
    size_t acl_count;
    struct bytes withdrawals; /* those that concern this cluster's groups, under its IDs; in the buffer */
    uint8_t withdrawal_buffer[RECEIPT_LEN_MAX];
};

/* The header of the receipts that this cluster issues now. */
struct receipt_header receipt_current_header(const struct ks_state *state);
err_t receipt_body_seal(struct receipt *out, struct core *core, const struct ks_group *group,
                        const struct identity *member);
/* Fails unless this cluster, or another of the same origin, has issued the receipt. */
err_t receipt_body_open(struct receipt_body *out, struct core *core, struct bytes receipt);

#endif
