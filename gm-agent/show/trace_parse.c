/* trace_parse.c - parses the arguments of "gm-agent trace". */
#include <stdlib.h>
#include <string.h>

#include "base/text/ip_protocol.h"
#include "gm-agent/show/trace.h"
#include "gm-agent/show/words.h"

enum { WORD_MAX = 14, LINE_SIZE = 128 };

struct line {
    char text[LINE_SIZE];
    char *word[WORD_MAX];
};

static err_t split(struct line *l, struct words *w, const char *line)
{
    *l = (struct line){0};
    *w = (struct words){.word = l->word};
    if (strlen(line) >= sizeof(l->text))
        return E_RANGE;
    memcpy(l->text, line, strlen(line));
    char *rest = NULL;
    for (char *word = strtok_r(l->text, " \t", &rest); word != NULL; word = strtok_r(NULL, " \t", &rest)) {
        if (w->count == WORD_MAX)
            return E_RANGE;
        l->word[w->count++] = word;
    }
    return E_OK;
}

/* Accepts a decimal number, or a hexadecimal one with the prefix 0x. */
static bool parse_number(struct words *w, uint32_t min, uint32_t max, uint32_t *out)
{
    if (w->next == w->count || strncmp(w->word[w->next], "0x", 2) != 0)
        return words_decimal(w, 10, min, max, out);
    const char *digits = words_next(w) + 2;
    if (digits[0] == '\0' || strlen(digits) > 10 ||
        strspn(digits, "0123456789abcdefABCDEF") != strlen(digits))
        return false;
    unsigned long long value = strtoull(digits, NULL, 16);
    *out = (uint32_t)value;
    return value >= min && value <= max;
}

static bool parse_endpoint(struct words *w, bool ports, struct addr *address, uint16_t *port)
{
    uint32_t number = 0;
    bool ok = words_addr(w, address) && (!ports || parse_number(w, 0, UINT16_MAX, &number));
    *port = (uint16_t)number;
    return ok;
}

static bool parse_origin(struct words *w, struct trace_request *out)
{
    const char *from = words_next(w);
    if (strcmp(from, "esp") == 0) {
        out->from = TRACE_ESP;
        return parse_number(w, 1, UINT32_MAX, &out->spi);
    }
    out->from = strcmp(from, "lan") == 0 ? TRACE_LAN : TRACE_WAN;
    return out->from == TRACE_LAN || strcmp(from, "wan") == 0;
}

err_t trace_parse(const char *line, struct trace_request *out, const char **why)
{
    struct line l;
    struct words w;
    struct ip_packet *p = &out->packet;
    *out = (struct trace_request){.size = TRACE_SIZE_DEFAULT};
    *why = "the command is too long";
    if (split(&l, &w, line) != E_OK)
        return E_RANGE;
    *why = "expected lan, wan or esp SPI as the first argument";
    if (!parse_origin(&w, out))
        return E_RANGE;
    *why = "expected a protocol name such as tcp, icmp or ospf, or a number up to 255";
    if (!words_protocol(&w, &p->protocol))
        return E_RANGE;
    p->has_ports = ip_protocol_has_ports(p->protocol);
    p->first_fragment = true;
    *why = p->has_ports ? "expected SRC PORT DST PORT, with both addresses in the same family"
                        : "expected source and destination addresses in the same family";
    if (!parse_endpoint(&w, p->has_ports, &p->src, &p->src_port) ||
        !parse_endpoint(&w, p->has_ports, &p->dst, &p->dst_port) || p->src.family != p->dst.family)
        return E_RANGE;
    if (w.next == w.count)
        return E_OK;
    *why = "only size N (20 to 65535) may follow the addresses";
    bool sized =
        strcmp(words_next(&w), "size") == 0 && parse_number(&w, IP_HEADER_LEN, IP_PACKET_MAX, &out->size);
    return sized && w.next == w.count ? E_OK : E_RANGE;
}
