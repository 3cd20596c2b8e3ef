#include "base/conf/conf.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/conf/conf_node.h"
#include "base/conf/saved_text.h"
#include "base/ignore.h"
#include "base/text/ip_port.h"
#include "base/text/ip_protocol.h"
#include "base/text/text_append.h"

enum {
    CONF_WORDS_TEXT_MAX = 320,
    CONF_EXPECTED_MAX = 350,
};

/* NULL if the setting is neither a string nor an environment variable. */
static const char *string_of(const config_setting_t *setting)
{
    const char *variable = setting_variable(setting);
    return variable != NULL ? strchr(variable, '=') + 1 : config_setting_get_string(setting);
}

static const char *kind_of(const config_setting_t *setting)
{
    switch (config_setting_type(setting)) {
    case CONFIG_TYPE_GROUP:
        return "a group { }";
    case CONFIG_TYPE_INT:
    case CONFIG_TYPE_INT64:
        return "an integer";
    case CONFIG_TYPE_FLOAT:
        return "a fractional number";
    case CONFIG_TYPE_STRING:
        return "a string";
    case CONFIG_TYPE_BOOL:
        return "true or false";
    case CONFIG_TYPE_ARRAY:
    case CONFIG_TYPE_LIST:
        return "a list ( )";
    default:
        return "another type";
    }
}

const char *conf_path_of(const config_setting_t *setting, char out[CONF_PLACE_MAX])
{
    size_t at = CONF_PLACE_MAX - 1;
    out[at] = '\0';
    for (; setting != NULL && !config_setting_is_root(setting); setting = config_setting_parent(setting)) {
        char part[CONF_PLACE_MAX];
        const config_setting_t *parent = config_setting_parent(setting);
        if (setting->name == NULL)
            snprintf(part, sizeof(part), "[%d]", config_setting_index(setting));
        else
            snprintf(part, sizeof(part), "%s%s", config_setting_is_root(parent) ? "" : ".", setting->name);
        size_t len = strlen(part);
        if (len > at)
            break;
        at -= len;
        memcpy(out + at, part, len);
    }
    return out + at;
}

static const char *path_of(const config_setting_t *setting, char out[CONF_PLACE_MAX])
{
    const char *path = conf_path_of(setting, out);
    return *path != '\0' ? path : "the file";
}

/* "a", "b" or "c" -> one text, cut when too long. */
static const char *join(const char *const *words, char out[CONF_WORDS_TEXT_MAX])
{
    out[0] = '\0';
    for (size_t i = 0; words[i] != NULL; i++)
        text_append(out, CONF_WORDS_TEXT_MAX, "%s%s", i == 0 ? "" : ", ", words[i]);
    return out;
}

static err_t fail_kind(const config_setting_t *setting, struct conf_error *error, const char *expected)
{
    char path[CONF_PLACE_MAX];
    return conf_fail(node_of(setting), error, "%s: expected %s, found %s", path_of(setting, path), expected,
                     kind_of(setting));
}

static err_t fail_text(const config_setting_t *setting, struct conf_error *error, const char *expected)
{
    char path[CONF_PLACE_MAX];
    return conf_fail(node_of(setting), error, "%s: expected %s, found \"%.60s\"", path_of(setting, path),
                     expected, string_of(setting));
}

/* Finding */

static const config_setting_t *find(const struct conf_node *group, const char *name)
{
    const config_setting_t *setting = setting_of(group);
    if (setting == NULL || !config_setting_is_group(setting))
        return NULL;
    return config_setting_get_member(setting, name);
}

/* *out is NULL and E_OK if the key is absent and need not be there. */
static err_t look_up(const struct conf_node *group, const char *name, bool required, const char *expected,
                     const config_setting_t **out, struct conf_error *error)
{
    char path[CONF_PLACE_MAX];
    *out = find(group, name);
    if (*out != NULL || !required)
        return E_OK;
    return conf_fail(group, error, "%s: \"%s\" is missing, expected %s", path_of(setting_of(group), path),
                     name, expected);
}

bool conf_has(const struct conf_node *group, const char *name)
{
    return find(group, name) != NULL;
}

const struct conf_node *conf_at(const struct conf_node *group, const char *name)
{
    return conf_has(group, name) ? node_of(find(group, name)) : group;
}

bool conf_is_list(const struct conf_node *group, const char *name)
{
    const config_setting_t *setting = find(group, name);
    return setting != NULL && (config_setting_is_list(setting) || config_setting_is_array(setting));
}

err_t conf_only(const struct conf_node *group, const char *const *names, struct conf_error *error)
{
    const config_setting_t *setting = setting_of(group);
    if (!config_setting_is_group(setting))
        return fail_kind(setting, error, "a group { }");
    for (int i = 0; i < config_setting_length(setting); i++) {
        const config_setting_t *child = config_setting_get_elem(setting, (unsigned)i);
        size_t n = 0;
        while (names[n] != NULL && strcmp(names[n], child->name) != 0)
            n++;
        if (names[n] == NULL) {
            char path[CONF_PLACE_MAX];
            char words[CONF_WORDS_TEXT_MAX];
            return conf_fail(node_of(child), error, "%s: unknown key, expected one of: %s",
                             path_of(child, path), join(names, words));
        }
    }
    return E_OK;
}

err_t conf_group(const struct conf_node *parent, const char *name, const struct conf_node **out,
                 struct conf_error *error)
{
    *out = NULL;
    const config_setting_t *setting = find(parent, name);
    if (setting != NULL && !config_setting_is_group(setting))
        return fail_kind(setting, error, "a group { }");
    *out = node_of(setting);
    return E_OK;
}

err_t conf_list(const struct conf_node *parent, const char *name, const struct conf_node **out,
                struct conf_error *error)
{
    *out = NULL;
    const config_setting_t *setting = find(parent, name);
    if (setting != NULL && !conf_is_list(parent, name))
        return fail_kind(setting, error, "a list ( )");
    *out = node_of(setting);
    return E_OK;
}

size_t conf_count(const struct conf_node *list)
{
    return list != NULL ? (size_t)config_setting_length(setting_of(list)) : 0;
}

const struct conf_node *conf_item(const struct conf_node *list, size_t index)
{
    return index < conf_count(list) ? node_of(config_setting_get_elem(setting_of(list), (unsigned)index))
                                    : NULL;
}

/* Values */

/* The text of a string, or NULL with the error filled. */
static const char *text_of(const config_setting_t *setting, const char *expected, struct conf_error *error)
{
    const char *text = string_of(setting);
    if (text == NULL)
        IGNORE(fail_kind(setting, error, expected));
    return text;
}

static err_t take(const config_setting_t *setting, struct bytes text, char *out, size_t out_size,
                  struct conf_error *error)
{
    if (text.len >= out_size) {
        char path[CONF_PLACE_MAX];
        return conf_fail(node_of(setting), error, "%s: expected a string of at most %zu bytes, found %zu",
                         path_of(setting, path), out_size - 1, text.len);
    }
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
    return E_OK;
}

static err_t take_copy(const config_setting_t *setting, char *out, size_t out_size, struct conf_error *error)
{
    const char *text = text_of(setting, "a string", error);
    return text != NULL ? take(setting, bytes_of_text(text), out, out_size, error) : E_CONFIG;
}

/* Blanks around a word or an address mean nothing, those in a secret do. */
static err_t take_word(const config_setting_t *setting, const char *expected, char *out, size_t out_size,
                       struct conf_error *error)
{
    const char *text = text_of(setting, expected, error);
    return text != NULL ? take(setting, saved_word(bytes_of_text(text)), out, out_size, error) : E_CONFIG;
}

static const char addr_expected[] = "an IPv4 or IPv6 address as a string";
static const char prefix_expected[] = "a prefix like \"10.1.0.0/16\" without host bits";

static err_t take_addr(const config_setting_t *setting, struct addr *out, struct conf_error *error)
{
    struct addr found;
    char text[CONF_TEXT_MAX];
    if (take_word(setting, addr_expected, text, sizeof(text), error) != E_OK)
        return E_CONFIG;
    if (addr_parse(&found, text) != E_OK)
        return fail_text(setting, error, addr_expected);
    *out = found;
    return E_OK;
}

static err_t take_prefix(const config_setting_t *setting, struct prefix *out, struct conf_error *error)
{
    struct prefix found;
    char text[CONF_TEXT_MAX];
    if (take_word(setting, prefix_expected, text, sizeof(text), error) != E_OK)
        return E_CONFIG;
    if (prefix_parse(&found, text) != E_OK)
        return fail_text(setting, error, prefix_expected);
    *out = found;
    return E_OK;
}

static err_t take_integer(const config_setting_t *setting, const char *expected, long long *out,
                          struct conf_error *error)
{
    if (setting_variable(setting) != NULL) {
        char *end = NULL;
        errno = 0;
        *out = strtoll(string_of(setting), &end, 10);
        return errno == 0 && *end == '\0' ? E_OK : fail_text(setting, error, expected);
    }
    if (config_setting_type(setting) != CONFIG_TYPE_INT && config_setting_type(setting) != CONFIG_TYPE_INT64)
        return fail_kind(setting, error, expected);
    *out = config_setting_get_int64(setting);
    return E_OK;
}

err_t conf_u64(const struct conf_node *group, const char *name, bool required, uint64_t min, uint64_t max,
               uint64_t *out, struct conf_error *error)
{
    char expected[CONF_EXPECTED_MAX];
    char path[CONF_PLACE_MAX];
    const config_setting_t *setting = NULL;
    snprintf(expected, sizeof(expected), "an integer from %llu to %llu", (unsigned long long)min,
             (unsigned long long)max);
    err_t err = look_up(group, name, required, expected, &setting, error);
    if (err != E_OK || setting == NULL)
        return err;
    long long value = 0;
    err = take_integer(setting, expected, &value, error);
    if (err != E_OK)
        return err;
    if (value < 0 || (uint64_t)value < min || (uint64_t)value > max)
        return conf_fail(node_of(setting), error, "%s: expected %s, found %lld", path_of(setting, path),
                         expected, value);
    *out = (uint64_t)value;
    return E_OK;
}

err_t conf_u32(const struct conf_node *group, const char *name, bool required, uint32_t min, uint32_t max,
               uint32_t *out, struct conf_error *error)
{
    uint64_t wide = *out;
    err_t err = conf_u64(group, name, required, min, max, &wide, error);
    if (err == E_OK)
        *out = (uint32_t)wide;
    return err;
}

err_t conf_bool(const struct conf_node *group, const char *name, bool required, bool *out,
                struct conf_error *error)
{
    const config_setting_t *setting = NULL;
    err_t err = look_up(group, name, required, "true or false", &setting, error);
    if (err != E_OK || setting == NULL)
        return err;
    if (setting_variable(setting) != NULL) {
        bool is_true = strcasecmp(string_of(setting), "true") == 0;
        if (!is_true && strcasecmp(string_of(setting), "false") != 0)
            return fail_text(setting, error, "true or false");
        *out = is_true;
        return E_OK;
    }
    if (config_setting_type(setting) != CONFIG_TYPE_BOOL)
        return fail_kind(setting, error, "true or false");
    *out = config_setting_get_bool(setting) == CONFIG_TRUE;
    return E_OK;
}

err_t conf_text(const struct conf_node *group, const char *name, bool required, char *out, size_t out_size,
                struct conf_error *error)
{
    const config_setting_t *setting = NULL;
    err_t err = look_up(group, name, required, "a string", &setting, error);
    return err != E_OK || setting == NULL ? err : take_copy(setting, out, out_size, error);
}

err_t conf_long_text(const struct conf_node *group, const char *name, const char **out,
                     struct conf_error *error)
{
    const config_setting_t *setting = find(group, name);
    const char *text = setting != NULL ? text_of(setting, "a string", error) : NULL;
    if (setting != NULL && text == NULL)
        return E_CONFIG;
    if (text != NULL)
        *out = text;
    return E_OK;
}

err_t conf_addr(const struct conf_node *group, const char *name, bool required, struct addr *out,
                struct conf_error *error)
{
    const config_setting_t *setting = NULL;
    err_t err = look_up(group, name, required, addr_expected, &setting, error);
    return err != E_OK || setting == NULL ? err : take_addr(setting, out, error);
}

err_t conf_prefix(const struct conf_node *group, const char *name, bool required, struct prefix *out,
                  struct conf_error *error)
{
    const config_setting_t *setting = NULL;
    err_t err = look_up(group, name, required, prefix_expected, &setting, error);
    return err != E_OK || setting == NULL ? err : take_prefix(setting, out, error);
}

err_t conf_protocol(const struct conf_node *group, const char *name, bool required, uint8_t *out,
                    struct conf_error *error)
{
    static const char expected[] =
        "an IP protocol by name (\"tcp\", \"ospf\", \"any\") or number from 0 to 255";
    const config_setting_t *setting = NULL;
    uint32_t number = *out;
    err_t err = look_up(group, name, required, expected, &setting, error);
    if (err != E_OK || setting == NULL)
        return err;
    char text[CONF_TEXT_MAX];
    if (string_of(setting) != NULL)
        return take_word(setting, expected, text, sizeof(text), error) == E_OK && ip_protocol_parse(out, text) == E_OK
                   ? E_OK
                   : fail_text(setting, error, expected);
    err = conf_u32(group, name, true, 0, UINT8_MAX, &number, error);
    *out = (uint8_t)number;
    return err;
}

err_t conf_port(const struct conf_node *group, const char *name, uint16_t *out, struct conf_error *error)
{
    static const char expected[] = "a port name such as \"bgp\", or an integer from 1 to 65535";
    const config_setting_t *setting = find(group, name);
    char text[CONF_TEXT_MAX];
    uint32_t number = *out;
    if (setting != NULL && string_of(setting) != NULL)
        return take_word(setting, expected, text, sizeof(text), error) == E_OK && ip_port_parse(text, out)
                   ? E_OK
                   : fail_text(setting, error, expected);
    err_t err = conf_u32(group, name, false, 1, UINT16_MAX, &number, error);
    *out = (uint16_t)number;
    return err;
}

err_t conf_word(const struct conf_node *group, const char *name, bool required, const char *const *words,
                unsigned *out, struct conf_error *error)
{
    char list[CONF_WORDS_TEXT_MAX];
    char expected[CONF_EXPECTED_MAX];
    const config_setting_t *setting = NULL;
    snprintf(expected, sizeof(expected), "one of the strings: %s", join(words, list));
    err_t err = look_up(group, name, required, expected, &setting, error);
    if (err != E_OK || setting == NULL)
        return err;
    char text[CONF_TEXT_MAX];
    if (take_word(setting, expected, text, sizeof(text), error) != E_OK)
        return E_CONFIG;
    for (unsigned i = 0; words[i] != NULL; i++) {
        if (strcasecmp(words[i], text) == 0) {
            *out = i;
            return E_OK;
        }
    }
    return fail_text(setting, error, expected);
}

err_t conf_item_text(const struct conf_node *item, char *out, size_t out_size, struct conf_error *error)
{
    return take_word(setting_of(item), "a string", out, out_size, error);
}

err_t conf_item_addr(const struct conf_node *item, struct addr *out, struct conf_error *error)
{
    return take_addr(setting_of(item), out, error);
}
