/* router_history.h - the registrations that a resolved identity covers: its own, and those of the credentials
 * that prove it as another name. Errors are E_CORRUPT and those of store.h. */
#ifndef API_INVENTORY_ROUTER_HISTORY_H
#define API_INVENTORY_ROUTER_HISTORY_H

#include "storage/record.h"
#include "storage/store.h"

struct router_history {
    struct identity identity;
    bool is_known;           /* It is or was a member. */
    struct addr addr;        /* of its latest registration; family 0: unknown */
    enum member_proof proof; /* PROOF_UNKNOWN unless it holds keys */
    size_t group_count;
    uint32_t groups[GROUP_MAX];
};

/* Reads all members, key holders and departures. */
err_t router_history_read(struct store_txn *txn, const struct identity *identity, struct router_history *out);
bool router_history_has_group(const struct router_history *history, uint32_t group_id);
/* Finds the group's member with this identity, or else the latest one that it covers. E_NOT_FOUND. */
err_t router_history_find_member(struct store_txn *txn, uint32_t group_id, const struct identity *identity,
                                 struct member_record *out);

#endif
