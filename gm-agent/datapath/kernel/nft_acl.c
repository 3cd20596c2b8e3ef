#include "gm-agent/datapath/kernel/nft_acl.h"

#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/host/nft_table.h"

enum {
    KEY_MAX = 2 * 16 + 2 * NFT_REG32_SIZE,
    UNFILTERED_RULES_MAX = 3, /* A filter would cost about as much as it saves. */
    NO_RULE = UINT16_MAX,
};

/* One condition of an entry. */
struct field {
    uint32_t len;  /* In bytes. */
    uint32_t bits; /* 0: any value matches. */
    uint8_t value[16], mask[16];
};

static struct field field_of(const struct selector *entry, enum nft_field which)
{
    if (which == NFT_FIELD_PROTOCOL)
        return (struct field){1, entry->protocol != 0 ? 8 : 0, {entry->protocol}, {0xff}};
    if (which >= NFT_FIELD_SRC_PORT) {
        const uint16_t port = which == NFT_FIELD_SRC_PORT ? entry->src_port : entry->dst_port;
        return (struct field){2, port != 0 ? 16 : 0, {(uint8_t)(port >> 8), (uint8_t)port}, {0xff, 0xff}};
    }
    const struct prefix *prefix = which == NFT_FIELD_SRC ? &entry->src : &entry->dst;
    struct field field = {.len = (uint32_t)addr_len(&prefix->addr), .bits = prefix->bits};
    prefix_mask(prefix, field.mask);
    memcpy(field.value, prefix->addr.bytes, field.len);
    return field;
}

static void load(struct nft_batch *b, const struct nft_acl *acl, enum nft_field which,
                 const struct field *field, uint32_t reg)
{
    if (acl->load != NULL)
        acl->load(b, which, field->len, reg, acl->context);
    else if (which == NFT_FIELD_PROTOCOL)
        nft_load_meta(b, NFT_META_L4PROTO, reg);
    else if (which >= NFT_FIELD_SRC_PORT)
        nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, which == NFT_FIELD_DST_PORT ? 2 : 0, 2, reg);
    else
        nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, nft_address_at(b, which == NFT_FIELD_DST), field->len,
                         reg);
    if (field->bits < 8 * field->len)
        nft_mask(b, reg, field->mask, field->len);
}

static void compare(struct nft_batch *b, const struct nft_acl *acl, const struct selector *entry,
                    enum nft_field which)
{
    const struct field field = field_of(entry, which);
    if (field.bits == 0)
        return;
    load(b, acl, which, &field, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, field.value, field.len);
}

/* Looks the packet up among the entries of a rule, by the fields and prefix lengths of shape. */
static void look_up(struct nft_batch *b, const struct nft_acl *acl, const struct selector *shape,
                    const struct selector *const *members, size_t count, bool found)
{
    uint8_t keys[POLICY_ENTRY_MAX][KEY_MAX] = {0};
    uint32_t type = 0, len = 0;
    if (acl->load != NULL) /* nft(8) could not parse the elements. */
        nft_comment_begin(b, NFT_META_OIFNAME);
    for (enum nft_field which = NFT_FIELD_SRC; which < NFT_FIELD_PROTOCOL; which++) {
        const struct field field = field_of(shape, which);
        if (field.bits == 0)
            continue;
        load(b, acl, which, &field, NFT_REG32_00 + len / NFT_REG32_SIZE);
        for (size_t i = 0; i < count; i++) {
            const struct field member = field_of(members[i], which);
            for (size_t k = 0; k < field.len; k++)
                keys[i][len + k] = member.value[k] & field.mask[k];
        }
        type = type << NFT_TYPE_BITS | (which >= NFT_FIELD_SRC_PORT ? NFT_TYPE_PORT : nft_address_type(b));
        len += field.len > NFT_REG32_SIZE ? field.len : NFT_REG32_SIZE;
    }
    const struct nft_keys set = {(const uint8_t *)keys, type == NFT_TYPE_PORT ? 2 : len, KEY_MAX,
                                 .count = count};
    nft_lookup_by_id(b, NFT_REG_1, NFT_ANONYMOUS_SET, nft_anonymous_set_new(b, type, set), found);
}

static void finish(struct nft_batch *b, struct nft_action action)
{
    nft_rule_finish(b, action.verdict, action.target);
}

static void write_rule(struct nft_batch *b, const struct nft_acl *acl, const uint16_t *rules, uint16_t rule)
{
    const struct selector *members[POLICY_ENTRY_MAX], *first = &acl->entries[rule];
    size_t count = 0;
    for (size_t i = rule; i < acl->count; i++)
        if (rules[i] == rule)
            members[count++] = &acl->entries[i];
    nft_rule_begin(b, acl->chain);
    compare(b, acl, first, NFT_FIELD_PROTOCOL);
    if (count > 1)
        look_up(b, acl, first, members, count, true);
    for (enum nft_field which = NFT_FIELD_SRC; which < NFT_FIELD_PROTOCOL && count == 1; which++)
        compare(b, acl, first, which);
    if (acl->qualify != NULL)
        acl->qualify(b);
    finish(b, first->deny ? acl->deny : acl->permit);
}

/* Denies a packet that is outside all permit entries, when those are shortened to the same prefix lengths. */
static void write_filter(struct nft_batch *b, const struct nft_acl *acl)
{
    const struct selector *permits[POLICY_ENTRY_MAX];
    struct selector shape = {.src.bits = UINT8_MAX, .dst.bits = UINT8_MAX};
    size_t count = 0;
    for (const struct selector *entry = acl->entries; entry < acl->entries + acl->count; entry++) {
        if (entry->deny)
            continue;
        shape.src = entry->src.bits < shape.src.bits ? entry->src : shape.src;
        shape.dst = entry->dst.bits < shape.dst.bits ? entry->dst : shape.dst;
        permits[count++] = entry;
    }
    if (shape.src.bits == 0 && shape.dst.bits == 0)
        return;
    nft_rule_begin(b, acl->chain);
    look_up(b, acl, &shape, permits, count, false);
    finish(b, acl->deny);
}

static bool conflict(const struct selector *a, const struct selector *b)
{
    return a->deny != b->deny && selector_meets(a, b);
}

static bool is_alike(const struct selector *a, const struct selector *b)
{
    return a->deny == b->deny && a->src.bits == b->src.bits && a->dst.bits == b->dst.bits &&
           a->protocol == b->protocol && (a->src_port == 0) == (b->src_port == 0) &&
           (a->dst_port == 0) == (b->dst_port == 0);
}

/* An entry is redundant if its packets would get the same action without it. */
static bool is_redundant(const struct nft_acl *acl, size_t at)
{
    const struct selector *entry = &acl->entries[at];
    for (const struct selector *later = entry + 1; later < acl->entries + acl->count; later++) {
        if (conflict(entry, later))
            return false;
        if (selector_covers(later, entry))
            return true;
    }
    return entry->deny && acl->denies_rest;
}

/* A rule is numbered by its first entry. Returns the earliest one that follows all conflicting entries. */
static uint16_t choose_rule(const struct nft_acl *acl, const uint16_t *rules, size_t at)
{
    uint16_t rule = 0;
    for (size_t i = 0; i < at; i++)
        if (rules[i] != NO_RULE && rules[i] > rule && conflict(&acl->entries[i], &acl->entries[at]))
            rule = rules[i];
    while (rule < at && (rules[rule] != rule || !is_alike(&acl->entries[rule], &acl->entries[at])))
        rule++;
    return rule;
}

void nft_acl_add(struct nft_batch *b, struct nft_acl *acl, const struct selector *entry)
{
    if (!nft_in_family(b, entry))
        return;
    for (size_t i = 0; i < acl->count; i++)
        if (selector_covers(&acl->entries[i], entry))
            return;
    if (acl->count < POLICY_ENTRY_MAX)
        acl->entries[acl->count++] = *entry;
    else
        b->err = E_LIMIT;
}

void nft_acl_write(struct nft_batch *b, struct nft_acl *acl)
{
    uint16_t rules[POLICY_ENTRY_MAX] = {0};
    size_t rule_count = 0;
    for (size_t i = 0; i < acl->count; i++) {
        rules[i] = is_redundant(acl, i) ? NO_RULE : choose_rule(acl, rules, i);
        rule_count += rules[i] == i;
    }
    if (acl->denies_rest && rule_count > UNFILTERED_RULES_MAX)
        write_filter(b, acl);
    for (size_t i = 0; i < acl->count; i++)
        if (rules[i] == i)
            write_rule(b, acl, rules, rules[i]);
    if (acl->denies_rest && acl->deny.verdict != NFT_RETURN)
        nft_rule_always(b, acl->chain, acl->deny.verdict, acl->deny.target);
    acl->count = 0;
}
