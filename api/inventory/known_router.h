/* known_router.h - finds a router in the current and former members of all groups. */
#ifndef API_INVENTORY_KNOWN_ROUTER_H
#define API_INVENTORY_KNOWN_ROUTER_H

#include "storage/record.h"
#include "storage/store.h"

struct known_router {
    struct identity identity; /* len 0: the text is neither an address, a host name nor a member's identity */
    bool is_known;            /* It is or was a member. */
    struct addr addr;         /* of its latest registration; family 0: unknown */
    enum member_proof proof;  /* PROOF_UNKNOWN unless it holds keys */
    size_t group_count;
    uint32_t groups[GROUP_MAX];
};

/* A member matches by its identity, by any name in its certificate or, with a pre-shared key, by its address.
 * Reads all members, holders and departures. E_CORRUPT, and the errors of store.h. */
err_t known_router_find(struct store_txn *txn, const char *text, struct known_router *out) MUST_USE;
bool known_router_has_group(const struct known_router *router, uint32_t group_id);

#endif
