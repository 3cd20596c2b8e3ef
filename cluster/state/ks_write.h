/* ks_write.h - changing the replicated state. Only code that applies commands or loads tables may use this.
 *
 * The state exists twice: as struct ks_state in memory, which commands read, and as rows in the store
 * (storage/tables.def), which restarts, snapshots and the API read. A command changes memory first, then
 * writes every row that it affected. Write errors stick to the transaction, so callers need not check them. */
#ifndef CLUSTER_STATE_KS_WRITE_H
#define CLUSTER_STATE_KS_WRITE_H

#include "cluster/state/ks_state.h"

/* The command that is being applied. */
struct ks_apply {
    struct ks_state *state;
    struct store_txn *txn; /* NULL: only memory changes */
    uint64_t now_ms;       /* cluster time as of this command, never read from a clock (I3) */
    struct apply_result *result;
    ks_member_fn removed;
    void *context;
    struct access_changes *changes; /* cluster/access/revoke.h */
    err_t fatal;                    /* set by ks_apply_fail() */
};
/* Stops the server after this command, for code that cannot return the error. */
void ks_apply_fail(struct ks_apply *a, err_t err);

/* ks_apply_FIELD() applies one command and returns the reason for rejecting it, if any. Three errors stop the
 * server instead: E_NO_MEMORY, E_CORRUPT, and E_OLD_BUILD after the level was raised beyond this build's. */
#define COMMAND(name, field, ...)                                                                            \
    err_t ks_apply_##field(struct ks_apply *a, const struct cmd_##field *c) MUST_USE;
#include "cluster/command/command.def"
#undef COMMAND

/* ks_put_NAME() writes one record of storage/tables.def. */
#define ROW(name, table, type, ...) void ks_put_##name(const struct ks_apply *a, const type *r);
#include "storage/tables.def"

/* Writes a row that the caller has encoded. */
void ks_put_row(const struct ks_apply *a, enum store_table table, struct bytes key, const struct writer *w);
/* Deletes a row. Deleting a member also deletes its status report. */
void ks_drop(const struct ks_apply *a, enum store_table table, const struct row_key *key);
struct bytes row_key_bytes(const struct row_key *key); /* borrows */

void ks_put_level(const struct ks_apply *a);   /* Level 1 has no row. */
void ks_put_signing(const struct ks_apply *a); /* the current key, and the previous one if it is kept */
void ks_put_ca(const struct ks_apply *a);      /* the CA, and its rotation if there has been one */
void ks_put_group(const struct ks_apply *a, const struct ks_group *group); /* with its keys and upstream */
void ks_put_push(const struct ks_apply *a, const struct ks_group *group);

/* These also update the running sums (ks_hash.c) and indexes, even without a transaction. */
void ks_put_member(const struct ks_apply *a, struct ks_group *group, struct ks_member *member);
void ks_put_report(const struct ks_apply *a, struct ks_group *group, struct ks_member *member);
void ks_put_psk(const struct ks_apply *a, struct ks_psk *psk);
void ks_drop_psk(const struct ks_apply *a, struct ks_psk *psk); /* also from memory; the caller frees it */
uint64_t ks_row_checksum(struct bytes row);

/* Loaders (ks_load.c). They receive rows in key order, so appending keeps an array sorted. */
err_t ks_load_operation(struct ks_state *state, const struct operation *operation) MUST_USE;
err_t ks_load_revision(struct ks_state *state, struct bytes key, struct bytes value) MUST_USE;
err_t ks_load_audit(struct ks_state *state, struct bytes key, struct bytes value) MUST_USE;
err_t ks_load_left(struct ks_state *state, struct bytes key, struct bytes value) MUST_USE;

/* Groups and keys. */
struct ks_group *ks_group_at(struct ks_state *state, uint32_t group_id);
/* Appends an empty group. E_FULL, E_NO_MEMORY. */
err_t ks_group_add(struct ks_state *state, uint32_t group_id, struct ks_group **out) MUST_USE;
void ks_group_free(struct ks_group *group);
void ks_state_set_limits(struct ks_state *state); /* must follow a change of the level */
size_t ks_member_limit(const struct ks_state *state);
/* As ks_group_allows, with the member list of a configuration. */
err_t ks_config_allows(const struct group_config *config, const struct identity *identity,
                       const struct x509_path *cert, const struct addr *peer) MUST_USE;
/* Adds an entry that has no key yet. E_EXISTS, E_FULL, E_NO_MEMORY. */
err_t ks_psk_add(struct ks_state *state, const struct prefix *peer, struct ks_psk **out) MUST_USE;
struct bytes ks_psk_key(const struct ks_psk *psk); /* borrows */
/* Drops the previous signing key once no KEK depends on it. Call it after a KEK or a group is gone. */
void ks_signing_settle(struct ks_apply *a);
void ks_withdraw_join_tokens(struct ks_apply *a); /* the unused ones */

/* Members. A new member copies the record except for its quarantine and certificate path, and is in no group
 * yet. The setters copy their argument, and change nothing on E_NO_MEMORY. */
struct ks_member *ks_member_new(const struct member_record *record); /* NULL: out of memory */
void ks_member_free(struct ks_member *member);                       /* accepts NULL */
struct bytes ks_member_key(const struct ks_member *member);          /* borrows */
err_t ks_member_set_path(struct ks_member *member, const struct x509_path *path) MUST_USE;
err_t ks_member_tell(struct ks_member *member, const struct member_told *told) MUST_USE; /* status report */
err_t ks_member_quarantine(struct ks_member *member, uint64_t since_ms, const char *reason) MUST_USE;
void ks_member_release(struct ks_member *member); /* ends the quarantine */
/* Adds a member that is being removed to the list of former members. */
void ks_member_left(struct ks_apply *a, const struct ks_group *group, const struct ks_member *member);
/* Extends that list for a former member that has held keys until now. */
void ks_holder_left(struct ks_apply *a, const struct ks_group *group, const struct holder_record *holder);
void ks_holder_free(struct ks_holder *holder);
void ks_left_since(struct ks_apply *a, uint64_t since_ms); /* The list is complete from this time on. */

/* Policy revisions. */
uint64_t ks_revision_now(const struct ks_state *state); /* 0 below level 2 */
/* Once the policy has revisions, a command may change it only as part of a new revision. */
bool ks_revision_refuses(const struct ks_state *state, const struct command *command);
/* Until then, a command that changed the policy advances the number, which makes prepared changes stale. */
void ks_revision_outdate(struct ks_apply *a, const struct command *command);
const struct ks_revision *ks_revision_of_act(const struct ks_state *state,
                                             const uint8_t act_id[POLICY_ACT_ID_LEN]);
/* Gives the record the next number, stores it and expires old revisions. E_NO_MEMORY. */
err_t ks_revision_add(struct ks_apply *a, struct revision_record *record) MUST_USE;
/* The head holds the latest number, the first sequence number of new groups and the signing key type. */
void ks_revision_head_encode(struct writer *w, const struct ks_policy *policy);
void ks_put_revision_head(const struct ks_apply *a);
/* Copies the summary of a server's policy file into memory. E_FULL, E_NO_MEMORY. */
err_t ks_file_set(struct ks_state *state, const struct policy_file *file) MUST_USE;
void ks_history_forget(struct ks_state *state); /* keeps only the head and the removed groups */
void ks_policy_close(struct ks_state *state);

/* API operations. If the idempotency key is known, ks_operation_repeated() puts the operation's number into
 * the result's revision and returns E_DUPLICATE, or E_UNEXPECTED if the request differs. */
err_t ks_operation_repeated(struct ks_apply *a, const struct operation_mark *mark) MUST_USE;
err_t ks_operation_begin(struct ks_apply *a, uint64_t number, const struct operation_mark *mark) MUST_USE;
/* Links a rekey request to an operation, unless number is 0. E_NO_MEMORY. */
err_t ks_operation_request(struct ks_apply *a, uint64_t number, const struct ks_group *group,
                           enum key_request kind) MUST_USE;
void ks_operation_end(struct ks_apply *a, const struct cmd_audit *c);
void ks_operations_made(struct ks_apply *a, const struct ks_group *group, uint64_t in_use_ms);
/* Members switch to the TEK of that rekey now, which may be sooner than planned. */
void ks_operations_activated(struct ks_apply *a, const struct ks_group *group, uint32_t seq);
void ks_operations_delivered(struct ks_apply *a,
                             const struct ks_group *group); /* group->rekey has finished */
void ks_operations_forget(struct ks_state *state);

/* The time at which a key's lifetime ends. */
uint64_t kek_end_ms(const struct kek_record *kek);
uint64_t tek_end_ms(const struct tek_record *tek);
uint64_t ks_keys_end_ms(const struct group_record *group);       /* of the last TEK; 0 if there is none */
uint64_t ks_group_last_key_ms(const struct group_record *group); /* when members have dropped all its keys */

#endif
