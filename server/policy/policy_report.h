/* policy_report.h - reports a policy change to its author, the log and the audit log.
 *
 * The author of a request reads the warnings in the reply, and the author of ksd.conf reads them in the log.
 *
 * server/daemon/audit.c audits a request before it starts, and again from its reply, which a crash can
 * prevent. A loss of protection is therefore also audited in the commit of the revision itself. So is every
 * change that no request made, once the cluster has groups.
 *
 * A change can commit although this server lost quorum before it heard the result. Its loss of protection is
 * logged if the revision appears. */
#ifndef SERVER_POLICY_POLICY_REPORT_H
#define SERVER_POLICY_POLICY_REPORT_H

#include "server/policy/policy_draft.h"

enum { POLICY_REPORT_FILE_TEXT_MAX = 360 }; /* bytes for the changes in a log message about ksd.conf */

err_t policy_report_open(struct core *core);
void policy_report_close(struct core *core);
/* Reports changes of unknown outcome that have turned out to be committed. */
void policy_report_tick(struct core *core);

/* The pipeline calls the following in this order. */

/* Adds a warning to draft->findings for each changed ACL that external key servers must also apply. */
void policy_report_find_shared_teks(struct policy_draft *draft);
/* Puts the difference into words. For a request, it also completes the findings and sets the description.
 * It can run on any thread. E_NO_MEMORY. */
err_t policy_report_describe(struct policy_draft *draft);
/* For ksd.conf, logs the names in member lists that no credential authorizes. */
void policy_report_unusable_names(const struct policy_draft *draft);
/* Sets draft->audit. E_NO_MEMORY. */
err_t policy_report_prepare_audit(struct policy_draft *draft);
void policy_report_outcome(const struct policy_draft *draft);

#endif
