#include "base/conf/conf_edit.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* Positions in the text. A missing setting is empty, and lies where it can be appended. */
struct setting {
    char *name, *value, *end; /* end follows the semicolon or comma, if there is one. */
};

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != nullptr;
}

/* Outside strings and comments, a valid file has non-ASCII characters only as blanks. */
static char *skip_blanks(char *at)
{
    while (*at != '\0') {
        if (*at == '#' || strncmp(at, "//", 2) == 0) {
            at += strcspn(at, "\n");
        } else if (strncmp(at, "/*", 2) == 0) {
            char *end = strstr(at + 2, "*/");
            at = end != nullptr ? end + 2 : at + strlen(at);
        } else if (*at <= ' ' || *at > '~') {
            at++;
        } else {
            break;
        }
    }
    return at;
}

/* A token is a string, a name, a number or one other character. */
static char *skip_token(char *at)
{
    char *end = at;
    if (*at == '"') {
        for (end++; *end != '\0' && *end != '"'; end++)
            end += *end == '\\' && end[1] != '\0';
        return end + (*end == '"');
    }
    while (isalnum((unsigned char)*end) || is_one_of(*end, "_-*.+"))
        end++;
    return end + (end == at && *at != '\0');
}

/* Adjacent strings form one value. */
static char *skip_value(char *at)
{
    for (int depth = 0;;) {
        depth += is_one_of(*at, "{([") - is_one_of(*at, "})]");
        char *end = skip_token(at);
        at = skip_blanks(end);
        if (*at == '\0' || (depth <= 0 && *at != '"'))
            return end;
    }
}

/* Searches the settings from 'at' to the end of their group. */
static struct setting find(char *at, const char *name)
{
    for (at = skip_blanks(at); *at != '\0' && *at != '}'; at = skip_blanks(at)) {
        struct setting s = {.name = at};
        char *name_end = skip_token(at);
        s.value = skip_blanks(skip_token(skip_blanks(name_end)));
        s.end = skip_value(s.value);
        char *next = skip_blanks(s.end);
        if (is_one_of(*next, ";,"))
            s.end = next + 1;
        if ((size_t)(name_end - at) == strlen(name) && strncasecmp(at, name, strlen(name)) == 0)
            return s;
        at = s.end;
    }
    return (struct setting){at, at, at};
}

static err_t replace(const char *text, size_t size, struct setting s, const char *name, const char *value)
{
    /* An appended setting gets a line of its own at the end of the file, which may be in a comment. */
    const char *gap = *s.end == '\0' ? "\n" : " ";
    const bool is_appended = s.name == s.end;
    const bool lacks_gap = is_appended && s.name != text && s.name[-1] != '\n' && s.name[-1] != *gap;
    const char *parts[] = {lacks_gap ? gap : "", name, " = ", value, ";", is_appended ? gap : ""};
    size_t count = value != nullptr ? sizeof(parts) / sizeof(parts[0]) : 0, len = 0;
    for (size_t i = 0; i < count; i++)
        len += strlen(parts[i]);
    if (strlen(text) - (size_t)(s.end - s.name) + len >= size)
        return E_FULL;
    memmove(s.name + len, s.end, strlen(s.end) + 1);
    for (size_t i = 0; i < count; i++)
        s.name = mempcpy(s.name, parts[i], strlen(parts[i]));
    return E_OK;
}

err_t conf_edit_set(char *text, size_t size, const char *group, const char *name, const char *value)
{
    char *settings = text;
    if (group != nullptr) {
        struct setting parent = find(text, group);
        if (*parent.value != '{' && value == nullptr)
            return E_OK;
        if (*parent.value != '{' && replace(text, size, parent, group, "{ }") != E_OK)
            return E_FULL;
        settings = skip_token(find(text, group).value);
    }
    return replace(text, size, find(settings, name), name, value);
}

static struct setting find_in_group(char *text, const char *group, const char *name)
{
    const struct setting parent = find(text, group);
    return *parent.value == '{' ? find(parent.value + 1, name) : (struct setting){text, text, text};
}

static void insert(char *at, const char *part)
{
    memmove(at + strlen(part), at, strlen(at) + 1);
    for (size_t i = 0; part[i] != '\0'; i++)
        at[i] = part[i];
}

err_t conf_edit_append(char *text, size_t size, const char *group, const char *name, const char *item)
{
    const struct setting s = find_in_group(text, group, name);
    if (s.name == s.end)
        return E_NOT_FOUND;
    if (strlen(text) + strlen("[ ,  ]") + strlen(item) >= size)
        return E_FULL;
    if (!is_one_of(*s.value, "[(")) {
        insert(skip_value(s.value), " ]");
        insert(s.value, "[ ");
    }
    char *end = s.value + 1;
    while (*skip_blanks(end) != '\0' && !is_one_of(*skip_blanks(end), "])"))
        end = skip_token(skip_blanks(end));
    insert(end, item);
    insert(end, is_one_of(end[-1], "[(,") ? " " : ", ");
    return E_OK;
}

static void erase(char *from, const char *to)
{
    memmove(from, to, strlen(to) + 1);
}

void conf_edit_remove(char *text, const char *group, const char *name, const char *item)
{
    const struct setting s = find_in_group(text, group, name);
    if (s.name == s.end || !is_one_of(*s.value, "[("))
        return;
    char *before = s.value; /* The bracket or comma that precedes the item. */
    while (before == s.value || *before == ',') {
        char *at = skip_blanks(before + 1), *end = skip_value(at), *after = skip_blanks(end);
        if ((size_t)(end - at) != strlen(item) || strncmp(at, item, strlen(item)) != 0) {
            before = after;
        } else if (*after == ',') {
            erase(after, after + 1);
            erase(at - (at[-1] == ' '), end);
        } else {
            erase(at - (at[-1] == ' '), end);
            erase(before, before + (*before == ','));
            return;
        }
    }
}
