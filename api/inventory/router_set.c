#include "api/inventory/router_set.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/array.h"

/* The tables bound the routers: branches, keys, and each group's members and absences. */
enum { ROUTER_MAX = BRANCH_MAX + PSK_ROW_MAX + 5 * GROUP_MAX * GROUP_MEMBER_MAX };
enum { BLOCK_BYTES = 60000 };

struct router_block {
    struct router_block *previous;
    size_t used;
    _Alignas(struct router) uint8_t data[BLOCK_BYTES];
};

void router_set_init(struct router_set *set, const uint64_t seed[2])
{
    *set = (struct router_set){0};
    map_init(&set->by_address, ROUTER_MAX, seed);
}

void router_set_close(struct router_set *set)
{
    while (set->blocks != NULL) {
        struct router_block *block = set->blocks;
        set->blocks = block->previous;
        free(block);
    }
    free((void *)set->all);
    map_close(&set->by_address);
}

static bool make_room(struct router_set *set, size_t len)
{
    if (ARRAY_RESERVE(&set->all, &set->capacity, set->count + 1) != E_OK)
        return false;
    if (set->blocks != NULL && set->blocks->used + len <= BLOCK_BYTES)
        return true;
    struct router_block *block = calloc(1, sizeof(*block));
    if (block == NULL)
        return false;
    block->previous = set->blocks;
    set->blocks = block;
    return true;
}

struct router *router_set_add(struct router_set *set, struct bytes key, struct bytes branch_row)
{
    const size_t len = roundup(offsetof(struct router, key) + key.len, _Alignof(struct router));
    if (!make_room(set, len))
        return NULL;
    struct router *router = (struct router *)(void *)(set->blocks->data + set->blocks->used);
    set->blocks->used += len;
    router->branch = branch_row;
    router->cause = CAUSE_NONE;
    router->key_len = (uint16_t)key.len;
    memcpy(router->key, key.data, key.len);
    set->all[set->count++] = router;
    set->provisioned += branch_row.len != 0;
    return router;
}

static int compare_routers(const void *a, const void *b)
{
    return row_key_order(router_key(*(struct router *const *)a), router_key(*(struct router *const *)b));
}

/* Sorts the added routers, unless they are in order already, and merges them in from the end. */
err_t router_set_sort(struct router_set *set)
{
    struct router **all = set->all;
    size_t old = set->sorted, added = set->count - set->sorted, ordered = 1;
    while (ordered < added &&
           compare_routers((void *)&all[old + ordered - 1], (void *)&all[old + ordered]) < 0)
        ordered++;
    if (ordered < added)
        qsort((void *)(all + old), added, sizeof(struct router *), compare_routers);
    if (old > 0 && added > 0) {
        struct router **tail = (struct router **)malloc(added * sizeof(struct router *));
        if (tail == NULL)
            return E_NO_MEMORY;
        memcpy((void *)tail, (void *)(all + old), added * sizeof(struct router *));
        for (size_t at = set->count; added > 0;) {
            bool is_old = old > 0 && compare_routers((void *)&all[old - 1], (void *)&tail[added - 1]) > 0;
            all[--at] = is_old ? all[--old] : tail[--added];
        }
        free((void *)tail);
    }
    set->sorted = set->count;
    set->next = 0;
    return E_OK;
}

/* This is row_key_order for a key in two parts. Most are so short that memcmp would be slower. */
static int compare_with_router(uint8_t type, struct bytes data, const struct router *router)
{
    const size_t len = router->key_len - 1U;
    int order = type - router->key[0];
    for (size_t i = 0; order == 0 && i < data.len && i < len; i++)
        order = data.data[i] - router->key[1 + i];
    return order != 0 ? order : (int)data.len - (int)len;
}

static struct router *search(struct router_set *set, uint8_t type, struct bytes data)
{
    size_t low = 0, high = set->sorted, at = set->next < high ? set->next : high - 1;
    for (bool is_first = true; low < high; is_first = false) {
        int order = compare_with_router(type, data, set->all[at]);
        if (order == 0) {
            set->next = at + 1;
            return set->all[at];
        }
        if (order < 0)
            high = at;
        else
            low = at + 1;
        /* A key that the set lacks usually lies just before the expected router. */
        at = is_first && order < 0 ? at - 1 : low + (high - low) / 2;
    }
    set->next = low;
    return NULL;
}

struct router *router_set_find(struct router_set *set, const struct identity *identity)
{
    if (identity->type != ID_FQDN)
        return search(set, identity->type, (struct bytes){identity->data, identity->len});
    const struct row_key key = branch_row_key(identity); /* in lower case */
    return search(set, ID_FQDN, (struct bytes){key.data + 1, identity->len});
}

struct router *router_set_find_address(struct router_set *set, const struct addr *identity)
{
    return search(set, identity->family == AF_INET ? ID_IPV4_ADDR : ID_IPV6_ADDR, addr_bytes(identity));
}

bool router_read_branch(const struct router *router, struct branch_record *out)
{
    return router->branch.len != 0 && branch_record_decode(out, router->branch) == E_OK;
}

static bool is_branch_of(const struct router *router, uint32_t group_id)
{
    struct branch_record branch;
    return router != NULL && router_read_branch(router, &branch) && branch_has_group(&branch, group_id);
}

/* The order of the names is that of the access decision (cluster/access/access.c). */
struct router *router_set_find_claimed(struct router_set *set, const struct ks_claim *claim,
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
    err_t err = E_OK;
    for (size_t i = 0; i < set->count && err == E_OK; i++) {
        struct router *router = set->all[i];
        const struct bytes key = addr_bytes(&router->address);
        const struct router *other = map_find(&set->by_address, key);
        if (router->registered == 0 || (other != NULL && other->joined_ms >= router->joined_ms))
            continue;
        map_remove(&set->by_address, key);
        err = map_insert(&set->by_address, key, router);
    }
    set->has_addresses = true;
    return err;
}

const struct router *router_set_find_at(struct router_set *set, const struct addr *address)
{
    if (!set->has_addresses)
        set->index_err = index_addresses(set);
    return map_find(&set->by_address, addr_bytes(address));
}

struct identity router_identity(const struct router *router)
{
    struct identity identity = {.type = router->key[0], .len = (uint8_t)(router->key_len - 1)};
    memcpy(identity.data, router->key + 1, identity.len);
    return identity;
}

struct bytes router_site(const struct router *router)
{
    struct branch_record branch;
    return router_read_branch(router, &branch) ? branch.site : (struct bytes){0};
}
