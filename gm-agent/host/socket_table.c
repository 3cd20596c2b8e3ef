#include "gm-agent/host/socket_table.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TEXT_LINE_MAX = 256 };

struct prefix socket_table_prefix(struct addr addr)
{
    static const struct prefix mapped = {{AF_INET6, {[10] = 0xff, 0xff}}, 96};
    if (prefix_has(&mapped, &addr))
        addr = addr_v4(addr.bytes[12], addr.bytes[13], addr.bytes[14], addr.bytes[15]);
    const bool any = addr_equal(&addr, &(struct addr){.family = addr.family});
    return (struct prefix){addr, any ? 0 : (uint8_t)(8 * addr_len(&addr))};
}

/* The address is printed as 32-bit words in host byte order, followed by a colon and the port. */
static bool parse_endpoint(const char *text, struct prefix *address, uint16_t *port)
{
    const size_t digits = strcspn(text, ":");
    struct addr addr = {.family = digits == 8 ? AF_INET : AF_INET6};
    if (digits != 2 * addr_len(&addr) || text[digits] != ':')
        return false;
    for (size_t at = 0; at < digits; at += 8) {
        char hex[9] = "";
        memcpy(hex, text + at, 8);
        const uint32_t word = (uint32_t)strtoul(hex, NULL, 16);
        memcpy(addr.bytes + (at / 2), &word, sizeof(word));
    }
    *address = socket_table_prefix(addr);
    *port = (uint16_t)strtoul(text + digits + 1, NULL, 16);
    return true;
}

static bool read_table(const char *path, uint8_t protocol, socket_fn visit, void *context)
{
    char line[TEXT_LINE_MAX], local[48], remote[48], state[4], retransmissions[12];
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    while (fgets(line, sizeof(line), file) != NULL) {
        struct socket_entry socket = {.out.protocol = protocol};
        if (sscanf(line, "%*s %47s %47s %3s %*s %*s %11s", local, remote, state, retransmissions) != 4 ||
            !parse_endpoint(local, &socket.out.src, &socket.out.src_port) ||
            !parse_endpoint(remote, &socket.out.dst, &socket.out.dst_port))
            continue;
        socket.state = strtoul(state, NULL, 16);
        socket.retransmissions = strtoul(retransmissions, NULL, 16);
        visit(&socket, context);
    }
    fclose(file);
    return true;
}

bool socket_table_read(socket_fn visit, void *context)
{
    const bool complete = read_table("/proc/net/tcp", IPPROTO_TCP, visit, context) &&
                          read_table("/proc/net/udp", IPPROTO_UDP, visit, context) &&
                          read_table("/proc/net/raw", 0, visit, context);
    read_table("/proc/net/tcp6", IPPROTO_TCP, visit, context); /* The kernel may lack IPv6. */
    read_table("/proc/net/udp6", IPPROTO_UDP, visit, context);
    read_table("/proc/net/raw6", 0, visit, context);
    return complete;
}
