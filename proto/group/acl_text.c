#include "proto/group/acl_text.h"

#include <stdio.h>

#include "base/text/ip_protocol.h"
#include "base/text/text_append.h"

enum { SIDE_TEXT_MAX = 80, PROTOCOL_EIGRP = 88, PROTOCOL_OSPF = 89 };

/* IOS knows few protocol names, and different ones for each address family. A number is always valid. */
static const char *format_protocol(uint8_t protocol, bool ipv6, char out[IP_PROTOCOL_TEXT_MAX])
{
    bool is_routing = protocol == PROTOCOL_EIGRP || protocol == PROTOCOL_OSPF || protocol == IPPROTO_PIM;
    if (protocol == 0)
        return ipv6 ? "ipv6" : "ip";
    if (protocol == (ipv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP))
        return "icmp";
    if (ip_protocol_has_ports(protocol) || protocol == IPPROTO_ESP || (is_routing && !ipv6))
        return ip_protocol_format(protocol, out);
    snprintf(out, IP_PROTOCOL_TEXT_MAX, "%u", protocol);
    return out;
}

static const char *format_side(const struct prefix *prefix, uint16_t port, char out[SIDE_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    uint8_t mask[sizeof(prefix->addr.bytes)];
    const char *addr = addr_format(&prefix->addr, text);
    prefix_mask(prefix, mask);
    if (prefix->bits == 0)
        snprintf(out, SIDE_TEXT_MAX, "any");
    else if (prefix->bits == 8 * addr_len(&prefix->addr))
        snprintf(out, SIDE_TEXT_MAX, "host %s", addr);
    else if (prefix->addr.family == AF_INET6)
        snprintf(out, SIDE_TEXT_MAX, "%s/%u", addr, prefix->bits);
    else
        snprintf(out, SIDE_TEXT_MAX, "%s %d.%d.%d.%d", addr, 255 - mask[0], 255 - mask[1], 255 - mask[2],
                 255 - mask[3]);
    if (port != 0)
        text_append(out, SIDE_TEXT_MAX, " eq %u", port);
    return out;
}

const char *acl_text_format(const struct selector *entry, char out[ACL_TEXT_MAX])
{
    char protocol[IP_PROTOCOL_TEXT_MAX], src[SIDE_TEXT_MAX], dst[SIDE_TEXT_MAX];
    snprintf(out, ACL_TEXT_MAX, "%s %s %s %s", entry->deny ? "deny" : "permit",
             format_protocol(entry->protocol, entry->src.addr.family == AF_INET6, protocol),
             format_side(&entry->src, entry->src_port, src), format_side(&entry->dst, entry->dst_port, dst));
    return out;
}
