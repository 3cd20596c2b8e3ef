/* policy_file.h - the replicated record of the ksd.conf that a server last loaded (struct policy_file). It is
 * the base for merging the next edit of that file. */
#ifndef CLUSTER_POLICY_POLICY_FILE_H
#define CLUSTER_POLICY_POLICY_FILE_H

#include "cluster/policy/policy_propose.h"

/* Commits the record for this server, with the fingerprint of 'policy'. After an error, done is not called. */
err_t policy_file_commit(const struct policy_port *port, const struct policy_file *record,
                         const struct policy *policy, cluster_done_fn done, void *context);
/* Returns the fingerprint for policy_merge. It is empty if the file has too many items. */
struct bytes policy_file_fingerprint(const struct policy_file *record);

#endif
