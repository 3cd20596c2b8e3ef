/* loop_uv_look.c - what says that this member may be behind: ESP under keys that are not here, and a network that has changed,
 * maybe because it is back. The agent decides what follows. */
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <string.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/loop_uv_parts.h"

enum { WATCH_NETWORK = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR };

static bool is_ours(const struct gm_loop *loop, const char *device)
{
    size_t len = strlen(loop->config->datapath.tun);
    return len != 0 &&
           strncmp(device, loop->config->datapath.tun, len) == 0; /* with the guard, whose name is longer */
}

static uint64_t mix(uint64_t sum, struct bytes part)
{
    for (size_t i = 0; i < part.len; i++)
        sum = (sum ^ part.data[i]) * 0x100000001b3u; /* FNV-1a: only its changes matter */
    return sum;
}

/* Devices that are up and have a carrier, and their addresses, as one number. An uplink that was deleted and made anew is another one,
 * though its name and addresses are the same. */
static uint64_t network_now(const struct gm_loop *loop)
{
    const struct gm_datapath_config *config = &loop->config->datapath;
    struct ifaddrs *all = NULL;
    uint64_t sum = 0xcbf29ce484222325u;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        uint32_t index = if_nametoindex(gm_config_wan(config, i));
        sum = mix(sum, (struct bytes){(const uint8_t *)&index, sizeof(index)});
    }
    if (getifaddrs(&all) != 0)
        return 0;
    for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
        uint32_t flags = at->ifa_flags & (IFF_UP | IFF_RUNNING);
        struct endpoint address = {0};
        if (is_ours(loop, at->ifa_name))
            continue;
        if (at->ifa_addr != NULL &&
            (at->ifa_addr->sa_family == AF_INET || at->ifa_addr->sa_family == AF_INET6))
            address = endpoint_from_sockaddr(at->ifa_addr);
        sum = mix(sum, bytes_of_text(at->ifa_name));
        sum = mix(sum, BYTES_OF(address.addr.bytes));
        sum = mix(sum, (struct bytes){(const uint8_t *)&flags, sizeof(flags)});
    }
    freeifaddrs(all);
    return sum;
}

static bool pass_over(const struct nlmsghdr *message, void *context)
{
    (void)message;
    (void)context;
    return true;
}

static void look_around(struct gm_loop *loop)
{
    loop_datapath_follow(loop);
    loop_names_follow(loop);
    loop_address_follow(loop);
    loop_waits_tell(loop);
}

static bool has_line(const struct router_report *report, const char *line)
{
    for (size_t i = 0; i < report->count; i++)
        if (strcmp(report->lines[i], line) == 0)
            return true;
    return false;
}

static struct router_groups groups_of(const struct agent *agent)
{
    struct router_groups groups = {.rekeys = agent_rekey_group(agent).addr,
                                   .server = agent->registered_with.addr};
    for (size_t i = 0; i < agent->selector_count; i++)
        groups.protects = groups.protects ||
                          (!agent->selectors[i].deny && addr_is_multicast(&agent->selectors[i].dst.addr));
    return groups;
}

void loop_router_look(struct gm_loop *loop)
{
    struct router_report now;
    const struct router_groups groups = groups_of(&loop->agent);
    loop->router_ms = clock_mono_ms(&clock_system) + LOOP_ROUTER_MS;
    router_look(loop->config, false, &now); /* devices: loop_waits */
    router_look_groups(loop->config, &groups, &now);
    router_look_own(loop->config, loop->agent.selectors, loop->agent.selector_count, &now);
    for (size_t i = 0; i < now.count; i++) {
        if (has_line(&loop->router, now.lines[i]))
            continue;
        event(GM_ROUTER, now.lines[i]);
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_ROUTER, .why = now.lines[i]});
    }
    memcpy(&loop->router, &now, sizeof(now));
}

/* Unexpected cleartext may be the Raft traffic of a new server that another member has learned of first. */
static void check_exemptions(struct gm_loop *loop)
{
    struct loop_look *look = &loop->look;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (loop->agent.learned.clusters[0].count == 0 || now_ms < look->cleartext_next_ms)
        return;
    uint64_t count = loop_counters(loop)[DP_NOT_IPSEC].count;
    if (count == look->cleartext_seen)
        return;
    look->cleartext_seen = count;
    look->cleartext_next_ms = now_ms + AGENT_HINT_ASK_MS;
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_ASK});
}

/* Either this member or the sender has the wrong pseudotime, unless the packets were replayed. */
static void check_pseudotime(struct gm_loop *loop)
{
    uint64_t count = loop->agent.time_window_ms != 0 ? loop_counters(loop)[DP_TIME_REPLAY].count : 0;
    bool rejected = count > loop->look.untimely_seen;
    loop->look.untimely_seen = count;
    if (rejected)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_UNTIMELY});
}

static void on_look(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    struct agent_event event = {.kind = AGENT_EVENT_LACKS};
    look_around(loop);
    check_exemptions(loop);
    check_pseudotime(loop);
    loop_state_save(loop);
    if (clock_mono_ms(&clock_system) >= loop->router_ms)
        loop_router_look(loop);
    if (loop->datapath->ops->lacks != NULL && loop->datapath->ops->lacks(loop->datapath, &event.spi))
        loop_step(loop, &event);
    if (loop->datapath->ops->needs_sids != NULL && loop->datapath->ops->needs_sids(loop->datapath))
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_NEEDS_SIDS});
    if (loop->datapath->stale) {
        loop->datapath->stale = false;
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_DEVICES});
    }
}

/* The user back end has sockets on the uplinks and leaves out the networks of the LAN. That of the kernel's IPsec watches for itself. */
static void on_network(uv_poll_t *poll, int status, int events)
{
    struct gm_loop *loop = poll->data;
    bool lost;
    (void)events;
    netlink_socket_drain(loop->look.network, 0, pass_over, NULL, &lost);
    loop_uv_poll_again(poll, status, on_network);
    loop_datapath_follow(loop);
    uint64_t now = network_now(loop);
    if (now == loop->look.network_seen)
        return;
    loop->look.network_seen = now;
    look_around(loop);
    uv_timer_start(&loop->look.timer, on_look, LOOP_LOOK_SOON_MS,
                   LOOP_LOOK_MS); /* a route follows its address */
    loop_step(loop, &(struct agent_event){.kind = loop_datapath_watches(loop) ? AGENT_EVENT_NETWORK
                                                                              : AGENT_EVENT_DEVICES});
}

void loop_look_open(struct gm_loop *loop)
{
    struct loop_look *look = &loop->look;
    uv_timer_init(&loop->uv, &look->timer);
    look->timer.data = look->poll.data = loop;
    /* The first one soon: our address may have changed since it was read, and before anybody watched. */
    uv_timer_start(&look->timer, on_look, LOOP_LOOK_SOON_MS, LOOP_LOOK_MS);
    loop->router_ms = clock_mono_ms(&clock_system) + LOOP_LOOK_MS;
    look->network_seen = network_now(loop);
    err_t err = netlink_socket_open(&look->network, NETLINK_ROUTE, WATCH_NETWORK);
    if (err == E_OK && (uv_poll_init(&loop->uv, &look->poll, netlink_socket_fd(look->network)) != 0 ||
                        uv_poll_start(&look->poll, UV_READABLE, on_network) != 0))
        err = E_IO;
    if (err != E_OK) /* then the next report finds out */
        event(SOCKET_ERROR, "watch", "devices", err_text(err));
}

void loop_look_close(struct gm_loop *loop)
{
    netlink_socket_close(loop->look.network);
    loop->look.network = NULL;
}
