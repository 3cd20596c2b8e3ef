#include "gm-agent/datapath/packet/own_traffic.h"

#include "gm-agent/host/site_choice.h"

static bool protects_sent(const struct policy_entry *entry)
{
    return entry->action != POLICY_CLEAR && (entry->paths & POLICY_SENT) != 0;
}

struct permit {
    const struct policy_list *list;
    const struct policy_entry *entry;
};

/* A deny entry for the address may override the whole permit entry. */
static bool is_permitted(const struct topology_address *address, enum site_rank rank, const void *context)
{
    const struct permit *permit = context;
    struct selector traffic = permit->entry->match;
    if (rank == SITE_RANK_UPLINK || !prefix_has(&traffic.src, &address->local))
        return false;
    traffic.src = (struct prefix){address->local, (uint8_t)(8 * addr_len(&address->local))};
    for (const struct policy_entry *entry = permit->list->entries; entry < permit->entry; entry++)
        if (entry->action == POLICY_CLEAR && !policy_is_exemption(entry) &&
            selector_covers(&entry->match, &traffic))
            return false;
    return true;
}

static const struct topology_address *address_within(const struct policy_list *list, size_t at,
                                                     const struct topology *topology)
{
    const struct permit permit = {list, &list->entries[at]};
    return site_choice_find(topology, permit.entry->match.src.addr.family, is_permitted, &permit);
}

const struct addr *own_traffic_source(const struct policy_list *list, size_t at,
                                      const struct topology *topology)
{
    const struct topology_address *best = address_within(list, at, topology);
    struct selector traffic = list->entries[at].match;
    for (size_t later = at + 1; best != NULL && later < list->count; later++) {
        traffic.src = list->entries[later].match.src;
        if (!protects_sent(&list->entries[later]) || !selector_covers(&list->entries[later].match, &traffic))
            continue;
        const struct topology_address *other = address_within(list, later, topology);
        if (other != NULL && site_choice_is_better(topology, other, best))
            best = other;
    }
    return best != NULL ? &best->local : NULL;
}

bool own_traffic_matches(const struct policy_list *list, size_t at, const struct topology *topology)
{
    const struct policy_entry *entry = &list->entries[at];
    struct selector traffic = entry->match;
    size_t permits = 0, covered = 0;
    traffic.src = (struct prefix){.addr.family = traffic.src.addr.family};
    for (const struct policy_entry *permit = entry; permit < list->entries + list->count; permit++) {
        if (!protects_sent(permit) || !selector_meets(&traffic, &permit->match))
            continue;
        const struct addr *source = own_traffic_source(list, (size_t)(permit - list->entries), topology);
        if (source != NULL || permit == entry)
            return source != NULL && prefix_has(&entry->match.src, source);
        permits++;
        covered += prefix_covers(&entry->match.src, &permit->match.src);
    }
    return permits != 0 && covered == permits; /* It matches whichever address the LAN will get. */
}

static bool has_source(const struct policy_list *list, uint8_t family, const struct topology *topology)
{
    for (const struct policy_entry *entry = list->entries; entry < list->entries + list->count; entry++)
        if (protects_sent(entry) && entry->match.src.addr.family == family && entry->match.src.bits != 0 &&
            own_traffic_source(list, (size_t)(entry - list->entries), topology) != NULL)
            return true;
    return false;
}

/* While a LAN has no address, any permit entry may be the one for that LAN. An entry for every destination is
 * the exception if another LAN is in the ACL, so that an unplugged port does not cut the router off. */
bool own_traffic_escapes(struct policy_list *out, const struct policy_list *list, uint8_t family,
                         const struct topology *topology, bool at_boot)
{
    const bool lacks_address = topology->lan_lacks_address[family == AF_INET6];
    const bool assumes_all = (lacks_address || at_boot) && !has_source(list, family, topology);
    bool can_escape = false;
    out->count = 0;
    for (size_t i = 0; i < list->count; i++) {
        struct policy_entry entry = list->entries[i];
        if (entry.match.src.addr.family != family || (entry.paths & POLICY_SENT) == 0 ||
            entry.icmp_type != 0 || entry.replies_only)
            continue;
        if (entry.match.src.bits == 0) /* Nothing escapes an entry for every source. */
            entry.action = POLICY_CLEAR;
        entry.match.deny = entry.action == POLICY_CLEAR;
        const bool is_assumed =
            !entry.match.deny && (assumes_all || (lacks_address && entry.match.dst.bits != 0));
        if (is_assumed || (!policy_is_exemption(&entry) && own_traffic_matches(list, i, topology)))
            entry.match.src = (struct prefix){.addr.family = family};
        else if (!entry.match.deny)
            continue;
        can_escape = can_escape || !entry.match.deny;
        policy_list_add(out, &entry);
    }
    return can_escape;
}

bool own_traffic_is_escaping(const struct policy_list *list, const struct topology *topology,
                             const struct ip_packet *packet)
{
    struct policy_list escapes;
    return topology_has_uplink_source(topology, &packet->src) &&
           own_traffic_escapes(&escapes, list, packet->src.family, topology, false) &&
           policy_interpret(&escapes, packet, POLICY_SENT).action == POLICY_PROTECT;
}
