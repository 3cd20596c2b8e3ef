/* lookup.h - reads single rows of the store into the caller's memory. Errors are E_NOT_FOUND, E_CORRUPT and those
 * of store.h. */
#ifndef API_INVENTORY_LOOKUP_H
#define API_INVENTORY_LOOKUP_H

#include "api/view/view.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_branch.h"

err_t lookup_group(struct store_txn *txn, const char *name, struct group_record *out);
/* Formats the names of all groups as "G1, G2", truncated to fit. */
void lookup_group_names(struct store_txn *txn, struct group_record *scratch, char *out, size_t size);
/* Reads the rekey in progress, or else the latest one. */
err_t lookup_last_rekey(struct store_txn *txn, uint32_t group_id, struct rekey_record *out);
/* False, with *out zeroed, if the identity is not a provisioned branch. */
bool lookup_branch(struct store_txn *txn, const struct identity *identity, struct branch_record *out);
/* Reads the key or enrolment token for exactly this address. False if there is none, or the identity is a name. */
bool lookup_own_key(struct store_txn *txn, const struct identity *identity, struct psk_record *out);
/* Whether the group has a bar on exactly this identity, or a branch with it was removed and not admitted since. */
bool lookup_barred(struct store_txn *txn, uint32_t group_id, const struct identity *identity);
err_t lookup_signing(struct store_txn *txn, uint32_t version, struct signing_record *out);
err_t lookup_member_count(struct store_txn *txn, uint32_t group_id, const uint8_t node_id[NODE_ID_LEN],
                          struct member_count *out);

#endif
