#include "cluster/keys/timing.h"

#include <sys/param.h>

enum {
    TEK_LEAD_S = 90,
    TEK_LEAD_S_MAX = 43200,  /* The activation delay must fit in 16 bits. */
    RESERVE_MARGIN_PART = 8, /* With a margin of at most an eighth of the lifetime, three TEKs suffice. */
    KEK_LEAD_S = 200,
    LEAD_SLACK_S = 5,
    SWITCH_MARGIN_S_MAX = 30,
    SPREAD_MS_MIN = 500,
    SPREAD_MS_PER_MEMBER = 4,
};

uint32_t timing_delivery_kbps(const struct ks_group *group)
{
    const struct group_record *r = &group->record;
    uint32_t max_kbps = r->config.max_rate_kbps;
    bool adapts = r->kek.ack != KEK_ACK_NONE;
    uint32_t kbps = adapts && r->delivery_kbps != 0 ? r->delivery_kbps : KEYS_DEFAULT_KBPS;
    return max_kbps != 0 && (max_kbps < kbps || !adapts) ? max_kbps : kbps;
}

uint32_t timing_delivery_s(const struct ks_group *group)
{
    const struct group_record *r = &group->record;
    bool multicast = r->kek.group.addr.family != 0 && endpoint_equal(&r->kek.group, &r->config.rekey_group);
    if (multicast || r->delivery_kbps == 0)
        return 0;
    uint64_t bits = 8 * (uint64_t)group->members.count * group->rekey_len;
    return (uint32_t)(2 * bits / timing_delivery_kbps(group) / 1000);
}

uint32_t timing_retransmit_s(const struct group_config *config)
{
    return config->retransmit_s * MIN(config->retransmit_count, KEYS_REPEATS_AWAITED) + 1;
}

uint32_t timing_activation_s(const struct ks_group *group)
{
    const struct group_config *config = &group->record.config;
    uint32_t min_s = timing_retransmit_s(config) + timing_delivery_s(group);
    return MAX(config->activation_s, min_s);
}

uint64_t timing_activation_ms(const struct ks_group *group)
{
    return 1000 * (uint64_t)timing_activation_s(group);
}

/* Returns how long a requested reset may just have waited for another rekey, which counts towards the
 * deadline of an eviction. Third-party routers need the whole window to register, whereas gm-agent needs only
 * seconds. */
static uint64_t eviction_delay_ms(const struct ks_group *group, uint64_t now_ms)
{
    const struct rekey_record *rekey = &group->rekey;
    uint64_t max_ms = UINT64_C(1000) * KEYS_RESET_S / 3;
    if (group->limited_members > 0)
        return 0;
    if (timeline_has_request(group, REQUEST_REPLACE))
        return max_ms; /* The reset may take over an eviction that was waiting for a TEK's activation. */
    if (!timeline_has_request(group, REQUEST_RESET) || rekey->done_ms < rekey->created_ms ||
        rekey->done_ms + KEYS_LATE_MS < now_ms)
        return 0;
    return MIN(rekey->done_ms - rekey->created_ms, max_ms);
}

uint64_t timing_reset_window_ms(const struct ks_group *group, uint64_t now_ms)
{
    const struct tek_record *newest = timeline_at(group, now_ms).newest;
    if (newest == NULL)
        return 0;
    uint64_t server_s = group->members.count / KEYS_RESET_PER_S;
    /* A registration carries the ACL too, so on a slow link the bandwidth sets the pace. */
    uint64_t link_s = 2 * (uint64_t)timing_delivery_s(group);
    uint64_t window_ms = 1000 * (KEYS_RESET_S + MAX(server_s, link_s)) - eviction_delay_ms(group, now_ms);
    return MIN(window_ms, (tek_end_ms(newest) - now_ms) / 2);
}

uint32_t timing_reset_spread_ms(const struct ks_group *group)
{
    uint32_t server_ms = MAX(SPREAD_MS_MIN, SPREAD_MS_PER_MEMBER * (uint32_t)group->members.count);
    return MAX(server_ms, 1000 * timing_delivery_s(group));
}

uint64_t timing_deletion_ms(const struct ks_group *group)
{
    return 1000 * (uint64_t)(timing_retransmit_s(&group->record.config) + timing_delivery_s(group) +
                             KEY_DELETION_SLACK_S);
}

static uint32_t lead_s(const struct group_config *config, uint32_t base_s, uint32_t lifetime_s)
{
    uint64_t total_s = base_s + (uint64_t)config->retransmit_s * config->retransmit_count + LEAD_SLACK_S;
    return (uint32_t)MIN(total_s, lifetime_s / 2);
}

uint32_t timing_tek_min_lead_s(const struct group_config *config)
{
    return lead_s(config, TEK_LEAD_S, config->tek_lifetime_s);
}

uint32_t timing_tek_lead_s(const struct group_record *r, uint32_t lifetime_s)
{
    /* After a reserve has been lowered, a tenth of the old lifetime can exceed the whole of the next TEK's. */
    uint32_t basis_s = r->config.reserve_s != 0 ? MIN(lifetime_s, r->config.tek_lifetime_s) : lifetime_s;
    /* Servers of all releases must compute the same runway, so the tenth applies only from level 3. */
    uint32_t tenth_s = r->delivery_kbps != 0 ? MIN(basis_s / 10, TEK_LEAD_S_MAX) : 0;
    uint32_t usual_s = lead_s(&r->config, MAX(tenth_s, TEK_LEAD_S), lifetime_s);
    if (r->config.reserve_s == 0)
        return usual_s;
    /* The whole reserve must be left if the servers fail while the renewal is waiting or in transit. */
    uint32_t margin_s = MIN(timing_tek_min_lead_s(&r->config), lifetime_s / RESERVE_MARGIN_PART);
    return MAX(usual_s, MIN(r->config.reserve_s, lifetime_s / 2) + margin_s);
}

static uint32_t switch_margin_s(const struct group_config *config)
{
    return MIN(timing_tek_min_lead_s(config) / 4, SWITCH_MARGIN_S_MAX);
}

uint32_t timing_reserve_s(const struct group_record *r)
{
    if (r->config.reserve_s != 0)
        return r->config.reserve_s;
    uint32_t left_s = timing_tek_lead_s(r, r->config.tek_lifetime_s) - switch_margin_s(&r->config);
    return left_s - MIN(left_s, LEAD_SLACK_S);
}

uint64_t timing_tek_renewal_ms(const struct group_record *r, const struct tek_record *tek)
{
    return tek_end_ms(tek) - 1000 * (uint64_t)timing_tek_lead_s(r, tek->lifetime_s);
}

uint64_t timing_kek_renewal_ms(const struct group_record *r)
{
    /* After an outage, only a rekey can replace a TEK whose sender IDs are lost without interrupting traffic
     * (sender_ids.h), so the KEK must outlive every such TEK. A reserve needs the same, so that an outage
     * ends with an ordinary renewal. */
    bool outlives_teks = (r->config.sid_bits != 0 && r->delivery_kbps != 0) || r->config.reserve_s != 0;
    uint32_t tek_s = outlives_teks ? r->config.tek_lifetime_s : 0;
    return kek_end_ms(&r->kek) - 1000 * (uint64_t)lead_s(&r->config, KEK_LEAD_S + tek_s, r->kek.lifetime_s);
}

uint64_t timing_before_delivery_ms(const struct ks_group *group, uint64_t renewal_ms, uint32_t lifetime_s)
{
    uint32_t delivery_s = timing_delivery_s(group);
    return renewal_ms - 1000 * (uint64_t)MIN(delivery_s, lifetime_s / 4);
}

uint64_t timing_switch_ms(const struct group_config *config, uint64_t expire_ms)
{
    return expire_ms - 1000 * (uint64_t)switch_margin_s(config);
}

uint32_t timing_remaining_s(uint64_t expire_ms, uint64_t now_ms)
{
    uint64_t left_s = expire_ms > now_ms ? (expire_ms - now_ms) / 1000 : 0;
    return left_s == 0 ? 1 : (uint32_t)left_s;
}

uint64_t timing_until_s(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms > now_ms ? (at_ms - now_ms + 999) / 1000 : 0;
}
