#include "gm-agent/forwarding.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/ignore.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/host/digest.h"

static const struct family {
    uint8_t number;
    uint32_t table; /* Holds the records, which are IPv4 host routes for both families. */
    const char *setting, *off, *disabled_by_close;
} families[] = {
    {AF_INET, 0x46ffff04, "/proc/sys/net/ipv4/ip_forward",
     "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded",
     "net.ipv4.ip_forward is 0, because gm-agent close failed for an instance"},
    {AF_INET6, 0x46ffff06, "/proc/sys/net/ipv6/conf/all/forwarding",
     "net.ipv6.conf.all.forwarding is 0, so IPv6 LAN traffic is not forwarded",
     "net.ipv6.conf.all.forwarding is 0, because gm-agent close failed for an instance"},
};

static bool is_off(const char *setting)
{
    char value = '1';
    int fd = open(setting, O_RDONLY | O_CLOEXEC);
    bool off = fd >= 0 && read(fd, &value, 1) == 1 && value == '0';
    if (fd >= 0)
        close(fd);
    return off;
}

static err_t set(const char *setting, bool on)
{
    int fd = open(setting, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return access(setting, F_OK) != 0 ? E_NOT_FOUND : E_PERMISSION;
    err_t err = write(fd, on ? "1\n" : "0\n", 2) == 2 ? E_OK : E_IO;
    close(fd);
    return err;
}

/* Only the file name counts, so the command may be run from any directory. */
static struct prefix record_of(const char *config_path)
{
    const char *slash = strrchr(config_path, '/'), *name = slash != NULL ? slash + 1 : config_path;
    const uint64_t digest = digest_add(DIGEST_START, name, strlen(name));
    struct prefix record = {.addr.family = AF_INET, .bits = 32};
    memcpy(record.addr.bytes, &digest, 4);
    return record;
}

static bool is_recorded(struct netlink_socket *route, const struct family *family)
{
    return route != NULL && netlink_table_leads_by(route, family->table, 0);
}

err_t forwarding_disable(const char *config_path)
{
    const struct prefix record = record_of(config_path);
    struct netlink_socket *route = NULL;
    err_t first = E_OK;
    IGNORE(netlink_socket_open(&route, NETLINK_ROUTE, 0)); /* Closing matters more than the record. */
    for (const struct family *family = families; family < families + ARRAY_LEN(families); family++) {
        if (route != NULL && (!is_off(family->setting) || is_recorded(route, family)))
            IGNORE(netlink_table_throw(route, family->table, &record, true));
        err_t err = set(family->setting, false);
        if (first == E_OK && (err != E_NOT_FOUND || family->number == AF_INET))
            first = err;
    }
    netlink_socket_close(route);
    return first;
}

bool forwarding_restore(const char *config_path)
{
    const struct prefix record = record_of(config_path);
    struct netlink_socket *route = NULL;
    bool restored = false;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) != E_OK)
        return false;
    for (const struct family *family = families; family < families + ARRAY_LEN(families); family++)
        if (netlink_table_throw(route, family->table, &record, false) == E_OK && !is_recorded(route, family))
            restored = set(family->setting, true) == E_OK || restored;
    netlink_socket_close(route);
    return restored;
}

static bool protects(const struct datapath_state *state, uint8_t family)
{
    for (size_t i = 0; i < state->selector_count; i++)
        if (!state->selectors[i].deny && state->selectors[i].src.addr.family == family)
            return true;
    return false;
}

/* IPv4 forwarding can be enabled for single interfaces. */
static bool strands_lans(const struct topology *topology, const struct family *family)
{
    bool used = false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_link *link = &topology->links[topology->addresses[i].link];
        char setting[64];
        if (link->role != LINK_LAN || topology->addresses[i].local.family != family->number)
            continue;
        snprintf(setting, sizeof(setting), "/proc/sys/net/ipv4/conf/%s/forwarding", link->name);
        if (!is_off(family->number == AF_INET ? setting : family->setting))
            return false;
        used = true;
    }
    return used;
}

const char *forwarding_fault(const struct datapath_state *state)
{
    for (const struct family *family = families; family < families + ARRAY_LEN(families); family++) {
        struct netlink_socket *route = NULL;
        if (!protects(state, family->number) || !strands_lans(state->topology, family))
            continue;
        if (!is_off(family->setting))
            return "net.ipv4.conf.*.forwarding is 0 on every LAN interface";
        IGNORE(netlink_socket_open(&route, NETLINK_ROUTE, 0));
        const char *why = is_recorded(route, family) ? family->disabled_by_close : family->off;
        netlink_socket_close(route);
        return why;
    }
    return NULL;
}
