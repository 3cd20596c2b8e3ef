#include "server/gdoi/router_mismatch.h"

#include <string.h>

static const char profile[] = "profile = \"routers\" and kek.ack = \"none\"";
static const char others[] = "the other dialect settings in docs/protocols/gdoi.md";

static const char *advice_for_policy(const struct group_config *config)
{
    const struct gdoi_dialect *dialect = &config->dialect;
    /* A member must abort on an attribute that it does not know (RFC 6407 5.3). */
    if (config->profile != GROUP_PROFILE_ROUTERS || config->ack != KEK_ACK_NONE)
        return profile;
    if (dialect->long_sak_reserved)
        return dialect->omit_gap ? others : "dialect.long_sak_reserved = false and dialect.omit_gap = true";
    if (!dialect->long_sat_id_length)
        return "dialect.long_sak_id_length = true and dialect.long_sat_id_length = true";
    return dialect->long_sak_id_length
               ? "dialect.long_sak_id_length = false"
               : "dialect.long_sat_id_length = false and dialect.long_sak_reserved = true";
}

static const char *advice_for_rekeys(const struct group_config *config)
{
    const struct gdoi_dialect *dialect = &config->dialect;
    if (config->profile != GROUP_PROFILE_ROUTERS)
        return profile;
    if (dialect->sign_padded_length)
        return config->sig_hash == HASH_SHA1
                   ? others
                   : "dialect.sign_padded_length = false, legacy = true and kek.hash = \"sha1\"";
    return dialect->bare_signature ? "dialect.bare_signature = false and dialect.sign_padded_length = true"
                                   : "dialect.bare_signature = true";
}

void router_mismatch_offered(struct core *core, const struct group_peer *peer,
                             const struct group_config *config)
{
    if (peer->level == PEER_FOREIGN)
        attempts_offer(&core->attempts, &peer->endpoint.addr, config, advice_for_policy(config),
                       core->now_ms);
}

/* A router that cannot verify rekeys says nothing, but registers again to get each key. */
void router_mismatch_confirmed(struct core *core, const struct group_peer *peer, uint32_t group_id)
{
    registration_step(core, &peer->endpoint.addr, CONFIRMED);
    const struct ks_group *group =
        peer->level == PEER_FOREIGN ? ks_state_group(core_state(core), group_id) : NULL;
    const struct ks_member *member = group != NULL ? ks_group_member(group, &peer->identity) : NULL;
    if (member == NULL)
        return;
    const struct group_config *config = &group->record.config;
    const uint32_t seq = member->record.seq_base;
    const bool is_unused =
        seq < group->record.seq && seq >= group->keys.reset_seq && member->record.acked_seq[0] <= seq;
    attempts_refetch(&core->attempts, &peer->endpoint.addr, config, seq,
                     is_unused ? advice_for_rekeys(config) : NULL, core->now_ms);
}

void router_mismatch_sweep(struct core *core)
{
    for (size_t i = 0; i < ATTEMPT_MAX && core->now_ms < core->attempts.until_ms; i++) {
        struct mismatch *rekeys = &core->attempts.list[i].rekeys;
        if (core->now_ms >= rekeys->until_ms)
            continue;
        const struct ks_group *group = ks_state_group_by_name(core_state(core), rekeys->group);
        if (group == NULL || strcmp(advice_for_rekeys(&group->record.config), rekeys->advice) != 0)
            rekeys->until_ms = 0;
    }
}
