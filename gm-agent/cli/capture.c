/* capture.c - argument parsing, packet filter and pcapng blocks (draft-ietf-opsawg-pcapng: SHB, IDB, EPB). */
#include "gm-agent/cli/capture.h"

#include <netinet/in.h>
#include <string.h>

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/show/words.h"

enum {
    BLOCK_SECTION = 0x0a0d0d0a,
    BLOCK_INTERFACE = 1,
    BLOCK_PACKET = 6,
    BYTE_ORDER_MAGIC = 0x1a2b3c4d,
    LINKTYPE_RAW = 101,
    OPTION_END = 0,
    OPTION_IF_NAME = 2,
    OPTION_IF_TSRESOL = 9,
    OPTION_EPB_FLAGS = 2,
    TSRESOL_NS = 9,
    NUMBER_DIGITS_MAX = 9,
};

static bool parse_number(struct words *w, uint32_t min, uint32_t max, uint32_t *out)
{
    return words_decimal(w, NUMBER_DIGITS_MAX, min, max, out);
}

static bool parse_protocol(struct words *w, struct capture_filter *out)
{
    bool ok = words_protocol(w, &out->protocol);
    out->has_protocol = out->protocol != 0;
    return ok;
}

static bool parse_port(struct words *w, struct capture_filter *out)
{
    uint32_t port = 0;
    bool ok = parse_number(w, 1, UINT16_MAX, &port);
    out->port = (uint16_t)port;
    return ok;
}

static bool parse_option(struct words *w, struct capture_request *out, const char **why)
{
    const char *word = words_next(w);
    if (strcmp(word, "lan") == 0 || strcmp(word, "wan") == 0) {
        out->lan = word[0] == 'l';
        out->wan = !out->lan;
        return true;
    }
    *why = "host: expected an IP address";
    if (strcmp(word, "host") == 0)
        return out->filter.has_host = words_addr(w, &out->filter.host);
    *why = "proto: expected a name such as tcp, icmp or esp, or a number up to 255";
    if (strcmp(word, "proto") == 0)
        return parse_protocol(w, &out->filter);
    *why = "port: expected a number from 1 to 65535";
    if (strcmp(word, "port") == 0)
        return parse_port(w, &out->filter);
    *why = "count: expected a number from 1 to 1000000";
    if (strcmp(word, "count") == 0)
        return parse_number(w, 1, CAPTURE_COUNT_MAX, &out->count);
    *why = "seconds: expected a number from 1 to 86400";
    if (strcmp(word, "seconds") == 0)
        return parse_number(w, 1, CAPTURE_SECONDS_MAX, &out->seconds);
    *why = "snap: expected a number from 64 to 65535";
    if (strcmp(word, "snap") == 0)
        return parse_number(w, CAPTURE_SNAP_MIN, CAPTURE_SNAP_MAX, &out->snap);
    *why = "expected lan, wan, host, proto, port, count, seconds or snap";
    return false;
}

err_t capture_parse(char **words, size_t count, struct capture_request *out, const char **why)
{
    struct words w = {words, count, 0};
    *out = (struct capture_request){.lan = true,
                                    .wan = true,
                                    .count = CAPTURE_COUNT_DEFAULT,
                                    .seconds = CAPTURE_SECONDS_DEFAULT,
                                    .snap = CAPTURE_SNAP_MAX};
    *why = "expected the output file as the first argument";
    const char *path = words_next(&w);
    if (path[0] == '\0' || strlen(path) >= sizeof(out->path))
        return E_RANGE;
    memcpy(out->path, path, strlen(path));
    while (w.next < w.count)
        if (!parse_option(&w, out, why))
            return E_RANGE;
    return E_OK;
}

bool capture_matches(const struct capture_filter *filter, struct bytes packet)
{
    struct ip_packet p;
    if (!filter->has_host && !filter->has_protocol && filter->port == 0)
        return true;
    if (ip_packet_decode(&p, packet) != E_OK)
        return false;
    if (filter->has_host && !addr_equal(&p.src, &filter->host) && !addr_equal(&p.dst, &filter->host))
        return false;
    if (filter->has_protocol && p.protocol != filter->protocol)
        return false;
    return filter->port == 0 || (p.has_ports && (p.src_port == filter->port || p.dst_port == filter->port));
}

/* A block is padded to 32 bits, and has its total length at both ends. */
static size_t block_begin(struct writer *w, uint32_t type)
{
    size_t at = w->len;
    write_u32(w, type);
    write_u32(w, 0);
    return at;
}

static void block_end(struct writer *w, size_t at)
{
    uint32_t len = (uint32_t)(w->len - at + 4);
    write_u32(w, len);
    writer_patch_u32(w, at + 4, len);
}

static void pad(struct writer *w, size_t len)
{
    write_zeros(w, (4 - len % 4) % 4);
}

static void option(struct writer *w, uint16_t code, struct bytes value)
{
    write_u16(w, code);
    write_u16(w, (uint16_t)value.len);
    write_bytes(w, value);
    pad(w, value.len);
}

void capture_write_head(struct writer *w, const char *const *devices, size_t count, uint32_t snap)
{
    static const uint8_t resolution[] = {TSRESOL_NS};
    size_t at = block_begin(w, BLOCK_SECTION);
    write_u32(w, BYTE_ORDER_MAGIC);
    write_u16(w, 1);
    write_u16(w, 0);
    write_u64(w, UINT64_MAX); /* The section length is unspecified. */
    block_end(w, at);
    for (size_t i = 0; i < count; i++) {
        at = block_begin(w, BLOCK_INTERFACE);
        write_u16(w, LINKTYPE_RAW);
        write_u16(w, 0);
        write_u32(w, snap);
        option(w, OPTION_IF_NAME, bytes_of_text(devices[i]));
        option(w, OPTION_IF_TSRESOL, BYTES_OF(resolution));
        option(w, OPTION_END, (struct bytes){0});
        block_end(w, at);
    }
}

void capture_write_packet(struct writer *w, uint32_t device, uint64_t time_ns,
                          enum capture_direction direction, struct bytes captured, uint32_t original_len)
{
    const uint8_t flags[] = {0, 0, 0, (uint8_t)direction};
    size_t at = block_begin(w, BLOCK_PACKET);
    write_u32(w, device);
    write_u64(w, time_ns);
    write_u32(w, (uint32_t)captured.len);
    write_u32(w, original_len);
    write_bytes(w, captured);
    pad(w, captured.len);
    option(w, OPTION_EPB_FLAGS, BYTES_OF(flags));
    option(w, OPTION_END, (struct bytes){0});
    block_end(w, at);
}
