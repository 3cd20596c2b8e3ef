/* tun.c - /dev/net/tun. */
#include "gm-agent/datapath/kernel/tun.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ignore.h"
#include "gm-agent/host/sysctl.h"

#ifndef TUN_F_USO4 /* headers before 6.2 */
#define TUN_F_USO4 0x20
#define TUN_F_USO6 0x40
#endif

static err_t open_kind(const char *name, short flags, int *out)
{
    struct ifreq request = {.ifr_flags = flags};
    if (strlen(name) >= sizeof(request.ifr_name))
        return E_RANGE;
    memcpy(request.ifr_name, name, strlen(name));
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES || errno == EPERM ? E_PERMISSION : E_UNSUPPORTED;
    if (ioctl(fd, TUNSETIFF, &request) != 0) {
        int number = errno;
        close(fd);
        return number == EPERM ? E_PERMISSION : number == EBUSY || number == EINVAL ? E_EXISTS : E_IO;
    }
    *out = fd;
    return E_OK;
}

err_t tun_open(const char *name, int *out)
{
    return open_kind(name, IFF_TUN | IFF_NO_PI, out);
}

err_t tun_open_ethernet(const char *name, int *out)
{
    return open_kind(name, IFF_TAP | IFF_NO_PI, out);
}

err_t tun_open_framed(const char *name, int *out)
{
    return open_kind(name, IFF_TUN | IFF_NO_PI | IFF_VNET_HDR, out);
}

err_t tun_open_queue(const char *name, int *out)
{
    return open_kind(name, IFF_TUN | IFF_NO_PI | IFF_VNET_HDR | IFF_MULTI_QUEUE, out);
}

err_t tun_queue_attach(int fd, bool attach)
{
    struct ifreq request = {.ifr_flags = attach ? IFF_ATTACH_QUEUE : IFF_DETACH_QUEUE};
    return ioctl(fd, TUNSETQUEUE, &request) == 0 ? E_OK : E_IO;
}

void tun_offload(int fd, bool *tcp, bool *udp)
{
    unsigned wanted = TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6;
    *tcp = ioctl(fd, TUNSETOFFLOAD, wanted) == 0;
    *udp = *tcp && ioctl(fd, TUNSETOFFLOAD, wanted | TUN_F_USO4 | TUN_F_USO6) == 0;
}

bool tun_filters_reverse_path(void)
{
    return sysctl_is_on("/proc/sys/net/ipv4/conf/all/rp_filter");
}

/* A container may not write these settings, and the host may lack IPv6. The device is then used as it is;
 * callers that need IPv6 ask tun_ipv6_is_on. */
void tun_relax(const char *name)
{
    char path[128];
    /* The kernel takes the larger of "all" and the device's: 1 strict, 2 loose. */
    snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/rp_filter", name);
    IGNORE(sysctl_set(path, tun_filters_reverse_path() ? '2' : '0'));
    snprintf(path, sizeof(path), "/proc/sys/net/ipv6/conf/%s/addr_gen_mode", name);
    IGNORE(sysctl_set(path, '1')); /* none */
    snprintf(path, sizeof(path), "/proc/sys/net/ipv6/conf/%s/disable_ipv6", name);
    IGNORE(sysctl_set(path, '0'));
}

bool tun_routes_multicast(const char *name)
{
    char path[128];
    snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/mc_forwarding", name);
    return sysctl_is_on(path);
}

bool tun_ipv6_is_on(const char *name)
{
    char path[128];
    snprintf(path, sizeof(path), "/proc/sys/net/ipv6/conf/%s/disable_ipv6", name);
    return sysctl_is_off(path);
}
