/* policy_act.h - an operator changes the policy: one act, made at whatever server, that comes true whole or not at all and is one
 * revision of the cluster's policy. From the cluster's level 2 on; docs/design/decisions/0020.
 *
 * An act is made for a revision and refused if there is a newer one. It has an id: sent twice, it gets the same answer. */
#ifndef CLUSTER_POLICY_POLICY_ACT_H
#define CLUSTER_POLICY_POLICY_ACT_H

#include "cluster/cluster_replication.h"
#include "cluster/policy/policy.h"
#include "cluster/policy/policy_make.h"
#include "cluster/policy/policy_text.h"

/* What an act needs of its server; the functions are those of server/core/core.h. */
struct policy_port {
    void *context;
    err_t (*propose)(void *context, const struct command *command, cluster_done_fn done, void *done_context);
    const struct ks_state *(*state)(void *context);
    const struct wrap_key *(*wrap_key)(void *context);
    uint64_t (*cluster_now_ms)(void *context);
    const uint8_t *(*node_id)(void *context);
    const struct rng *rng;
};
/* That of a server's cluster itself. */
struct policy_port policy_cluster_port(struct cluster *cluster, const struct rng *rng);
struct policy_maker policy_port_maker(const struct policy_port *port);

/* The present revision. 0: the cluster is below level 2, and has none. */
uint64_t policy_revision(const struct ks_state *state);

struct policy_submission {
    uint8_t id[POLICY_CHANGE_ID_LEN]; /* zeros: one is drawn */
    uint64_t revision;                /* that it was made for; 0: whatever there is */
    enum revision_origin way;
    const char *author; /* a person, or what stands for one; cut to POLICY_AUTHOR_MAX */
    const char *words;  /* NULL: the changes themselves */
    const struct policy *policy;
    const struct policy
        *now; /* policy_make_current at the current revision, if the caller has it; else NULL */
    const struct policy_text *changes; /* from now to policy, if the caller has compared them; else NULL */
};

struct policy_result {
    err_t err;         /* E_OK, or as below */
    uint64_t revision; /* the new one, or the present one where nothing was changed */
    bool changed;      /* false: the cluster had that policy */
    struct eviction_counts hits;
    char why[POLICY_TEXT_MAX]; /* of an error */
};

/* done runs once, with
 * E_STALE        there is a newer revision than the act was made for: the present one is in the answer. If that is the
 *                same revision, a concurrent change of branches conflicts with it
 * E_NO_QUORUM    its fate is unknown, or nobody could commit it: the same id again tells
 * E_UNSUPPORTED  the cluster is below level 2
 * and whatever policy_verify_document says. At the earliest before this returns. E_NO_MEMORY, E_CRYPTO: done does not run. */
typedef void (*policy_done_fn)(void *context, const struct policy_result *answer);
err_t policy_propose(const struct policy_port *port, const struct policy_submission *ask, policy_done_fn done,
                     void *context) MUST_USE;

/* ---- the file of a server ---- */

/* Says so of this server's file; of file only policy, revision and refused are asked for. digest is policy_make_digest of the
 * policy, or NULL to compute it. */
err_t policy_file_note(const struct policy_port *port, const struct policy *policy, const uint8_t *digest,
                       uint64_t revision, bool refused, cluster_done_fn done, void *context) MUST_USE;
/* Records that the server has read the noted file again at this revision, and found it unchanged. */
err_t policy_file_note_read(const struct policy_port *port, const struct policy_file *file, uint64_t read_at,
                            cluster_done_fn done, void *context) MUST_USE;
/* The revision at which the server last read the file, so any edit of it was made later. file->revision can be
 * newer, because it also advances when the cluster's policy comes to match the loaded file. */
uint64_t policy_file_read_at(const struct policy_file *file);
/* The print, as policy_merge takes it. */
struct bytes policy_file_print(const struct policy_file *file);

#endif
