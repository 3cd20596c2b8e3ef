/* xfrm_plan_stopped.c - the inbound policies that a stopped agent leaves as a second barrier behind the guard.
 *
 * They are the rule list's inbound entries, with a required template for each permit. A selector can name only the
 * outgoing interface, so the site's own traffic is recognized by its source, which is less exact than the guard. Where
 * a limit is reached or a LAN has the default route, the rest is left to the guard. */
#include <stdlib.h>

#include "gm-agent/datapath/xfrm/xfrm_plan_parts.h"

constexpr uint32_t SELECTOR_MAX = 512; /* for one address family */
constexpr size_t POLICY_MAX = 1024;    /* Beyond it, no LAN gets another policy. Each one delays a restart. */

/* The policies of a stopped agent for one address family. */
struct stopped {
    struct xfrm_plan *plan;
    const struct xfrm_site *site;
    struct selector cover;
    uint32_t order;
    bool is_complete; /* No later policy may be added. */
};

static void allow_cleartext(struct stopped *s, const struct selector *match)
{
    if (s->is_complete || !selector_meets(match, &s->cover))
        return;
    s->is_complete = selector_covers(match, &s->cover) || s->order == SELECTOR_MAX;
    if (!s->is_complete)
        xfrm_plan_add_optional(s->plan, s->site, match, XFRM_PLAN_ORDER_ENTRIES + s->order++);
}

static void allow_local_sources(struct stopped *s, const struct datapath_state *state)
{
    static const struct prefix scoped[] = {
        {{AF_INET, {169, 254}}, 16}, {{AF_INET6, {0xfe, 0x80}}, 10}, {{AF_INET6, {[15] = 1}}, 128}};
    const struct topology *topology = state->topology;
    const struct prefix any = {.addr.family = s->cover.src.addr.family};
    for (size_t i = 0; i < ARRAY_LEN(scoped); i++)
        allow_cleartext(s, &(struct selector){.src = scoped[i], .dst = any});
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct prefix own = {address->local, (uint8_t)(8 * addr_len(&address->local))};
        const bool is_local = topology_is_local(&topology->links[address->link]);
        allow_cleartext(s, &(struct selector){.src = is_local ? address->network : own, .dst = any});
    }
    for (size_t i = 0; state->lan_routes != nullptr && i < state->lan_routes->count; i++)
        allow_cleartext(s, &(struct selector){.src = state->lan_routes->networks[i], .dst = any});
}

/* The router's own addresses are on the loopback or VRF interface. Another instance's LANs may send to them. */
static void require_esp(struct stopped *s, const struct selector *match, const struct topology *topology)
{
    bool has_peer = false;
    s->is_complete |= s->order == SELECTOR_MAX;
    if (s->is_complete)
        return;
    struct xfrm_policy policy = xfrm_plan_inbound(s->site, match, XFRM_PLAN_ORDER_ENTRIES + s->order++);
    policy.dir = XFRM_POLICY_FWD;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        has_peer |= link->role == LINK_PEER;
        policy.ifindex = link->index;
        const bool is_lan = link->role == LINK_LAN || (link->role == LINK_STUB && topology_is_local(link));
        if (is_lan && !link->loopback && s->plan->policy_count < POLICY_MAX)
            xfrm_plan_add(s->plan, &policy);
    }
    policy.dir = XFRM_POLICY_IN;
    policy.ifindex = topology->vrf_index != 0 ? topology->vrf_index : NETLINK_LOOPBACK_INDEX;
    if (!has_peer)
        xfrm_plan_add(s->plan, &policy);
}

static bool requires_esp(const struct policy_entry *entry)
{
    return entry->action == POLICY_PROTECT && (entry->paths & POLICY_FORWARD_IN) != 0 &&
           !addr_is_multicast(&entry->match.dst.addr);
}

static void add_stopped_family(struct xfrm_plan *plan, const struct xfrm_site *site,
                               const struct datapath_state *state, uint8_t family)
{
    struct stopped s = {plan, site, .cover = xfrm_plan_cover(state->rules, family)};
    if (s.cover.src.addr.family == 0 || state->direction != DATAPATH_BOTH)
        return;
    allow_local_sources(&s, state);
    for (size_t i = 0; i < state->rules->count; i++) {
        const struct policy_entry *entry = &state->rules->entries[i];
        struct selector match = entry->match;
        if (entry->icmp_type != 0) /* The kernel matches it as the source port. */
            match.src_port = entry->icmp_type;
        if (requires_esp(entry) && match.src.addr.family == family)
            require_esp(&s, &match, state->topology);
        else if (entry->action == POLICY_CLEAR && (entry->paths & POLICY_INBOUND) != 0)
            allow_cleartext(&s, &match);
    }
}

err_t xfrm_plan_stopped(struct xfrm_plan *out, const struct xfrm_site *site,
                        const struct datapath_state *state)
{
    *out = (struct xfrm_plan){.policies = calloc(XFRM_PLAN_POLICY_MAX, sizeof(*out->policies))};
    if (out->policies == nullptr)
        return E_NO_MEMORY;
    add_stopped_family(out, site, state, AF_INET);
    if (site->ipv6)
        add_stopped_family(out, site, state, AF_INET6);
    return E_OK;
}
