#include "storage/group_setting.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define CBC(bits, hash) SUITE_VALUE(ESP_AES_CBC, bits, AUTH_HMAC_##hash)
#define GCM(bits, icv) SUITE_VALUE(ESP_AES_GCM_##icv, bits, AUTH_NONE)

#define NAME .type = SETTING_NAME
#define IDENTITY .type = SETTING_IDENTITY
#define ADDRESS .type = SETTING_ADDRESS
#define BOOLEAN .type = SETTING_BOOLEAN, .max = 1
#define TIMER(low, high, value, lab)                                                                         \
    .type = SETTING_NUMBER, .min = (low), .max = (high), .initial = (value), .lab_min = (lab)
#define NUMBER(low, high, value) TIMER(low, high, value, low)
#define ONE_OF(choices, value) .type = SETTING_CHOICE, .set = #choices, .initial = (value)
#define SUITE(choices, value) .type = SETTING_SUITE, .set = #choices, .initial = (value)
#define FIELD(f) .offset = offsetof(struct group_config, f), .size = sizeof(((struct group_config *)0)->f)

const struct group_setting group_settings[] = {
#define FIXED(name, field, type, bits, text) {name, text, FIELD(field), type, .flags = (bits)},
#define SETTING(number, name, field, type, bits, text)                                                       \
    {name,                                                                                                   \
     text,                                                                                                   \
     FIELD(field),                                                                                           \
     type,                                                                                                   \
     .flags = (bits) | SETTING_SPARSE,                                                                       \
     .tag = (number),                                                                                        \
     .level = SETTING_TAGGED_LEVEL},
#define DIALECT(number, name, field, text)                                                                   \
    {name,                                                                                                   \
     text,                                                                                                   \
     FIELD(field),                                                                                           \
     BOOLEAN,                                                                                                \
     .flags = SETTING_REKEYS | SETTING_SPARSE,                                                               \
     .tag = (number),                                                                                        \
     .level = DIALECT_LEVEL},
#include "storage/group_settings.def"
};
const size_t group_setting_count = ARRAY_LEN(group_settings);
_Static_assert(ARRAY_LEN(group_settings) <= SETTING_MAX, "raise SETTING_MAX");

static const struct setting_choice choices[] = {
#define CHOICE(set, word, value, level) {#set, word, value, level},
#include "storage/group_settings.def"
};

const struct setting_choice *setting_choice_at(const char *set, size_t index)
{
    for (size_t i = 0; i < ARRAY_LEN(choices); i++)
        if (strcmp(choices[i].set, set) == 0 && index-- == 0)
            return &choices[i];
    return NULL;
}

static const struct setting_choice *find_choice(const char *set, uint64_t value)
{
    static const struct setting_choice none = {.word = "none", .level = 1};
    for (size_t i = 0; set != NULL && i < ARRAY_LEN(choices); i++)
        if (choices[i].value == value && strcmp(choices[i].set, set) == 0)
            return &choices[i];
    return &none;
}

const char *setting_word(const char *set, uint64_t value)
{
    return find_choice(set, value)->word;
}

bool setting_allows(const struct group_setting *s, uint64_t value)
{
    return s->set != NULL ? find_choice(s->set, value)->set != NULL : value >= s->lab_min && value <= s->max;
}

const char *setting_split(const char *name, char section[SETTING_NAME_MAX])
{
    size_t len = strcspn(name, ".");
    snprintf(section, SETTING_NAME_MAX, "%.*s", name[len] == '.' ? (int)len : 0, name);
    return name[len] == '.' ? name + len + 1 : name;
}

static const void *field_of(const struct group_setting *s, const struct group_config *config)
{
    return (const char *)config + s->offset;
}

uint64_t setting_get(const struct group_setting *s, const struct group_config *config)
{
    const void *field = field_of(s, config);
    if (s->type == SETTING_SUITE)
        return SUITE_VALUE(config->suite.transform, config->suite.key_bits, config->suite.auth);
    if (s->type == SETTING_ADDRESS)
        return ((const struct addr *)field)->family;
    if (s->type == SETTING_NAME || s->type == SETTING_IDENTITY)
        return 1;
    return s->size == 1   ? *(const uint8_t *)field
           : s->size == 2 ? *(const uint16_t *)field
                          : *(const uint32_t *)field;
}

void setting_set(const struct group_setting *s, struct group_config *config, uint64_t value)
{
    void *field = (char *)config + s->offset;
    if (s->type == SETTING_SUITE)
        config->suite = (struct esp_suite){(uint8_t)(value >> 32), (uint16_t)(value >> 16), (uint16_t)value};
    else if (s->size == 1)
        *(uint8_t *)field = (uint8_t)value;
    else if (s->size == 2)
        *(uint16_t *)field = (uint16_t)value;
    else if (s->size == 4)
        *(uint32_t *)field = (uint32_t)value;
}

void setting_copy(const struct group_setting *s, struct group_config *to, const struct group_config *from)
{
    memcpy((char *)to + s->offset, field_of(s, from), s->size);
    if (s->offset == offsetof(struct group_config, replay_window_ms) && from->replay_window_ms == 0)
        to->replay_attribute = from->replay_attribute; /* It distinguishes "off" from the default. */
}

bool group_sets_replay(const struct group_config *c)
{
    return c->replay_attribute != 0 || c->replay_window_ms != 0;
}

bool setting_opts_out(const struct group_setting *s, const struct group_config *config)
{
    return s->offset == offsetof(struct group_config, replay_window_ms) && config->replay_window_ms == 0 &&
           group_sets_replay(config);
}

bool setting_equal(const struct group_setting *s, const struct group_config *a, const struct group_config *b)
{
    if (s->type == SETTING_NAME)
        return strncmp(field_of(s, a), field_of(s, b), s->size) == 0;
    if (s->type == SETTING_IDENTITY)
        return identity_equal(field_of(s, a), field_of(s, b));
    if (s->type == SETTING_ADDRESS)
        return addr_equal(field_of(s, a), field_of(s, b));
    return setting_get(s, a) == setting_get(s, b) && setting_opts_out(s, a) == setting_opts_out(s, b);
}

bool settings_equal(const struct group_config *a, const struct group_config *b, unsigned flags)
{
    for (size_t i = 0; i < group_setting_count; i++)
        if ((group_settings[i].flags & flags) == flags && !setting_equal(&group_settings[i], a, b))
            return false;
    return true;
}

const char *setting_format(const struct group_setting *s, const struct group_config *config,
                           char out[SETTING_TEXT_MAX])
{
    uint64_t value = setting_get(s, config);
    if (setting_opts_out(s, config))
        return "off";
    switch (s->type) {
    case SETTING_NAME:
        return field_of(s, config);
    case SETTING_IDENTITY:
        return identity_format(field_of(s, config), out);
    case SETTING_ADDRESS:
        return value != 0 ? addr_format(field_of(s, config), out) : "none";
    case SETTING_BOOLEAN:
        return value != 0 ? "true" : "false";
    case SETTING_NUMBER:
        snprintf(out, SETTING_TEXT_MAX, "%u", (unsigned)value);
        return out;
    default:
        return setting_word(s->set, value);
    }
}

uint32_t setting_level(const struct group_setting *s, const struct group_config *config)
{
    uint64_t value = setting_get(s, config);
    uint32_t level = find_choice(s->set, value)->level;
    if (s->offset == offsetof(struct group_config, replay_window_ms) && value != 0 && config->sid_bits == 0)
        return SETTING_TAGGED_LEVEL; /* Older servers accept the window only with AES-GCM. */
    if (setting_opts_out(s, config))
        return DEFAULT_REPLAY_LEVEL;
    if (s->tag != 0 && value == 0)
        return 1;
    if (s->offset == offsetof(struct group_config, reserve_s))
        return RESERVE_LEVEL;
    if (s->offset == offsetof(struct group_config, enrolled_only))
        return BOUND_KEYS_LEVEL;
    return level < s->level ? s->level : level;
}
