/* policy_history.h - rebuilds earlier revisions. Each revision stores the commands that reverse it, so a
 * cursor starts at the current policy and steps back one revision at a time.
 *
 * CRLs are never reversed, because an older one would readmit revoked members. An anchor from the history
 * receives the last CRLs that its CA had.
 *
 * Only policy_history_of and policy_history_read use more of the replicated state than the cluster ID. The
 * other functions can therefore run on another thread, with a maker whose state has only that ID. */
#ifndef CLUSTER_POLICY_POLICY_HISTORY_H
#define CLUSTER_POLICY_POLICY_HISTORY_H

#include "cluster/policy/policy_diff.h"
#include "cluster/policy/policy_make.h"

struct policy_history {
    const struct policy_maker *maker;
    const struct policy *current; /* borrowed; from policy_make_current */
    uint64_t oldest, newest;      /* the revisions that can be rebuilt */
    size_t count;                 /* of stored revisions; 0 before the first change, and after a restore */
    uint64_t expired_withdrawal;  /* as in struct ks_policy */
};

struct policy_history policy_history_of(const struct policy_maker *maker, const struct policy *current);
/* Reads the stored record of a revision, which borrows from the transaction. E_NOT_FOUND, E_CORRUPT. */
err_t policy_history_record(struct store_txn *txn, uint64_t revision, struct revision_record *out);
/* Builds the policy of a revision, which the caller frees. To roll back, propose it with POLICY_BY_ROLLBACK.
 * E_NOT_FOUND: the revision is not in the history. */
err_t policy_history_at(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                        struct policy **out);
/* The same for a caller that does not have the current policy. */
err_t policy_history_read(const struct policy_maker *maker, struct store_txn *txn, uint64_t revision,
                          struct policy **out);

/* The policy at one revision. It points to its items, so a step copies only those that the revision replaced.
 * Keys from the history have no MAC, which saves decrypting them. Anchors borrow from the transaction. */
struct policy_cursor {
    uint64_t revision;
    union policy_item *items[POLICY_SECTION_COUNT]; /* ordered as in a document */
    size_t counts[POLICY_SECTION_COUNT];
    struct policy_diff reversed; /* the edits of revision + 1, without details; valid until the next step */
    const struct policy *start;
    struct anchor_record *seen_anchors; /* the sources of CRLs: the anchors of 'start', then older ones */
    size_t seen_count;
};

/* 'start' is the policy at that revision. Close the cursor after E_NO_MEMORY too. */
err_t policy_history_begin(struct policy_cursor *out, const struct policy *start, uint64_t revision);
err_t policy_history_step_back(struct policy_cursor *cursor, struct store_txn *txn);
void policy_history_close(struct policy_cursor *cursor);
/* Returns the cursor's version of the item, or NULL. *index is where it is, or where it would be inserted. */
union policy_item policy_history_find(const struct policy_cursor *cursor, enum policy_part section,
                                      union policy_item item, size_t *index);
/* Returns the source of the anchor's CRLs among the revisions visited so far, or NULL. A certificate that is
 * trusted in 'start' keeps its CRLs. Any other receives the last ones of its CA, under any name. */
const struct anchor_record *policy_history_last_crls(const struct policy_cursor *cursor,
                                                     const struct anchor_record *anchor);

#endif
