/* policy_reply.h - the API's reply to a policy change. After a commit, it says when members receive the
 * change. After a dry run, it describes the rekeys and names the members that would be evicted or cannot
 * comply. */
#ifndef SERVER_POLICY_POLICY_REPLY_H
#define SERVER_POLICY_POLICY_REPLY_H

#include "server/policy/policy_input.h"

#define POLICY_REPLY_UPGRADE "Upgrade all key servers to this version before making this policy change"

struct rekey_previews {
    json_t *list;      /* the rekeys for policy_reply_outcome */
    size_t next_group; /* an index into the proposed groups */
};

/* Previews the next few groups that need a rekey. previews starts zeroed. Returns false if groups remain. */
bool policy_reply_preview_rekeys(struct rekey_previews *previews, const struct policy_draft *draft);
void policy_reply_outcome(struct reply *reply, const struct policy_draft *draft, json_t *rekeys);
/* The problem includes the current revision. */
void policy_reply_outdated(struct reply *reply, const struct policy_draft *draft, const char *why);
/* The problem includes the coverage report, which is borrowed. */
void policy_reply_unknown(struct reply *reply, json_t *coverage);
/* The problem suggests the other key servers. */
void policy_reply_no_quorum(struct reply *reply, const struct core *core);

/* Replies to queries use these too. Revision 0, as in data that is not converted yet, has no ETag. */
void policy_reply_set_etag(struct reply *reply, uint64_t revision);
json_t *policy_reply_eviction_counts(const struct eviction_counts *evictions);

#endif
