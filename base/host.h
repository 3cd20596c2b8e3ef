/* host.h - hosts given as a DNS name or an IP address, and their resolution. */
#ifndef BASE_HOST_H
#define BASE_HOST_H

#include "base/addr.h"

enum {
    HOST_TEXT_MAX = 254,                    /* bytes with NUL (RFC 1035 2.3.4) */
    HOST_PORT_TEXT_MAX = HOST_TEXT_MAX + 8, /* "[host]:65535" */
    HOST_ADDRESS_MAX = 8,                   /* further addresses of a name are ignored */
};

/* The host is canonical, so that strcmp compares it: a lower-case name, or the output of addr_format. */
struct host_port {
    char host[HOST_TEXT_MAX]; /* empty: not set */
    uint16_t port;
};

/* True for a well-formed DNS name. False for an address, including a mistyped one such as "10.1.2". */
bool host_is_name(const char *text);
/* Stores the canonical form of a name or an address. E_RANGE. */
err_t host_parse(char out[HOST_TEXT_MAX], const char *text);
/* Accepts "host", "host:port" and "[IPv6]:port". With default_port 0 the port is required. E_RANGE. */
err_t host_port_parse(struct host_port *out, const char *text, uint16_t default_port);
const char *host_port_format(const struct host_port *at, char out[HOST_PORT_TEXT_MAX]); /* returns out */
int host_port_compare(const struct host_port *a, const struct host_port *b);

struct host_addresses {
    struct addr list[HOST_ADDRESS_MAX];
    size_t count;
    const char *error; /* the resolver's static message when count is 0 */
};

/* Resolves a name to addresses of the family, which may be AF_UNSPEC. An address resolves to itself.
 * Blocks, so only one-shot commands call it. Daemons use resolver.h. */
void host_resolve(const char *host, int family, struct host_addresses *out);

#endif
