/* netlink_socket.h - the agent's netlink socket, for any family: requests, dumps, nftables batches and
 * notifications. Calls wait for the kernel, which answers immediately. Changes need CAP_NET_ADMIN. */
#ifndef GM_AGENT_HOST_NETLINK_SOCKET_H
#define GM_AGENT_HOST_NETLINK_SOCKET_H

#include <linux/netlink.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/wire.h"

enum {
    NETLINK_SOCKET_ANSWER_MAX = 65536, /* Bytes in one datagram from the kernel. */
    NETLINK_REQUEST_MAX = 1024,
    NETLINK_SOCKET_TIMEOUT_S = 2,
    NETLINK_SOCKET_DUMP_TRIES = 8,
    NETLINK_ROUTE_PROTOCOL = 84, /* Marks the agent's routes and rules. OVN uses the same number. */
    NETLINK_LOOPBACK_INDEX = 1,
};

struct addr;
struct netlink_socket;

/* Receives one message. After it returns false, the remaining messages are discarded. */
typedef bool (*netlink_dump_fn)(const struct nlmsghdr *message, void *context);

/* groups is a bit mask of multicast groups, or 0 for a request socket. Routing dumps are filtered by the
 * kernel. E_UNSUPPORTED: the kernel lacks the family. */
err_t netlink_socket_open(struct netlink_socket **out, int family, uint32_t groups);
/* Wipes what was received. Accepts NULL. */
void netlink_socket_close(struct netlink_socket *s);
int netlink_socket_fd(const struct netlink_socket *s);
uint32_t netlink_socket_port(const struct netlink_socket *s);
uint32_t netlink_socket_next_seq(struct netlink_socket *s);

/* Starts a request with its family's fixed header, which is zeroed if header is NULL. */
struct nlmsghdr *netlink_begin(uint8_t buffer[NETLINK_REQUEST_MAX], uint16_t type, uint16_t flags,
                               const void *header, size_t header_len);
/* Numbers the message, sends it and returns the kernel's verdict. */
err_t netlink_socket_request(struct netlink_socket *s, struct nlmsghdr *message);
/* The same for a request that has an answer. */
err_t netlink_socket_query(struct netlink_socket *s, struct nlmsghdr *message, netlink_dump_fn take,
                           void *context);
/* A dump that a concurrent change interrupts is read to its end and repeated, after a call of restart (which
 * may be NULL). E_STALE: every try was interrupted, and the last one may have missed or repeated entries. */
err_t netlink_socket_dump(struct netlink_socket *s, struct nlmsghdr *request, netlink_dump_fn take,
                          void (*restart)(void *context), void *context);
/* Commits an nftables batch atomically. last_seq numbers its last message with NLM_F_ACK. E_LIMIT: the batch
 * exceeds the send buffer. */
err_t netlink_socket_batch(struct netlink_socket *s, struct bytes batch, uint32_t last_seq);
/* Reads a bounded number of notifications, except those that own_port caused (0: skips none). Returns false if
 * more are waiting. Sets *lost if the kernel dropped some. */
bool netlink_socket_drain(struct netlink_socket *s, uint32_t own_port, netlink_dump_fn take, void *context,
                          bool *lost);

/* The progress of one request. The functions below are pure and accept any bytes aligned to 4. */
struct netlink_reply {
    uint32_t seq;
    netlink_dump_fn take; /* May be NULL. */
    void *context;
    bool done, interrupted;
    err_t verdict;
};

/* Returns the next complete message and advances *left, or returns NULL. */
const struct nlmsghdr *netlink_reply_next(struct bytes *left);
/* The first attribute of this type in a sequence of attributes, or NULL. */
const struct nlattr *netlink_find(struct bytes attributes, uint16_t type);
/* The first attribute of this type within nest, which may be NULL. Returns NULL if there is none. */
const struct nlattr *netlink_nested(const struct nlattr *nest, uint16_t type);
/* The same for a message, whose attributes follow a header of header_len bytes. */
const struct nlattr *netlink_attribute(const struct nlmsghdr *message, size_t header_len, uint16_t type);
/* The value of an attribute. If that is NULL or malformed, the value is empty, 0 or of family 0. */
struct bytes netlink_bytes(const struct nlattr *attribute);
const char *netlink_text(const struct nlattr *attribute);
uint32_t netlink_u32(const struct nlattr *attribute);
struct addr netlink_address(const struct nlattr *attribute);
void netlink_reply_walk(struct netlink_reply *reply, struct bytes datagram);

/* For a long dump that is read in steps, on a socket of its own. Each receive handles one datagram. */
err_t netlink_socket_send(struct netlink_socket *s, const struct nlmsghdr *request);
err_t netlink_socket_receive(struct netlink_socket *s, struct netlink_reply *reply);

#endif
