#include "api/view/view.h"

#include <stdio.h>

#include "api/view/view_doc.h"
#include "api/view/view_warnings.h"
#include "cluster/keys/anti_replay.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_state.h"
#include "proto/group/policy_flat.h"
#include "storage/group_setting.h"

uint32_t seconds_left(uint64_t created_ms, uint32_t lifetime_s, uint64_t now_ms)
{
    uint64_t end_ms = created_ms + (uint64_t)lifetime_s * 1000;
    return end_ms > now_ms ? (uint32_t)((end_ms - now_ms) / 1000) : 0;
}

static json_t *view_prefix(const struct prefix *prefix)
{
    char text[PREFIX_TEXT_MAX];
    return json_string(prefix_format(prefix, text));
}

json_t *view_selector(const struct selector *selector)
{
    return json_pack("{s:o, s:o, s:i, s:i, s:i}", "src", view_prefix(&selector->src), "dst",
                     view_prefix(&selector->dst), "protocol", selector->protocol, "src_port",
                     selector->src_port, "dst_port", selector->dst_port);
}

/* What is protected, as clients know it from before there were deny entries. */
static json_t *view_selectors(const struct group_config *config)
{
    json_t *array = json_array();
    for (size_t i = 0; i < config->selector_count; i++)
        if (!config->selectors[i].deny)
            array = view_append(array, view_selector(&config->selectors[i]));
    return array;
}

/* "extension": members that know RFC 6407 alone do not honour this entry. */
static json_t *view_entry(const struct selector *entry, bool untold)
{
    json_t *value = view_selector(entry);
    if (json_object_set_new(value, "action", json_string(entry->deny ? "deny" : "permit")) == 0 &&
        json_object_set_new(value, "extension", json_boolean(untold)) == 0)
        return value;
    json_decref(value);
    return NULL;
}

static json_t *view_entries(const struct group_config *config)
{
    struct policy_flat flat;
    json_t *array = json_array();
    policy_flatten(&flat, config->selectors, config->selector_count);
    for (size_t i = 0; i < config->selector_count; i++)
        array = view_append(array, view_entry(&config->selectors[i], flat.untold[i]));
    return array;
}

static json_t *view_rules(const struct group_config *config)
{
    json_t *array = json_array();
    char text[ID_TEXT_MAX];
    for (size_t i = 0; i < config->rule_count; i++)
        array = view_append(array, json_string(member_rule_format(&config->rules[i], text)));
    return array;
}

static json_t *view_rekey_group(const struct endpoint *group)
{
    return group->addr.family != 0 ? view_addr(&group->addr) : json_null();
}

/* How members are reached now: a changed configuration counts from the next KEK on. */
static const struct endpoint *told_group(const struct group_record *group)
{
    return group->has_kek ? &group->kek.group : &group->config.rekey_group;
}

json_t *view_config(const struct group_config *config)
{
    json_t *lists = json_pack("{s:o, s:o, s:o}", "selectors", view_selectors(config), "entries",
                              view_entries(config), "members", view_rules(config));
    return view_settings(lists, config, true);
}

json_t *view_group(const struct group_record *group, const struct member_count *count,
                   const struct rekey_record *last_rekey, uint64_t now_ms)
{
    const struct group_config *config = &group->config;
    return json_pack(
        "{s:o, s:o, s:I, s:s, s:s, s:o, s:o, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, "
        "s:I, s:i, s:I, s:o, s:o}",
        "name", view_text(config->name), "identity", view_identity(&config->identity), "handle",
        (json_int_t)group->id, "type", "gdoi", "transport",
        setting_word("transport", told_group(group)->addr.family), "rekey_address",
        view_rekey_group(told_group(group)), "server_address", view_addr(&config->server_addr),
        "policy_version", (json_int_t)group->policy_version, "told_version",
        (json_int_t)group->distributed_version, "generation", (json_int_t)group->generation, "seq",
        (json_int_t)group->seq, "rekeys_sent", (json_int_t)group->rekeys_sent, "member_count",
        (json_int_t)count->all, "members_registered_here", (json_int_t)count->here, "members_gikev2",
        (json_int_t)count->gikev2, "sid_epoch", (json_int_t)group->sid_epoch, "next_sid",
        (json_int_t)group->next_sid, "last_rekey", last_rekey != NULL ? view_rekey(last_rekey) : json_null(),
        "pseudotime_ms", (json_int_t)ks_group_pseudotime_ms(group, now_ms), "keys_ahead",
        (int)group->runway_count, "replay_window_ms", (json_int_t)group_replay_window_ms(group), "config",
        view_config(config), "warnings",
        view_warnings(json_array(), config, group_serves_routers(config, count->third_party != 0)));
}

/* Whole seconds from now; 0: it is so already. */
static json_int_t seconds_until(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms > now_ms ? (json_int_t)((at_ms - now_ms) / 1000) : 0;
}

/* renewal_ms: when its successor is due; 0: that is there. */
static json_t *view_kek(const struct kek_record *kek, uint64_t renewal_ms, uint64_t now_ms)
{
    uint64_t end_ms = kek->created_ms + (uint64_t)kek->lifetime_s * 1000;
    return json_pack("{s:o, s:I, s:s, s:i, s:i, s:s, s:s, s:I, s:o, s:o, s:I, s:I, s:o}", "spi",
                     view_hex(kek->spi, KEK_SPI_LEN, "0x"), "generation", (json_int_t)kek->generation,
                     "cipher", cipher_word(kek->cipher), "cipher_key_octets",
                     (int)cipher_key_len(kek->cipher), "iv_octets", (int)cipher_block_len(kek->cipher),
                     "hash", hash_word(kek->sig_hash), "ack", ack_word(kek->ack), "signing_version",
                     (json_int_t)kek->signing_version, "created", view_time(kek->created_ms), "expires",
                     view_time(end_ms), "lifetime_s", (json_int_t)kek->lifetime_s, "remaining_s",
                     (json_int_t)seconds_left(kek->created_ms, kek->lifetime_s, now_ms), "renewal_in_s",
                     renewal_ms != 0 ? json_integer(seconds_until(renewal_ms, now_ms)) : json_null());
}

static json_t *view_replay(struct tek_replay replay)
{
    return json_pack("{s:s, s:I, s:o}", "format", replay_format_name(replay.format), "window_ms", (json_int_t)replay.window_ms,
                     "share_pps", replay.format == REPLAY_IN_SEQUENCE ? json_integer(tek_replay_share_pps(&replay)) : json_null());
}

/* A key may be told long before its life begins: then more than its lifetime remains until its end. */
static json_t *view_tek(const struct group_record *group, const struct tek_record *tek, uint64_t renewal_ms, uint64_t now_ms)
{
    char suite[SUITE_TEXT_MAX], spi[16];
    uint64_t end_ms = tek->created_ms + (uint64_t)tek->lifetime_s * 1000;
    snprintf(spi, sizeof(spi), "0x%08X", (unsigned)tek->spi);
    return json_pack("{s:s, s:I, s:s, s:i, s:i, s:i, s:I, s:i, s:o, s:o, s:I, s:I, s:I, s:o, s:o}", "spi", spi, "generation",
                     (json_int_t)tek->generation, "transform", suite_word(&tek->suite, suite), "key_bits",
                     tek->suite.key_bits, "cipher_key_octets", (int)tek_key_len(&tek->suite),
                     "integrity_key_octets", (int)tek_integrity_len(&tek->suite), "sid_epoch",
                     (json_int_t)tek->sid_epoch, "sid_bits", tek->sid_bits, "created",
                     view_time(tek->created_ms), "expires", view_time(end_ms), "lifetime_s",
                     (json_int_t)tek->lifetime_s, "remaining_s",
                     (json_int_t)seconds_left(tek->created_ms, tek->lifetime_s, now_ms), "begins_in_s",
                     seconds_until(tek->created_ms, now_ms), "replay", view_replay(anti_replay_of(group, tek)), "renewal_in_s",
                     renewal_ms != 0 ? json_integer(seconds_until(renewal_ms, now_ms)) : json_null());
}

/* The newest is renewed; the others have successors. */
static uint64_t tek_renewal_ms(const struct group_record *group, size_t i, uint64_t pause_ms)
{
    return i + 1 == group->tek_count ? timing_tek_renewal_ms(group, &group->teks[i]) - pause_ms : 0;
}

static json_t *view_teks(const struct group_record *group, uint64_t pause_ms, uint64_t now_ms)
{
    json_t *array = json_array();
    for (size_t i = 0; i < group->tek_count; i++)
        array =
            view_append(array, view_tek(group, &group->teks[i], tek_renewal_ms(group, i, pause_ms), now_ms));
    return array;
}

static json_t *view_signing(const struct signing_record *signing)
{
    return json_pack("{s:I, s:s, s:i, s:i}", "version", (json_int_t)signing->version, "algorithm",
                     sign_word(signing->alg), "bits", signing->bits, "public_octets", signing->public_len);
}

json_t *view_policy(const struct group_record *group, const struct signing_record *signing, uint64_t pause_ms,
                    uint64_t now_ms)
{
    const struct group_config *config = &group->config;
    return json_pack(
        "{s:o, s:I, s:s, s:o, s:o, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o, s:o}", "group",
        view_text(config->name), "handle", (json_int_t)group->id, "transport",
        setting_word("transport", told_group(group)->addr.family), "rekey_address",
        view_rekey_group(told_group(group)), "server_address", view_addr(&config->server_addr),
        "policy_version", (json_int_t)group->policy_version, "generation", (json_int_t)group->generation,
        "seq", (json_int_t)group->seq, "now", view_time(now_ms), "kek",
        group->has_kek ? view_kek(&group->kek, timing_kek_renewal_ms(group), now_ms) : json_null(),
        "previous_kek", group->has_previous_kek ? view_kek(&group->previous_kek, 0, now_ms) : json_null(),
        "teks", view_teks(group, pause_ms, now_ms), "signing",
        signing != NULL ? view_signing(signing) : json_null(), "selectors", view_selectors(config));
}
