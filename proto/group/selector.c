#include "proto/group/selector.h"

bool selector_equal(const struct selector *a, const struct selector *b)
{
    return a->deny == b->deny && a->protocol == b->protocol && a->src_port == b->src_port &&
           a->dst_port == b->dst_port && prefix_equal(&a->src, &b->src) && prefix_equal(&a->dst, &b->dst);
}

/* 0: any. */
static bool number_covers(uint16_t wide, uint16_t narrow)
{
    return wide == 0 || wide == narrow;
}

bool selector_covers(const struct selector *wide, const struct selector *narrow)
{
    return prefix_covers(&wide->src, &narrow->src) && prefix_covers(&wide->dst, &narrow->dst) &&
           number_covers(wide->protocol, narrow->protocol) &&
           number_covers(wide->src_port, narrow->src_port) && number_covers(wide->dst_port, narrow->dst_port);
}

static bool prefix_meets(const struct prefix *a, const struct prefix *b)
{
    return prefix_covers(a, b) || prefix_covers(b, a);
}

static bool number_meets(uint16_t a, uint16_t b)
{
    return a == 0 || b == 0 || a == b;
}

bool selector_meets(const struct selector *a, const struct selector *b)
{
    return prefix_meets(&a->src, &b->src) && prefix_meets(&a->dst, &b->dst) &&
           number_meets(a->protocol, b->protocol) && number_meets(a->src_port, b->src_port) &&
           number_meets(a->dst_port, b->dst_port);
}

struct selector selector_intersection(const struct selector *a, const struct selector *b)
{
    return (struct selector){.src = a->src.bits >= b->src.bits ? a->src : b->src,
                             .dst = a->dst.bits >= b->dst.bits ? a->dst : b->dst,
                             .protocol = a->protocol != 0 ? a->protocol : b->protocol,
                             .src_port = a->src_port != 0 ? a->src_port : b->src_port,
                             .dst_port = a->dst_port != 0 ? a->dst_port : b->dst_port};
}

struct selector selector_mirror(const struct selector *entry)
{
    return (struct selector){entry->dst,      entry->src,      entry->protocol,
                             entry->dst_port, entry->src_port, entry->deny};
}

err_t prefix_from_range(struct prefix *out, struct bytes first, struct bytes last)
{
    uint8_t mask[sizeof(out->addr.bytes)];
    if (first.len != last.len || first.len > sizeof(mask))
        return E_BAD_LENGTH;
    for (size_t i = 0; i < first.len; i++)
        mask[i] = (uint8_t)~(first.data[i] ^ last.data[i]);
    err_t err = prefix_from_mask(out, first, (struct bytes){mask, first.len});
    return err == E_RANGE ? E_UNSUPPORTED : err;
}

static void write_prefix(struct writer *w, const struct prefix *prefix)
{
    write_u8(w, (uint8_t)addr_len(&prefix->addr));
    write_bytes(w, addr_bytes(&prefix->addr));
    write_u8(w, prefix->bits);
}

static void read_prefix(struct reader *r, struct prefix *out)
{
    struct bytes address = read_bytes(r, read_u8(r));
    out->bits = read_u8(r);
    reader_require(r, addr_from_bytes(&out->addr, address) == E_OK && out->bits <= 8 * address.len);
}

void selector_list_write(struct writer *w, const struct selector *entries, size_t count)
{
    write_u16(w, (uint16_t)count);
    for (size_t i = 0; i < count; i++) {
        const struct selector *entry = &entries[i];
        write_prefix(w, &entry->src);
        write_prefix(w, &entry->dst);
        write_u8(w, entry->protocol);
        write_u16(w, entry->src_port);
        write_u16(w, entry->dst_port);
        write_u8(w, entry->deny);
    }
}

size_t selector_list_read(struct reader *r, struct selector *out, size_t max)
{
    size_t count = read_u16(r), done = 0;
    reader_require(r, count <= max);
    while (done < count && r->err == E_OK) {
        struct selector *entry = &out[done++];
        read_prefix(r, &entry->src);
        read_prefix(r, &entry->dst);
        entry->protocol = read_u8(r);
        entry->src_port = read_u16(r);
        entry->dst_port = read_u16(r);
        entry->deny = read_u8(r) != 0;
        reader_require(r, entry->src.addr.family == entry->dst.addr.family);
    }
    return done;
}
