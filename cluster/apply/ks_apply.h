/* ks_apply.h - applies a committed command to the replicated state. Start reading cluster/apply here.
 *
 * The result depends only on the state and the command (invariant I3), and must be the same in every release.
 * A command is built from state that may change before its commit, so its handler checks it again. Each
 * handler lives in the lowest of four modules that can do its work, and a module calls only earlier ones:
 *
 *   cluster/state    tables and lookups: key servers, tokens, the audit log
 *   cluster/keys     rekeys, and the record of who holds the keys
 *   cluster/access   the access decision, bars and evictions
 *   cluster/apply    commands that span these modules
 *
 * A holder is a current or former member that has a group's keys, and a bar keeps a removed member from
 * registering. A handler that may withdraw access passes the holders concerned to revoke_report(), and those
 * that have lost it are evicted when the command ends. no_withdrawal means that the change cannot affect unknown
 * holders, of which the state has no record. Each NAME_LEVEL is a cluster level (storage/levels.h).
 *
 * handlers.h declares the handlers in apply_*.c. Each file here calls only those listed before it:
 *
 *   groups        group_change, removed_groups, rollback_guard
 *   members       capacity, apply_registration, apply_member
 *   credentials   apply_credential, branch_change, apply_enrolment
 *   policy        revision_plan, apply_policy: how a policy change becomes a revision
 *   cluster       apply_cluster
 *   whole state   ks_apply: dispatch; ks_load: from the store; ks_restore: from a backup */
#ifndef CLUSTER_APPLY_KS_APPLY_H
#define CLUSTER_APPLY_KS_APPLY_H

#include "cluster/state/ks_state.h"

/* Applies one command, and writes its rows to txn unless that is NULL. A rejection is reported in
 * result->err. A command above the cluster level changes nothing and is rejected with E_UNSUPPORTED, even if
 * this build cannot decode it. removed may be NULL.
 *
 * If this returns an error, the server must stop: E_NO_MEMORY, E_CORRUPT, or E_OLD_BUILD if the command has
 * raised the cluster level above that of the build. */
err_t ks_apply_command(struct ks_state *state, const struct command *command, struct store_txn *txn,
                       struct apply_result *result, ks_member_fn removed, void *context);

/* Calls 'applied', unless it is NULL, with an equivalent command for each group and trust anchor that the
 * latest revision changed, so that listeners need not understand revisions. Each is reported only once. */
typedef void (*ks_applied_fn)(void *context, const struct command *command,
                              const struct apply_result *result);
void ks_apply_report_effects(struct ks_state *state, ks_applied_fn applied, void *context);

#endif
