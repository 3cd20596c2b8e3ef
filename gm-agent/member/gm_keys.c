/* agent_keys.c - how a member learns that a TEK has been withdrawn, and its part in a key replacement
 * (proto/group/key_status.h). */
#include <string.h>
#include <sys/param.h>

#include "gm-agent/member/agent_parts.h"

_Static_assert((int)TEK_TABLE_MAX <= (int)KEY_STATUS_SPI_MAX, "a status lists every TEK");

enum {
    SPREAD_PARTS = 8,     /* A report costs a server about this much less than a registration. */
    ROUTER_SWITCH_S = 30, /* before the previous TEK expires */
};

uint64_t agent_deleted_keep_ms(const struct agent *agent)
{
    return agent->deleted_keep_ms != 0 ? agent->deleted_keep_ms : 1000 * (uint64_t)TEK_DELETED_KEEP_S;
}

uint64_t agent_report_jitter_ms(const struct agent *agent)
{
    return agent_random(agent, agent->reset_spread_ms / SPREAD_PARTS + 1);
}

static void note_listed(struct agent *agent, const struct group_policy *policy, uint32_t seq)
{
    if (policy->tek_count == 0)
        return;
    agent->deleted_keep_ms = agent->lists_all_teks ? tek_deleted_keep_ms(policy) : 0;
    tek_table_note_seq(&agent->teks, policy, agent->lists_all_teks ? seq : TEK_SEQ_UNKNOWN);
}

bool agent_is_same_cluster(const struct agent *agent, const struct group_policy *policy)
{
    const struct endpoint *before = &agent->registered_with, *now = &agent->reg.server;
    const struct kek *held = &agent->listen.member.kek, *offered = &policy->kek;
    for (size_t i = 0; i < LEARNED_CLUSTER_MAX; i++)
        if (server_list_has(&agent->learned.clusters[i], before) &&
            server_list_has(&agent->learned.clusters[i], now))
            return true;
    return endpoint_equal(before, now) ||
           (policy->has_kek && offered->public_len != 0 && held->public_len == offered->public_len &&
            memcmp(held->public_key, offered->public_key, held->public_len) == 0);
}

void agent_keys_registered(struct agent *agent, const struct group_policy *policy, uint32_t seq,
                           bool same_cluster, uint64_t now_ms)
{
    uint8_t level = agent_protocol(agent)->server_level(agent);
    /* Other servers may omit TEKs that are in use, and number their rekeys in their own way. */
    agent->lists_all_teks = level >= PEER_ENTRIES;
    if (lineage_supersedes(&policy->lineage, &agent->succession.current))
        tek_table_reset_seqs(&agent->teks, 0); /* A successor's list is newer, whatever its number. */
    else if (!same_cluster || !agent->lists_all_teks)
        tek_table_reset_seqs(&agent->teks, TEK_SEQ_UNKNOWN);
    tek_table_register(&agent->teks, policy, now_ms);
    note_listed(agent, policy, seq);
    if (policy->tek_count != 0 && policy->tek_count < POLICY_TEK_MAX) /* A full list may be truncated. */
        tek_table_retire_unlisted(&agent->teks, seq, agent_deleted_keep_ms(agent), now_ms);
    if (level < PEER_CONFIRMS)
        agent->reset_spread_ms = 0;
    else if (policy->tek_count > 1)
        agent->ask.at_ms = now_ms; /* A key replacement may be waiting for this member. */
}

/* The member switches as routers do: shortly before the previous TEK expires, or when it is deleted. The default delay
 * would lose traffic, because it is shorter than the retransmissions. If the server wants an earlier switch, it says so
 * in the answer to a report. */
void agent_supply_delays(const struct agent *agent, struct push_received *message, uint64_t now_ms)
{
    struct group_policy *policy = &message->policy;
    const struct tek_entry *previous = tek_table_longest(&agent->teks, now_ms);
    if (policy->has_delays || policy->tek_count == 0 || !agent->lists_all_teks || previous == NULL)
        return;
    uint64_t left_s = (previous->expires_ms - now_ms) / 1000, keep_s = agent_deleted_keep_ms(agent) / 1000;
    message->confirm = true;
    policy->has_delays = true;
    policy->activation_s = (uint16_t)MIN(left_s - MIN(left_s / 4, ROUTER_SWITCH_S), UINT16_MAX - keep_s);
    /* This preserves the registration's period for deleted TEKs (tek_deleted_keep_ms). */
    policy->deactivation_s = (uint16_t)(policy->activation_s + keep_s - KEY_DELETION_SLACK_S);
}

static bool brings_bridge_key(const struct agent *agent, const struct push_received *message)
{
    const struct tek_entry *out = tek_table_out(&agent->teks);
    return message->has_policy && message->policy.tek_count != 0 && out != NULL &&
           tek_is_counter_mode(&out->tek) && !group_policy_has_counter_mode(&message->policy);
}

void agent_keys_pushed(struct agent *agent, const struct push_received *message, uint64_t now_ms)
{
    /* A GDOI rekey cannot request a confirmation, but a bridge key always starts a key replacement. */
    bool wanted = message->confirm || (agent->reset_spread_ms != 0 && brings_bridge_key(agent, message));
    if (message->has_policy)
        note_listed(agent, &message->policy, message->seq);
    if (!wanted || !agent->ask.able)
        return;
    uint64_t at_ms = now_ms + agent_report_jitter_ms(agent);
    agent->ask.number = 0; /* An answer to an earlier report must not cancel this one. */
    agent->ask.at_ms = MIN(agent->ask.at_ms, at_ms);
}

struct key_status agent_key_status(const struct agent *agent, bool installed, uint64_t now_ms)
{
    const struct tek_entry *newest = tek_table_longest(&agent->teks, now_ms);
    struct key_status status = {.out = agent_lacks_sid(agent) ? 0 : agent->teks.out_spi};
    for (size_t i = 0; i < agent->teks.count; i++)
        status.in[status.in_count++] = agent->teks.entries[i].tek.spi;
    installed = installed && !agent->holds_key;
    if (installed && newest != NULL && key_status_prove(&status, &newest->tek) != E_OK)
        status.proven_spi = 0;
    return status;
}

void agent_follow_directive(struct agent *agent, const struct key_directive *directive, uint64_t now_ms,
                            struct agent_effects *out)
{
    uint32_t sent_spi = agent->teks.out_spi;
    agent->reset_spread_ms = directive->spread_ms;
    if (directive->send_spi == 0 && directive->reject_count == 0 && directive->report_ms == 0)
        return;
    tek_table_activate(&agent->teks, directive->send_spi, now_ms);
    for (size_t i = 0; i < directive->reject_count; i++)
        tek_table_retire(&agent->teks, directive->reject[i], directive->reject_ms, now_ms);
    out->apply |= tek_table_advance(&agent->teks, now_ms) || directive->reject_count != 0;
    if (directive->report_ms == 0)
        return;
    uint64_t wait_ms = directive->report_ms + agent_random(agent, directive->report_ms / 4 + 1);
    agent->ask.at_ms = MIN(agent->ask.at_ms, now_ms + (agent->teks.out_spi != sent_spi ? 0 : wait_ms));
}
