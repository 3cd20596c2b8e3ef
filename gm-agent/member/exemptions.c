#include "gm-agent/member/exemptions.h"

enum { DHCP_SERVER_PORT = 67, DHCP_CLIENT_PORT = 68 };

static const struct endpoint any_peer;

static struct prefix host_or_any(const struct addr *address, uint8_t family)
{
    struct prefix prefix = {*address, (uint8_t)(8 * addr_len(address))};
    prefix.addr.family = family;
    return prefix;
}

static void add_entry(struct exemptions *out, enum policy_origin origin, unsigned paths,
                      struct selector match, bool replies_only)
{
    match.deny = true;
    for (size_t i = out->fail_close_count; i < out->count; i++)
        if (selector_equal(&out->entries[i].match, &match)) {
            out->entries[i].paths |= (uint8_t)paths;
            return;
        }
    if (out->count == POLICY_CONTROL_MAX)
        return;
    out->entries[out->count++] =
        (struct policy_entry){match, POLICY_CLEAR, origin, (uint8_t)paths, .replies_only = replies_only};
}

static void add(struct exemptions *out, enum policy_origin origin, unsigned paths, struct selector match)
{
    /* A forged source port must not open a connection. */
    add_entry(out, origin, paths, match, match.protocol == IPPROTO_TCP && match.dst_port == 0);
}

/* Builds the selector for packets from peer to service. The peer's address and port may be absent. Returns
 * false if the service lacks an address or port, or if the address families differ. */
static bool build_selector(struct selector *out, uint8_t protocol, struct endpoint service,
                           struct endpoint peer)
{
    const uint8_t family = service.addr.family;
    const struct addr unspecified = {.family = family};
    *out = (struct selector){host_or_any(&peer.addr, family), host_or_any(&service.addr, family), protocol,
                             peer.port, .dst_port = service.port};
    return !addr_equal(&service.addr, &unspecified) && service.port != 0 &&
           (peer.addr.family == 0 || peer.addr.family == family);
}

/* Exempts a UDP service of this router. */
static void add_local_udp(struct exemptions *out, enum policy_origin origin, struct endpoint service,
                          struct endpoint peer)
{
    struct selector request;
    if (!build_selector(&request, IPPROTO_UDP, service, peer))
        return;
    add(out, origin, POLICY_INBOUND, request);
    add(out, origin, POLICY_OUTBOUND, selector_mirror(&request));
}

/* A removed router does not learn of new servers, so "gm-agent enrol" connects to them from the agent's own
 * address and port. Only a privileged program can do so with the default port. */
static void add_own_enrolment(struct exemptions *out, struct endpoint agent)
{
    struct selector reply;
    if (!build_selector(&reply, IPPROTO_TCP, agent, any_peer))
        return;
    add_entry(out, POLICY_OF_ENROLMENT, POLICY_OUTBOUND, selector_mirror(&reply), false);
    add_entry(out, POLICY_OF_ENROLMENT, POLICY_RECEIVED, reply, true);
}

/* The service and its peer may each be on either side of this router. */
static void add_tcp(struct exemptions *out, enum policy_origin origin, struct endpoint service,
                    struct addr peer)
{
    struct selector request;
    if (!build_selector(&request, IPPROTO_TCP, service, (struct endpoint){.addr = peer}))
        return;
    add(out, origin, POLICY_ANY_PATH, request);
    add(out, origin, POLICY_ANY_PATH, selector_mirror(&request));
}

/* A server behind this router answers any port, because its members may be behind NAT. An inbound packet's
 * source can be forged, so members behind this router are reached only on the key management ports. */
static void add_server_port(struct exemptions *out, struct endpoint server)
{
    struct selector request;
    if (!build_selector(&request, IPPROTO_UDP, server, any_peer))
        return;
    struct selector reply = selector_mirror(&request);
    add(out, POLICY_OF_KEY_SERVER, POLICY_ANY_PATH, request);
    add(out, POLICY_OF_KEY_SERVER, POLICY_OUTBOUND, reply);
    reply.dst_port = GDOI_PORT;
    add(out, POLICY_OF_KEY_SERVER, POLICY_INBOUND, reply);
    reply.dst_port = server.port;
    add(out, POLICY_OF_KEY_SERVER, POLICY_INBOUND, reply);
}

static void add_server(struct exemptions *out, struct endpoint server)
{
    add_server_port(out, server);
    add_server_port(out, (struct endpoint){server.addr, NATT_PORT}); /* NAT traversal moves to this port. */
}

static void add_cluster(struct exemptions *out, const struct server_list *cluster)
{
    const struct listed_server *first = cluster->servers, *end = first + cluster->count;
    for (const struct listed_server *server = first; server < end; server++) {
        /* Any peer may use the join port: new branches have no keys, and new servers are not listed yet.
         * Branches enrol at the GDOI address. Servers join at the Raft address, which on one host is loopback. */
        const uint16_t port = (uint16_t)(server->raft.port + 1);
        add_server(out, server->gdoi);
        if (server->gdoi.addr.family == 0 || server->raft.addr.family == 0)
            continue;
        add_tcp(out, POLICY_OF_ENROLMENT, (struct endpoint){server->gdoi.addr, port}, any_peer.addr);
        if (!addr_is_loopback(&server->raft.addr))
            add_tcp(out, POLICY_OF_ENROLMENT, (struct endpoint){server->raft.addr, port}, any_peer.addr);
    }
    for (const struct listed_server *server = first; server < end; server++)
        for (const struct listed_server *peer = first; peer < end; peer++)
            if (peer != server && peer->raft.addr.family != 0)
                add_tcp(out, POLICY_OF_RAFT, server->raft, peer->raft.addr);
    for (size_t i = 0; i < cluster->replaced_count; i++)
        for (const struct listed_server *peer = first; peer < end; peer++)
            if (peer->raft.addr.family != 0)
                add_tcp(out, POLICY_OF_RAFT, cluster->replaced[i], peer->raft.addr);
}

void exemptions_derive(struct exemptions *out, const struct gm_addresses *addresses,
                       const struct learned *learned)
{
    const struct gm_config *config = addresses->config;
    out->count = out->fail_close_count = config->datapath.fail_close_allow_count;
    for (size_t i = 0; i < out->count; i++)
        out->entries[i] = (struct policy_entry){config->datapath.fail_close_allow[i], POLICY_CLEAR,
                                                POLICY_OF_FAIL_CLOSE_ALLOW, .paths = POLICY_ANY_PATH};
    add_local_udp(out, POLICY_OF_AGENT, addresses->local, any_peer);
    add_own_enrolment(out, addresses->local);
    if (addresses->local.addr.family == AF_INET) /* Even a static DHCP lease is renewed by unicast. */
        add_local_udp(out, POLICY_OF_DHCP, (struct endpoint){addresses->local.addr, DHCP_CLIENT_PORT},
                      (struct endpoint){.port = DHCP_SERVER_PORT});
    for (size_t i = 0; i < config->server_count; i++)
        add_server(out, addresses->servers[i]);
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        add_cluster(out, &learned->clusters[i]);
}

void exemptions_fill_state(const struct exemptions *exemptions, const struct gm_config *config,
                           const struct learned *learned, struct datapath_state *state)
{
    size_t skipped = state->closed ? 0 : exemptions->fail_close_count;
    state->control = exemptions->entries + skipped;
    state->control_count = exemptions->count - skipped;
    state->needs_ntp = config->own != NULL;
    for (size_t i = 0; i < config->server_count; i++)
        state->needs_dns = state->needs_dns || config->server_hosts[i][0] != '\0';
    state->denies = config->datapath.deny;
    state->deny_count = config->datapath.deny_count;
    if (state->closed) {
        state->selectors = learned->acl;
        state->selector_count = learned->acl_count;
    }
}
