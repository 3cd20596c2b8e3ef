/* config_device.c - devices: wan = "eth0" or wan = [ "eth0", "eth1" ], lan, tun. */
#include <ctype.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/config/config_parts.h"

bool config_device_name_ok(const char *name)
{
    if (name[0] == '\0' || strlen(name) >= GM_DEVICE_MAX || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return false;
    for (const char *c = name; *c != '\0'; c++)
        if (*c == '/' || *c == ':' || !isgraph((unsigned char)*c))
            return false;
    return true;
}

const char *gm_config_wan(const struct gm_datapath_config *config, size_t at)
{
    return at == 0 ? config->wan : config->more_wan[at - 1];
}

static bool is_wan(const struct gm_datapath_config *config, const char *name, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(gm_config_wan(config, i), name) == 0)
            return true;
    return false;
}

enum gm_role gm_config_role(const struct gm_datapath_config *config, const char *name)
{
    for (size_t i = 0; i < config->lan_count; i++)
        if (strcmp(config->lan[i], name) == 0)
            return GM_ROLE_LAN;
    return is_wan(config, name, 1 + config->more_wan_count) ? GM_ROLE_WAN : GM_ROLE_NONE;
}

const char *gm_config_check_interface(const char *name)
{
    char primary[IF_NAMESIZE];
    if (if_indextoname(if_nametoindex(name), primary) == nullptr)
        return "no such interface";
    if (strcmp(primary, name) != 0)
        return "an alias cannot be listed; use the interface name that \"ip -br link\" shows";
    if (!config_device_name_ok(name) || strpbrk(name, "\"\\") != nullptr)
        return "the interface name has unsupported characters";
    return nullptr;
}

static err_t read_uplinks(const struct conf_node *datapath, struct gm_datapath_config *out,
                          struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(datapath, "wan", &list, error);
    if (err != E_OK)
        return err;
    if (conf_count(list) == 0 || conf_count(list) > GM_WAN_MAX)
        return conf_fail(list, error, "wan: expected 1 to %d interface names", GM_WAN_MAX);
    if (conf_count(list) > GM_XFRM_WAN_MAX && out->backend != GM_BACKEND_USER)
        return conf_fail(list, error, "wan: more than %d uplinks require backend = \"user\"",
                         GM_XFRM_WAN_MAX);
    for (size_t i = 0; i < conf_count(list); i++) {
        const struct conf_node *item = conf_item(list, i);
        char text[CONF_TEXT_MAX];
        if ((err = conf_item_text(item, text, sizeof(text), error)) != E_OK)
            return err;
        if (!config_device_name_ok(text) || is_wan(out, text, i))
            return conf_fail(item, error, "wan: invalid or duplicate interface name \"%s\"", text);
        memcpy(i == 0 ? out->wan : out->more_wan[i - 1], text, strlen(text) + 1);
        out->more_wan_count = i;
    }
    return E_OK;
}

err_t config_read_wan(const struct conf_node *datapath, struct gm_datapath_config *out,
                      struct conf_error *error)
{
    bool several = conf_is_list(datapath, "wan");
    err_t err = several ? read_uplinks(datapath, out, error)
                        : conf_text(datapath, "wan", true, out->wan, sizeof(out->wan), error);
    if (err == E_OK)
        err = conf_addr(datapath, "address", false, &out->address, error);
    if (err != E_OK)
        return err;
    if (!config_device_name_ok(out->wan))
        return conf_fail(datapath, error, "wan: expected an interface name");
    if (conf_has(datapath, "address") && (out->backend != GM_BACKEND_XFRM || out->address.family != AF_INET ||
                                          addr_is_multicast(&out->address)))
        return conf_fail(datapath, error,
                         "address: expected an IPv4 address of this machine, and backend \"xfrm\"");
    return E_OK;
}

/* Parses ADDRESS or ADDRESS/LENGTH. Unlike a prefix, it may have host bits. */
static bool parse_site_address(char *text, struct site_address *out)
{
    char *slash = strchr(text, '/'), *end = NULL;
    if (slash != NULL)
        *slash = '\0';
    if (addr_parse(&out->addr, text) != E_OK || addr_is_multicast(&out->addr) ||
        addr_equal(&out->addr, &(struct addr){.family = out->addr.family}))
        return false;
    const unsigned long bits = slash != NULL ? strtoul(slash + 1, &end, 10) : 0;
    out->bits = (uint8_t)bits;
    return slash == NULL || (*end == '\0' && bits != 0 && bits <= 8 * addr_len(&out->addr));
}

static err_t read_site_address(const struct conf_node *datapath, struct gm_datapath_config *out,
                               struct conf_error *error)
{
    const struct conf_node *node = conf_at(datapath, "site_address");
    const bool is_list = conf_is_list(datapath, "site_address");
    const size_t count = is_list ? conf_count(node) : conf_has(datapath, "site_address");
    for (size_t i = 0; i < count; i++) {
        char text[PREFIX_TEXT_MAX];
        struct site_address address;
        const err_t err = is_list ? conf_item_text(conf_item(node, i), text, sizeof(text), error)
                                  : conf_text(datapath, "site_address", true, text, sizeof(text), error);
        if (err != E_OK)
            return err;
        if (!parse_site_address(text, &address))
            return conf_fail(
                node, error,
                "site_address: expected a unicast address of this router, optionally with a prefix "
                "length, such as \"10.255.0.1\" or \"10.255.0.1/30\"");
        struct site_address *slot = &out->site_address[site_family_index(&address.addr)];
        if (slot->addr.family != 0)
            return conf_fail(node, error, "site_address: expected at most one IPv4 and one IPv6 address");
        *slot = address;
    }
    return E_OK;
}

static err_t read_probe(const struct conf_node *datapath, struct gm_datapath_config *out,
                        struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(datapath, "probe", &list, error);
    if (err == E_OK && conf_count(list) > GM_PROBE_MAX)
        return conf_fail(list, error, "probe: expected at most %d addresses", GM_PROBE_MAX);
    for (size_t i = 0; i < conf_count(list) && err == E_OK; i++) {
        err = conf_item_addr(conf_item(list, i), &out->probe[i], error);
        if (err == E_OK && (out->probe[i].family != AF_INET || addr_is_multicast(&out->probe[i])))
            err = conf_fail(conf_item(list, i), error, "probe: expected IPv4 addresses of hosts");
        out->probe_count = i + 1;
    }
    return err;
}

err_t config_read_lan(const struct conf_node *datapath, struct gm_datapath_config *out,
                      struct conf_error *error)
{
    const struct conf_node *list = NULL;
    err_t err = conf_list(datapath, "lan", &list, error);
    if (err == E_OK)
        err = read_probe(datapath, out, error);
    if (err == E_OK)
        err = read_site_address(datapath, out, error);
    if (err != E_OK)
        return err;
    if (!config_device_name_ok(out->tun) || strchr(out->tun, '%') != NULL ||
        is_wan(out, out->tun, 1 + out->more_wan_count))
        return conf_fail(datapath, error, "tun: expected an interface name of at most %d characters",
                         GM_TUN_NAME_MAX - 1);
    if (conf_count(list) == 0 || conf_count(list) > GM_LAN_MAX)
        return conf_fail(list != NULL ? list : datapath, error, "lan: expected 1 to %d interface names",
                         GM_LAN_MAX);
    for (size_t i = 0; i < conf_count(list); i++) {
        const struct conf_node *item = conf_item(list, i);
        char text[CONF_TEXT_MAX];
        if ((err = conf_item_text(item, text, sizeof(text), error)) != E_OK)
            return err;
        if (!config_device_name_ok(text) || is_wan(out, text, 1 + out->more_wan_count))
            return conf_fail(item, error,
                             "lan: expected an interface name that is not listed in wan, not \"%s\"", text);
        memcpy(out->lan[i], text, strlen(text) + 1);
        out->lan_count = i + 1;
    }
    return E_OK;
}
