#include "cluster/policy/policy_fingerprint.h"

#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "cluster/policy/policy_text.h"
#include "storage/group_setting.h"

/* The low bytes of a hash are stored, in little-endian order. */
enum { HASH_LEN = POLICY_FINGERPRINT_LEN / 2 };

static const uint64_t id_seed[2] = {0x7061727473206f66, 0x206120706f6c6963};
static const uint64_t value_seed[2] = {0x77686174206f6e65, 0x206f662069742073};
static const uint8_t part_codes[] = {
    [POLICY_GROUP] = 1,  [POLICY_SETTING] = 2, [POLICY_ACL] = 3,    [POLICY_MEMBER_LIST] = 4,
    [POLICY_MEMBER] = 5, [POLICY_PSK] = 6,     [POLICY_ANCHOR] = 7, [POLICY_SIGNING] = 8,
};

static void store_hash(uint64_t hash, uint8_t out[HASH_LEN])
{
    for (size_t i = 0; i < HASH_LEN; i++)
        out[i] = (uint8_t)(hash >> (8 * i));
}

/* A setting is stored under a numeric tag or, if its tag is 0, at a fixed position. Among the settings
 * without a tag, the dialect settings share one entry, and so do the multicast settings. */
static const char *entry_name(const struct group_setting *setting)
{
    if (setting->tag == 0 && strncmp(setting->name, "dialect.", strlen("dialect.")) == 0)
        return "dialect";
    return setting->tag == 0 && (setting->flags & SETTING_MULTICAST) != 0 ? "rekey.transport" : setting->name;
}

/* An item is identified by its kind, by the group, key or anchor that owns it, and by its name in a group. */
static void hash_id(enum policy_part part, const struct group_config *group, union policy_item item,
                    uint8_t out[HASH_LEN])
{
    uint8_t owner_buf[ROW_KEY_MAX], buf[1 + 2 + 2 * ROW_KEY_MAX];
    char text[ID_TEXT_MAX];
    struct writer owner = writer_over(owner_buf, sizeof(owner_buf)), w = writer_over(buf, sizeof(buf));
    if (part == POLICY_PSK) {
        struct row_key key = psk_row_key(&item.psk->peer);
        write_bytes(&owner, row_key_bytes(&key));
    } else if (part == POLICY_ANCHOR) {
        write_bytes(&owner, bytes_of_text(item.anchor->name));
    } else if (part != POLICY_SIGNING) {
        identity_encode(&owner, part == POLICY_GROUP ? &item.group->identity : &group->identity);
    }
    write_u8(&w, part_codes[part]);
    write_u16(&w, (uint16_t)owner.len);
    write_bytes(&w, writer_bytes(&owner));
    if (part == POLICY_SETTING)
        write_bytes(&w, bytes_of_text(entry_name(item.setting)));
    if (part == POLICY_MEMBER)
        write_bytes(&w, bytes_of_text(member_rule_format(item.member, text)));
    store_hash(map_hash(id_seed, writer_bytes(&w)), out);
}

/* A tagged setting with its default value has no entry, as in the releases that did not know the setting. */
static bool has_entry(const struct group_setting *setting, const struct group_config *group)
{
    return setting->type != SETTING_IDENTITY && (setting->tag == 0 || setting_get(setting, group) != 0);
}

static const char *format_setting(const struct group_setting *setting, const struct group_config *group,
                                  char out[SETTING_TEXT_MAX])
{
    const struct gdoi_dialect *dialect = &group->dialect;
    if (strcmp(entry_name(setting), "rekey.transport") == 0)
        return group->rekey_group.addr.family != 0 ? endpoint_format(&group->rekey_group, out) : "unicast";
    if (strcmp(entry_name(setting), "dialect") != 0)
        return setting_format(setting, group, out);
    snprintf(out, SETTING_TEXT_MAX, "%d%d%d%d%d", dialect->bare_signature, dialect->kek_under_old_spi,
             dialect->lifetime_basic, dialect->sign_padded_length, dialect->ack_short_length);
    return out;
}

/* The ACL and the member list are each encoded as a group that has nothing else. */
static const struct group_config *isolate_list(enum policy_part part, const struct group_config *group,
                                               struct group_config *out)
{
    group_config_clear(out);
    out->identity.len = 1;
    out->selector_count = part == POLICY_ACL ? group->selector_count : 0;
    out->rule_count = part == POLICY_MEMBER_LIST ? group->rule_count : 0;
    memcpy(out->selectors, group->selectors, out->selector_count * sizeof(out->selectors[0]));
    memcpy(out->rules, group->rules, out->rule_count * sizeof(out->rules[0]));
    return out;
}

uint64_t policy_fingerprint_hash(struct fingerprint_scratch *scratch, enum policy_part part,
                                 const struct group_config *group, union policy_item item)
{
    char text[SETTING_TEXT_MAX];
    struct writer w = writer_over(scratch->encoded, sizeof(scratch->encoded));
    if (item.any == NULL || (part == POLICY_SETTING && !has_entry(item.setting, group)))
        return FINGERPRINT_ABSENT;
    if (part == POLICY_SETTING) {
        write_bytes(&w, bytes_of_text(format_setting(item.setting, group, text)));
    } else if (part == POLICY_PSK) {
        write_bytes(&w, BYTES_OF(item.psk->mac));
        write_bytes(&w, bytes_of_text(item.psk->names));
    } else if (part == POLICY_ANCHOR) {
        write_u64(&w, map_hash(value_seed, item.anchor->cert));
        if (item.anchor->chain.len != 0)
            write_u64(&w, map_hash(value_seed, item.anchor->chain));
        write_u64(&w, map_hash(value_seed, item.anchor->crl));
    } else if (part == POLICY_SIGNING) {
        write_bytes(&w, bytes_of_text(policy_text_signing(item.signing, text)));
    } else if (part != POLICY_MEMBER) { /* A member entry has no value. */
        group = part == POLICY_GROUP ? item.group : isolate_list(part, item.group, &scratch->group);
        group_config_encode(&w, group);
        write_u8(&w, group->runway);
    }
    return map_hash(value_seed, writer_bytes(&w)) % (UINT64_C(1) << 8 * HASH_LEN);
}

struct builder {
    struct fingerprint_scratch *scratch;
    uint8_t (*entries)[POLICY_FINGERPRINT_LEN];
    size_t count; /* including the entries that did not fit */
};

static void add_entry(struct builder *builder, enum policy_part part, const struct group_config *group,
                      const void *item)
{
    if (builder->count++ >= POLICY_FINGERPRINT_MAX)
        return;
    uint8_t *entry = builder->entries[builder->count - 1];
    hash_id(part, group, POLICY_ITEM(item), entry);
    store_hash(policy_fingerprint_hash(builder->scratch, part, group, POLICY_ITEM(item)), entry + HASH_LEN);
}

static void add_group_details(struct builder *builder, const struct group_config *group)
{
    for (size_t i = 0; i < group_setting_count; i++) {
        const struct group_setting *setting = &group_settings[i];
        bool shares_entry = i > 0 && strcmp(entry_name(setting), entry_name(setting - 1)) == 0;
        if (has_entry(setting, group) && !shares_entry)
            add_entry(builder, POLICY_SETTING, group, setting);
    }
    add_entry(builder, POLICY_ACL, group, group);
    add_entry(builder, POLICY_MEMBER_LIST, group, group);
    for (size_t i = 0; i < group->rule_count; i++)
        add_entry(builder, POLICY_MEMBER, group, &group->rules[i]);
}

static int order_entries(const void *a, const void *b)
{
    return memcmp(a, b, POLICY_FINGERPRINT_LEN);
}

static err_t build(struct builder *builder, const struct policy *policy)
{
    union policy_item item;
    for (unsigned section = 0; section < POLICY_SECTION_COUNT; section++)
        for (size_t i = 0; (item = policy_item_at(policy, section, i)).any != NULL; i++)
            add_entry(builder, section, NULL, item.any);
    for (size_t i = 0; i < policy->group_count; i++)
        add_group_details(builder, &policy->groups[i]);
    if (builder->count > POLICY_FINGERPRINT_MAX)
        return E_LIMIT;
    qsort(builder->entries, builder->count, POLICY_FINGERPRINT_LEN, order_entries);
    return E_OK;
}

err_t policy_fingerprint(const struct policy *policy, uint8_t **out, size_t *len)
{
    struct builder builder = {.scratch = malloc(sizeof(*builder.scratch)),
                              .entries = malloc(POLICY_FINGERPRINT_MAX * sizeof(*builder.entries))};
    err_t err = builder.scratch != NULL && builder.entries != NULL ? build(&builder, policy) : E_NO_MEMORY;
    *out = err == E_OK ? (uint8_t *)builder.entries : NULL;
    *len = err == E_OK ? builder.count * POLICY_FINGERPRINT_LEN : 0;
    if (err != E_OK)
        free(builder.entries);
    free(builder.scratch);
    return err;
}

static int order_ids(const void *a, const void *b)
{
    return memcmp(a, b, HASH_LEN);
}

uint64_t policy_fingerprint_find(struct bytes fingerprint, enum policy_part part,
                                 const struct group_config *group, union policy_item item)
{
    uint8_t id[HASH_LEN];
    size_t count = fingerprint.len / POLICY_FINGERPRINT_LEN;
    hash_id(part, group, item, id);
    const uint8_t *entry =
        count > 0 ? bsearch(id, fingerprint.data, count, POLICY_FINGERPRINT_LEN, order_ids) : NULL;
    if (entry == NULL)
        return FINGERPRINT_ABSENT;
    uint64_t hash = 0;
    for (size_t i = 0; i < HASH_LEN; i++)
        hash |= (uint64_t)entry[HASH_LEN + i] << (8 * i);
    return hash;
}
