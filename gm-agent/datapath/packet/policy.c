/* policy.c - the rule list and its reference interpreter. */
#include "gm-agent/datapath/packet/policy.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

enum { TCP_FLAGS_OFFSET = 13 };

const struct selector policy_everything[POLICY_EVERYTHING] = {
    {.src.addr.family = AF_INET, .dst.addr.family = AF_INET},
    {.src.addr.family = AF_INET6, .dst.addr.family = AF_INET6},
};

/* Copies field by field, so that the padding stays zero. */
void policy_list_add(struct policy_list *list, const struct policy_entry *entry)
{
    if (list->count == POLICY_ENTRY_MAX)
        return;
    struct policy_entry *out = &list->entries[list->count++];
    out->match.src = entry->match.src;
    out->match.dst = entry->match.dst;
    out->match.protocol = entry->match.protocol;
    out->match.src_port = entry->match.src_port;
    out->match.dst_port = entry->match.dst_port;
    out->match.deny = entry->action == POLICY_CLEAR;
    out->action = entry->action;
    out->origin = entry->origin;
    out->paths = entry->paths;
    out->icmp_type = entry->icmp_type;
    out->replies_only = entry->replies_only;
}

bool policy_is_exemption(const struct policy_entry *entry)
{
    return entry->origin < POLICY_OF_LOCAL;
}

bool policy_is_for_registration(const struct policy_entry *entry)
{
    return entry->origin == POLICY_OF_DNS || entry->origin == POLICY_OF_NTP;
}

bool policy_needs_transport(const struct policy_entry *entry)
{
    return entry->match.src_port != 0 || entry->match.dst_port != 0 || entry->icmp_type != 0 ||
           entry->replies_only;
}

bool policy_matters(const struct policy_list *list, size_t at, unsigned paths)
{
    const struct policy_entry *entry = &list->entries[at];
    paths &= entry->paths;
    if (paths == 0 || entry->action != POLICY_CLEAR)
        return paths != 0;
    for (const struct policy_entry *later = entry + 1; later < list->entries + list->count; later++)
        if (later->action != POLICY_CLEAR && (later->paths & paths) != 0 &&
            selector_meets(&entry->match, &later->match))
            return true;
    return false;
}

bool policy_permits(const struct policy_list *list, const struct selector *traffic)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->entries[i].action == POLICY_PROTECT && selector_meets(&list->entries[i].match, traffic))
            return true;
    return false;
}

bool policy_acl_has_family(const struct selector *entries, size_t count, uint8_t family)
{
    for (size_t i = 0; i < count; i++)
        if (!entries[i].deny && entries[i].src.addr.family == family)
            return true;
    return false;
}

bool policy_blocks_rest(const struct policy_list *list, uint8_t family)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->entries[i].origin == POLICY_OF_CLOSED && list->entries[i].match.src.addr.family == family)
            return true;
    return false;
}

static uint8_t transport_byte(const struct ip_packet *packet, size_t at)
{
    return packet->header_len + at < packet->whole.len ? packet->whole.data[packet->header_len + at] : 0;
}

bool policy_qualifies(uint8_t icmp_type, bool replies_only, const struct ip_packet *packet)
{
    if (icmp_type != 0)
        return transport_byte(packet, 0) == icmp_type;
    if (replies_only && packet->protocol == IP_PROTOCOL_TCP)
        return (transport_byte(packet, TCP_FLAGS_OFFSET) & (TH_SYN | TH_ACK)) != TH_SYN;
    return !replies_only || packet->dst_port >= POLICY_EPHEMERAL_PORT_MIN;
}

static bool within(const struct prefix *prefix, const struct addr *address)
{
    if (prefix->addr.family == 0)
        return true;
    if (prefix->addr.family != address->family || prefix->bits > 8 * addr_len(address))
        return false;
    for (unsigned bit = 0; bit < prefix->bits; bit++) {
        uint8_t mask = (uint8_t)(0x80 >> bit % 8);
        if ((prefix->addr.bytes[bit / 8] & mask) != (address->bytes[bit / 8] & mask))
            return false;
    }
    return true;
}

static bool transport_matches(const struct policy_entry *e, const struct ip_packet *packet)
{
    const struct selector *s = &e->match;
    if (!policy_needs_transport(e))
        return true;
    if (!packet->first_fragment)
        return e->action != POLICY_CLEAR;
    return (s->src_port == 0 || (packet->has_ports && s->src_port == packet->src_port)) &&
           (s->dst_port == 0 || (packet->has_ports && s->dst_port == packet->dst_port)) &&
           policy_qualifies(e->icmp_type, e->replies_only, packet);
}

static bool matches(const struct policy_entry *e, const struct ip_packet *packet)
{
    return within(&e->match.src, &packet->src) && within(&e->match.dst, &packet->dst) &&
           (e->match.protocol == 0 || e->match.protocol == packet->protocol) && transport_matches(e, packet);
}

bool policy_protects_probe(const struct policy_list *list, const struct ip_packet *probe)
{
    for (const struct policy_entry *e = list->entries; e < list->entries + list->count; e++)
        if ((e->action == POLICY_PROTECT || (e->paths & POLICY_SENT) != 0) && matches(e, probe))
            return e->action == POLICY_PROTECT;
    return false;
}

struct policy_verdict policy_interpret(const struct policy_list *list, const struct ip_packet *packet,
                                       enum policy_path path)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct policy_entry *e = &list->entries[i];
        if ((e->paths & path) != 0 && matches(e, packet))
            return (struct policy_verdict){e->action, (uint16_t)i};
    }
    return (struct policy_verdict){POLICY_NONE, POLICY_ENTRY_MAX};
}

static void widen(struct prefix *cover, const struct prefix *prefix)
{
    if (cover->addr.family == 0)
        *cover = *prefix;
    while (cover->bits != 0 && !prefix_covers(cover, prefix)) {
        cover->bits--;
        cover->addr.bytes[cover->bits / 8] &= (uint8_t) ~(0x80u >> cover->bits % 8);
    }
}

void policy_cover(struct selector *cover, const struct selector *entry)
{
    widen(&cover->src, &entry->src);
    widen(&cover->dst, &entry->dst);
}
