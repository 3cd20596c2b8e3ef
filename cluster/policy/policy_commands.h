/* policy_commands.h - encodes a difference as replicated commands. They keep the order of the edits, which
 * cluster/apply requires, and are packed into blobs that each fit one POLICY_PART command. */
#ifndef CLUSTER_POLICY_POLICY_COMMANDS_H
#define CLUSTER_POLICY_POLICY_COMMANDS_H

#include "cluster/policy/policy_diff.h"
#include "storage/record_access.h"

struct policy_commands {
    size_t count;
    struct bytes blobs[POLICY_PART_MAX];
};

/* The audit records that are committed with a change. */
struct policy_audit {
    struct audit_record *records;
    size_t count;
};

/* node_id is the proposing server. Close the result after an error too.
 * E_UNSUPPORTED: a value needs a higher cluster level. E_LIMIT: the change is too large. E_NO_MEMORY. */
err_t policy_commands_encode(const struct policy_diff *diff, struct policy_audit audit, uint32_t level,
                             const uint8_t node_id[NODE_ID_LEN], struct policy_commands *out);
void policy_commands_close(struct policy_commands *commands);

#endif
