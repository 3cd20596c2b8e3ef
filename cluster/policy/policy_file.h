/* policy_file.h - the replicated record of the ksd.conf that a server last loaded (struct policy_file). It is
 * the base for merging the next edit of that file. */
#ifndef CLUSTER_POLICY_POLICY_FILE_H
#define CLUSTER_POLICY_POLICY_FILE_H

#include "cluster/policy/policy_propose.h"

/* Commits the record for this server, with the fingerprint of 'policy'. read_at is the value for
 * policy_file_read_at, or 0. After an error, done is not called. */
err_t policy_file_commit(const struct policy_port *port, const struct policy_file *record,
                         const struct policy *policy, uint64_t read_at, cluster_done_fn done, void *context);
/* Returns the revision at which the server first read this version of the file. record->revision
 * can be newer, because it also advances when the cluster's policy comes to match the loaded file. */
uint64_t policy_file_read_at(const struct policy_file *record);
/* Returns the fingerprint for policy_merge. It is empty if the file has too many items. */
struct bytes policy_file_fingerprint(const struct policy_file *record);

#endif
