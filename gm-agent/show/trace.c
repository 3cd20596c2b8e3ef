/* trace.c - simulates the decisions that both data paths make for a packet. */
#include "gm-agent/show/trace.h"

#include <inttypes.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/host/topology.h"
#include "gm-agent/show/status_acl.h"
#include "proto/crypto/esp.h"

struct walk {
    const struct status_view *view;
    const struct agent *agent;
    const struct topology *topology; /* May be NULL. */
    const struct trace_request *request;
    bool is_from_lan; /* False for a host on an unlisted interface. */
    uint64_t now_ms;
    struct datapath_state state;
    struct policy_list list;
    struct policy_verdict policy;
    struct trace_result *out;
};

static void step(struct walk *w, const char *name, const char *format, ...) PRINTF_LIKE(3, 4);
static void decide(struct walk *w, enum trace_verdict verdict, const char *format, ...) PRINTF_LIKE(3, 4);

static void step(struct walk *w, const char *name, const char *format, ...)
{
    if (w->out->count == TRACE_STEP_MAX)
        return;
    struct trace_step *s = &w->out->steps[w->out->count++];
    va_list args;
    s->name = name;
    va_start(args, format);
    vsnprintf(s->text, sizeof(s->text), format, args);
    va_end(args);
}

static void decide(struct walk *w, enum trace_verdict verdict, const char *format, ...)
{
    va_list args;
    w->out->verdict = verdict;
    va_start(args, format);
    vsnprintf(w->out->why, sizeof(w->out->why), format, args);
    va_end(args);
}

static void drop(struct walk *w, enum datapath_counter_id counter, const char *why)
{
    w->out->counter = counter;
    decide(w, TRACE_DROP, "%s", why);
}

const char *trace_verdict_name(enum trace_verdict verdict)
{
    static const char *const names[] = {"protected", "opened", "clear", "dropped", "unknown"};
    return names[verdict];
}

static void check_registration(struct walk *w)
{
    char ks[ADDR_TEXT_MAX];
    const struct agent *agent = w->agent;
    if (agent->keys.registered)
        step(w, "registration", "policy of group %s from key server %s, %zu keys", agent->config->group_name,
             addr_format(&agent->keys.registered_with.addr, ks), agent->keys.teks.count);
    else if (w->view->inherited || w->state.resumed)
        step(w, "registration", "none: the policy and keys of the previous run still apply");
    else
        step(w, "registration", "none: %s",
             w->state.closed ? "closed (fail-close)" : "open (fail_close = false)");
}

/* Returns the entry's position, from 1, among the entries of the same origin. Sets *total to their number. */
static size_t number_of(const struct policy_list *list, size_t entry, size_t *total)
{
    size_t number = 0;
    *total = 0;
    for (size_t i = 0; i < list->count; i++) {
        bool same = list->entries[i].origin == list->entries[entry].origin;
        *total += same;
        number += same && i <= entry;
    }
    return number;
}

/* Returns the interface that has this address, or NULL. With neighbours, also one whose network contains it. */
static const struct topology_link *link_of(const struct walk *w, const struct addr *address, bool neighbours)
{
    const struct topology_address *best = NULL;
    for (size_t i = 0; w->topology != NULL && i < w->topology->address_count; i++) {
        const struct topology_address *own = &w->topology->addresses[i];
        if (addr_equal(&own->local, address))
            return &w->topology->links[own->link];
        if (neighbours && w->topology->links[own->link].up && prefix_has(&own->network, address) &&
            (best == NULL || own->network.bits > best->network.bits))
            best = own;
    }
    return best != NULL ? &w->topology->links[best->link] : NULL;
}

static enum policy_path path_of(const struct walk *w)
{
    const struct ip_packet *packet = &w->request->packet;
    if (w->is_from_lan)
        return link_of(w, &packet->src, false) != NULL ? POLICY_SENT : POLICY_FORWARD_OUT;
    return link_of(w, &packet->dst, false) != NULL ? POLICY_RECEIVED : POLICY_FORWARD_IN;
}

/* Returns the interface on which an outbound packet leaves, or NULL if that is unknown or the back end's. */
static const struct topology_link *route_of(const struct walk *w, const struct addr *src,
                                            const struct addr *dst)
{
    const struct topology *topology = w->topology;
    if (topology == NULL || w->view->route_lookup == NULL || addr_is_multicast(dst))
        return NULL;
    struct route_query query = {.src = *src, .dst = *dst, .vrf = topology->vrf_index};
    if (link_of(w, src, false) == NULL) {
        const struct topology_link *ingress = link_of(w, src, true);
        if (ingress == NULL)
            ingress = topology_find(topology, w->agent->config->datapath.lan[0]);
        if (ingress == NULL)
            return NULL;
        query.iif = ingress->index;
    }
    return topology_find_index(topology, w->view->route_lookup(&query));
}

/* The member's direction can suspend a permit entry, which is then still the one to show. */
static struct policy_verdict matching_entry(const struct walk *w)
{
    struct policy_list all = w->list;
    for (size_t i = 0; i < all.count; i++)
        if (all.entries[i].action == POLICY_PROTECT)
            all.entries[i].paths = POLICY_ANY_PATH;
    return policy_interpret(&all, &w->request->packet, path_of(w));
}

/* Returns true if a permit entry of the group matches. */
static bool check_policy(struct walk *w)
{
    const struct policy_verdict match = matching_entry(w);
    w->policy = policy_interpret(&w->list, &w->request->packet, path_of(w));
    if (match.action == POLICY_NONE) {
        step(w, "policy", "no entry matches");
        return false;
    }
    const struct policy_entry *e = &w->list.entries[match.entry];
    char text[SELECTOR_TEXT_MAX];
    size_t total, number = number_of(&w->list, match.entry, &total);
    selector_format(&e->match, text);
    if (e->origin == POLICY_OF_CLOSED && w->view->inherited)
        step(w, "policy", "no known entry matches");
    else if (e->origin == POLICY_OF_CLOSED)
        step(w, "policy", "no policy yet: only exempt traffic and deny entries are forwarded");
    else if (policy_is_exemption(e))
        step(w, "policy", "exempt for %s: %s", status_acl_reason(e->origin), text);
    else
        step(w, "policy", "entry %zu of %zu of %s: %s %s", number, total,
             e->origin == POLICY_OF_LOCAL   ? "this member"
             : e->origin == POLICY_OF_GROUP ? "the group"
                                            : "the last known ACL",
             e->action == POLICY_CLEAR ? "deny" : "permit", text);
    return match.action == POLICY_PROTECT;
}

static void check_direction(struct walk *w)
{
    static const char *const words[] = {"both: sends encrypted, accepts only encrypted",
                                        "inbound-optional: sends encrypted, also accepts cleartext",
                                        "receive-only: sends cleartext, accepts both"};
    step(w, "direction", "%s", words[w->state.direction]);
}

static const struct tek_entry *entry_of(const struct agent *agent, uint32_t spi)
{
    for (size_t i = 0; i < agent->keys.teks.count; i++)
        if (agent->keys.teks.entries[i].tek.spi == spi)
            return &agent->keys.teks.entries[i];
    return NULL;
}

static void report_key(struct walk *w, const struct tek_entry *entry)
{
    char transform[64];
    step(w, "key", "SPI 0x%08X, %s, %" PRIu64 " s left%s", entry->tek.spi,
         status_transform(&entry->tek.suite, transform), status_left_s(entry->expires_ms, w->now_ms),
         entry->receive_only ? ", inbound only" : "");
}

static void protect(struct walk *w)
{
    const struct tek *tek = w->state.out;
    if (tek == NULL) {
        step(w, "key", "no outbound key");
        drop(w, DP_NO_KEY, "the policy requires encryption, but no key is available");
        return;
    }
    report_key(w, tek_table_out(&w->agent->keys.teks));
    if (tek_is_counter_mode(tek) && w->state.sid_count == 0) {
        drop(w, DP_NO_KEY, "counter mode requires a sender ID, and the key server assigned none");
        return;
    }
    size_t wire = ip_outer_len(w->request->packet.src.family) + esp_sealed_len(&tek->suite, w->request->size);
    step(w, "size", "%u bytes become %zu on the WAN, which must fit the path MTU", w->request->size, wire);
    if (wire > IP_PACKET_MAX)
        drop(w, DP_SEND_ERROR, "too long for an IP packet");
    else
        decide(w, TRACE_PROTECT, "leaves %s as ESP with the same addresses",
               w->agent->config->datapath.wan[0] != '\0' ? w->agent->config->datapath.wan : "here");
}

static void pass(struct walk *w)
{
    const struct policy_entry *e =
        w->policy.action == POLICY_CLEAR ? &w->list.entries[w->policy.entry] : NULL;
    if (e != NULL && policy_is_exemption(e))
        decide(w, TRACE_CLEAR, "it is exempt: %s", status_acl_reason(e->origin));
    else
        decide(w, TRACE_CLEAR, "the policy does not protect it");
}

/* Returns true if the packet crosses no uplink. */
static bool stays_in_site(struct walk *w, const struct topology_link *egress)
{
    const struct addr *dst = &w->request->packet.dst;
    const struct topology_link *connected = link_of(w, dst, true);
    if (link_of(w, dst, false) != NULL)
        decide(w, TRACE_CLEAR, "it is addressed to this router");
    else if (egress != NULL && (egress->role == LINK_LAN || egress->role == LINK_PEER))
        decide(w, TRACE_CLEAR, "it stays within the site, on %s", egress->name);
    else if (connected != NULL && topology_is_local(connected) && (egress == NULL || egress == connected))
        decide(w, TRACE_CLEAR, "it stays within the site, on %s", connected->name);
    else
        return false;
    return true;
}

/* Mirrors the guard's drop_source rule. A trace has no connection state, so the ports identify a reply. */
static bool escapes_acl(const struct walk *w)
{
    const struct ip_packet *packet = &w->request->packet;
    const bool is_reply = packet->has_ports && packet->src_port < POLICY_EPHEMERAL_PORT_MIN &&
                          (packet->protocol == IPPROTO_TCP || packet->dst_port >= POLICY_EPHEMERAL_PORT_MIN);
    return w->topology != NULL && !is_reply && link_of(w, &packet->dst, true) == NULL &&
           !w->agent->config->datapath.own_by_routes &&
           own_traffic_is_escaping(&w->list, w->topology, packet);
}

/* A closed member also blocks what the stored ACL does not mention, on the listed WANs. uplink may be NULL. */
static bool is_closed_to(const struct walk *w, const struct topology_link *uplink)
{
    bool on_wan = uplink != NULL ? uplink->role == LINK_WAN : w->topology == NULL;
    for (size_t i = 0; uplink == NULL && !on_wan && i < w->topology->link_count; i++)
        on_wan = w->topology->links[i].role == LINK_WAN && w->topology->links[i].running;
    return w->state.closed && w->policy.action == POLICY_NONE && (path_of(w) & POLICY_FORWARDED) != 0 &&
           on_wan;
}

static void from_lan(struct walk *w)
{
    const struct topology_link *egress = route_of(w, &w->request->packet.src, &w->request->packet.dst);
    if (stays_in_site(w, egress))
        return;
    const bool permitted = check_policy(w);
    if (permitted)
        check_direction(w);
    if (w->policy.action == POLICY_BLOCK || is_closed_to(w, egress) ||
        (w->policy.action == POLICY_PROTECT && w->state.closed))
        drop(w, DP_NO_KEY, "this member is closed until it has a policy");
    else if (w->policy.action == POLICY_PROTECT && egress != NULL && topology_is_local(egress) &&
             w->state.backend == GM_BACKEND_XFRM)
        drop(w, DP_NO_KEY, "its route uses no uplink; list one with gm-agent interface wan NAME");
    else if (w->policy.action == POLICY_PROTECT)
        protect(w);
    else if (permitted)
        decide(w, TRACE_CLEAR, "this member is in receive-only mode");
    else if (escapes_acl(w))
        drop(w, DP_NO_KEY, "it would escape the ACL; send it from a LAN address");
    else
        pass(w);
}

/* uplink is the one that the packet crosses, or NULL. */
static void from_wan(struct walk *w, const struct topology_link *uplink)
{
    const bool permitted = check_policy(w);
    if (permitted)
        check_direction(w);
    if (w->policy.action == POLICY_PROTECT || w->policy.action == POLICY_BLOCK)
        drop(w, DP_NOT_IPSEC, "the policy requires encryption, but the packet is cleartext");
    else if (is_closed_to(w, uplink))
        drop(w, DP_NOT_IPSEC, "this member is closed until it has a policy");
    else if (permitted)
        decide(w, TRACE_CLEAR, "this member also accepts cleartext");
    else
        pass(w);
}

static void from_host(struct walk *w)
{
    const struct addr *src = &w->request->packet.src;
    const struct topology_link *ingress = link_of(w, src, true);
    w->is_from_lan =
        ingress == nullptr || link_of(w, src, false) != nullptr || !topology_may_be_forgotten_lan(ingress);
    if (w->is_from_lan) {
        from_lan(w);
        return;
    }
    step(w, "interface",
         "%s is not listed, so it counts as an uplink; if it is a LAN, run %s interface lan %s",
         ingress->name, w->agent->config->datapath.command, ingress->name);
    from_wan(w, route_of(w, src, &w->request->packet.dst));
}

/* Earlier entries do not matter, because the sender may not know a local deny entry. */
static bool group_protects(const struct walk *w)
{
    struct policy_list permits = {0};
    for (size_t i = 0; i < w->list.count; i++) {
        struct policy_entry entry = w->list.entries[i];
        entry.paths = POLICY_ANY_PATH;
        if (entry.action == POLICY_PROTECT)
            policy_list_add(&permits, &entry);
    }
    return policy_interpret(&permits, &w->request->packet, POLICY_FORWARD_IN).action == POLICY_PROTECT;
}

static void from_esp(struct walk *w)
{
    const struct tek_entry *entry = entry_of(w->agent, w->request->spi);
    check_policy(w);
    if (entry == NULL) {
        step(w, "key", "no key has SPI 0x%08X", w->request->spi);
        drop(w, DP_INVALID_SPI, "unknown SPI: the key has expired or has not been received yet");
        return;
    }
    report_key(w, entry);
    if (!group_protects(w))
        drop(w, DP_NO_POLICY, "the decrypted packet matches no permit entry of the group");
    else
        decide(w, TRACE_OPEN, "forwarded if the integrity and anti-replay checks pass");
}

/* After a restart, the kernel has the previous run's policy and keys, which this agent does not know. */
static void check_takeover(struct walk *w)
{
    const bool allowed = w->policy.action == POLICY_CLEAR &&
                         w->list.entries[w->policy.entry].origin == POLICY_OF_FAIL_CLOSE_ALLOW;
    if (!w->view->inherited)
        return;
    if (w->request->from == TRACE_ESP)
        decide(w, TRACE_UNKNOWN, "decrypted if the previous run left a valid key with this SPI");
    else if (w->policy.action == POLICY_PROTECT && w->is_from_lan)
        decide(w, TRACE_UNKNOWN, "encrypted with the previous run's key until it expires, then dropped");
    else if (w->out->verdict == TRACE_DROP || allowed)
        decide(w, TRACE_UNKNOWN, "the previous run's policy decides until this member has registered");
}

/* The verdict is valid only if a data path exists and has not failed. */
static void check_datapath(struct walk *w)
{
    const char *why;
    enum report_datapath state = agent_datapath_report(w->agent, &why);
    if (state == REPORT_DATAPATH_FAILED) {
        step(w, "data path", "failed: %s", why);
        decide(w, TRACE_UNKNOWN,
               "policy and keys are not installed; any previous kernel state still applies");
    } else if (state == REPORT_DATAPATH_NONE) {
        step(w, "data path", "none: this member receives keys but does not process packets");
        decide(w, TRACE_UNKNOWN, "this member neither encrypts nor blocks it");
    }
}

void trace_run(const struct status_view *view, const struct trace_request *request, struct trace_result *out)
{
    struct walk w = {.view = view,
                     .agent = view->agent,
                     .topology = view->topology,
                     .request = request,
                     .now_ms = view->now_ms,
                     .out = out};
    *out = (struct trace_result){0};
    status_acl_rules(view, &w.state, &w.list);
    check_registration(&w);
    switch (request->from) {
    case TRACE_LAN:
        from_host(&w);
        break;
    case TRACE_WAN:
        from_wan(&w, route_of(&w, &request->packet.dst, &request->packet.src));
        break;
    case TRACE_ESP:
        from_esp(&w);
        break;
    }
    check_takeover(&w);
    check_datapath(&w);
}
