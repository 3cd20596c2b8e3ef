/* receipts.h - issues receipts (proto/group/receipt.h), and decides when a restored cluster may serve a member.
 * Start reading server/receipt here; docs/design/decisions/restore.md has the reasons. */
#ifndef SERVER_RECEIPT_RECEIPTS_H
#define SERVER_RECEIPT_RECEIPTS_H

#include "proto/group/receipt.h"
#include "server/group/admit.h"

/* Makes a receipt for a member whose latest one has this version. Returns false if it gets none. */
bool receipts_issue(struct receipt *out, struct core *core, const struct group_peer *peer,
                    const struct identity *wanted, uint64_t held_version);

enum receipt_verdict {
    RECEIPT_PROCEED,
    RECEIPT_HANDOVER, /* Proceed; the member comes from the cluster that this one replaced. */
    RECEIPT_WAIT,     /* The request must wait for its retransmission. */
    RECEIPT_REQUEST,  /* The member has sent only the header, and must present the whole receipt. */
};
/* Call before admit_begin. The receipt is empty if the member has none. Sets peer->crl_version. */
enum receipt_verdict receipts_check(struct core *core, struct group_peer *peer, const struct identity *wanted,
                                    struct bytes receipt);

#endif
