#include "api/view/conf_text.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf/conf.h"
#include "base/secret.h"

enum {
    TEXT_FIRST_CAP = 4096,
    TEXT_MAX = 32 << 20, /* octets; more than any request leads to */
    INLINE_MAX = 4,      /* members of a group, or items of a list of values, that stand in one line */
    PLACE_TEXT_MAX = 120,
};

struct output {
    struct conf_text *text;
    char *why;
    err_t err;
};

void conf_text_close(struct conf_text *text)
{
    if (text->data != NULL)
        secret_wipe(text->data, text->len);
    free(text->data);
    *text = (struct conf_text){0};
}

/* No realloc: it would leave a copy behind. */
static err_t make_room(struct conf_text *text, size_t more)
{
    size_t cap = text->cap != 0 ? text->cap : TEXT_FIRST_CAP;
    if (more < text->cap - text->len)
        return E_OK;
    while (cap - text->len <= more)
        cap *= 2;
    char *grown = malloc(cap);
    if (grown == NULL)
        return E_NO_MEMORY;
    if (text->len > 0)
        memcpy(grown, text->data, text->len);
    struct conf_text next = {grown, text->len, cap};
    conf_text_close(text);
    *text = next;
    return E_OK;
}

static void put(struct output *o, const char *data, size_t len)
{
    if (o->err == E_OK && len >= TEXT_MAX - o->text->len) {
        snprintf(o->why, CONF_TEXT_WHY_MAX,
                 "the body: expected a policy of at most 16 MiB in ksd.conf syntax");
        o->err = E_RANGE;
    }
    if (o->err == E_OK)
        o->err = make_room(o->text, len);
    if (o->err != E_OK)
        return;
    memcpy(o->text->data + o->text->len, data, len);
    o->text->len += len;
    o->text->data[o->text->len] = '\0';
}

static void puts_text(struct output *o, const char *text)
{
    put(o, text, strlen(text));
}

static void put_line(struct output *o, unsigned depth)
{
    puts_text(o, "\n");
    for (unsigned i = 0; i < depth; i++)
        puts_text(o, "    ");
}

static void refuse(struct output *o, const char *place, const char *what)
{
    if (o->err != E_OK)
        return;
    snprintf(o->why, CONF_TEXT_WHY_MAX, "%s: %s", *place != '\0' ? place : "the body", what);
    o->err = E_RANGE;
}

/* Whatever somebody typed stays text. A string of several lines stands as several strings, which libconfig joins. */
static void put_string(struct output *o, const char *text, unsigned depth)
{
    char escaped[8];
    puts_text(o, "\"");
    while (*text != '\0' && o->err == E_OK) {
        size_t plain = 0;
        while ((unsigned char)text[plain] >= 0x20 && text[plain] != '"' && text[plain] != '\\' &&
               text[plain] != 0x7f)
            plain++;
        put(o, text, plain);
        text += plain;
        if (*text == '\0')
            break;
        if (*text == '"' || *text == '\\')
            snprintf(escaped, sizeof(escaped), "\\%c", *text);
        else
            snprintf(escaped, sizeof(escaped), *text == '\n' ? "\\n" : "\\x%02x", (unsigned char)*text);
        puts_text(o, escaped);
        if (*text++ == '\n' && *text != '\0') {
            puts_text(o, "\"");
            put_line(o, depth + 1);
            puts_text(o, "\"");
        }
    }
    puts_text(o, "\"");
}

static bool is_value(const json_t *json)
{
    return !json_is_object(json) && !json_is_array(json);
}

/* Does it read well in one line? */
static bool is_short(const json_t *json)
{
    const char *name;
    json_t *value;
    size_t i;
    if (json_object_size(json) > 2 * INLINE_MAX || json_array_size(json) > INLINE_MAX)
        return false;
    json_object_foreach((json_t *)(uintptr_t)json, name,
                        value) if (!is_value(value) ||
                                   (json_is_string(value) && json_string_length(value) > 80)) return false;
    json_array_foreach(json, i, value) if (!is_value(value)) return false;
    return true;
}

static bool is_name(const char *name)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    return *name != '\0' && strchr(letters, *name) != NULL &&
           name[strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")] == '\0';
}

static void put_value(struct output *o, const json_t *json, const char *place, unsigned depth);

static void put_members(struct output *o, const json_t *object, const char *place, unsigned depth,
                        bool in_line)
{
    char inner[PLACE_TEXT_MAX];
    const char *name;
    json_t *value;
    bool first = true;
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        snprintf(inner, sizeof(inner), "%s%s%s", place, *place != '\0' ? "." : "", name);
        if (!is_name(name))
            refuse(o, place, "expected names of letters, digits, '-' and '_'");
        if (in_line)
            puts_text(o, " ");
        else if (!first || depth > 0)
            put_line(o, depth);
        first = false;
        puts_text(o, name);
        puts_text(o, " = ");
        put_value(o, value, inner, depth);
        puts_text(o, ";");
    }
}

static void put_items(struct output *o, const json_t *array, const char *place, unsigned depth, bool in_line)
{
    char inner[PLACE_TEXT_MAX];
    json_t *value;
    size_t i;
    json_array_foreach(array, i, value)
    {
        snprintf(inner, sizeof(inner), "%.90s[%zu]", place, i);
        if (i > 0)
            puts_text(o, ",");
        if (in_line)
            puts_text(o, " ");
        else
            put_line(o, depth + 1);
        put_value(o, value, inner, depth + 1);
    }
}

static void put_value(struct output *o, const json_t *json, const char *place, unsigned depth)
{
    char number[32];
    bool in_line = is_short(json);
    if (depth >= CONF_DEPTH_MAX) {
        refuse(o, place, "objects and arrays are nested too deeply");
        return;
    }
    switch (json_typeof(json)) {
    case JSON_OBJECT:
        puts_text(o, "{");
        put_members(o, json, place, depth + 1, in_line);
        break;
    case JSON_ARRAY:
        puts_text(o, "(");
        put_items(o, json, place, depth, in_line);
        break;
    case JSON_STRING:
        put_string(o, json_string_value(json), depth);
        return;
    case JSON_INTEGER:
        snprintf(number, sizeof(number), "%" JSON_INTEGER_FORMAT, json_integer_value(json));
        puts_text(o, number);
        return;
    case JSON_TRUE:
    case JSON_FALSE:
        puts_text(o, json_is_true(json) ? "true" : "false");
        return;
    case JSON_REAL:
        refuse(o, place, "expected an integer, found a fractional number");
        return;
    default:
        refuse(o, place, "expected a value, found null");
        return;
    }
    if (in_line)
        puts_text(o, " ");
    else
        put_line(o, depth);
    puts_text(o, json_is_object(json) ? "}" : ")");
}

err_t conf_text_write(struct conf_text *out, const json_t *object, char why[CONF_TEXT_WHY_MAX])
{
    *out = (struct conf_text){0};
    why[0] = '\0';
    struct output o = {out, why, E_OK};
    put_members(&o, object, "", 0, false);
    puts_text(&o, "\n");
    if (o.err != E_OK)
        conf_text_close(out);
    return o.err;
}

static void wipe_strings(json_t *json)
{
    const char *name;
    json_t *value;
    size_t i;
    json_object_foreach(json, name, value) wipe_strings(value);
    json_array_foreach(json, i, value) wipe_strings(value);
    if (json_is_string(json))
        secret_wipe((char *)(uintptr_t)json_string_value(json), json_string_length(json));
}

void json_wipe(json_t *json)
{
    if (json == NULL)
        return;
    wipe_strings(json);
    json_decref(json);
}
