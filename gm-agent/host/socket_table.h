/* socket_table.h - lists the host's TCP, UDP and raw sockets, from /proc/net. */
#ifndef GM_AGENT_HOST_SOCKET_TABLE_H
#define GM_AGENT_HOST_SOCKET_TABLE_H

#include "proto/group/selector.h"

struct socket_entry {
    /* The packets that the socket sends. A prefix of length 0 is any address. A raw socket has the protocol 0, and
     * shows its real protocol as the source port. */
    struct selector out;
    unsigned long state;           /* of TCP; a connected UDP socket is TCP_ESTABLISHED too */
    unsigned long retransmissions; /* since the peer last acknowledged something */
};

typedef void (*socket_fn)(const struct socket_entry *socket, void *context);

/* The kernel lists listening TCP sockets before the connections of the same family. Returns false if the IPv4
 * sockets cannot be listed. */
bool socket_table_read(socket_fn visit, void *context);
/* The unspecified address becomes "any", and an IPv4-mapped address becomes IPv4. */
struct prefix socket_table_prefix(struct addr addr);

#endif
