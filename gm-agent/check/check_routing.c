/* check_routing.c - finds routing sessions across an uplink that the ACL covers. It examines sockets and multicast
 * memberships, and asks no routing daemon.
 *
 * While the member sends cleartext, every such session is at risk. Afterwards, BGP shows whether it works. OSPF does
 * not: its multicast hellos keep the adjacency up, and only the next database exchange needs unicast. */
#include <netinet/in.h>
#include <stdlib.h>

#include "gm-agent/check/subjects.h"
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/datapath/policy_build.h"

enum {
    SESSION_FINDING_MAX = 4, /* Many neighbours must not crowd out the other checks. */
    SOURCE_PORT = 49152,     /* of the test packets */
};

struct survey {
    const struct check *check;
    struct policy_list rules; /* as they are once the member encrypts */
    size_t finding_count;
};

static bool protects(const struct policy_list *rules, const struct ip_packet *packet, enum policy_path path)
{
    return policy_interpret(rules, packet, path).action == POLICY_PROTECT;
}

/* Either side may open a session, and a TCP reply comes from the port that the request went to. */
static bool is_covered(const struct survey *survey, const struct addr *own, const struct addr *neighbour,
                       uint8_t protocol, uint16_t port)
{
    const struct check *check = survey->check;
    for (int is_reply = 0; is_reply <= (protocol == IPPROTO_TCP); is_reply++) {
        const struct ip_packet sent = {.protocol = protocol,
                                       .first_fragment = true,
                                       .src = *own,
                                       .dst = *neighbour,
                                       .has_ports = port != 0,
                                       .src_port = is_reply ? port : SOURCE_PORT,
                                       .dst_port = is_reply ? SOURCE_PORT : port};
        struct ip_packet received = sent;
        received.src = *neighbour;
        received.dst = *own;
        if (protects(&survey->rules, &sent, POLICY_SENT) ||
            protects(&survey->rules, &received, POLICY_RECEIVED) ||
            (!is_reply && !check->router.config->own_by_routes &&
             !router_is_connected(check->router.topology, neighbour) &&
             own_traffic_is_escaping(&survey->rules, check->router.topology, &sent)))
            return true;
    }
    return false;
}

static void report(struct survey *survey, struct covered_session session, bool is_direct)
{
    const struct check *check = survey->check;
    char text[COVERED_SESSION_TEXT_MAX];
    const char *effect =
        session.protocol == ROUTING_OSPF ? "so no adjacency can form there, except with a member"
        : check->router.sends_cleartext  ? "so encryption will cut it, unless the neighbour is a member"
                                         : "and that neighbour does not answer";
    if (survey->finding_count++ >= SESSION_FINDING_MAX)
        return;
    if (check->out->covered.protocol == ROUTING_NONE)
        check->out->covered = session;
    finding_add(check->out, FINDING_ROUTING_IN_ACL,
                "the ACL covers %s, %s: %s (docs/network/dynamic-routing.md)",
                covered_session_format(&session, text), effect,
                is_direct && !check->router.config->exempt_routing ? "set datapath.exempt_routing = true"
                                                                   : "add deny entries for it");
}

static bool has_address(const struct topology *topology, const struct addr *own)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, own))
            return true;
    return false;
}

static bool is_direct(const struct topology *topology, const struct bgp_session *session)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, &session->own) &&
            prefix_has(&topology->addresses[i].network, &session->neighbour))
            return true;
    return false;
}

/* Sockets of other VRFs have no address in the topology. The route to a neighbour may be lost already, or lead to
 * the agent's device, which the topology omits. */
static bool crosses_uplink(const struct check *check, const struct bgp_session *session)
{
    const struct topology *topology = check->router.topology;
    if (!has_address(topology, &session->own) || has_address(topology, &session->neighbour))
        return false;
    const struct topology_link *link = check_link_to(check, &session->own, &session->neighbour);
    return link == nullptr || topology_is_uplink(link);
}

/* A socket on an uplink's address may belong to single-hop BFD, so it is no evidence of a multihop session. */
static void check_bgp(struct survey *survey, const struct bgp_session *session)
{
    const struct check *check = survey->check;
    const bool direct = is_direct(check->router.topology, session);
    if ((!check->router.sends_cleartext && !session->is_stalled) || !crosses_uplink(check, session))
        return;
    if (is_covered(survey, &session->own, &session->neighbour, IPPROTO_TCP, BGP_PORT))
        report(survey, (struct covered_session){ROUTING_BGP, session->neighbour}, direct);
    else if (!direct && check->router.sends_cleartext && survey->check->facts->receives_multihop_bfd &&
             session->may_send_bfd && !topology_has_uplink_source(check->router.topology, &session->own) &&
             is_covered(survey, &session->own, &session->neighbour, IPPROTO_UDP, BFD_MULTIHOP_PORT))
        report(survey, (struct covered_session){ROUTING_BFD, session->own}, false);
}

/* The neighbours are not known, so the address next to the router's own stands for them. OSPFv3 uses link-local
 * addresses, which are always exempt. */
static void check_uplink(struct survey *survey, const struct topology_address *address)
{
    const struct topology_link *link = &survey->check->router.topology->links[address->link];
    const size_t len = addr_len(&address->local);
    struct addr neighbour = address->network.addr;
    if (address->network.bits < 8 * len) {
        neighbour = prefix_has(&address->network, &address->local) ? address->local : neighbour;
        neighbour.bytes[len - 1] ^= address->network.bits == (8 * len) - 1 ? 1 : 3;
    }
    if (!topology_is_uplink(link) || address->secondary || addr_equal(&neighbour, &address->local))
        return;
    if (address->local.family == AF_INET &&
        is_covered(survey, &address->local, &neighbour, IP_PROTOCOL_OSPF, 0) &&
        facts_device(survey->check->facts, link->name)->runs_ospf)
        report(survey, (struct covered_session){ROUTING_OSPF, address->local}, true);
    if (survey->check->router.sends_cleartext && survey->check->facts->receives_bfd &&
        is_covered(survey, &address->local, &neighbour, IPPROTO_UDP, BFD_PORT))
        report(survey, (struct covered_session){ROUTING_BFD, address->local}, true);
}

void check_routing(const struct check *check)
{
    const struct datapath_state state = {.selectors = check->router.acl,
                                         .selector_count = check->router.acl_count,
                                         .denies = check->router.config->deny,
                                         .deny_count = check->router.config->deny_count,
                                         .backend = check->router.backend,
                                         .topology = check->router.topology};
    struct survey *survey = check->router.acl_count != 0 ? calloc(1, sizeof(*survey)) : nullptr;
    if (survey == nullptr)
        return;
    survey->check = check;
    policy_build(&survey->rules, &state, check->router.config);
    if (check->facts->sockets_unread)
        finding_add(check->out, FINDING_SOCKETS_UNREAD,
                    "cannot list the sockets in /proc/net, so routing sessions are not checked");
    for (size_t i = 0; i < check->facts->session_count; i++)
        check_bgp(survey, &check->facts->sessions[i]);
    for (size_t i = 0; i < check->router.topology->address_count; i++)
        check_uplink(survey, &check->router.topology->addresses[i]);
    free(survey);
}
