#include "api/handlers/router_set.h"

#include <stdlib.h>
#include <string.h>

/* The tables bound the routers: branches, keys, and each group's members and absences. */
enum { ROUTER_SET_MAX = BRANCH_MAX + PSK_ROW_MAX + 5 * GROUP_MAX * GROUP_MEMBER_MAX };

void router_set_init(struct router_set *set, const uint64_t seed[2])
{
    *set = (struct router_set){0};
    STAILQ_INIT(&set->list);
    map_init(&set->by_key, ROUTER_SET_MAX, seed);
    map_init(&set->by_address, ROUTER_SET_MAX, seed);
}

void router_set_close(struct router_set *set)
{
    for (struct router *next = STAILQ_FIRST(&set->list); next != NULL;) {
        struct router *router = next;
        next = STAILQ_NEXT(router, link);
        free(router);
    }
    map_close(&set->by_key);
    map_close(&set->by_address);
}

struct router *router_set_add(struct router_set *set, struct bytes key, struct bytes branch_row)
{
    struct router *router = malloc(sizeof(*router) + key.len);
    if (router == NULL)
        return NULL;
    *router = (struct router){.branch = branch_row, .cause = CAUSE_NONE, .key_len = (uint16_t)key.len};
    memcpy(router->key, key.data, key.len);
    if (map_insert(&set->by_key, router_key(router), router) != E_OK) {
        free(router);
        return NULL;
    }
    STAILQ_INSERT_TAIL(&set->list, router, link);
    set->provisioned += branch_row.len != 0;
    return router;
}

struct router *router_set_find(const struct router_set *set, const struct identity *identity)
{
    const struct row_key key = branch_row_key(identity);
    return map_find(&set->by_key, row_key_bytes(&key));
}

static bool is_branch_of(const struct router *router, uint32_t group_id)
{
    struct branch_record branch;
    return router != NULL && router->branch.len != 0 &&
           branch_record_decode(&branch, router->branch) == E_OK && branch_has_group(&branch, group_id);
}

/* The order of the names is that of the access decision (cluster/access/access.c). */
struct router *router_set_find_claimed(const struct router_set *set, const struct ks_claim *claim,
                                       uint32_t group_id)
{
    struct router *own = router_set_find(set, claim->identity);
    if (set->provisioned == 0 || (own != NULL && own->branch.len != 0 && claim->proof != PROOF_CERT) ||
        is_branch_of(own, group_id))
        return own;
    struct identity name = ks_claim_alias(claim);
    struct router *named = name.len != 0 ? router_set_find(set, &name) : NULL;
    for (size_t at = 0; !is_branch_of(named, group_id); named = router_set_find(set, &name))
        if (claim->cert == NULL || !x509_names_next(&claim->cert->names, &at, &name))
            return own;
    return named;
}

static err_t index_addresses(struct router_set *set)
{
    struct router *router;
    err_t err = E_OK;
    STAILQ_FOREACH(router, &set->list, link)
    {
        const struct bytes key = addr_bytes(&router->address);
        const struct router *other = map_find(&set->by_address, key);
        if (err != E_OK || router->registered == 0 || (other != NULL && other->first_ms >= router->first_ms))
            continue;
        map_remove(&set->by_address, key);
        err = map_insert(&set->by_address, key, router);
    }
    set->has_addresses = true;
    return err;
}

err_t router_set_find_at(struct router_set *set, const struct addr *address, const struct router **out)
{
    err_t err = set->has_addresses ? E_OK : index_addresses(set);
    *out = map_find(&set->by_address, addr_bytes(address));
    return err;
}

struct identity router_identity(const struct router *router)
{
    struct identity identity = {.type = router->key[0], .len = (uint8_t)(router->key_len - 1)};
    memcpy(identity.data, router->key + 1, identity.len);
    return identity;
}
