#include "gm-agent/host_check.h"

#include <errno.h>
#include <linux/netlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gm-agent/datapath/backend_choice.h"
#include "gm-agent/host/nft_table.h"
#include "gm-agent/show/status_socket.h"
#include "gm-agent/state_file.h"
#include "gm-agent/upgrade/older_agent.h"
#include "gm-agent/upgrade/upgrade_notices.h"

static bool has_nftables(void)
{
    struct netlink_socket *nft = NULL;
    uint32_t generation = 0;
    const bool works =
        netlink_socket_open(&nft, NETLINK_NETFILTER, 0) == E_OK && nft_generation(nft, &generation) == E_OK;
    netlink_socket_close(nft);
    return works;
}

static bool has_kernel_ipsec(const struct gm_datapath_config *datapath)
{
    struct backend_facts facts;
    return backend_facts_read(&facts, datapath) == E_OK && (facts.cbc[0] || facts.gcm[0]);
}

static bool is_port_in_use(const struct gm_config *config)
{
    struct sockaddr_storage at;
    const socklen_t len = endpoint_to_sockaddr(&config->local, &at);
    const int fd = socket(config->local.addr.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    const bool in_use =
        setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, config->vrf, (socklen_t)strlen(config->vrf)) == 0 &&
        bind(fd, (struct sockaddr *)&at, len) != 0 && errno == EADDRINUSE;
    close(fd);
    return in_use;
}

const char *host_check_obstacle(struct gm_config *config)
{
    struct gm_datapath_config *datapath = &config->datapath;
    if (!status_answered(config->status_socket) && is_port_in_use(config))
        return "another program, such as a key server, uses UDP port 848; find it with ss -ulpn";
    if (datapath->backend == GM_BACKEND_NONE)
        return NULL;
    if (!has_nftables())
        return "nftables is unavailable, so cleartext cannot be blocked; run modprobe nf_tables";
    static struct topology no_interfaces;
    backend_predict(datapath, &no_interfaces);
    if (datapath->backend == GM_BACKEND_USER && access("/dev/net/tun", F_OK) != 0)
        return "/dev/net/tun does not exist; run modprobe tun";
    if (datapath->backend == GM_BACKEND_XFRM && !has_kernel_ipsec(datapath))
        return "kernel IPsec is unavailable; run modprobe -a xfrm_user esp4 authenc, or use --backend user";
    return NULL;
}

void host_check_report(struct gm_config *config, struct router_report *out, FILE *print)
{
    static struct topology topology;
    static struct learned learned;
    state_file_load(&learned, config); /* Without it, the ACL is unknown. */
    router_read_topology(&topology, &config->datapath);
    const bool keeps_user = backend_predict(&config->datapath, &topology);
    const bool upgrades = print != NULL && older_agent_find(config, &learned, state_file_is_older(config));
    router_look(config, &topology, true, out);
    router_look_rules(&config->datapath, &topology, learned.acl, learned.acl_count, out);
    router_look_nat(&config->datapath, &topology, learned.acl, learned.acl_count, out);
    if (config->datapath.backend != GM_BACKEND_NONE)
        router_look_unlisted(&topology, learned.acl, learned.acl_count, out);
    if (config->datapath.enable_forwarding)
        router_look_exposed(&topology, out);
    if (print == NULL)
        return;
    for (size_t i = 0; i < out->count; i++)
        fprintf(print, "this router: %s\n", out->lines[i]);
    if (!out->whole)
        fputs("this router: cannot read the firewall rules; run this check as root\n", print);
    if (keeps_user && config->state_file[0] != '\0')
        fprintf(print,
                "backend: this site keeps the user backend from before the upgrade. To switch to xfrm, add "
                "its firewall rules (how-to/firewall in the manual), run this command and restart the "
                "agent:\n    echo auto > %s" STATE_FILE_HISTORY_SUFFIX "\n",
                config->state_file);
    if (upgrades)
        upgrade_notices_print(config, &learned, &topology, print);
}
