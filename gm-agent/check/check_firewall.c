/* check_firewall.c - checks the firewall against the packets that a member needs, and against those that it must stop. */
#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/check/advice.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"
#include "gm-agent/firewall/firewall_ruleset.h"

static bool may_forward(const struct check *check, const struct firewall_packet *packet)
{
    return !firewall_drops(check->facts->firewall, NF_INET_FORWARD, packet, &(struct firewall_place){});
}

/* With "user", the uplink sees only ESP, which is untracked and so exempt from NAT. */
static void check_lan(const struct check *check, const char *lan, const char *uplink)
{
    const bool user = check->router.backend == GM_BACKEND_USER;
    const char *tun = check->router.config->tun, *shown = check_shown_uplink(check, uplink);
    const struct selector sent = {.src = router_network(check->router.topology, lan)};
    const struct selector received = selector_mirror(&sent);
    struct firewall_packet outbound = advice_packet(lan, user ? tun : shown, &sent);
    struct firewall_packet inbound = advice_packet(user ? tun : uplink, lan, &received);
    const struct firewall_packet cleartext = advice_packet(uplink, lan, &received);
    struct firewall_packet leaving = advice_packet(nullptr, shown, &sent);
    if (!user &&
        check->router.topology->vrf[0] != '\0') /* The kernel passes decrypted packets to the VRF device. */
        inbound.in = check->router.topology->vrf;
    leaving.to_ipsec = outbound.to_ipsec = inbound.from_ipsec = !user;
    const enum host_finding_id id =
        check_protects_lan(check, lan) ? FINDING_FIREWALL_BLOCKS : FINDING_FIREWALL_BLOCKS_UNPROTECTED;
    advice_own(check, id, "outbound ESP", nullptr, shown,
               (struct selector){sent.src, .protocol = IPPROTO_ESP});
    if (!user)
        advice_path(check, id, "protected traffic", &leaving, nullptr);
    advice_path(check, id, "protected traffic", &outbound, nullptr);
    struct host_finding *dropped = advice_path(check, id, "protected traffic", &inbound, nullptr);
    inbound.is_reply = true;
    /* A site that accepts connections in cleartext would lose them at the next step of a rollout. */
    if (dropped != nullptr && id == FINDING_FIREWALL_BLOCKS && may_forward(check, &inbound) &&
        !(check->router.sends_cleartext && may_forward(check, &cleartext)))
        dropped->id = FINDING_FIREWALL_BLOCKS_NEW;
    check_bypass(check, lan, uplink, outbound.out);
}

/* A hub's firewall sees the spokes' packets after decryption. A rule that forwards them, or their ESP, from an uplink
 * back to that uplink in particular shows that the router is a hub. */
static void check_transit(const struct check *check, const char *uplink)
{
    const struct router_check *router = &check->router;
    const bool is_xfrm = router->backend == GM_BACKEND_XFRM;
    struct selector flow = {.src.addr.family = AF_INET, .dst.addr.family = AF_INET}, spokes;
    bool is_hub = false;
    if (!router_protects(router, &flow, &spokes))
        return;
    spokes.src = advice_host(spokes.src);
    spokes.dst = advice_host(spokes.dst);
    for (int is_esp = 0; is_esp <= 1; is_esp++) {
        flow = is_esp ? (struct selector){spokes.src, spokes.dst, .protocol = IPPROTO_ESP} : spokes;
        const struct firewall_packet back = advice_packet(uplink, uplink, &flow);
        const struct firewall_packet elsewhere = advice_packet(uplink, "?", &flow);
        struct firewall_place at = {};
        const bool is_filtered = firewall_drops(check->facts->firewall, NF_INET_FORWARD, &elsewhere, &at);
        /* firewalld forwards within a zone by default, so its rules show no intent. */
        is_hub |= is_filtered && strcmp(at.table, "firewalld") != 0 && may_forward(check, &back);
    }
    struct firewall_packet decrypted =
        advice_packet(is_xfrm ? uplink : router->config->tun, check_shown_uplink(check, uplink), &spokes);
    decrypted.from_ipsec = decrypted.to_ipsec = is_xfrm;
    if (is_hub)
        advice_path(check, FINDING_FIREWALL_BLOCKS_TRANSIT, "traffic between other sites", &decrypted,
                    nullptr);
}

static void check_uplink(const struct check *check, const char *uplink)
{
    struct selector rekey = {.protocol = IPPROTO_UDP, GDOI_PORT, GDOI_PORT};
    const bool has_ipv4 = policy_acl_has_family(check->router.acl, check->router.acl_count, AF_INET);
    advice_own(check, has_ipv4 ? FINDING_FIREWALL_BLOCKS : FINDING_FIREWALL_BLOCKS_UNPROTECTED, "ESP", uplink,
               nullptr, (struct selector){.protocol = IPPROTO_ESP});
    advice_own(check, FINDING_FIREWALL_BLOCKS_CONTROL, "rekeys", uplink, nullptr, rekey);
    rekey.dst = (struct prefix){check->router.rekey_group, 32};
    if (check->router.rekey_group.family == AF_INET)
        advice_own(check, FINDING_FIREWALL_BLOCKS_CONTROL, "multicast rekeys", uplink, nullptr, rekey);
    for (size_t i = 0; i < check->router.config->lan_count; i++)
        check_lan(check, check->router.config->lan[i], uplink);
    check_transit(check, uplink);
}

/* The firewall must admit traffic only while no listed uplink has a route. Its drop rules matter at any time. */
static void check_unlisted(const struct check *check, const struct topology_link *link)
{
    if (topology_has_default(link) && !topology_has_routes(check->router.topology, LINK_WAN))
        check_uplink(check, link->name);
    else
        for (size_t i = 0; i < check->router.config->lan_count; i++)
            check_bypass(check, check->router.config->lan[i], link->name,
                         backend_traits(check->router.backend)->uses_tun
                             ? check->router.config->tun
                             : check_shown_uplink(check, link->name));
}

static void check_probes(const struct check *check)
{
    char device[GM_DEVICE_MAX + 1];
    snprintf(device, sizeof(device), "%sp", check->router.config->tun);
    advice_own(check, FINDING_FIREWALL_BLOCKS_CONTROL, "the probes that AES-GCM sends", nullptr, device,
               (struct selector){.protocol = IPPROTO_UDP, .dst_port = XFRM_PROBE_PORT});
    advice_own(check, FINDING_FIREWALL_BLOCKS_CONTROL, "the ESP probes that AES-GCM sends", nullptr, device,
               (struct selector){.protocol = IPPROTO_ESP});
}

void check_firewall(const struct check *check)
{
    if (check->facts->firewall == nullptr)
        return;
    const struct topology *topology = check->router.topology;
    const struct topology_link *to_server = check_link_to(check, nullptr, &check->router.server.addr);
    const struct selector registration = {
        .dst = {check->router.server.addr, 32}, IPPROTO_UDP, GDOI_PORT, check->router.server.port};
    if (to_server != nullptr && check->router.server.addr.family == AF_INET)
        advice_own(check, FINDING_FIREWALL_BLOCKS_CONTROL, "registrations", nullptr, to_server->name,
                   registration);
    for (size_t i = 0; i <= check->router.config->more_wan_count; i++)
        check_uplink(check, gm_config_wan(check->router.config, i));
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].role == LINK_TRANSIT)
            check_unlisted(check, &topology->links[i]);
    if (check->router.backend == GM_BACKEND_XFRM && !check->router.uses_cbc)
        check_probes(check);
    if (check->out->count > FINDING_LIST_MAX / 2) { /* Many interfaces must not crowd out the other checks. */
        check->out->count = FINDING_LIST_MAX / 2;
        finding_add(check->out, FINDING_FIREWALL_FURTHER_CONFLICTS,
                    "the firewall has further conflicts: correct these, and repeat the check");
    }
    check->out->firewall_digest = firewall_forwarding_digest(check->facts->firewall);
    check->out->legacy_unread = check->facts->firewall->legacy_unread;
}

/* It runs last, because any check can exhaust the interpreter's steps. */
void check_firewall_read(const struct check *check)
{
    const struct firewall *firewall = check->facts->firewall;
    const err_t err = check->facts->firewall_error;
    if (err == E_LIMIT || (firewall != nullptr && firewall->steps > FIREWALL_STEP_MAX))
        finding_add(check->out, FINDING_FIREWALL_UNREAD,
                    "cannot read the firewall rules; there are too many, so check them by hand");
    else if (err != E_OK && err != E_UNSUPPORTED)
        finding_add(check->out, FINDING_FIREWALL_UNREAD, "cannot read the firewall rules; %s",
                    err == E_PERMISSION ? "run this check as root" : err_text(err));
}

/* The guard claims protected connections, but each claim lapses for an instant, in which a flowtable can take one. */
void check_offload(const struct check *check)
{
    const struct host_facts *facts = check->facts;
    if (check->router.backend == GM_BACKEND_XFRM && facts->has_esp_offload)
        finding_add(check->out, check->router.uses_cbc ? FINDING_ESP_OFFLOAD_WITH_CBC : FINDING_ESP_OFFLOAD,
                    "the kernel module esp4_offload is loaded and would reuse nonces, so AES-GCM traffic "
                    "is not sent: stop gm-agent, run modprobe -r esp4_offload and start it again, or set "
                    "backend = \"user\"");
    for (size_t i = 0; i < facts->offload_count; i++)
        finding_add(check->out, FINDING_FLOW_OFFLOAD,
                    "chain %.32s of table %.32s can offload a protected connection, whose forged cleartext "
                    "then passes the guard: put \"rt ipsec missing\" before \"flow add\"",
                    facts->offloads[i].chain, facts->offloads[i].table);
}

void check_fail_close(const struct check *check)
{
    const struct gm_datapath_config *config = check->router.config;
    struct selector part;
    char text[SELECTOR_TEXT_MAX];
    for (size_t i = 0; i < config->fail_close_allow_count; i++)
        if (router_protects(&check->router, &config->fail_close_allow[i], &part))
            finding_add(check->out, FINDING_FAIL_CLOSE_OVERLAP,
                        "datapath.fail_close_allow entry %zu overlaps the ACL, so %s passes in cleartext "
                        "until the member registers: narrow or remove the entry",
                        i + 1, selector_format(&part, text));
}
