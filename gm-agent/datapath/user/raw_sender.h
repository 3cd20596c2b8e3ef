/* raw_sender.h - sends complete IP packets through the kernel's routing, firewall and queueing. */
#ifndef GM_AGENT_DATAPATH_USER_RAW_SENDER_H
#define GM_AGENT_DATAPATH_USER_RAW_SENDER_H

#include "gm-agent/datapath/user/flow_class.h"

enum { RAW_SEND_MAX = 64 };

struct raw_route {
    uint32_t device; /* The uplink or VRF to use; 0: any. */
    bool by_source;  /* Policy rules and ECMP see the packet's source address. */
    struct flow_class flow;
};

struct raw_packet {
    uint8_t *data;
    size_t len;
    struct raw_route route;
};

/* One socket per address family, each with the options of its latest route. */
struct raw_sender {
    struct raw_socket {
        int fd; /* -1: not open. */
        struct raw_route route;
    } sockets[2];
};

#define RAW_SENDER_CLOSED ((struct raw_sender){{{.fd = -1}, {.fd = -1}}})

/* Succeeds on a kernel without IPv6. */
err_t raw_sender_open(struct raw_sender *sender);
void raw_sender_close(struct raw_sender *sender);
bool raw_sender_has_ipv6(const struct raw_sender *sender);
/* Sends leading packets that share a route, at most RAW_SEND_MAX. Returns how many; 0: the first was refused. */
size_t raw_send(struct raw_sender *sender, const struct raw_packet *packets, size_t count);

#endif
