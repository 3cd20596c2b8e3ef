#include "cluster/keys/rekey_terms.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"

/* From an activation to the older TEK's deletion: KEYS_LATE_MS, KEYS_SETTLE_MS and 1 s for rounding. */
enum { DELETION_S = 13 };

bool rekey_terms_changed(const struct group_record *r)
{
    return r->kek.cipher != r->config.kek_cipher || r->kek.sig_hash != r->config.sig_hash ||
           r->kek.ack != r->config.ack || !endpoint_equal(&r->kek.group, &r->config.rekey_group) ||
           (r->config.reserve_s != 0 && r->kek.lifetime_s / 2 < r->config.tek_lifetime_s);
}

bool rekey_terms_need_kek(const struct ks_state *state, const struct group_record *r)
{
    return rekey_terms_changed(r) || r->kek.signing_version != state->signing.version;
}

struct addr rekey_terms_source(const struct ks_state *state, const struct group_config *config)
{
    const struct node_record *primary = ks_state_node(state, state->cluster.primary_id);
    bool is_server = false;
    for (size_t i = 0; i < state->node_count; i++)
        is_server = is_server || addr_equal(&state->nodes[i].address, &config->server_addr);
    bool moves = primary != NULL && is_server && primary->address.family == config->server_addr.family;
    return moves ? primary->address : config->server_addr;
}

struct endpoint rekey_terms_destination(const struct group_config *config, const struct endpoint *multicast)
{
    if (multicast->addr.family != 0)
        return *multicast;
    return (struct endpoint){.addr.family = config->server_addr.family, .port = GDOI_PORT};
}

void rekey_terms_set_delays(const struct ks_group *group, uint64_t activation_s, struct group_policy *out)
{
    const struct group_config *config = &group->record.config;
    /* The last member to receive the key also switches last. If a message has room for only one key, some
     * switch only when the old one is deleted. */
    uint64_t keep_s = activation_s + timing_retransmit_s(config) + timing_delivery_s(group) +
                      (tek_limit_fits(group, 2) ? 0 : DELETION_S);
    keep_s = MAX(keep_s, config->deactivation_s);
    out->activation_s = (uint16_t)MIN(activation_s, UINT16_MAX - 1);
    out->deactivation_s = (uint16_t)MIN(keep_s, UINT16_MAX);
    out->has_delays = true;
}

void rekey_terms_set_acl(const struct group_config *config, struct group_policy *out)
{
    out->selector_count = config->selector_count;
    memcpy(out->selectors, config->selectors, config->selector_count * sizeof(config->selectors[0]));
}
