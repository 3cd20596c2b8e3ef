/* guard.c - installs the guard's table and keeps it in place. */
#include "gm-agent/datapath/guard/guard.h"

#include <linux/netfilter.h>
#include <linux/rtnetlink.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_counters.h"

enum {
    ROUTE_GROUPS =
        RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_ROUTE,
    BATCH_MAX = 6 << 20, /* Bytes for the largest policy and topology. Only the used part becomes resident. */
};

struct guard {
    const struct gm_datapath_config *config;
    char table[NFT_NAME_MAX];
    struct netlink_socket *route, *route_watch;
    struct netlink_socket *nft, *nft_watch; /* NULL on a kernel without nftables. */
    bool inherited;
    bool inherited_open; /* An earlier run had a policy, and this one has none yet. */
    bool has_policy;
    bool installed; /* The kernel's table reflects policy and topology. */
    struct guard_drops drops;
    struct guard_policy policy;
    struct topology topology;
};

static void set_flag(const char *name, void *context)
{
    (void)name;
    *(bool *)context = true;
}

static err_t open_nftables(struct guard *guard)
{
    err_t err = netlink_socket_open(&guard->nft, NETLINK_NETFILTER, 0);
    if (err != E_OK)
        return err == E_UNSUPPORTED ? E_OK : err;
    err = guard_table_read_set(guard->nft, NFPROTO_IPV4, guard->table, GUARD_SET_OPEN, set_flag,
                               &guard->inherited_open);
    if (err == E_IO || err == E_UNSUPPORTED) { /* nfnetlink answers EINVAL for a subsystem that it lacks. */
        netlink_socket_close(guard->nft);
        guard->nft = NULL;
        return E_OK;
    }
    guard_table_read_set(guard->nft, NFPROTO_IPV4, guard->table, GUARD_SET_INSIDE, set_flag,
                         &guard->inherited);
    return netlink_socket_open(&guard->nft_watch, NETLINK_NETFILTER, NFT_WATCH_GROUPS);
}

err_t guard_open(const struct gm_datapath_config *config, struct guard **out)
{
    struct guard *guard = calloc(1, sizeof(*guard));
    *out = NULL;
    if (guard == NULL)
        return E_NO_MEMORY;
    guard->config = config;
    guard_table_name(config, guard->table);
    err_t err = netlink_socket_open(&guard->route, NETLINK_ROUTE, 0);
    if (err == E_OK)
        err = netlink_socket_open(&guard->route_watch, NETLINK_ROUTE, ROUTE_GROUPS);
    if (err == E_OK)
        err = open_nftables(guard);
    if (err == E_OK)
        *out = guard;
    else
        guard_free(guard);
    return err;
}

void guard_free(struct guard *guard)
{
    if (guard == NULL)
        return;
    netlink_socket_close(guard->route);
    netlink_socket_close(guard->route_watch);
    netlink_socket_close(guard->nft);
    netlink_socket_close(guard->nft_watch);
    free(guard);
}

bool guard_is_inherited(const struct guard *guard)
{
    return guard->inherited;
}

static err_t try_install(struct guard *guard, uint8_t *buffer, unsigned fallbacks, bool ipv6)
{
    const struct guard_input input = {guard->config, &guard->policy, &guard->topology, fallbacks};
    struct nft_batch b;
    nft_batch_begin(&b, buffer, BATCH_MAX, netlink_socket_next_seq(guard->nft));
    nft_table_use(&b, NFPROTO_IPV4, guard->table);
    guard_rules_build(&b, &input);
    if (ipv6) {
        nft_table_use(&b, NFPROTO_IPV6, guard->table);
        guard_rules_build(&b, &input);
    }
    return guard_table_send(guard->nft, &b);
}

/* The kernel does not say which feature it lacks, so each combination of fallbacks is tried in turn. */
static err_t install(struct guard *guard)
{
    uint8_t *buffer = malloc(BATCH_MAX);
    err_t err = E_NO_MEMORY;
    for (unsigned fallbacks = 0; fallbacks <= GUARD_FALLBACK_ALL && buffer != NULL && err != E_OK;
         fallbacks++) {
        err = try_install(guard, buffer, fallbacks, true);
        if (err != E_OK && access("/proc/net/route", F_OK) == 0 && access("/proc/net/if_inet6", F_OK) != 0)
            err = try_install(guard, buffer, fallbacks, false); /* This kernel has no IPv6. */
    }
    free(buffer);
    guard->installed = err == E_OK;
    return err == E_UNSUPPORTED ? E_IO : err;
}

err_t guard_read_topology(struct guard *guard, struct topology *out)
{
    struct topology_peers *peers = calloc(1, sizeof(*peers));
    if (peers == NULL)
        return E_NO_MEMORY;
    if (guard->nft != NULL)
        guard_table_read_peers(guard->nft, guard->config, peers);
    err_t err = topology_read(out, guard->config, guard->route, peers);
    free(peers);
    return err;
}

err_t guard_apply(struct guard *guard, const struct datapath_state *state)
{
    struct guard_policy policy;
    bool changed =
        memcmp((const void *)state->topology, (const void *)&guard->topology, sizeof(guard->topology)) != 0;
    if (changed)
        memcpy(&guard->topology, state->topology, sizeof(guard->topology));
    if (guard->nft == NULL)
        return E_UNSUPPORTED;
    guard_policy_init(&policy, guard->config, state);
    guard->inherited_open = guard->inherited_open && state->closed && policy.kernel_encrypts;
    if (guard->inherited_open && policy.acl_count != 0)
        policy.closed = policy.ipv6_closed = false;
    if (changed || memcmp((const void *)&policy, (const void *)&guard->policy, sizeof(policy)) != 0)
        guard->installed = false;
    memcpy(&guard->policy, &policy, sizeof(policy));
    guard->has_policy = true;
    if (guard->inherited_open && policy.closed)
        return E_OK; /* Only the inherited table knows the ACL. */
    return guard->installed ? E_OK : install(guard);
}

size_t guard_fds(const struct guard *guard, int out[GUARD_FD_MAX])
{
    size_t count = 0;
    out[count++] = netlink_socket_fd(guard->route_watch);
    if (guard->nft_watch != NULL)
        out[count++] = netlink_socket_fd(guard->nft_watch);
    return count;
}

static bool discard(const struct nlmsghdr *message, void *context)
{
    (void)message;
    (void)context;
    return true;
}

void guard_ready(struct guard *guard)
{
    bool lost;
    netlink_socket_drain(guard->route_watch, 0, discard, NULL, &lost);
    if (guard->nft == NULL || !nft_table_changed(guard->nft_watch, guard->nft, guard->table) ||
        !guard->has_policy)
        return;
    guard->inherited_open = guard->inherited_open && !guard->policy.closed;
    event(DATAPATH_STATE, "guard",
          install(guard) == E_OK ? "the nftables table was changed externally; restored"
                                 : "the nftables table was changed externally and cannot be restored");
}

bool guard_is_stale(struct guard *guard)
{
    struct topology *now = malloc(sizeof(*now));
    bool stale = now == NULL || guard_read_topology(guard, now) != E_OK ||
                 memcmp((const void *)now, (const void *)&guard->topology, sizeof(*now)) != 0;
    free(now);
    return stale;
}

const struct guard_drops *guard_drops(struct guard *guard)
{
    if (guard->nft != NULL)
        guard_table_read_drops(guard->nft, guard->table, &guard->drops);
    return &guard->drops;
}

err_t guard_remove(const struct gm_datapath_config *config)
{
    char table[NFT_NAME_MAX];
    struct netlink_socket *nft = NULL;
    guard_table_name(config, table);
    err_t err = netlink_socket_open(&nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = guard_table_delete(nft, table);
    netlink_socket_close(nft);
    return err == E_UNSUPPORTED ? E_OK : err;
}
