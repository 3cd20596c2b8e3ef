#include "gm-agent/datapath/xfrm/xfrm_probe.h"

#include <string.h>

enum { IP_HEADER_MIN = 20, IP_PROTOCOL_AT = 9, IP6_HEADER = 40, IP6_NEXT_AT = 6, ESP_IV_AT = 8 };

struct xfrm_policy xfrm_probe_policy(const struct xfrm_site *site, const struct xfrm_sa *sa)
{
    return (struct xfrm_policy){
        .dir = XFRM_POLICY_OUT,
        .src = {.addr.family = sa->dst.family},
        .dst = {xfrm_plan_address(site, sa->dst.family, XFRM_PROBE), (uint8_t)(8 * addr_len(&sa->dst))},
        .protocol = IPPROTO_UDP, /* not the resulting ESP, which has the same destination */
        .priority = xfrm_plan_priority_first(site),
        .action = XFRM_PROTECT,
        .tmpl_src = sa->src,
        .tmpl_dst = sa->dst,
        .tmpl_spi = sa->spi,
        .reqid = sa->reqid,
    };
}

bool xfrm_probe_is_policy(const struct xfrm_site *site, const struct xfrm_policy *policy)
{
    return policy->priority == xfrm_plan_priority_first(site);
}

bool xfrm_probe_read(struct bytes packet, uint32_t spi, uint16_t sid_bits, uint32_t *sid)
{
    struct reader r = reader_over(packet);
    uint8_t first = read_u8(&r);
    bool ipv6 = first >> 4 == 6;
    size_t header = ipv6 ? IP6_HEADER : 4u * (first & 0x0fu);
    *sid = 0;
    if ((!ipv6 && first >> 4 != 4) || header < IP_HEADER_MIN || sid_bits == 0 || sid_bits > 32 ||
        packet.len < header + ESP_IV_AT + 8 ||
        packet.data[ipv6 ? IP6_NEXT_AT : IP_PROTOCOL_AT] != IPPROTO_ESP)
        return false;
    r = reader_over(bytes_slice(packet, header, packet.len));
    bool spi_matches = read_u32(&r) == spi;
    read_u32(&r); /* Skip the sequence number. */
    *sid = read_u32(&r) >> (32 - sid_bits);
    return spi_matches;
}

bool xfrm_ledger_has(const struct xfrm_ledger *ledger, uint32_t spi, uint32_t sid)
{
    for (size_t i = 0; i < ledger->count; i++)
        if (ledger->used[i].spi == spi && ledger->used[i].sid == sid)
            return true;
    return false;
}

err_t xfrm_ledger_add(struct xfrm_ledger *ledger, uint32_t spi, uint32_t sid)
{
    if (xfrm_ledger_has(ledger, spi, sid))
        return E_OK;
    if (ledger->count == XFRM_LEDGER_MAX)
        return E_FULL;
    ledger->used[ledger->count].spi = spi;
    ledger->used[ledger->count++].sid = sid;
    return E_OK;
}

void xfrm_ledger_prune(struct xfrm_ledger *ledger, const struct datapath_state *state)
{
    size_t kept = 0;
    for (size_t i = 0; i < ledger->count; i++) {
        bool live = false;
        for (size_t k = 0; k < state->in_count && !live; k++)
            live = state->in[k]->spi == ledger->used[i].spi;
        if (live)
            ledger->used[kept++] = ledger->used[i];
    }
    ledger->count = kept;
}

size_t xfrm_ledger_count_unused(const struct xfrm_ledger *ledger, uint32_t spi, const uint32_t *sids,
                                size_t count)
{
    size_t unused = 0;
    for (size_t i = 0; i < count; i++)
        unused += xfrm_ledger_has(ledger, spi, sids[i]) ? 0 : 1;
    return unused;
}

bool xfrm_sa_needs_sid(const struct xfrm_site *site, const struct xfrm_sa *sa)
{
    return sa->reqid == xfrm_plan_reqid_out(site) && sa->suite.transform != ESP_AES_CBC;
}

bool xfrm_sa_in_use(const struct xfrm_site *site, const struct xfrm_kernel *kernel, const struct xfrm_sa *sa)
{
    for (size_t i = 0; i < kernel->policy_count; i++) {
        const struct xfrm_policy *policy = &kernel->policies[i];
        if (policy->dir == XFRM_POLICY_OUT && policy->tmpl_spi == sa->spi &&
            addr_equal(&policy->tmpl_dst, &sa->dst) && !xfrm_probe_is_policy(site, policy))
            return true;
    }
    return false;
}

/* A missing SA counts as exhausted. */
static uint32_t sequence_of(const struct xfrm_kernel *kernel, const struct xfrm_sa *sa)
{
    for (size_t i = 0; i < kernel->sa_count; i++)
        if (xfrm_sa_equal(&kernel->sas[i], sa))
            return kernel->usage[i].sequence;
    return UINT32_MAX;
}

static bool choose_anchor(struct xfrm_sa *sa, const struct xfrm_site *site, const struct xfrm_kernel *kernel,
                          size_t *sids_left)
{
    const struct addr anchors[] = {xfrm_plan_address(site, sa->dst.family, XFRM_ANCHOR),
                                   xfrm_plan_address(site, sa->dst.family, XFRM_SPARE)};
    uint32_t sequence[2];
    bool used[2];
    for (size_t i = 0; i < 2; i++) {
        sa->dst = anchors[i];
        sequence[i] = sequence_of(kernel, sa);
        used[i] = xfrm_sa_in_use(site, kernel, sa);
    }
    size_t best = sequence[0] == sequence[1] ? used[1] : sequence[1] < sequence[0];
    sa->dst = anchors[best];
    if (sequence[best] < DATAPATH_SEQUENCE_WORN)
        return true;
    if (*sids_left == 0)
        return sequence[best] != UINT32_MAX;
    --*sids_left;
    if (used[best] || sequence[best] != UINT32_MAX)
        sa->dst = anchors[1 - best];
    return true;
}

bool xfrm_plan_choose_anchors(struct xfrm_plan *plan, const struct xfrm_site *site,
                              const struct xfrm_kernel *kernel, size_t sids_left)
{
    bool can_send = true;
    for (size_t i = 0; i < plan->sa_count; i++) {
        struct xfrm_sa *sa = &plan->sas[i];
        if (!xfrm_sa_needs_sid(site, sa))
            continue;
        can_send = choose_anchor(sa, site, kernel, &sids_left) && can_send;
        xfrm_plan_follow_anchor(plan, sa);
    }
    return can_send;
}
