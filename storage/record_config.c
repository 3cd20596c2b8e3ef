#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "storage/group_setting.h"
#include "storage/record_copy.h"
#include "storage/record_part.h"

enum {
    SID_BITS_MAX = 16,
    HAS_REPLAY = 0x8000, /* beside sid_bits: the two fields of anti-replay stand at the end */
    HAS_GROUP = 0x4000,  /* and behind them the multicast group of rekeys */
    HAS_ENTRIES =
        0x2000, /* level 2: and behind that, by bit, which entries deny; there may be more of them and of members, too */
    HAS_TAGS = 0x1000, /* level 3: tagged settings come last */
    REPLAY_WINDOW_MS_MAX = 100000,
};

/* The fixed boolean settings are stored together, in schema order. */
static bool is_fixed_flag(const struct group_setting *s)
{
    return s->tag == 0 && s->type == SETTING_BOOLEAN;
}

static void selector_encode(struct writer *w, const struct selector *s)
{
    prefix_encode(w, &s->src);
    prefix_encode(w, &s->dst);
    write_u8(w, s->protocol);
    write_u16(w, s->src_port);
    write_u16(w, s->dst_port);
}

static void selector_decode(struct reader *r, struct selector *out)
{
    prefix_decode(r, &out->src);
    prefix_decode(r, &out->dst);
    out->protocol = read_u8(r);
    out->src_port = read_u16(r);
    out->dst_port = read_u16(r);
}

static void rule_encode(struct writer *w, const struct member_rule *rule)
{
    bool_encode(w, rule->is_prefix);
    if (rule->is_prefix)
        prefix_encode(w, &rule->prefix);
    else
        identity_encode(w, &rule->identity);
}

static void rule_decode(struct reader *r, struct member_rule *out)
{
    *out = (struct member_rule){.is_prefix = bool_decode(r)};
    if (out->is_prefix)
        prefix_decode(r, &out->prefix);
    else
        identity_decode(r, &out->identity);
    if (member_rule_is_dn(out))
        reader_require(r, x509_pattern_parse(&out->dn, (struct bytes){out->identity.data, out->identity.len}));
}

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

/* A count that must not pass max; 0 after an error, so that the loop behind it ends. */
static size_t count_decode(struct reader *r, size_t max)
{
    uint16_t count = read_u16(r);
    reader_require(r, count <= max);
    return r->err == E_OK ? count : 0;
}

static uint32_t lists_level(const struct group_config *config)
{
    for (size_t i = 0; i < config->selector_count; i++)
        if (config->selectors[i].deny)
            return GROUP_LISTS_LEVEL;
    for (size_t i = 0; i < config->rule_count; i++)
        if (!config->rules[i].is_prefix && config->rules[i].identity.data[0] == '*')
            return GROUP_LISTS_LEVEL;
    return config->selector_count > POLICY_SELECTOR_FIRST || config->rule_count > GROUP_RULE_FIRST ? GROUP_LISTS_LEVEL : 1;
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
    size_t behind = offsetof(struct group_record, generation);
    memcpy(to, from, offsetof(struct group_record, config));
    group_config_copy(&to->config, &from->config);
    memcpy((uint8_t *)to + behind, (const uint8_t *)from + behind, sizeof(*to) - behind);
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

static void denies_encode(struct writer *w, const struct group_config *c)
{
    for (size_t i = 0; i < c->selector_count; i += 8) {
        uint8_t bits = 0;
        for (size_t k = i; k < i + 8 && k < c->selector_count; k++)
            bits |= (uint8_t)(c->selectors[k].deny << k % 8);
        write_u8(w, bits);
    }
}

static void denies_decode(struct reader *r, struct group_config *out)
{
    for (size_t i = 0; i < out->selector_count; i += 8) {
        uint8_t bits = read_u8(r);
        for (size_t k = i; k < i + 8 && k < out->selector_count; k++) {
            out->selectors[k].deny = (bits & 1) != 0;
            bits >>= 1;
        }
        reader_require(r, bits == 0); /* behind the last entry */
    }
    reader_require(r, lists_level(out) == 2); /* what can be said without it has one form */
}

void group_config_encode(struct writer *w, const struct group_config *c)
{
    bool has_tags = next_tagged(c, 0) != NULL;
    name_encode(w, c->name, sizeof(c->name));
    identity_encode(w, &c->identity);
    addr_encode(w, &c->server_addr);
    write_u32(w, c->kek_lifetime_s);
    write_u32(w, c->tek_lifetime_s);
    write_u32(w, c->retransmit_s);
    write_u32(w, c->retransmit_count);
    write_u8(w, (uint8_t)c->kek_cipher);
    write_u8(w, (uint8_t)c->sig_hash);
    write_u8(w, (uint8_t)c->ack);
    suite_encode(w, &c->suite);
    write_u16(w, c->activation_s);
    write_u16(w, c->deactivation_s);
    write_u16(w, (uint16_t)(c->sid_bits | (c->replay_window_ms != 0 ? HAS_REPLAY : 0) |
                            (c->rekey_group.addr.family != 0 ? HAS_GROUP : 0) |
                            (lists_level(c) > 1 ? HAS_ENTRIES : 0) | (has_tags ? HAS_TAGS : 0)));
    for (size_t i = 0; i < group_setting_count; i++)
        if (is_fixed_flag(&group_settings[i]))
            bool_encode(w, setting_get(&group_settings[i], c) != 0);
    write_u16(w, (uint16_t)c->selector_count);
    for (size_t i = 0; i < c->selector_count; i++)
        selector_encode(w, &c->selectors[i]);
    write_u16(w, (uint16_t)c->rule_count);
    for (size_t i = 0; i < c->rule_count; i++)
        rule_encode(w, &c->rules[i]);
    if (c->replay_window_ms != 0) {
        write_u32(w, c->replay_window_ms);
        write_u16(w, c->replay_attribute);
    }
    if (c->rekey_group.addr.family != 0)
        endpoint_encode(w, &c->rekey_group);
    if (lists_level(c) > 1)
        denies_encode(w, c);
    if (has_tags)
        tags_encode(w, c);
}

static void replay_decode(struct reader *r, struct group_config *out)
{
    out->replay_window_ms = read_u32(r);
    out->replay_attribute = read_u16(r);
    reader_require(r, out->replay_window_ms != 0 && out->replay_window_ms <= REPLAY_WINDOW_MS_MAX);
    reader_require(r, out->replay_attribute >= SAT_ATTR_PRIVATE_MIN &&
                          out->replay_attribute <= SAT_ATTR_PRIVATE_MAX);
}

void group_config_decode(struct reader *r, struct group_config *out)
{
    group_config_clear(out);
    name_decode(r, out->name, sizeof(out->name));
    identity_decode(r, &out->identity);
    addr_decode(r, &out->server_addr);
    out->kek_lifetime_s = read_u32(r);
    out->tek_lifetime_s = read_u32(r);
    out->retransmit_s = read_u32(r);
    out->retransmit_count = read_u32(r);
    out->kek_cipher = enum_decode(r, CIPHER_AES_CBC_256);
    out->sig_hash = enum_decode(r, HASH_SHA512);
    out->ack = enum_decode(r, LKH_ACK_SHA512);
    suite_decode(r, &out->suite);
    out->activation_s = read_u16(r);
    out->deactivation_s = read_u16(r);
    out->sid_bits = read_u16(r);
    bool has_replay = (out->sid_bits & HAS_REPLAY) != 0;
    bool has_group = (out->sid_bits & HAS_GROUP) != 0;
    bool has_entries = (out->sid_bits & HAS_ENTRIES) != 0;
    bool has_tags = (out->sid_bits & HAS_TAGS) != 0;
    out->sid_bits &= (uint16_t) ~(HAS_REPLAY | HAS_GROUP | HAS_ENTRIES | HAS_TAGS);
    reader_require(r, out->sid_bits <= SID_BITS_MAX);
    for (size_t i = 0; i < group_setting_count; i++)
        if (is_fixed_flag(&group_settings[i]))
            setting_set(&group_settings[i], out, bool_decode(r));
    out->selector_count = count_decode(r, has_entries ? POLICY_SELECTOR_MAX : POLICY_SELECTOR_FIRST);
    for (size_t i = 0; i < out->selector_count; i++)
        selector_decode(r, &out->selectors[i]);
    out->rule_count = count_decode(r, has_entries ? GROUP_RULE_MAX : GROUP_RULE_FIRST);
    for (size_t i = 0; i < out->rule_count; i++)
        rule_decode(r, &out->rules[i]);
    reader_require(r, group_rules_len(out) <= GROUP_RULES_LEN_MAX);
    if (has_replay)
        replay_decode(r, out);
    if (has_group)
        group_endpoint_decode(r, &out->rekey_group);
    if (has_entries)
        denies_decode(r, out);
    if (has_tags)
        tags_decode(r, out);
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

bool group_config_equal(const struct group_config *a, const struct group_config *b)
{
    bool equal = a->rule_count == b->rule_count && settings_equal(a, b, 0) && selectors_equal(a, b);
    for (size_t i = 0; i < a->rule_count && equal; i++)
        equal = member_rule_equal(&a->rules[i], &b->rules[i]);
    return equal;
}
