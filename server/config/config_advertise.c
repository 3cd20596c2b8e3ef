/* config_advertise.c - the address at which members reach this server (node.advertise), and its defaults. */
#include <string.h>

#include "server/config/config.h"

static bool is_unicast(const struct addr *addr)
{
    const struct addr wildcard = {.family = addr->family};
    return !addr_equal(addr, &wildcard) && !addr_is_multicast(addr);
}

err_t config_advertise_read(const struct conf_node *node, struct ksd_config *config, struct conf_error *error)
{
    char text[HOST_PORT_TEXT_MAX] = "";
    struct host_port *at = &config->member_endpoint;
    at->port = config->listen.port;
    err_t err = conf_text(node, "advertise", false, text, sizeof(text), error);
    if (err != E_OK || !conf_has(node, "advertise"))
        return err;
    if (host_port_parse(at, text, config->listen.port) != E_OK ||
        (addr_parse(&config->member_address, at->host) == E_OK && !is_unicast(&config->member_address)))
        return conf_fail(conf_at(node, "advertise"), error,
                         "node.advertise: expected a DNS name or unicast address with an optional port, "
                         "found \"%.80s\"",
                         text);
    return E_OK;
}

/* A wildcard cluster.listen borrows the address that members use. */
static void default_for_peers(struct ksd_config *config)
{
    if (config->advertise.family != 0 || config->advertise_name[0] != '\0' ||
        is_unicast(&config->cluster.addr))
        return;
    if (host_is_name(config->member_endpoint.host))
        memcpy(config->advertise_name, config->member_endpoint.host, sizeof(config->advertise_name));
    else
        config->advertise = config->member_address.family != 0 ? config->member_address : config->listen.addr;
}

/* Members use the cluster's address, which may be that of a NAT, unless GDOI listens on a separate one. */
static void default_for_members(struct ksd_config *config)
{
    const struct addr *gdoi = &config->listen.addr, *raft = &config->cluster.addr;
    if (config->member_endpoint.host[0] != '\0')
        return;
    if (is_unicast(gdoi) && is_unicast(raft) && !addr_equal(gdoi, raft))
        config->member_address = *gdoi;
    else
        memcpy(config->member_endpoint.host, config->advertise_name, sizeof(config->advertise_name));
}

err_t config_advertise_complete(const struct conf_node *cluster, struct ksd_config *config,
                                struct conf_error *error)
{
    char text[ADDR_TEXT_MAX];
    default_for_peers(config);
    default_for_members(config);
    if (config->advertise.family == 0 || is_unicast(&config->advertise))
        return E_OK;
    if (conf_has(cluster, "advertise"))
        return conf_fail(conf_at(cluster, "advertise"), error,
                         "cluster.advertise: expected a DNS name or unicast address, found %s",
                         addr_format(&config->advertise, text));
    return conf_fail(conf_at(cluster, "listen"), error,
                     "cluster.listen: the wildcard address %s cannot be advertised; set cluster.advertise to "
                     "the DNS name or address at which this server is reachable",
                     addr_format(&config->cluster.addr, text));
}

const char *config_advertise_resolve(struct ksd_config *config,
                                     void (*resolve)(const char *, int, struct host_addresses *))
{
    struct host_addresses found;
    const char *host = config->member_endpoint.host;
    if (!host_is_name(host) || strcmp(host, config->advertise_name) == 0)
        return NULL;
    if (is_unicast(&config->listen.addr))
        config->member_address = config->listen.addr;
    resolve(host, config->listen.addr.family == AF_INET ? AF_INET : AF_UNSPEC, &found);
    for (size_t i = 0; i < found.count; i++) {
        /* Debian maps the host's own name to 127.0.1.1. */
        if (found.list[i].family != AF_INET || found.list[i].bytes[0] != IN_LOOPBACKNET) {
            config->member_address = found.list[i];
            return NULL;
        }
    }
    return found.count == 0 ? found.error : "only a loopback address; correct /etc/hosts";
}
