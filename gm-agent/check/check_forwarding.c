/* check_forwarding.c - checks that the kernel forwards the LANs' traffic, in each address family. */
#include "gm-agent/check/subjects.h"
#include "gm-agent/datapath/packet/policy.h"

static void check_settings(const struct check *check)
{
    const struct gm_datapath_config *config = check->router.config;
    if (check->facts->all.forwarding == '0' && !check_a_lan_forwards(check)) {
        finding_add(check->out, FINDING_FORWARDING_OFF,
                    "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded: set "
                    "datapath.enable_forwarding = true in gm-agent.conf");
        return;
    }
    for (size_t i = 0; i < config->lan_count; i++)
        if (facts_device(check->facts, config->lan[i])->forwarding == '0')
            finding_add(check->out,
                        check_protects_lan(check, config->lan[i]) ? FINDING_LAN_NOT_FORWARDING
                                                                  : FINDING_UNPROTECTED_LAN_NOT_FORWARDING,
                        "net.ipv4.conf.%s.forwarding is 0, so traffic from that interface is not forwarded: "
                        "sysctl -w net/ipv4/conf/%s/forwarding=1",
                        config->lan[i], config->lan[i]);
}

/* A LAN with a default route has another gateway, for which this router is only a host. */
static bool is_gateway(const struct topology *topology, bool ipv6)
{
    bool has_lan = false, has_uplink = false;
    for (size_t i = 0; i < topology->address_count; i++)
        has_lan |= topology->links[topology->addresses[i].link].role == LINK_LAN &&
                   (topology->addresses[i].local.family == AF_INET6) == ipv6;
    for (size_t i = 0; i < topology->link_count; i++)
        has_uplink |= topology->links[i].has_route[ipv6];
    return has_lan && has_uplink && !topology->lan_has_default[ipv6];
}

static bool forwards(const struct check *check, bool ipv6)
{
    return ipv6 ? check->facts->forwards_ipv6 : check_a_lan_forwards(check);
}

bool check_routes_family(const struct check *check, bool ipv6)
{
    return is_gateway(check->router.topology, ipv6) && forwards(check, ipv6);
}

/* True if the site routes a family for which the agent does not enable forwarding, and nobody has chosen that. */
static bool is_family_left_out(const struct check *check, bool ipv6)
{
    const struct gm_datapath_config *config = check->router.config;
    const uint8_t family = ipv6 ? AF_INET6 : AF_INET;
    return config->enable_forwarding && !config->is_dual_stack_chosen && check->router.acl_count != 0 &&
           !policy_acl_has_family(check->router.acl, check->router.acl_count, family) &&
           !policy_acl_has_family(config->fail_close_allow, config->fail_close_allow_count, family) &&
           is_gateway(check->router.topology, ipv6);
}

static void check_omitted_family(const struct check *check, bool ipv6)
{
    if (is_family_left_out(check, ipv6) && !forwards(check, ipv6))
        finding_add(check->out, FINDING_FAMILY_NOT_FORWARDED,
                    "IPv%d is not forwarded, because the ACL has no entry for it: %s to forward it in "
                    "cleartext, or set datapath.forward_dual_stack = false, and restart the agent",
                    ipv6 ? 6 : 4,
                    ipv6 && check->router.topology->vrf_index != 0
                        ? "set net.ipv6.conf.all.forwarding = 1 in sysctl.d"
                        : "set datapath.forward_dual_stack = true");
}

void check_next_boot(const struct check *check)
{
    for (int ipv6 = 0; ipv6 <= (check->router.topology->vrf_index == 0); ipv6++)
        if (is_family_left_out(check, ipv6) && forwards(check, ipv6))
            finding_add(
                check->out, FINDING_FAMILY_ENDS_AT_BOOT,
                "IPv%d forwarding ends at the next boot unless another program enables it, because the "
                "ACL has no entry for it: set datapath.forward_dual_stack = true",
                ipv6 ? 6 : 4);
}

void check_forwarding(const struct check *check)
{
    if (!check->router.config->enable_forwarding)
        check_settings(check);
    check_omitted_family(check, false);
    check_omitted_family(check, true);
}
