#include "proto/group/site.h"

#include <string.h>

enum { NETWORK_IS_IPV6 = 0x80, NETWORK_HEADER_LEN = 2 };

static size_t prefix_len(unsigned bits)
{
    return (bits + 7) / 8;
}

static bool is_printable(char c)
{
    return c >= ' ' && c <= '~';
}

struct prefix site_address_lan(const struct site_address *address)
{
    struct prefix lan = {{.family = address->addr.family}, address->bits};
    memcpy(lan.addr.bytes, address->addr.bytes, prefix_len(lan.bits));
    if (lan.bits % 8 != 0)
        lan.addr.bytes[lan.bits / 8] &= (uint8_t)(UINT8_MAX << (8 - (lan.bits % 8)));
    return lan;
}

bool site_lan_equal(const struct site *a, const struct site *b, size_t family)
{
    const struct prefix first = site_address_lan(&a->addresses[family]);
    const struct prefix second = site_address_lan(&b->addresses[family]);
    return prefix_equal(&first, &second);
}

void site_address_write(struct writer *w, const struct site_address *address)
{
    write_u8(w, (uint8_t)addr_len(&address->addr));
    if (address->addr.family == 0)
        return;
    write_bytes(w, addr_bytes(&address->addr));
    write_u8(w, address->bits);
}

void site_address_read(struct reader *r, struct site_address *out)
{
    const struct bytes raw = read_bytes(r, read_u8(r));
    *out = (struct site_address){0};
    if (raw.len == 0)
        return;
    const uint8_t bits = read_u8(r);
    reader_require(r, addr_from_bytes(&out->addr, raw) == E_OK && bits <= 8 * raw.len &&
                          !addr_is_multicast(&out->addr));
    out->bits = r->err == E_OK ? bits : 0;
}

void site_add_network(struct site *site, const struct site_network *network)
{
    const struct prefix *prefix = &network->prefix;
    const size_t len = NETWORK_HEADER_LEN + prefix_len(prefix->bits);
    if (site->networks_len + len > sizeof(site->networks)) {
        if (site->omitted < UINT16_MAX)
            site->omitted++;
        return;
    }
    uint8_t *entry = site->networks + site->networks_len;
    entry[0] = (uint8_t)(network->protection | (prefix->addr.family == AF_INET6 ? NETWORK_IS_IPV6 : 0));
    entry[1] = prefix->bits;
    memcpy(entry + NETWORK_HEADER_LEN, prefix->addr.bytes, len - NETWORK_HEADER_LEN);
    site->networks_len += (uint8_t)len;
}

bool site_next_network(const struct site *site, size_t *cursor, struct site_network *out)
{
    if (*cursor + NETWORK_HEADER_LEN > site->networks_len)
        return false;
    const uint8_t *entry = site->networks + *cursor;
    const int protection = entry[0] & ~NETWORK_IS_IPV6;
    struct site_address base = {{.family = (entry[0] & NETWORK_IS_IPV6) != 0 ? AF_INET6 : AF_INET}, entry[1]};
    const size_t len = prefix_len(base.bits), end = *cursor + NETWORK_HEADER_LEN + len;
    if (protection > SITE_ENCRYPTED || len > addr_len(&base.addr) || end > site->networks_len)
        return false;
    memcpy(base.addr.bytes, entry + NETWORK_HEADER_LEN, len);
    *out = (struct site_network){site_address_lan(&base), (enum site_protection)protection};
    *cursor = end;
    return true;
}

bool site_find_network(const struct site *site, const struct addr *host, struct site_network *out)
{
    struct site_network network;
    bool found = false;
    for (size_t cursor = 0; site_next_network(site, &cursor, &network);) {
        if (prefix_has(&network.prefix, host) && (!found || network.prefix.bits > out->prefix.bits)) {
            *out = network;
            found = true;
        }
    }
    return found;
}

bool site_lacks_address(const struct site *site, size_t family)
{
    struct site_network network;
    if (site->addresses[family].addr.family != 0)
        return false;
    for (size_t cursor = 0; site_next_network(site, &cursor, &network);)
        if (site_family_index(&network.prefix.addr) == family && network.protection != SITE_CLEARTEXT)
            return true;
    return false;
}

bool site_equal(const struct site *a, const struct site *b)
{
    return strcmp(a->host_name, b->host_name) == 0 &&
           memcmp(a->addresses, b->addresses, sizeof(a->addresses)) == 0 && a->is_probing == b->is_probing &&
           a->omitted == b->omitted && a->networks_len == b->networks_len &&
           memcmp(a->networks, b->networks, a->networks_len) == 0;
}

void site_write(struct writer *w, const struct site *site)
{
    const size_t name_len = strnlen(site->host_name, sizeof(site->host_name) - 1);
    write_u8(w, (uint8_t)name_len);
    for (size_t i = 0; i < name_len; i++)
        write_u8(w, is_printable(site->host_name[i]) ? (uint8_t)site->host_name[i] : '?');
    for (size_t i = 0; i < SITE_FAMILIES; i++)
        site_address_write(w, &site->addresses[i]);
    write_u8(w, site->is_probing);
    write_u16(w, site->omitted);
    write_u8(w, site->networks_len);
    write_bytes(w, (struct bytes){site->networks, site->networks_len});
}

/* The networks are checked as they are used: an entry that is not understood ends the list. */
void site_read(struct reader *r, struct site *out)
{
    const struct bytes name = read_bytes(r, read_u8(r));
    *out = (struct site){0};
    reader_require(r, name.len < sizeof(out->host_name));
    for (size_t i = 0; i < name.len && r->err == E_OK; i++) {
        out->host_name[i] = (char)name.data[i];
        reader_require(r, is_printable(out->host_name[i]));
    }
    for (size_t i = 0; i < SITE_FAMILIES; i++) {
        const struct addr *addr = &out->addresses[i].addr;
        site_address_read(r, &out->addresses[i]);
        reader_require(r, addr->family == 0 || site_family_index(addr) == i);
    }
    const uint8_t is_probing = read_u8(r);
    out->is_probing = is_probing != 0;
    out->omitted = read_u16(r);
    const uint8_t len = read_u8(r);
    reader_require(r, is_probing <= 1 && len <= sizeof(out->networks));
    out->networks_len = r->err == E_OK ? len : 0;
    read_into(r, out->networks, out->networks_len);
}
