/* named_member.h - resolves the text by which an operator names a member. */
#ifndef API_INVENTORY_NAMED_MEMBER_H
#define API_INVENTORY_NAMED_MEMBER_H

#include "proto/wire/id_payload.h"
#include "storage/store.h"

struct named_member {
    struct identity identity;
    bool registered;
    bool known;        /* It is a present, former or barred member of the group, or a branch. */
    const char *fault; /* with E_BAD_ID: why the text is not an identity; static */
};

/* A present, former or barred member is found as the lists show it, whatever its identity. Any other text must be
 * a unicast address, a host name or an e-mail address. E_BAD_ID, E_CORRUPT, and the errors of store.h. */
err_t named_member_find(struct store_txn *txn, uint32_t group_id, const char *text,
                        struct named_member *out) MUST_USE;

#endif
