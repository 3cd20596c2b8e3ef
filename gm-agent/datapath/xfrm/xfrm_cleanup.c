#include "gm-agent/datapath/xfrm/xfrm_cleanup.h"

#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/xfrm_replay.h"
#include "gm-agent/datapath/xfrm/xfrm_routes.h"
#include "gm-agent/datapath/xfrm/xfrm_rules.h"
#include "gm-agent/datapath/xfrm/xfrm_source.h"

void xfrm_cleanup_ipsec(struct xfrm_kernel *kernel, const struct xfrm_host *host)
{
    if (xfrm_kernel_read(kernel, host) == E_OK) {
        for (size_t i = 0; i < kernel->sa_count; i++)
            IGNORE(xfrm_kernel_delete_sa(host, &kernel->sas[i]));
        for (size_t i = 0; i < kernel->policy_count; i++)
            IGNORE(xfrm_kernel_delete_policy(host, &kernel->policies[i]));
    }
    IGNORE(xfrm_rules_remove(host));
    IGNORE(xfrm_replay_remove(host));
    IGNORE(esp_routing_apply(NULL, host->route)); /* No packet matches them without the table. */
}

static err_t remove_and_verify(const struct xfrm_host *host)
{
    struct xfrm_kernel kernel = {0};
    struct xfrm_source source;
    xfrm_cleanup_ipsec(&kernel, host);
    xfrm_routes_remove(host);
    xfrm_source_init(&source, host);
    xfrm_source_remove(&source);
    err_t err = xfrm_kernel_read(&kernel, host);
    if (err == E_OK && kernel.sa_count + kernel.policy_count != 0)
        err = E_IO;
    xfrm_kernel_close(&kernel);
    return err;
}

err_t datapath_xfrm_sweep(const struct gm_datapath_config *config)
{
    const char *why;
    struct xfrm_host host;
    struct topology *topology = calloc(1, sizeof(*topology));
    if (topology == NULL)
        return E_NO_MEMORY;
    err_t err = xfrm_host_init(&host, config, &why);
    if (err == E_OK)
        err = topology_read(topology, config, host.route, NULL);
    if (err == E_OK) {
        IGNORE(xfrm_host_read_site(&host, topology, &host.site, &why)); /* A missing uplink has no routes. */
        err = remove_and_verify(&host);
    }
    xfrm_host_close(&host);
    free(topology);
    return err;
}

struct search {
    struct xfrm_site site;
    bool found;
};

static bool on_sa(const struct nlmsghdr *message, void *context)
{
    struct search *search = context;
    struct xfrm_sa sa;
    struct xfrm_sa_usage usage;
    search->found = xfrm_parse_sa(&sa, &usage, message) == E_OK && xfrm_plan_owns_sa(&search->site, &sa);
    xfrm_sa_close(&sa);
    return !search->found;
}

bool datapath_xfrm_has_policy(const struct gm_datapath_config *config)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct search search = {0};
    struct netlink_socket *xfrm = NULL;
    memcpy(search.site.instance, config->tun, sizeof(search.site.instance));
    if (netlink_socket_open(&xfrm, NETLINK_XFRM, 0) == E_OK)
        IGNORE(netlink_socket_dump(xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETSA), on_sa, NULL, &search));
    netlink_socket_close(xfrm);
    return search.found;
}

static bool on_policy(const struct nlmsghdr *message, void *context)
{
    struct search *search = context;
    struct xfrm_policy policy;
    search->found =
        xfrm_parse_policy(&policy, message) == E_OK && xfrm_plan_owns_policy(&search->site, &policy);
    return !search->found;
}

/* The policies outlast the SAs, and the dummy device may have been created before either. */
bool datapath_xfrm_has_leftovers(const struct gm_datapath_config *config)
{
    uint8_t buffer[XFRM_MESSAGE_MAX];
    struct search search = {0};
    struct link_info link;
    struct netlink_socket *xfrm = NULL, *route = NULL;
    memcpy(search.site.instance, config->tun, sizeof(search.site.instance));
    if (netlink_socket_open(&xfrm, NETLINK_XFRM, 0) == E_OK)
        IGNORE(
            netlink_socket_dump(xfrm, xfrm_build_dump(buffer, XFRM_MSG_GETPOLICY), on_policy, NULL, &search));
    const bool has_dummy = netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK &&
                           netlink_link_info(route, config->tun, &link) == E_OK && link.dummy;
    netlink_socket_close(xfrm);
    netlink_socket_close(route);
    return search.found || has_dummy;
}
