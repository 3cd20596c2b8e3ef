/* ks_audit.h - appends to the audit log and enforces its retention. storage/audit_chain.h describes the
 * layout. Records exist only as rows, so nothing is archived when commands are applied without a store.
 *
 * Failed requests are cheap to send, so they must not displace real changes. They share the log because a
 * request is recorded before its outcome is known. They leave no placeholder, since one could also hide a
 * change. The limits are replicated, or a new server with default settings would truncate the log. A full
 * log rejects no change, because that would block an emergency revocation. */
#ifndef CLUSTER_STATE_KS_AUDIT_H
#define CLUSTER_STATE_KS_AUDIT_H

#include "cluster/state/ks_write.h"

err_t ks_audit_load(struct ks_state *state, struct bytes key, struct bytes value);

err_t ks_apply_audit(struct ks_apply *a, const struct cmd_audit *c);
/* Like ks_apply_audit, but the command also says whether the record is a change, which is kept longer. */
err_t ks_apply_audit_classified(struct ks_apply *a, const struct cmd_audit_classified *c);
err_t ks_apply_audit_retention(struct ks_apply *a, const struct cmd_audit_retention *c);

#endif
