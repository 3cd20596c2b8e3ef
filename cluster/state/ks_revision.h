/* ks_revision.h - the history of the policy: its numbered revisions, and the policy that each server last
 * read from its file. cluster/apply/apply_policy.c describes how a change becomes a revision. */
#ifndef CLUSTER_STATE_KS_REVISION_H
#define CLUSTER_STATE_KS_REVISION_H

#include "cluster/state/ks_write.h"

enum {
    REVISION_KEPT = 64,  /* This many revisions are kept whatever their age. */
    REVISION_MAX = 1024, /* Up to this many are kept for REVISION_DAY_MS. */
    REVISION_DAY_MS = 86400000,
    REVISION_BYTES_MAX = 16 << 20, /* of all rows, but the newest is kept whatever its size */
};

/* Returns the number on which the next change must be based, or 0 below REVISIONS_LEVEL. */
uint64_t ks_revision_now(const struct ks_state *state);
/* Whether nothing but CRLs has changed since this revision. No edit conflicts with such a change. */
bool ks_revision_is_current(const struct ks_state *state, uint64_t number);
const struct ks_revision *ks_revision_of_change(const struct ks_state *state,
                                                const uint8_t change_id[POLICY_CHANGE_ID_LEN]);
/* Gives the record the next number, stores it and expires old revisions. E_NO_MEMORY. */
err_t ks_revision_add(struct ks_apply *a, struct revision_record *record);
/* Updates expired_withdrawal before the oldest 'count' revisions are discarded. */
void ks_revision_note_expiry(struct ks_state *state, size_t count);
/* The head row holds the latest number, the first sequence number of new groups, the signing key type and
 * expired_withdrawal. */
void ks_revision_head_encode(struct writer *w, const struct ks_policy *policy);
void ks_revision_write_head(const struct ks_apply *a);
err_t ks_revision_load(struct ks_state *state, struct bytes key, struct bytes value);

/* Returns the record of a server's file, which distinguishes an edit of that file from a change in the
 * cluster. It is replicated, so it survives a restart and the loss of that server's disk. */
const struct policy_file *ks_revision_file_of(const struct ks_state *state,
                                              const uint8_t node_id[NODE_ID_LEN]);
/* Stores a copy of such a record. E_FULL, E_NO_MEMORY. */
err_t ks_revision_put_file(const struct ks_apply *a, const struct policy_file *file);

err_t ks_apply_policy_file(struct ks_apply *a, const struct cmd_policy_file *c);

#endif
