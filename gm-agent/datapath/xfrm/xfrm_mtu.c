#include "gm-agent/datapath/xfrm/xfrm_mtu.h"

#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/packet/ip_packet.h"

enum { TAP_BUFFER_BYTES = 64 << 10, TAP_BATCH_MAX = 4 };

/* The user backend uses the same table for outbound packets. */
static uint32_t table_of(const struct xfrm_mtu *mtu)
{
    return steer_first_table(mtu->host->config->tun) + STEER_TABLE_OUT;
}

static err_t flush_rules(const struct xfrm_mtu *mtu)
{
    const struct rule_owner owner = {table_of(mtu), table_of(mtu), 0, 0};
    return netlink_rules_flush(mtu->netlink, AF_INET, &owner);
}

void xfrm_mtu_init(struct xfrm_mtu *mtu, const struct xfrm_host *host, const struct xfrm_plan *plan)
{
    *mtu = (struct xfrm_mtu){.host = host, .plan = plan, .timer = -1};
    for (size_t i = 0; i < XFRM_UPLINK_MAX; i++)
        mtu->taps[i] = -1;
}

err_t xfrm_mtu_start(struct xfrm_mtu *mtu, const char **why)
{
    if (!mtu->host->config->copy_df)
        return E_OK;
    *why = "df = \"copy\" is not supported in a VRF; use df = \"clear\"";
    if (mtu->host->site.vrf_index != 0)
        return E_UNSUPPORTED;
    *why = "cannot listen for ICMP Fragmentation Needed messages";
    err_t err = netlink_socket_open(&mtu->netlink, NETLINK_ROUTE, 0);
    if (err != E_OK)
        return err;
    mtu->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    for (size_t i = 0; i < XFRM_UPLINK_MAX && err == E_OK; i++)
        err = packet_tap_open(TAP_TOO_BIG, TAP_BUFFER_BYTES, &mtu->taps[i]);
    if (err == E_OK && mtu->timer < 0)
        err = E_IO;
    if (err == E_OK)
        err = flush_rules(mtu);
    if (err == E_OK)
        err = netlink_table_flush(mtu->netlink, AF_INET, table_of(mtu));
    return err;
}

void xfrm_mtu_close(struct xfrm_mtu *mtu, bool keep)
{
    if (mtu->netlink != NULL && !keep) { /* The next start deletes whatever remains. */
        IGNORE(flush_rules(mtu));
        IGNORE(netlink_table_flush(mtu->netlink, AF_INET, table_of(mtu)));
    }
    netlink_socket_close(mtu->netlink);
    for (size_t i = 0; i < XFRM_UPLINK_MAX; i++)
        if (mtu->taps[i] >= 0)
            close(mtu->taps[i]);
    if (mtu->timer >= 0)
        close(mtu->timer);
}

bool xfrm_mtu_is_plausible(const struct xfrm_plan *plan, const struct path_mtu_hint *hint)
{
    bool known = false;
    for (size_t i = 0; i < plan->sa_count; i++)
        known = known || plan->sas[i].spi == hint->spi;
    for (size_t i = 0; i < plan->policy_count && known; i++) {
        const struct xfrm_policy *policy = &plan->policies[i];
        if (policy->dir == XFRM_POLICY_OUT && policy->action == XFRM_PROTECT &&
            prefix_has(&policy->src, &hint->src) && prefix_has(&policy->dst, &hint->dst))
            return true;
    }
    return false;
}

/* Copies the current route to dst, with a lower MTU. Returns E_NOT_FOUND if it does not use an uplink. */
static err_t add_route(struct xfrm_mtu *mtu, const struct addr *dst, uint32_t inner)
{
    struct table_route hop;
    bool uplink = false;
    /* A lookup without a source would match the rules of local_source.h. */
    const struct addr src = xfrm_plan_address(&mtu->host->site, AF_INET, XFRM_LOCAL);
    err_t err = route_get(mtu->netlink, &(struct route_query){.src = src, .dst = *dst}, &hop);
    if (err != E_OK || hop.type != RTN_UNICAST || hop.gateway.family == AF_INET6)
        return err != E_OK ? err : E_UNSUPPORTED;
    const struct table_route route = {
        {*dst, 32}, hop.gateway, .index = hop.index, .mtu = inner, .type = RTN_UNICAST};
    for (size_t i = 0; i < mtu->host->site.wan_count; i++)
        uplink = uplink || mtu->host->site.wan[i].index == hop.index;
    return uplink ? netlink_route_change(mtu->netlink, table_of(mtu), &route, ROUTE_REPLACE) : E_NOT_FOUND;
}

static void delete_route(struct xfrm_mtu *mtu, const struct addr *dst)
{
    const struct table_route route = {{*dst, 32}, .protocol = NETLINK_ROUTE_PROTOCOL};
    err_t err = netlink_route_change(mtu->netlink, table_of(mtu), &route, ROUTE_DELETE);
    if (err != E_OK && err != E_NOT_FOUND)
        event(DATAPATH_ERROR, "path MTU", err_text(err));
}

static void set_timer(const struct xfrm_mtu *mtu)
{
    const time_t period_s = mtu->learned.count != 0 ? PATH_MTU_AGE_MS / 1000 : 0;
    const struct itimerspec when = {.it_interval.tv_sec = period_s, .it_value.tv_sec = period_s};
    if (timerfd_settime(mtu->timer, 0, &when, NULL) != 0)
        event(DATAPATH_ERROR, "path MTU", "cannot start the timer; learned path MTUs will not expire");
}

static void on_too_big(void *context, const struct path_mtu_hint *hint)
{
    struct xfrm_mtu *mtu = context;
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, &mtu->host->site);
    bool first = mtu->learned.count == 0;
    if (sa == NULL || !xfrm_mtu_is_plausible(mtu->plan, hint) ||
        !path_mtu_learn(&mtu->learned, &hint->dst, hint->mtu, clock_mono_ms(&clock_system)))
        return;
    uint32_t inner = xfrm_plan_suite_mtu(&sa->suite, AF_INET, hint->mtu);
    path_mtu_log(hint, inner, add_route(mtu, &hint->dst, inner));
    if (first)
        set_timer(mtu);
}

/* Expires old entries and rewrites the others, because the next hop or the transform may have changed. */
static void refresh_routes(struct xfrm_mtu *mtu)
{
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, &mtu->host->site);
    struct addr dst;
    while (path_mtu_forget(&mtu->learned, clock_mono_ms(&clock_system), &dst))
        delete_route(mtu, &dst);
    for (size_t i = 0; i < mtu->learned.count && sa != NULL; i++)
        if (add_route(mtu, &mtu->learned.hosts[i].dst,
                      xfrm_plan_suite_mtu(&sa->suite, AF_INET, mtu->learned.hosts[i].mtu)) != E_OK)
            delete_route(mtu, &mtu->learned.hosts[i].dst); /* No uplink leads to it any more. */
    if (mtu->learned.count == 0)
        set_timer(mtu);
}

/* Each LAN has two rules, one for each half of the address space (steer.h). */
static size_t wanted_rules(const struct xfrm_mtu *mtu, struct route_rule out[2 * GM_LAN_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < 2 * mtu->host->config->lan_count; i++) {
        struct route_rule *rule = &out[count++];
        memset(rule, 0, sizeof(*rule));
        memcpy(rule->iif, mtu->host->config->lan[i / 2], sizeof(rule->iif));
        rule->src.addr.family = rule->dst.addr.family = AF_INET;
        rule->dst.bits = 1;
        rule->dst.addr.bytes[0] = i % 2 == 0 ? 0 : 0x80;
        rule->priority = STEER_PRIORITY_OUT;
        rule->table = table_of(mtu);
    }
    return count;
}

err_t xfrm_mtu_apply(struct xfrm_mtu *mtu, const char **why)
{
    if (mtu->netlink == NULL)
        return E_OK;
    *why = "cannot listen for ICMP Fragmentation Needed messages";
    for (size_t i = 0; i < mtu->host->site.wan_count; i++)
        if (mtu->host->site.wan[i].index != 0 &&
            packet_tap_listen(TAP_TOO_BIG, mtu->taps[i], mtu->host->site.wan[i].index) != E_OK)
            return E_IO;
    *why = "the kernel rejected the path MTU rules";
    struct route_rule rules[2 * GM_LAN_MAX];
    size_t count = wanted_rules(mtu, rules);
    for (size_t i = 0; i < count; i++) {
        err_t err = netlink_rule_add(mtu->netlink, &rules[i]);
        if (err != E_OK && err != E_EXISTS)
            return err;
    }
    if (mtu->learned.count != 0)
        refresh_routes(mtu);
    return E_OK;
}

size_t xfrm_mtu_fds(const struct xfrm_mtu *mtu, int out[XFRM_MTU_FD_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < XFRM_UPLINK_MAX; i++)
        if (mtu->taps[i] >= 0)
            out[count++] = mtu->taps[i];
    if (mtu->timer >= 0)
        out[count++] = mtu->timer;
    return count;
}

bool xfrm_mtu_ready(struct xfrm_mtu *mtu, int fd)
{
    uint64_t expirations;
    if (fd == mtu->timer) {
        if (read(fd, &expirations, sizeof(expirations)) == (ssize_t)sizeof(expirations))
            refresh_routes(mtu);
        return true;
    }
    for (size_t i = 0; i < XFRM_UPLINK_MAX; i++) {
        if (fd != mtu->taps[i])
            continue;
        for (unsigned k = 0; k < TAP_BATCH_MAX && packet_tap_complaints(fd, on_too_big, mtu); k++)
            ;
        return true;
    }
    return false;
}

uint32_t xfrm_mtu_plaintext(const struct xfrm_mtu *mtu)
{
    const struct xfrm_site *site = &mtu->host->site;
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, site);
    const uint32_t fits = sa != NULL ? xfrm_plan_suite_mtu(&sa->suite, AF_INET, site->wan_mtu) : 0;
    return site->inner_mtu != 0 && site->inner_mtu < fits ? site->inner_mtu : fits;
}

uint32_t xfrm_mtu_of_anchor(const struct xfrm_mtu *mtu)
{
    const struct xfrm_site *site = &mtu->host->site;
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, site);
    if (sa == NULL || site->inner_mtu == 0)
        return site->copy_df ? site->wan_mtu : 0;
    const uint32_t outer = IP_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, site->inner_mtu);
    return outer < site->wan_mtu ? outer : 0;
}
