#include "base/local_address.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { DISCARD_PORT = 9 };

static int open_socket(const struct addr *addr, const char *vrf)
{
    int fd = socket(addr->family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || vrf[0] == '\0' ||
        setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, vrf, (socklen_t)strlen(vrf) + 1) == 0)
        return fd;
    close(fd);
    return -1;
}

static bool can_bind(int fd, const struct addr *addr)
{
    struct sockaddr_storage at;
    socklen_t len = endpoint_to_sockaddr(&(struct endpoint){*addr, 0}, &at);
    return bind(fd, (struct sockaddr *)&at, len) == 0 || errno != EADDRNOTAVAIL;
}

/* This option looks up the interface that has the address, whatever the routing rules say. */
static bool is_assigned_v4(int fd, const struct addr *addr)
{
    return setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, addr->bytes, sizeof(struct in_addr)) == 0 ||
           errno != EADDRNOTAVAIL;
}

/* A host selects a destination as the source only if the address is its own (RFC 6724 section 5, rule 1). */
static bool is_assigned_v6(int fd, const struct addr *addr)
{
    struct sockaddr_storage at;
    socklen_t len = endpoint_to_sockaddr(&(struct endpoint){*addr, DISCARD_PORT}, &at);
    if (connect(fd, (struct sockaddr *)&at, len) != 0)
        return errno != ENETUNREACH && errno != EHOSTUNREACH && errno != EADDRNOTAVAIL;
    len = sizeof(at);
    if (getsockname(fd, (struct sockaddr *)&at, &len) != 0)
        return true;
    struct endpoint source = endpoint_from_sockaddr((struct sockaddr *)&at);
    return addr_equal(&source.addr, addr);
}

static bool ask(bool (*question)(int fd, const struct addr *addr), const struct addr *addr, const char *vrf)
{
    int fd = open_socket(addr, vrf);
    if (fd < 0)
        return true;
    bool answer = question(fd, addr);
    close(fd);
    return answer;
}

struct address_probe local_address_probe(const struct addr *addr, const char *vrf)
{
    struct addr wildcard = {.family = addr->family};
    if (addr->family == 0 || addr_equal(addr, &wildcard))
        return (struct address_probe){true, true};
    return (struct address_probe){
        .can_bind = ask(can_bind, addr, vrf),
        .is_assigned = ask(addr->family == AF_INET ? is_assigned_v4 : is_assigned_v6, addr, vrf),
    };
}

bool local_address_is_own(struct address_probe probe)
{
    return probe.can_bind && probe.is_assigned;
}

bool local_address_exists(const struct addr *addr, const char *vrf)
{
    return local_address_is_own(local_address_probe(addr, vrf));
}
