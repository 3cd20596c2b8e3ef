#include "cluster/paths/path_map.h"

#include <stdlib.h>
#include <string.h>

struct path_map *path_map_retain(struct path_map *map)
{
    if (map != NULL)
        map->references++;
    return map;
}

void path_map_release(struct path_map *map)
{
    if (map == NULL || --map->references != 0)
        return;
    free(map->sites);
    free(map->routers);
    free(map->identities);
    free(map);
}

/* The seed is fixed, because all servers must agree. The top bit keeps the address families apart. */
uint64_t path_position(const struct site_address *address)
{
    static const uint64_t seed[2];
    const struct prefix lan = site_address_lan(address);
    const uint64_t hash = map_hash(seed, (struct bytes){(const uint8_t *)&lan, sizeof(lan)});
    return (uint64_t)site_family_index(&lan.addr) << 63 | hash >> 1;
}

const struct path_site *path_map_find(const struct path_map *map, uint32_t group_id,
                                      const struct site_address *address)
{
    if (map == NULL || address->addr.family == 0)
        return NULL;
    const uint64_t position = path_position(address);
    for (size_t low = 0, high = map->site_count; low < high;) {
        const size_t middle = (low + high) / 2;
        const struct path_site *site = &map->sites[middle];
        if (site->group_id == group_id && site->position == position)
            return site;
        if (site->group_id != group_id ? site->group_id < group_id : site->position < position)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

struct path *path_reverse(const struct path_site *to, const struct path *path)
{
    struct path *reverse = path->from->paths;
    while (reverse->from != to)
        reverse++;
    return reverse;
}

struct identity path_router_identity(const struct path_router *router)
{
    struct identity identity = {.type = router->identity[0], .len = router->identity[1]};
    memcpy(identity.data, router->identity + offsetof(struct identity, data), identity.len);
    return identity;
}

const char *path_state_name(enum path_state state)
{
    static const char *const names[] = {"unverified", "works", "accepted", "limited", "broken"};
    return names[state];
}
