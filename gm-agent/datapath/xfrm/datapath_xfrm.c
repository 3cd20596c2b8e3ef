/* datapath_xfrm.c - the XFRM back end: the kernel encrypts, we keep its tables. */
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/clock_watch.h"
#include "gm-agent/datapath/kernel/nft_counters.h"
#include "gm-agent/host/digest.h"

enum {
    RULESET_SEQ = 1, /* always the same, so that batches can be compared */
};

static const char replay_failed[] = "cannot install the nftables rules or the clock for anti-replay";

err_t datapath_xfrm_check(const struct group_policy *policy, const char **why)
{
    *why = NULL;
    for (size_t i = 0; i < policy->selector_count; i++)
        if (!policy->selectors[i].deny && policy->selectors[i].dst.addr.family == AF_INET6 &&
            addr_is_multicast(&policy->selectors[i].dst.addr))
            *why = "IPv6 multicast is not supported";
    for (size_t i = 0; i < policy->tek_count; i++) {
        if (tek_is_counter_mode(&policy->teks[i]) &&
            (policy->sid_bits == 0 || policy->sid_bits > XFRM_SID_BITS_MAX))
            *why = "AES-GCM on xfrm needs 8- or 12-bit sender IDs; use backend \"user\" or AES-CBC";
        else if (esp_key_len(&policy->teks[i].suite) == 0)
            *why = "the transform is not supported by this data path";
    }
    return *why == NULL ? E_OK : E_UNSUPPORTED;
}

static err_t build_rulesets(struct xfrm_datapath *dp, const struct datapath_state *state)
{
    struct bytes batch;
    dp->parts = nft_ruleset_parts(&dp->site, state);
    err_t err = nft_ruleset_build(&dp->site, state, false, RULESET_SEQ, dp->ruleset, NFT_RULESET_MAX, &batch,
                                  &dp->ruleset_seq);
    dp->ruleset_len = batch.len;
    if (err == E_OK)
        err = nft_ruleset_build(&dp->site, state, true, RULESET_SEQ, dp->fresh, NFT_RULESET_MAX, &batch,
                                &dp->fresh_seq);
    dp->fresh_len = batch.len;
    return err;
}

/* Returns false if an address family cannot send for lack of a sender ID. */
static bool compare(struct xfrm_datapath *dp)
{
    const struct xfrm_sa *sa = xfrm_sending_sa(dp);
    size_t sids_left = sa != NULL ? xfrm_ledger_left(&dp->ledger, sa->spi, dp->sids, dp->sid_count) : 0;
    bool sends = xfrm_plan_place(&dp->plan, &dp->site, &dp->kernel, sids_left);
    xfrm_plan_diff(&dp->diff, &dp->plan, &dp->kernel);
    return sends;
}

static uint64_t digest_of(const struct xfrm_plan *plan)
{
    uint64_t digest = digest_add(DIGEST_START, plan->policies, plan->policy_count * sizeof(*plan->policies));
    for (size_t i = 0; i < plan->sa_count; i++)
        digest = digest_add(digest, &plan->sas[i].spi, sizeof(plan->sas[i].spi));
    return digest;
}

/* Call if the plan is unchanged. An SA that expires or runs out of sequence numbers is no external change. */
static void log_repair(const struct xfrm_datapath *dp, err_t err, const char *why)
{
    char text[160];
    size_t sas = dp->diff.replace_sa_count + dp->diff.add_sa_count + dp->diff.drop_sa_count;
    size_t policies = dp->diff.put_policy_count + dp->diff.drop_policy_count;
    bool expected = xfrm_plan_outlived(&dp->plan, &dp->kernel.now);
    for (size_t i = 0; i < dp->kernel.sa_count; i++)
        expected = expected || (xfrm_sa_needs_sid(&dp->site, &dp->kernel.sas[i]) &&
                                dp->kernel.usage[i].sequence >= DATAPATH_SEQUENCE_WORN);
    if (expected || sas + policies == 0)
        return;
    snprintf(text, sizeof(text), "%zu SAs and %zu policies were changed externally; %s", sas, policies,
             err == E_OK ? "restored" : why);
    event(DATAPATH_STATE, "xfrm", text);
}

static err_t look_and_update(struct xfrm_datapath *dp, const char **why)
{
    const uint64_t plan = digest_of(&dp->plan);
    *why = "cannot read the kernel's SAs and policies";
    bool again = false;
    err_t err = xfrm_kernel_read(dp);
    if (err == E_OK)
        err = xfrm_probe_review(dp, &again);
    if (err == E_OK && again)
        err = xfrm_kernel_read(dp);
    if (err != E_OK)
        return err;
    xfrm_plan_settle(&dp->plan, &dp->kernel);
    bool sends = compare(dp);
    err = xfrm_kernel_update(dp, why);
    if (plan == dp->installed_plan)
        log_repair(dp, err, *why);
    dp->installed_plan = err == E_OK && sends ? plan : 0;
    if (err != E_OK && xfrm_kernel_fail_close(dp) != E_OK)
        *why = "the kernel rejected policies and rules";
    if (err != E_OK || sends)
        return err;
    *why = "no unused sender ID is left for this AES-GCM key";
    return E_FULL;
}

static err_t read_site(const struct xfrm_datapath *dp, const struct datapath_state *state,
                       struct xfrm_site *out, const char **why)
{
    err_t err = xfrm_site_read(out, dp, state->topology, why);
    /* An outbound SA of release 0.4.0 or earlier keeps its source until the key changes. */
    const struct addr local = xfrm_plan_address(out, AF_INET, XFRM_LOCAL);
    for (size_t i = 0; i < dp->kernel.sa_count && state->out != NULL; i++)
        if (dp->kernel.sas[i].spi == state->out->spi && addr_equal(&dp->kernel.sas[i].src, &local))
            out->wan_is_source = true;
    out->track = dp->track;
    out->path_mtu6 = dp->mtu6.learned;
    out->labels = dp->labels;
    out->duplicates = dp->duplicates;
    if (err == E_OK && (err = esp_routing_read(&out->routing, dp->route)) != E_OK)
        *why = "cannot read the routing policy rules";
    return err;
}

/* The previous run's rules, policies and SAs keep traffic flowing until this run has a policy or the SAs expire. */
static err_t keep_inherited(struct xfrm_datapath *dp, const struct datapath_state *state, const char **why)
{
    *why = "the rules of the previous run are missing and cannot be restored";
    err_t err = dp->rules_known ? xfrm_rules_update(dp) : E_OK;
    if (err != E_OK)
        return err;
    *why = replay_failed;
    if ((err = xfrm_replay_apply(dp, state)) != E_OK)
        return err;
    *why = "cannot add the exemptions to the policies of the previous run";
    err = xfrm_kernel_take_over(dp, state->rules);
    return err == E_OK && dp->site.own.index != 0 ? local_source_take_over(&dp->own, state) : err;
}

static err_t xfrm_apply(struct datapath *datapath, const struct datapath_state *state, const char **why)
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    struct xfrm_site site;
    struct xfrm_plan plan;
    const bool may_inherit = state->closed && dp->taken_over && !dp->applied;
    *why = "cannot read the kernel's SAs and policies";
    err_t err = may_inherit ? xfrm_kernel_read(dp) : E_OK;
    if (err != E_OK)
        return err;
    datapath->inherited = may_inherit && dp->kernel.sa_count != 0;
    if (datapath->inherited)
        return keep_inherited(dp, state, why);
    xfrm_own_prepare(dp);
    err = read_site(dp, state, &site, why);
    if (err != E_OK)
        return err;
    err = xfrm_plan_make(&plan, &site, state);
    if (err != E_OK)
        return err;
    dp->site = site;
    dp->sid_bits = state->sid_bits;
    dp->sid_count = state->sid_count < POLICY_SID_MAX ? state->sid_count : POLICY_SID_MAX;
    if (dp->sid_count != 0)
        memcpy(dp->sids, state->sids, dp->sid_count * sizeof(dp->sids[0]));
    xfrm_ledger_prune(&dp->ledger, state);
    xfrm_plan_close(&dp->plan);
    memcpy(&dp->plan, &plan, sizeof(plan));
    secret_wipe(&plan, sizeof(plan));
    dp->applied = true;
    *why = "out of memory for the nftables rules";
    if ((err = build_rulesets(dp, state)) != E_OK)
        return err;
    *why = "cannot add the route to datapath.anchor";
    if ((err = xfrm_anchor_add(dp)) != E_OK)
        return err;
    dp->route_made = true;
    const char *why_not = NULL;
    err_t mtu = xfrm_mtu_apply(dp, &why_not);
    if (mtu == E_OK && (mtu = xfrm_mtu6_listen(dp)) != E_OK)
        why_not = "cannot listen for ICMPv6 Packet Too Big messages (modprobe nfnetlink_log)";
    *why = replay_failed;
    if ((err = xfrm_replay_apply(dp, state)) == E_OK)
        err = look_and_update(dp, why);
    xfrm_replay_raise(dp);
    if (err == E_OK && dp->saved != dp->committed && xfrm_rules_save(dp) != E_OK && !dp->rules_known)
        event(DATAPATH_STATE, "xfrm", "cannot save the rules for the next agent process");
    dp->saved = err == E_OK ? dp->committed : 0;
    dp->rules_known = dp->rules_known || err == E_OK;
    if (err == E_OK)
        err = xfrm_own_apply(dp, state, why);
    if (err == E_OK && (err = esp_routing_apply(&dp->site.routing, dp->route)) != E_OK)
        *why = "the kernel rejected the routing policy rules for ESP";
    if (err != E_OK || mtu == E_OK)
        return err;
    *why = why_not;
    return mtu;
}

_Static_assert(3 + 1 + XFRM_UPLINK_MAX <= DATAPATH_FD_MAX, "xfrm_fds lists three, and those of xfrm_mtu_fds");

static size_t xfrm_fds(const struct datapath *datapath, int out[DATAPATH_FD_MAX])
{
    const struct xfrm_datapath *dp = (const struct xfrm_datapath *)datapath;
    out[0] = dp->watch_clock;
    out[1] = netlink_socket_fd(dp->mtu6.log);
    out[2] = dp->replay.timer;
    return xfrm_mtu_fds(&dp->mtu, out, 3);
}

static void xfrm_ready(struct datapath *datapath, int fd)
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    if (xfrm_mtu_ready(dp, fd))
        return;
    if (fd == dp->replay.timer) {
        xfrm_replay_on_timer(dp);
    } else if (fd == dp->watch_clock) {
        clock_watch_again(fd);
        xfrm_replay_on_clock_set(dp);
        datapath->stale = true; /* The SA lifetimes must be corrected. */
    } else {
        xfrm_mtu6_ready(dp);
    }
}

static const struct datapath_counter *xfrm_counters(const struct datapath *datapath)
{
    /* Asked for by the operator, and only then worth a look into the kernel. */
    struct xfrm_datapath *dp = (struct xfrm_datapath *)(uintptr_t)datapath;
    xfrm_counters_read(dp);
    return dp->counters;
}

static void xfrm_close(struct datapath *datapath)
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    xfrm_replay_close(dp);
    if (!datapath->keep && (dp->applied || dp->taken_over))
        xfrm_kernel_clear(dp);
    if (datapath->keep && (dp->applied || dp->taken_over) && xfrm_kernel_leave(dp) != E_OK)
        event(DATAPATH_ERROR, "xfrm",
              "cannot shorten the SA lifetimes; the SAs stay active until their keys expire");
    if (!datapath->keep && (dp->route_made || dp->taken_over))
        xfrm_anchor_remove(dp);
    xfrm_mtu_close(dp);
    xfrm_own_close(dp);
    xfrm_probe_close(dp);
    netlink_socket_close(dp->xfrm);
    netlink_socket_close(dp->mtu6.log);
    netlink_socket_close(dp->nft);
    netlink_socket_close(dp->route);
    if (dp->watch_clock >= 0)
        close(dp->watch_clock);
    xfrm_kernel_close(&dp->kernel);
    xfrm_plan_close(&dp->plan);
    free(dp->ruleset);
    free(dp->fresh);
    free(dp->scratch);
    free(dp);
}

static struct datapath_engine xfrm_engine(const struct datapath *datapath)
{
    (void)datapath;
    return (struct datapath_engine){.name = "kernel"};
}

static const struct datapath_ops xfrm_ops = {
    .name = "xfrm",
    .check = datapath_xfrm_check,
    .apply = xfrm_apply,
    .fds = xfrm_fds,
    .ready = xfrm_ready,
    .counters = xfrm_counters,
    .close = xfrm_close,
    .abilities = xfrm_abilities,
    .replay = xfrm_replay_status,
    .fits = xfrm_mtu_fits,
    .plaintext_mtu = xfrm_mtu_plaintext,
    .dscp = xfrm_dscp,
    .lacks = xfrm_lacks,
    .needs_sids = xfrm_needs_sids,
    .engine = xfrm_engine,
};

static err_t open_sockets(struct xfrm_datapath *dp, const char **why)
{
    err_t err;
    *why = "cannot open the XFRM netlink socket (modprobe xfrm_user)";
    if ((err = netlink_socket_open(&dp->xfrm, NETLINK_XFRM, 0)) != E_OK)
        return err;
    *why = "cannot open the nftables netlink socket";
    if ((err = netlink_socket_open(&dp->nft, NETLINK_NETFILTER, 0)) != E_OK ||
        (err = netlink_socket_open(&dp->mtu6.log, NETLINK_NETFILTER, 0)) != E_OK)
        return err;
    *why = "cannot open the routing socket";
    if ((err = netlink_socket_open(&dp->route, NETLINK_ROUTE, 0)) != E_OK)
        return err;
    *why = "cannot monitor the system clock";
    return clock_watch_open(&dp->watch_clock);
}

err_t datapath_xfrm_open(const struct gm_datapath_config *config, const struct topology *topology,
                         struct datapath **out, const char **why)
{
    struct xfrm_datapath *dp = calloc(1, sizeof(*dp));
    *out = NULL;
    *why = NULL;
    if (dp == NULL)
        return E_NO_MEMORY;
    dp->base.ops = &xfrm_ops;
    dp->config = config;
    dp->probe_tun = -1;
    dp->mtu.timer = dp->watch_clock = dp->replay.timer = -1;
    for (size_t i = 0; i < XFRM_UPLINK_MAX; i++)
        dp->mtu.complaints[i] = -1;
    dp->ruleset = calloc(1, NFT_RULESET_MAX);
    dp->fresh = calloc(1, NFT_RULESET_MAX);
    dp->scratch = calloc(1, NFT_RULESET_MAX);
    err_t err = dp->ruleset == NULL || dp->fresh == NULL || dp->scratch == NULL ? E_NO_MEMORY : E_OK;
    if (err == E_OK)
        err = open_sockets(dp, why);
    if (err == E_OK)
        err = xfrm_site_read(&dp->site, dp, topology, why);
    if (err == E_OK)
        xfrm_find_rules(dp);
    if (err == E_OK)
        err = xfrm_mtu_open(dp, why);
    if (err == E_OK)
        xfrm_own_open(dp);
    if (err == E_OK && (err = xfrm_kernel_read(dp)) != E_OK)
        *why = "cannot read the kernel's SAs and policies";
    if (err == E_OK && (err = xfrm_replay_open(dp)) != E_OK)
        *why = "cannot start the anti-replay clock";
    if (err != E_OK) {
        xfrm_close(&dp->base);
        return err;
    }
    nft_ruleset_table(&dp->site, dp->table.name);
    dp->taken_over = dp->kernel.policy_count != 0;
    if (dp->taken_over && dp->kernel.sa_count != 0)
        event(DATAPATH_STATE, "xfrm",
              "policies and keys of the previous run are still active and were taken over");
    dp->rules_known = dp->taken_over && xfrm_rules_load(dp) == E_OK;
    if (dp->rules_known && xfrm_rules_update(dp) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "the rules of the previous run are missing and cannot be restored");
    if (xfrm_kernel_return(dp) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "the keys of the previous run expire in 30 seconds");
    xfrm_stat_read(&dp->stat_before);
    *out = &dp->base;
    return E_OK;
}
