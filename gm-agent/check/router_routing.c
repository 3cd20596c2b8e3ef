/* router_routing.c - finds routing sessions across an uplink that the ACL covers. It examines sockets and multicast
 * memberships, and asks no routing daemon.
 *
 * While the member sends cleartext, every such session is at risk. Afterwards, BGP shows whether it works. OSPF does
 * not: its multicast hellos keep the adjacency up, and only the next database exchange needs unicast. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/check/router_checks.h"
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/host/socket_table.h"

enum {
    SESSION_MAX = 256,             /* Further BGP sessions are not checked. */
    FINDING_MAX = 4,               /* Many neighbours must not crowd out the other checks. */
    RETRANSMISSIONS_TOLERATED = 2, /* A working line rarely loses more segments in a row. */
    SOURCE_PORT = 49152,           /* of the test packets */
    TEXT_LINE_MAX = 128,
};

static const uint32_t all_ospf_routers = 0xe0000005;

struct bgp_session {
    struct addr own, neighbour;
    bool is_stalled;
    bool may_send_bfd; /* A UDP socket is bound to the own address, as the sender of a BFD session is. */
};

struct survey {
    const struct router_check *check;
    struct policy_list rules; /* as they are once the member encrypts */
    struct bgp_session sessions[SESSION_MAX];
    size_t session_count, finding_count;
    bool receives_bfd, receives_multihop_bfd;
};

static void on_socket(const struct socket_entry *socket, void *context)
{
    struct survey *survey = context;
    const struct selector *out = &socket->out;
    if (out->protocol == IPPROTO_UDP) {
        survey->receives_bfd |= out->src_port == BFD_PORT;
        survey->receives_multihop_bfd |= out->src_port == BFD_MULTIHOP_PORT;
        for (struct bgp_session *s = survey->sessions; s < survey->sessions + survey->session_count; s++)
            s->may_send_bfd |= out->src_port >= POLICY_EPHEMERAL_PORT_MIN && out->dst.bits == 0 &&
                               addr_equal(&out->src.addr, &s->own);
    } else if (out->protocol == IPPROTO_TCP && (out->src_port == BGP_PORT || out->dst_port == BGP_PORT) &&
               (socket->state == TCP_ESTABLISHED || socket->state == TCP_SYN_SENT) &&
               survey->session_count < SESSION_MAX) {
        const unsigned long tolerated = socket->state == TCP_ESTABLISHED ? RETRANSMISSIONS_TOLERATED : 0;
        survey->sessions[survey->session_count++] = (struct bgp_session){
            out->src.addr, out->dst.addr, .is_stalled = socket->retransmissions > tolerated};
    }
}

static bool protects(const struct policy_list *rules, const struct ip_packet *packet, enum policy_path path)
{
    return policy_interpret(rules, packet, path).action == POLICY_PROTECT;
}

/* Either side may open a session, and a TCP reply comes from the port that the request went to. */
static bool is_covered(const struct survey *survey, const struct addr *own, const struct addr *neighbour,
                       uint8_t protocol, uint16_t port)
{
    const struct router_check *check = survey->check;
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
            (!is_reply && !check->config->own_by_routes && !router_is_connected(check->topology, neighbour) &&
             own_traffic_is_escaping(&survey->rules, check->topology, &sent)))
            return true;
    }
    return false;
}

static void report(struct survey *survey, struct covered_session session, bool is_direct)
{
    const struct router_check *check = survey->check;
    char text[COVERED_SESSION_TEXT_MAX];
    const char *effect =
        session.protocol == ROUTING_OSPF ? "so no adjacency can form there, except with a member"
        : check->sends_cleartext         ? "so encryption will cut it, unless the neighbour is a member"
                                         : "and that neighbour does not answer";
    if (survey->finding_count++ >= FINDING_MAX)
        return;
    if (check->out->covered.protocol == ROUTING_NONE)
        check->out->covered = session;
    router_find(check->out, FINDING_ROUTING, "the ACL covers %s, %s: %s (docs/network/dynamic-routing.md)",
                covered_session_format(&session, text), effect,
                is_direct && !check->config->exempt_routing ? "set datapath.exempt_routing = true"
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
static bool crosses_uplink(const struct topology *topology, const struct bgp_session *session)
{
    if (!has_address(topology, &session->own) || has_address(topology, &session->neighbour))
        return false;
    const struct topology_link *link = router_link_to(topology, &session->own, &session->neighbour);
    return link == NULL || topology_is_uplink(link);
}

/* A socket on an uplink's address may belong to single-hop BFD, so it is no evidence of a multihop session. */
static void check_bgp(struct survey *survey, const struct bgp_session *session)
{
    const struct router_check *check = survey->check;
    const bool direct = is_direct(check->topology, session);
    if ((!check->sends_cleartext && !session->is_stalled) || !crosses_uplink(check->topology, session))
        return;
    if (is_covered(survey, &session->own, &session->neighbour, IPPROTO_TCP, BGP_PORT))
        report(survey, (struct covered_session){ROUTING_BGP, session->neighbour}, direct);
    else if (!direct && check->sends_cleartext && survey->receives_multihop_bfd && session->may_send_bfd &&
             !topology_has_uplink_source(check->topology, &session->own) &&
             is_covered(survey, &session->own, &session->neighbour, IPPROTO_UDP, BFD_MULTIHOP_PORT))
        report(survey, (struct covered_session){ROUTING_BFD, session->own}, false);
}

/* Each interface has a line that starts with its index, followed by an indented line for each group. */
static bool runs_ospf(const struct topology_link *link)
{
    char line[TEXT_LINE_MAX];
    unsigned long index = 0;
    bool found = false;
    FILE *file = fopen("/proc/net/igmp", "re");
    if (file == NULL)
        return false;
    while (!found && fgets(line, sizeof(line), file) != NULL) {
        if (line[0] != '\t')
            index = strtoul(line, NULL, 10);
        else
            found = index == link->index && strtoul(line, NULL, 16) == htonl(all_ospf_routers);
    }
    fclose(file);
    return found;
}

/* The neighbours are not known, so the address next to the router's own stands for them. OSPFv3 uses link-local
 * addresses, which are always exempt. */
static void check_uplink(struct survey *survey, const struct topology_address *address)
{
    const struct topology_link *link = &survey->check->topology->links[address->link];
    const size_t len = addr_len(&address->local);
    struct addr neighbour = address->network.addr;
    if (address->network.bits < 8 * len) {
        neighbour = prefix_has(&address->network, &address->local) ? address->local : neighbour;
        neighbour.bytes[len - 1] ^= address->network.bits == (8 * len) - 1 ? 1 : 3;
    }
    if (!topology_is_uplink(link) || address->secondary || addr_equal(&neighbour, &address->local))
        return;
    if (address->local.family == AF_INET &&
        is_covered(survey, &address->local, &neighbour, IP_PROTOCOL_OSPF, 0) && runs_ospf(link))
        report(survey, (struct covered_session){ROUTING_OSPF, address->local}, true);
    if (survey->check->sends_cleartext && survey->receives_bfd &&
        is_covered(survey, &address->local, &neighbour, IPPROTO_UDP, BFD_PORT))
        report(survey, (struct covered_session){ROUTING_BFD, address->local}, true);
}

void router_look_routing(const struct router_check *check)
{
    const struct datapath_state state = {.selectors = check->acl,
                                         .selector_count = check->acl_count,
                                         .denies = check->config->deny,
                                         .deny_count = check->config->deny_count,
                                         .backend = check->backend,
                                         .topology = check->topology};
    struct survey *survey = check->acl_count != 0 ? calloc(1, sizeof(*survey)) : NULL;
    if (survey == NULL)
        return;
    survey->check = check;
    policy_build(&survey->rules, &state, check->config);
    if (!socket_table_read(on_socket, survey))
        router_say(check->out, "cannot list the sockets in /proc/net, so routing sessions are not checked");
    for (size_t i = 0; i < survey->session_count; i++)
        check_bgp(survey, &survey->sessions[i]);
    for (size_t i = 0; i < check->topology->address_count; i++)
        check_uplink(survey, &check->topology->addresses[i]);
    free(survey);
}
