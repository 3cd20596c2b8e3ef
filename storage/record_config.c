/* record_config.c - the format of a group's configuration, its cluster level, and copies and comparisons. */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "storage/group_setting.h"
#include "storage/record_copy.h"
#include "storage/record_fields.h"

enum { SID_BITS_MAX = 16 };

/* Flags in the sid_bits field. Each announces a section after the member list, in this order. */
enum {
    HAS_REPLAY = 0x8000, /* time-based anti-replay */
    HAS_GROUP = 0x4000,  /* the multicast group for rekeys */
    HAS_ENTRIES =
        0x2000,        /* a bitmap of deny entries; it also permits the longer lists of GROUP_LISTS_LEVEL */
    HAS_TAGS = 0x1000, /* tagged settings */
    HAS_ANY = HAS_REPLAY | HAS_GROUP | HAS_ENTRIES | HAS_TAGS,
};

bool member_rule_is_dn(const struct member_rule *rule)
{
    return !rule->is_prefix && rule->identity.type == MEMBER_RULE_DN;
}

const char *member_rule_format(const struct member_rule *rule, char out[ID_TEXT_MAX])
{
    if (!member_rule_is_dn(rule))
        return rule->is_prefix ? prefix_format(&rule->prefix, out) : identity_format(&rule->identity, out);
    snprintf(out, ID_TEXT_MAX, "%.*s", rule->identity.len, (const char *)rule->identity.data);
    return out;
}

static uint32_t lists_level(const struct group_config *config)
{
    for (size_t i = 0; i < config->selector_count; i++)
        if (config->selectors[i].deny)
            return GROUP_LISTS_LEVEL;
    for (size_t i = 0; i < config->rule_count; i++)
        if (!config->rules[i].is_prefix && config->rules[i].identity.data[0] == '*')
            return GROUP_LISTS_LEVEL;
    return config->selector_count > POLICY_SELECTOR_FIRST || config->rule_count > GROUP_RULE_FIRST
               ? GROUP_LISTS_LEVEL
               : 1;
}

uint32_t group_config_level(const struct group_config *config)
{
    uint32_t level = lists_level(config);
    for (size_t i = 0; i < config->rule_count; i++)
        if (member_rule_is_dn(&config->rules[i]))
            level = SETTING_TAGGED_LEVEL;
    for (size_t i = 0; i < group_setting_count; i++)
        if (setting_level(&group_settings[i], config) > level)
            level = setting_level(&group_settings[i], config);
    return level;
}

enum policy_form group_config_form(const struct group_config *config)
{
    return config->profile == GROUP_PROFILE_ROUTERS ? POLICY_FORM_STANDARD : POLICY_FORM_SATS;
}

void group_config_clear(struct group_config *config)
{
    memset(config, 0, offsetof(struct group_config, rules));
}

void group_config_copy(struct group_config *to, const struct group_config *from)
{
    memcpy(to, from, offsetof(struct group_config, rules) + from->rule_count * sizeof(from->rules[0]));
}

void group_record_copy(struct group_record *to, const struct group_record *from)
{
    size_t tail = offsetof(struct group_record, generation);
    memcpy(to, from, offsetof(struct group_record, config));
    group_config_copy(&to->config, &from->config);
    memcpy((uint8_t *)to + tail, (const uint8_t *)from + tail, sizeof(*to) - tail);
}

size_t group_rules_len(const struct group_config *config)
{
    size_t len = 0;
    for (size_t i = 0; i < config->rule_count; i++) {
        const struct member_rule *rule = &config->rules[i];
        len += rule->is_prefix ? 3 + addr_len(&rule->prefix.addr) : 3u + rule->identity.len;
    }
    return len;
}

/* The setting with the lowest tag above 'after' whose value is not 0. */
static const struct group_setting *next_tagged(const struct group_config *c, uint8_t after)
{
    const struct group_setting *next = NULL;
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++)
        if (s->tag > after && setting_get(s, c) != 0 && (next == NULL || s->tag < next->tag))
            next = s;
    return next;
}

/* Pairs of tag and value in ascending order, then tag 0. */
static void tags_encode(struct writer *w, const struct group_config *c)
{
    for (const struct group_setting *s = next_tagged(c, 0); s != NULL; s = next_tagged(c, s->tag)) {
        write_u8(w, s->tag);
        write_u32(w, (uint32_t)setting_get(s, c));
    }
    write_u8(w, 0);
}

/* An unknown tag or value is an error: ignoring it would change the policy. */
static void tags_decode(struct reader *r, struct group_config *out)
{
    uint8_t last = 0;
    for (uint8_t tag; (tag = read_u8(r)) != 0 && r->err == E_OK; last = tag) {
        const struct group_setting *s = group_settings;
        uint32_t value = read_u32(r);
        while (s->tag != tag && s + 1 < group_settings + group_setting_count)
            s++;
        reader_require(r, s->tag == tag && tag > last && value != 0 && setting_allows(s, value));
        if (r->err == E_OK)
            setting_set(s, out, value);
    }
    reader_require(r, last != 0);
}

static void codec_selector(struct codec *c, struct selector *selector)
{
    codec_prefix(c, &selector->src);
    codec_prefix(c, &selector->dst);
    codec_u8(c, &selector->protocol);
    codec_u16(c, &selector->src_port);
    codec_u16(c, &selector->dst_port);
}

static void codec_member_rule(struct codec *c, struct member_rule *rule)
{
    if (codec_is_decoding(c))
        memset(rule, 0, sizeof(*rule));
    if (codec_bool(c, &rule->is_prefix))
        codec_prefix(c, &rule->prefix);
    else
        codec_identity(c, &rule->identity);
    if (codec_is_decoding(c) && member_rule_is_dn(rule))
        codec_require(c,
                      x509_pattern_parse(&rule->dn, (struct bytes){rule->identity.data, rule->identity.len}));
}

/* Like codec_count, with 16 bits. */
static size_t codec_list_count(struct codec *c, size_t *count, size_t max)
{
    uint16_t value = (uint16_t)*count;
    codec_u16(c, &value);
    if (codec_limit(c, value <= max) && codec_is_decoding(c))
        *count = value;
    return value <= max ? value : 0;
}

static void codec_lists(struct codec *c, struct group_config *config, bool are_long)
{
    size_t selector_max = are_long ? POLICY_SELECTOR_MAX : POLICY_SELECTOR_FIRST;
    size_t rule_max = are_long ? GROUP_RULE_MAX : GROUP_RULE_FIRST;
    for (size_t i = 0, n = codec_list_count(c, &config->selector_count, selector_max); i < n; i++)
        codec_selector(c, &config->selectors[i]);
    for (size_t i = 0, n = codec_list_count(c, &config->rule_count, rule_max); i < n; i++)
        codec_member_rule(c, &config->rules[i]);
    if (codec_is_decoding(c))
        codec_require(c, group_rules_len(config) <= GROUP_RULES_LEN_MAX);
}

/* The boolean settings without a tag are stored together, in schema order. */
static void codec_fixed_flags(struct codec *c, struct group_config *config)
{
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        if (s->tag != 0 || s->type != SETTING_BOOLEAN)
            continue;
        bool value = setting_get(s, config) != 0;
        if (codec_bool(c, &value) && codec_is_decoding(c))
            setting_set(s, config, true);
    }
}

static void codec_replay(struct codec *c, struct group_config *config)
{
    codec_u32(c, &config->replay_window_ms);
    codec_u16(c, &config->replay_attribute);
    codec_require(c, config->replay_window_ms <= REPLAY_WINDOW_MS_MAX);
    codec_require(c, config->replay_attribute >= SAT_ATTR_PRIVATE_MIN &&
                         config->replay_attribute <= SAT_ATTR_PRIVATE_MAX);
}

/* One bit for each selector, least significant first. Unused bits are zero. */
static void codec_denies(struct codec *c, struct group_config *config)
{
    for (size_t first = 0; first < config->selector_count; first += 8) {
        struct selector *selectors = &config->selectors[first];
        size_t count = config->selector_count - first < 8 ? config->selector_count - first : 8;
        uint8_t bits = 0;
        for (size_t i = 0; i < count; i++)
            bits |= (uint8_t)(selectors[i].deny << i);
        codec_u8_max(c, &bits, (uint8_t)((1u << count) - 1));
        for (size_t i = 0; i < count; i++)
            codec_implied(c, &selectors[i].deny, bits >> i & 1);
    }
    /* A configuration has exactly one encoding, so this section must be necessary. */
    if (codec_is_decoding(c))
        codec_require(c, lists_level(config) == GROUP_LISTS_LEVEL);
}

static unsigned sections_of(const struct group_config *config)
{
    return (group_sets_replay(config) ? HAS_REPLAY : 0) |
           (config->rekey_group.addr.family != 0 ? HAS_GROUP : 0) |
           (lists_level(config) > 1 ? HAS_ENTRIES : 0) | (next_tagged(config, 0) != NULL ? HAS_TAGS : 0);
}

void codec_group_config(struct codec *c, struct group_config *config)
{
    uint16_t flags = codec_is_decoding(c) ? 0 : (uint16_t)(config->sid_bits | sections_of(config));
    /* No part of a policy may be omitted. The check is slow, and a registration rewrites the group's row. */
    if (c->level < CLUSTER_LEVEL)
        codec_refuse_below(c, group_config_level(config), true);
    codec_name(c, config->name, sizeof(config->name));
    codec_identity(c, &config->identity);
    codec_addr(c, &config->server_addr);
    codec_u32(c, &config->kek_lifetime_s);
    codec_u32(c, &config->tek_lifetime_s);
    codec_u32(c, &config->retransmit_s);
    codec_u32(c, &config->retransmit_count);
    codec_enum(c, &config->kek_cipher, CIPHER_AES_CBC_256);
    codec_enum(c, &config->sig_hash, HASH_SHA512);
    codec_enum(c, &config->ack, LKH_ACK_SHA512);
    codec_suite(c, &config->suite);
    codec_u16(c, &config->activation_s);
    codec_u16(c, &config->deactivation_s);
    codec_u16(c, &flags);
    if (codec_is_decoding(c))
        config->sid_bits = flags & (uint16_t)~HAS_ANY;
    codec_require(c, config->sid_bits <= SID_BITS_MAX);
    codec_fixed_flags(c, config);
    codec_lists(c, config, flags & HAS_ENTRIES);
    if (flags & HAS_REPLAY)
        codec_replay(c, config);
    if (flags & HAS_GROUP)
        codec_multicast_group(c, &config->rekey_group);
    if (flags & HAS_ENTRIES)
        codec_denies(c, config);
    if ((flags & HAS_TAGS) && codec_is_decoding(c))
        tags_decode(c->reader, config);
    else if (flags & HAS_TAGS)
        tags_encode(c->writer, config);
}

bool selectors_equal(const struct group_config *a, const struct group_config *b)
{
    bool equal = a->selector_count == b->selector_count;
    for (size_t i = 0; i < a->selector_count && equal; i++)
        equal = selector_equal(&a->selectors[i], &b->selectors[i]);
    return equal;
}

bool member_rule_equal(const struct member_rule *a, const struct member_rule *b)
{
    if (a->is_prefix != b->is_prefix)
        return false;
    return a->is_prefix ? prefix_equal(&a->prefix, &b->prefix) : identity_equal(&a->identity, &b->identity);
}

bool member_lists_equal(const struct group_config *a, const struct group_config *b)
{
    bool equal = a->rule_count == b->rule_count;
    for (size_t i = 0; i < a->rule_count && equal; i++)
        equal = member_rule_equal(&a->rules[i], &b->rules[i]);
    return equal;
}

bool group_config_equal(const struct group_config *a, const struct group_config *b)
{
    return settings_equal(a, b, 0) && selectors_equal(a, b) && member_lists_equal(a, b);
}
