#include "gm-agent/forwarding.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/ignore.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/host/digest.h"

/* The records in these tables are IPv4 host routes, for both families. */
enum {
    INSTANCE_TABLE = 0x46ffff04,     /* The instances for which "close" has failed. */
    GLOBAL_TABLE = 0x46ffff06,       /* The families whose global setting was 1. */
    ENABLED_IPV4_TABLE = 0x46ffff16, /* The interfaces on which an agent has enabled IPv4 forwarding. */
    ENABLED_IPV6_TABLE = 0x46ffff17, /* Not empty if an agent has enabled IPv6 forwarding. */
    ACCEPT_RA_TABLE = 0x46ffff18,    /* The interfaces whose accept_ra an agent has changed from 1 to 2. */
    SETTING_PATH_MAX = 96,
};

static const struct family {
    uint8_t number;
    const char *directory, *setting, *off, *disabled_by_close;
} families[] = {
    {AF_INET, "/proc/sys/net/ipv4/conf", "/proc/sys/net/ipv4/ip_forward",
     "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded",
     "net.ipv4.ip_forward is 0, because gm-agent close failed for an instance"},
    {AF_INET6, "/proc/sys/net/ipv6/conf", "/proc/sys/net/ipv6/conf/all/forwarding",
     "net.ipv6.conf.all.forwarding is 0, so IPv6 LAN traffic is not forwarded",
     "net.ipv6.conf.all.forwarding is 0, because gm-agent close failed for an instance"},
};
static const struct family *const ipv4 = &families[0], *const ipv6 = &families[1];

/* An interface is recorded, by index, only if restoring the global setting would not restore its value. */
static const struct interface_setting {
    const struct family *family;
    const char *name;
    bool follows_global; /* Enabling the global setting enables this one. */
    uint32_t tables[2];  /* For the values 0 and 1. */
} interface_settings[] = {
    {&families[0], "forwarding", true, {0x46ffff10, 0x46ffff11}},
    {&families[1], "forwarding", true, {0x46ffff12, 0x46ffff13}},
    {&families[1], "force_forwarding", false, {0x46ffff14, 0x46ffff15}},
};

/* The first character of the value, or 0 if it cannot be read. */
static char get(const char *setting)
{
    char value = 0;
    int fd = open(setting, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    if (read(fd, &value, 1) != 1)
        value = 0;
    close(fd);
    return value;
}

static bool is_off(const char *setting)
{
    return get(setting) == '0';
}

static bool is_on(const char *setting)
{
    const char value = get(setting);
    return value != 0 && value != '0';
}

static err_t set_digit(const char *setting, char digit)
{
    int fd = open(setting, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return access(setting, F_OK) != 0 ? E_NOT_FOUND : E_PERMISSION;
    err_t err = write(fd, &digit, 1) == 1 ? E_OK : E_IO;
    close(fd);
    return err;
}

static err_t set(const char *setting, bool on)
{
    return set_digit(setting, on ? '1' : '0');
}

static const char *path_of(char out[SETTING_PATH_MAX], const struct family *family, const char *interface,
                           const char *name)
{
    snprintf(out, SETTING_PATH_MAX, "%s/%.*s/%s", family->directory, IF_NAMESIZE, interface, name);
    return out;
}

static struct prefix record_of_number(uint32_t number)
{
    struct prefix record = {.addr.family = AF_INET, .bits = 32};
    memcpy(record.addr.bytes, &number, sizeof(number));
    return record;
}

/* Only the file name counts, so the command may be run from any directory. */
static uint32_t instance_of(const char *config_path)
{
    const char *slash = strrchr(config_path, '/'), *name = slash != NULL ? slash + 1 : config_path;
    return (uint32_t)digest_add(DIGEST_START, name, strlen(name));
}

/* Closing matters more than the record, so errors are ignored and route may be NULL. */
static void add_record(struct netlink_socket *route, uint32_t table, uint32_t number)
{
    const struct prefix record = record_of_number(number);
    if (route != NULL)
        IGNORE(netlink_table_throw(route, table, &record, true));
}

/* Returns true if the record existed. */
static bool delete_record(struct netlink_socket *route, uint32_t table, uint32_t number)
{
    const struct prefix record = record_of_number(number);
    return netlink_table_throw(route, table, &record, false) == E_OK;
}

static bool has_failed_instance(struct netlink_socket *route)
{
    return route != NULL && netlink_table_leads_by(route, INSTANCE_TABLE, 0);
}

/* Includes "default", which new interfaces inherit; its index is 0. Returns NULL at the end. */
static const char *next_interface(DIR *directory)
{
    for (const struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory))
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, "all") != 0)
            return entry->d_name;
    return NULL;
}

static bool find_index(struct netlink_socket *route, const char *interface, uint32_t *out)
{
    struct link_info link = {0};
    const bool found = route != NULL && (strcmp(interface, "default") == 0 ||
                                         netlink_link_info(route, interface, &link) == E_OK);
    *out = link.index;
    return found;
}

static void record_interfaces(struct netlink_socket *route, const struct interface_setting *setting)
{
    const bool implied = setting->follows_global && is_on(setting->family->setting);
    DIR *directory = opendir(setting->family->directory);
    if (directory == NULL)
        return;
    for (const char *name = next_interface(directory); name != NULL; name = next_interface(directory)) {
        char path[SETTING_PATH_MAX];
        uint32_t index;
        const bool on = is_on(path_of(path, setting->family, name, setting->name));
        if (on != implied && find_index(route, name, &index))
            add_record(route, setting->tables[on], index);
    }
    closedir(directory);
}

/* Writing 0 to ip_forward does not reach the interfaces if it is 0 already. */
static err_t disable_interfaces(const struct interface_setting *setting)
{
    err_t first = E_OK;
    DIR *directory = opendir(setting->family->directory);
    if (directory == NULL)
        return setting->family != ipv4 && access(setting->family->directory, F_OK) != 0 ? E_OK : E_IO;
    for (const char *name = next_interface(directory); name != NULL; name = next_interface(directory)) {
        char path[SETTING_PATH_MAX];
        const err_t err =
            is_off(path_of(path, setting->family, name, setting->name)) ? E_OK : set(path, false);
        if (first == E_OK && err != E_NOT_FOUND)
            first = err;
    }
    closedir(directory);
    return first;
}

/* Returns true if it has enabled the setting for an interface. */
static bool restore_interfaces(struct netlink_socket *route, const struct interface_setting *setting, bool on)
{
    bool enabled = false;
    DIR *directory = opendir(setting->family->directory);
    if (directory == NULL)
        return false;
    for (const char *name = next_interface(directory); name != NULL; name = next_interface(directory)) {
        char path[SETTING_PATH_MAX];
        uint32_t index;
        if (find_index(route, name, &index) && delete_record(route, setting->tables[on], index) &&
            set(path_of(path, setting->family, name, setting->name), on) == E_OK)
            enabled = on;
    }
    closedir(directory);
    IGNORE(netlink_table_flush_throws(route, AF_INET, setting->tables[on])); /* Of deleted interfaces. */
    return enabled;
}

err_t forwarding_disable(const char *config_path)
{
    struct netlink_socket *route = NULL;
    err_t first = E_OK;
    IGNORE(netlink_socket_open(&route, NETLINK_ROUTE, 0));
    add_record(route, INSTANCE_TABLE, instance_of(config_path));
    for (size_t i = 0; i < ARRAY_LEN(interface_settings); i++)
        record_interfaces(route, &interface_settings[i]);
    for (const struct family *family = families; family < families + ARRAY_LEN(families); family++) {
        if (is_on(family->setting))
            add_record(route, GLOBAL_TABLE, family->number);
        const err_t err = set(family->setting, false);
        if (first == E_OK && (err != E_NOT_FOUND || family == ipv4))
            first = err;
    }
    for (size_t i = 0; i < ARRAY_LEN(interface_settings); i++) {
        const err_t err = disable_interfaces(&interface_settings[i]);
        first = first == E_OK ? err : first;
    }
    netlink_socket_close(route);
    return first;
}

static bool restore_settings(struct netlink_socket *route)
{
    bool enabled = false;
    for (const struct family *family = families; family < families + ARRAY_LEN(families); family++)
        if (delete_record(route, GLOBAL_TABLE, family->number))
            enabled = set(family->setting, true) == E_OK || enabled;
    for (size_t i = 0; i < ARRAY_LEN(interface_settings); i++) {
        restore_interfaces(route, &interface_settings[i], false);
        enabled = restore_interfaces(route, &interface_settings[i], true) || enabled;
    }
    return enabled;
}

bool forwarding_restore(const char *config_path)
{
    struct netlink_socket *route = NULL;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) != E_OK)
        return false;
    const bool enabled = delete_record(route, INSTANCE_TABLE, instance_of(config_path)) &&
                         !has_failed_instance(route) && restore_settings(route);
    netlink_socket_close(route);
    return enabled;
}

static bool permits(const struct selector *entries, size_t count, uint8_t family)
{
    for (size_t i = 0; i < count; i++)
        if (!entries[i].deny && entries[i].src.addr.family == family)
            return true;
    return false;
}

static bool protects(const struct datapath_state *state, uint8_t family)
{
    return permits(state->selectors, state->selector_count, family);
}

/* IPv4 forwarding can be enabled for single interfaces. */
static bool strands_lans(const struct topology *topology, const struct family *family)
{
    bool used = false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_link *link = &topology->links[topology->addresses[i].link];
        char path[SETTING_PATH_MAX];
        if (link->role != LINK_LAN || topology->addresses[i].local.family != family->number)
            continue;
        if (!is_off(family == ipv4 ? path_of(path, family, link->name, "forwarding") : family->setting))
            return false;
        used = true;
    }
    return used;
}

/* A family that the ACL does not mention would be forwarded entirely in cleartext. The last known ACL counts
 * too, because a key server behind this member needs forwarding before anyone can register, and so do
 * the entries that must pass before the first registration. */
static bool needs_forwarding(const struct datapath_state *state, const struct gm_datapath_config *config,
                             const struct family *family)
{
    return protects(state, family->number) ||
           permits(config->fail_close_allow, config->fail_close_allow_count, family->number) ||
           (config->fail_open && state->selector_count == 0 && family == ipv4);
}

/* Without the record, removing the package would leave the setting behind, so the record comes first. */
static void change(struct netlink_socket *route, uint32_t table, uint32_t number, const char *setting,
                   char digit)
{
    const struct prefix record = record_of_number(number);
    if (netlink_table_throw(route, table, &record, true) == E_OK && set_digit(setting, digit) != E_OK)
        delete_record(route, table, number);
}

/* Other interfaces and VRFs have no guard of this instance, and keep their setting. */
static bool lacks_ipv4(const struct topology *topology, const struct topology_link *link,
                       char path[SETTING_PATH_MAX])
{
    const bool is_guarded = link->role == LINK_LAN || link->role == LINK_WAN || link->on_lan ||
                            link->index == topology->vrf_index;
    return is_guarded && is_off(path_of(path, ipv4, link->name, "forwarding"));
}

static void enable_ipv4(struct netlink_socket *route, const struct topology *topology)
{
    char path[SETTING_PATH_MAX];
    for (size_t i = 0; i < topology->link_count; i++)
        if (lacks_ipv4(topology, &topology->links[i], path))
            change(route, ENABLED_IPV4_TABLE, topology->links[i].index, path, '1');
}

void forwarding_print_disabled(const struct topology *topology)
{
    static const char format[] =
        "IPv%d forwarding is disabled on %s; to forward in cleartext, run: sysctl -w %s=1\n";
    const size_t prefix_len = strlen("/proc/sys/");
    char path[SETTING_PATH_MAX];
    for (size_t i = 0; i < topology->link_count; i++)
        if (lacks_ipv4(topology, &topology->links[i], path))
            printf(format, 4, topology->links[i].name, path + prefix_len);
    if (strands_lans(topology, ipv6))
        printf(format, 6, "this host", ipv6->setting + prefix_len);
}

/* The topology omits interfaces that have no address yet, and those may be waiting for an advertisement. */
static bool may_be_uplink(const struct topology *topology, const char *tun, const char *name)
{
    const struct topology_link *link = topology_find(topology, name);
    if (link != NULL)
        return link->role != LINK_LAN && link->role != LINK_PEER && !link->on_lan && !link->loopback;
    return strcmp(name, "default") != 0 && strcmp(name, "lo") != 0 && strncmp(name, tun, strlen(tun)) != 0;
}

/* A forwarding interface learns no address or route from router advertisements unless accept_ra is 2. */
static void keep_advertisements(struct netlink_socket *route, const struct topology *topology,
                                const char *tun)
{
    DIR *directory = opendir(ipv6->directory);
    if (directory == NULL)
        return;
    for (const char *name = next_interface(directory); name != NULL; name = next_interface(directory)) {
        char path[SETTING_PATH_MAX];
        uint32_t index;
        if (may_be_uplink(topology, tun, name) && get(path_of(path, ipv6, name, "accept_ra")) == '1' &&
            find_index(route, name, &index))
            change(route, ACCEPT_RA_TABLE, index, path, '2');
    }
    closedir(directory);
}

/* IPv6 has only a global switch, so an agent in a VRF leaves it alone. */
static void enable_ipv6(struct netlink_socket *route, const struct topology *topology, const char *tun)
{
    if (!topology->vrf_known || topology->vrf_index != 0)
        return;
    const bool enables = strands_lans(topology, ipv6);
    if (enables || netlink_table_leads_by(route, ENABLED_IPV6_TABLE, 0))
        keep_advertisements(route, topology, tun);
    if (enables)
        change(route, ENABLED_IPV6_TABLE, AF_INET6, ipv6->setting, '1');
}

/* An instance whose "close" has failed has no guard, and relies on forwarding being off. */
static void enable(const struct datapath_state *state, const struct gm_datapath_config *config)
{
    struct netlink_socket *route = NULL;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK && !has_failed_instance(route)) {
        if (needs_forwarding(state, config, ipv4))
            enable_ipv4(route, state->topology);
        if (needs_forwarding(state, config, ipv6))
            enable_ipv6(route, state->topology, config->tun);
    }
    netlink_socket_close(route);
}

/* A record is deleted only once its setting is restored, so that a failed attempt can be repeated. */
static err_t revert_interfaces(struct netlink_socket *route, uint32_t table, const struct family *family,
                               const char *name, bool value)
{
    err_t err = E_OK;
    if (!netlink_table_leads_by(route, table, 0))
        return E_OK;
    DIR *directory = opendir(family->directory);
    if (directory == NULL)
        return E_IO;
    for (const char *link = next_interface(directory); link != NULL && err == E_OK;
         link = next_interface(directory)) {
        char path[SETTING_PATH_MAX];
        uint32_t index;
        if (!find_index(route, link, &index) || !delete_record(route, table, index))
            continue;
        if (table == ENABLED_IPV4_TABLE)
            delete_record(route, interface_settings[0].tables[1], index);
        err = set(path_of(path, family, link, name), value);
        if (err != E_OK)
            add_record(route, table, index);
    }
    closedir(directory);
    return err == E_OK ? netlink_table_flush_throws(route, AF_INET, table) : err;
}

/* A failed "close" may have saved values that an agent had set. Those records are deleted too, or
 * forwarding_restore would enable forwarding that nothing reverts. */
err_t forwarding_revert(bool *changed)
{
    struct netlink_socket *route = NULL;
    err_t err = netlink_socket_open(&route, NETLINK_ROUTE, 0);
    if (err != E_OK)
        return err;
    const bool had_ipv6 = netlink_table_leads_by(route, ENABLED_IPV6_TABLE, 0);
    *changed = had_ipv6 || netlink_table_leads_by(route, ENABLED_IPV4_TABLE, 0);
    err = revert_interfaces(route, ENABLED_IPV4_TABLE, ipv4, "forwarding", false);
    if (err == E_OK && had_ipv6) {
        delete_record(route, GLOBAL_TABLE, AF_INET6);
        err = set(ipv6->setting, false);
    }
    if (err == E_OK) {
        delete_record(route, ENABLED_IPV6_TABLE, AF_INET6);
        err = revert_interfaces(route, ACCEPT_RA_TABLE, ipv6, "accept_ra", true);
    }
    netlink_socket_close(route);
    return err;
}

static const char *lan_fault(const struct topology *topology, const struct family *family)
{
    struct netlink_socket *route = NULL;
    if (!strands_lans(topology, family))
        return NULL;
    if (!is_off(family->setting))
        return "net.ipv4.conf.*.forwarding is 0 on every LAN interface";
    IGNORE(netlink_socket_open(&route, NETLINK_ROUTE, 0));
    const char *why = has_failed_instance(route) ? family->disabled_by_close : family->off;
    netlink_socket_close(route);
    return why;
}

static bool a_lan_forwards_ipv4(const struct topology *topology)
{
    char path[SETTING_PATH_MAX];
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].role == LINK_LAN &&
            is_on(path_of(path, ipv4, topology->links[i].name, "forwarding")))
            return true;
    return false;
}

/* Decrypted packets enter through the TUN device. IPv6 needs only the global setting. */
static const char *repair_tun(const struct topology *topology, const char *tun)
{
    char path[SETTING_PATH_MAX];
    if (!is_off(path_of(path, ipv4, tun, "forwarding")) || !a_lan_forwards_ipv4(topology) ||
        set(path, true) == E_OK)
        return NULL;
    return "net.ipv4.conf.*.forwarding is 0 on the TUN device, and the agent cannot change it";
}

/* IPv6 has no disable_xfrm setting. */
static const char *xfrm_fault(const struct topology *topology)
{
    static const char disabled[] =
        "net.ipv4.conf.*.disable_xfrm is 1 for an uplink, so the kernel does not encrypt";
    char path[SETTING_PATH_MAX];
    if (is_on(path_of(path, ipv4, "all", "disable_xfrm")))
        return disabled;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_WAN && !(topology_is_uplink(link) && link->has_default))
            continue;
        if (is_on(path_of(path, ipv4, link->name, "disable_xfrm")))
            return disabled;
        if (link->role == LINK_WAN && is_off(path_of(path, ipv4, link->name, "forwarding")) &&
            a_lan_forwards_ipv4(topology))
            return "net.ipv4.conf.*.forwarding is 0 on an uplink, so decrypted traffic is not forwarded";
    }
    return NULL;
}

const char *forwarding_reconcile(const struct datapath_state *state, const struct gm_datapath_config *config,
                                 bool is_guarded)
{
    const char *why = NULL;
    if (config->enable_forwarding && is_guarded)
        enable(state, config);
    for (const struct family *family = families; family < families + ARRAY_LEN(families) && why == NULL;
         family++) {
        if (!protects(state, family->number))
            continue;
        why = lan_fault(state->topology, family);
        if (why == NULL && config->backend == GM_BACKEND_XFRM && family == ipv4)
            why = xfrm_fault(state->topology);
        if (why == NULL && config->backend == GM_BACKEND_USER && family == ipv4)
            why = repair_tun(state->topology, config->tun);
    }
    return why;
}
