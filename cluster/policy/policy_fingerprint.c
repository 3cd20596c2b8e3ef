#include "cluster/policy/policy_fingerprint.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const uint64_t name_seed[2] = {0x7061727473206f66, 0x206120706f6c6963};
static const uint64_t value_seed[2] = {0x77686174206f6e65, 0x206f662069742073};

static void cut(uint64_t hash, uint8_t out[PART_HALF])
{
    for (size_t i = 0; i < PART_HALF; i++)
        out[i] = (uint8_t)(hash >> (8 * i));
}

static struct part_name name_of(enum part_kind kind, struct bytes owner, struct bytes part)
{
    uint8_t buf[1 + 2 + 2 * ROW_KEY_MAX];
    struct part_name name;
    struct writer w = writer_over(buf, sizeof(buf));
    write_u8(&w, (uint8_t)kind);
    write_u16(&w, (uint16_t)owner.len);
    write_bytes(&w, owner);
    write_bytes(&w, part);
    cut(map_hash(name_seed, writer_bytes(&w)), name.of);
    return name;
}

static struct part_value value_of(struct bytes content)
{
    struct part_value value = {.there = true};
    cut(map_hash(value_seed, content), value.of);
    return value;
}

static struct part_value value_text(const char *text)
{
    return value_of(bytes_of_text(text));
}

/* ---- the parts of a group ---- */

static struct bytes owner_of(const struct group_config *group, uint8_t buf[ROW_KEY_MAX])
{
    struct writer w = writer_over(buf, ROW_KEY_MAX);
    identity_encode(&w, &group->identity);
    return writer_bytes(&w);
}

struct part_name part_of_group(const struct group_config *group, enum part_kind kind, const char *part)
{
    uint8_t buf[ROW_KEY_MAX];
    return name_of(kind, owner_of(group, buf), bytes_of_text(part));
}

struct part_name part_of_rule(const struct group_config *group, const struct member_rule *rule)
{
    uint8_t buf[ROW_KEY_MAX];
    char text[ID_TEXT_MAX];
    return name_of(KIND_MEMBER, owner_of(group, buf), bytes_of_text(member_rule_format(rule, text)));
}

static struct part_value encoded(struct part_room *room, const struct group_config *group)
{
    struct writer w = writer_over(room->buf, sizeof(room->buf));
    group_config_encode(&w, group);
    write_u8(&w, group->runway);
    return value_of(writer_bytes(&w));
}

struct part_value value_of_group(struct part_room *room, const struct group_config *group)
{
    return encoded(room, group);
}

/* A group with nothing but what is asked for. */
struct part_value value_of_entries(struct part_room *room, const struct group_config *group)
{
    group_config_clear(&room->only);
    room->only.identity.len = 1;
    room->only.selector_count = group->selector_count;
    memcpy(room->only.selectors, group->selectors, sizeof(group->selectors));
    return encoded(room, &room->only);
}

struct part_value value_of_list(struct part_room *room, const struct group_config *group)
{
    group_config_clear(&room->only);
    room->only.identity.len = 1;
    room->only.rule_count = group->rule_count;
    memcpy(room->only.rules, group->rules, group->rule_count * sizeof(group->rules[0]));
    return encoded(room, &room->only);
}

const char *setting_part(const struct group_setting *s)
{
    if (s->tag == 0 && strncmp(s->name, "dialect.", strlen("dialect.")) == 0)
        return "dialect";
    return s->tag == 0 && (s->flags & SETTING_MULTICAST) != 0 ? "rekey.transport" : s->name;
}

/* A tagged setting at its default has no part, as in the prints of versions that did not know it. */
struct part_value value_of_setting(const struct group_config *group, const struct group_setting *s)
{
    char text[SETTING_TEXT_MAX];
    const struct gdoi_dialect *d = &group->dialect;
    if (s->type == SETTING_IDENTITY || (s->tag != 0 && setting_get(s, group) == 0))
        return (struct part_value){0};
    if (strcmp(setting_part(s), "rekey.transport") == 0)
        return value_text(group->rekey_group.addr.family != 0 ? endpoint_format(&group->rekey_group, text)
                                                              : "unicast");
    if (strcmp(setting_part(s), "dialect") != 0)
        return value_text(setting_format(s, group, text));
    snprintf(text, sizeof(text), "%d%d%d%d%d", d->bare_signature, d->kek_under_old_spi, d->lifetime_basic,
             d->sign_padded_length, d->ack_short_length);
    return value_text(text);
}

/* ---- prints ---- */

struct print {
    struct part_room *room;
    uint8_t *at;
    size_t count;
    err_t err;
};

static void add(struct print *print, struct part_name name, struct part_value value)
{
    if (print->count == POLICY_FINGERPRINT_MAX)
        print->err = E_LIMIT;
    if (print->err != E_OK)
        return;
    uint8_t *to = print->at + print->count++ * POLICY_FINGERPRINT_LEN;
    memcpy(to, name.of, PART_HALF);
    memcpy(to + PART_HALF, value.of, PART_HALF);
}

static void print_group(struct print *print, const struct group_config *group)
{
    add(print, part_of_group(group, KIND_GROUP, ""), encoded(print->room, group));
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        struct part_value value = value_of_setting(group, s);
        if (value.there && (s == group_settings || strcmp(setting_part(s), setting_part(s - 1)) != 0))
            add(print, part_of_group(group, KIND_SETTING, setting_part(s)), value);
    }
    add(print, part_of_group(group, KIND_ENTRIES, ""), value_of_entries(print->room, group));
    add(print, part_of_group(group, KIND_LISTED, ""), value_of_list(print->room, group));
    for (size_t i = 0; i < group->rule_count; i++)
        add(print, part_of_rule(group, &group->rules[i]), value_text(""));
}

struct part_name part_of_psk(const struct policy_psk *psk)
{
    struct row_key key = psk_row_key(&psk->peer);
    return name_of(KIND_PSK, (struct bytes){key.data, key.len}, (struct bytes){0});
}

struct part_name part_of_anchor(const struct anchor_record *anchor)
{
    return name_of(KIND_ANCHOR, bytes_of_text(anchor->name), (struct bytes){0});
}

struct part_value value_of_anchor(const struct anchor_record *anchor)
{
    uint64_t cert = map_hash(value_seed, anchor->cert), crl = map_hash(value_seed, anchor->crl);
    uint8_t both[16];
    struct writer w = writer_over(both, sizeof(both));
    write_u64(&w, cert);
    write_u64(&w, crl);
    return value_of(writer_bytes(&w));
}

struct part_name part_of_signing(void)
{
    return name_of(KIND_SIGNING, (struct bytes){0}, (struct bytes){0});
}

struct part_value value_of_signing(const struct signing_kind *kind)
{
    char text[POLICY_SIGNING_TEXT_MAX];
    return value_text(policy_signing_format(kind, text));
}

struct part_value value_of_psk(const struct policy_psk *psk)
{
    uint8_t both[POLICY_MAC_LEN + PSK_NAMES_MAX];
    struct writer w = writer_over(both, sizeof(both));
    write_bytes(&w, BYTES_OF(psk->mac));
    write_bytes(&w, bytes_of_text(psk->names));
    return value_of(writer_bytes(&w));
}

static int by_octets(const void *a, const void *b)
{
    return memcmp(a, b, POLICY_FINGERPRINT_LEN);
}

err_t policy_fingerprint(const struct policy *policy, uint8_t **out, size_t *len)
{
    struct print print = {.room = malloc(sizeof(*print.room)),
                          .at = malloc(POLICY_FINGERPRINT_MAX * POLICY_FINGERPRINT_LEN)};
    *out = NULL;
    *len = 0;
    if (print.room == NULL || print.at == NULL) {
        free(print.room);
        free(print.at);
        return E_NO_MEMORY;
    }
    for (size_t i = 0; i < policy->group_count; i++)
        print_group(&print, &policy->groups[i]);
    for (size_t i = 0; i < policy->psk_count; i++)
        add(&print, part_of_psk(&policy->psks[i]), value_of_psk(&policy->psks[i]));
    for (size_t i = 0; i < policy->anchor_count; i++)
        add(&print, part_of_anchor(&policy->anchors[i]), value_of_anchor(&policy->anchors[i]));
    add(&print, part_of_signing(), value_of_signing(&policy->signing));
    free(print.room);
    if (print.err != E_OK) {
        free(print.at);
        return print.err;
    }
    qsort(print.at, print.count, POLICY_FINGERPRINT_LEN, by_octets);
    *out = print.at;
    *len = print.count * POLICY_FINGERPRINT_LEN;
    return E_OK;
}

struct part_value part_find(struct bytes print, struct part_name name)
{
    size_t low = 0, high = print.len / POLICY_FINGERPRINT_LEN;
    struct part_value value = {0};
    while (low < high) {
        size_t middle = (low + high) / 2;
        const uint8_t *at = print.data + middle * POLICY_FINGERPRINT_LEN;
        int order = memcmp(at, name.of, PART_HALF);
        if (order == 0) {
            value.there = true;
            memcpy(value.of, at + PART_HALF, PART_HALF);
            return value;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return value;
}
