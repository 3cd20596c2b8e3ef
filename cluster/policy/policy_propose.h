/* policy_propose.h - commits a policy change as one atomic revision. Any server may propose one
 * (docs/design/decisions/revisions.md).
 *
 * A change can be larger than one command. POLICY_PART commands therefore stage it, one after the other, and
 * POLICY_COMMIT validates and applies all parts. The change names its base revision, and is rejected if that
 * is no longer current. Its ID makes it idempotent: a repetition returns the result of the first attempt. */
#ifndef CLUSTER_POLICY_POLICY_PROPOSE_H
#define CLUSTER_POLICY_POLICY_PROPOSE_H

#include "cluster/cluster_replication.h"
#include "cluster/policy/policy_commands.h"
#include "cluster/policy/policy_make.h"

/* Access to the replicated state. The functions are those of struct core_ports (server/core/context.h). */
struct policy_port {
    void *context;
    err_t (*propose)(void *context, const struct command *command, cluster_done_fn done, void *done_context);
    const struct ks_state *(*state)(void *context);
    const struct wrap_key *(*wrap_key)(void *context);
    uint64_t (*cluster_now_ms)(void *context);
    const uint8_t *(*node_id)(void *context);
    const struct rng *rng;
};
struct policy_maker policy_port_maker(const struct policy_port *port);

/* err is E_OK, an error of policy_verify, or one of these:
 *   E_STALE        The base is outdated. If it is current, the change conflicts with a newly added branch.
 *   E_NO_QUORUM    The outcome is unknown. Repeating the change with the same ID reveals it. */
struct policy_result {
    err_t err;
    uint8_t id[POLICY_CHANGE_ID_LEN];
    uint64_t revision;                /* the new revision, or the current one if nothing changed */
    bool changed;                     /* False if the cluster already had this policy. */
    struct eviction_counts evictions; /* the members that lost access */
    char why[POLICY_TEXT_MAX];        /* explains an error */
};

typedef void (*policy_done_fn)(void *context, const struct policy_result *result);
/* diff starts from the current policy. In commit, the caller sets revision, origin, author, summary and
 * change_id, for which zeros mean a random ID. The arguments are borrowed until this returns or calls done,
 * whichever is first. done is called once, except after E_NO_MEMORY. */
err_t policy_propose(const struct policy_port *port, const struct policy_diff *diff,
                     struct policy_audit audit, const struct cmd_policy_commit *commit, policy_done_fn done,
                     void *context);

#endif
