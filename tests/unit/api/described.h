/* described.h - holds requests and answers against api/shapes.json, of which docs/openapi.json is made: nothing may be missing, of another type,
 * or not described. The notation is explained there. */
#ifndef TESTS_UNIT_API_DESCRIBED_H
#define TESTS_UNIT_API_DESCRIBED_H

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"

enum { DESCRIBED_WHERE_MAX = 256, DESCRIBED_NAME_MAX = 64 };

static inline bool described_fits(const json_t *shape, const json_t *value, char where[DESCRIBED_WHERE_MAX]);

/* What a shape or route of that name looks like. */
static inline const json_t *described(const char *kind, const char *name)
{
    static json_t *all; /* for the whole test binary */
    if (all == NULL)
        all = json_load_file(QUORATE_SOURCE_DIR "/api/shapes.json", 0, NULL);
    assert_non_null(all);
    return json_object_get(json_object_get(all, kind), name);
}

/* Checks keys, types and enumerations against a generated JSON schema. */
static inline bool described_by_schema(const json_t *schema, const json_t *value,
                                       char where[DESCRIBED_WHERE_MAX])
{
    static const char *const types[] = {"object", "array",   "string",  "integer",
                                        "number", "boolean", "boolean", "null"};
    const json_t *any = json_object_get(schema, "anyOf"), *words = json_object_get(schema, "enum");
    const json_t *type = json_object_get(schema, "type");
    const char *name = json_string_value(json_object_get(schema, "$ref"));
    json_t *one;
    size_t i;
    bool fits = false;
    if (name != NULL)
        return described_fits(described("shapes", strrchr(name, '/') + 1), value, where);
    json_array_foreach(any, i, one) fits |= described_by_schema(one, value, where);
    json_array_foreach(words, i, one) fits |= json_equal(one, value);
    if (type == NULL || words != NULL)
        return fits;
    if (json_is_null(value) && json_is_array(type))
        return true;
    fits = strcmp(json_string_value(json_is_array(type) ? json_array_get(type, 0) : type),
                  types[json_typeof(value)]) == 0;
    json_array_foreach(value, i, one) fits &=
        described_by_schema(json_object_get(schema, "items"), one, where);
    json_array_foreach(json_object_get(schema, "required"), i, one) fits &=
        json_object_get(value, json_string_value(one)) != NULL;
    json_object_foreach((json_t *)(uintptr_t)value, name, one) fits &=
        described_by_schema(json_object_get(json_object_get(schema, "properties"), name), one, where);
    return fits;
}

static inline const json_t *described_schema(const char *name)
{
    static json_t *all;
    if (all == NULL)
        all = json_load_file(QUORATE_SOURCE_DIR "/docs/openapi.json", 0, NULL);
    return json_object_get(json_object_get(json_object_get(all, "components"), "schemas"), name);
}

static inline bool described_is(const char *name, const json_t *value, char where[DESCRIBED_WHERE_MAX])
{
    char one[DESCRIBED_NAME_MAX];
    const char *rest = strchr(name, '|');
    if (rest != NULL) {
        snprintf(one, sizeof(one), "%.*s", (int)(rest - name), name);
        return described_is(one, value, where) || described_is(rest + 1, value, where);
    }
    size_t len = strlen(name);
    if (name[len - 1] == '?') {
        snprintf(one, sizeof(one), "%.*s", (int)len - 1, name);
        return json_is_null(value) || described_is(one, value, where);
    }
    if (name[0] == '=')
        return json_is_string(value) && strstr(name, json_string_value(value)) != NULL;
    if (strcmp(name, "@warning") == 0)
        return described_by_schema(
            json_object_get(json_object_get(described_schema("warning"), "properties"), "code"), value,
            where);
    if (strcmp(name, "group_config") == 0 || strncmp(name, "policy_group", strlen("policy_group")) == 0)
        return described_by_schema(described_schema(name), value, where); /* completed by docs/settings.py */
    if (strcmp(name, "object") == 0)
        return true;
    if (strcmp(name, "int") == 0)
        return json_is_integer(value);
    if (strcmp(name, "bool") == 0)
        return json_is_boolean(value);
    if (strcmp(name, "text") == 0)
        return json_is_string(value);
    if (strcmp(name, "time") == 0) {
        const char *time = json_string_value(value);
        return time != NULL && strlen(time) >= 20 && time[10] == 'T' && time[strlen(time) - 1] == 'Z';
    }
    const json_t *shape = described("shapes", name);
    if (shape == NULL)
        fail_msg("api/shapes.json has no %s", name);
    return described_fits(shape, value, where);
}

static inline bool described_has_fields(const json_t *shape, const json_t *value,
                                        char where[DESCRIBED_WHERE_MAX])
{
    const char *name;
    json_t *field;
    char optional[DESCRIBED_NAME_MAX];
    size_t end = strlen(where);
    const json_t *any = json_object_get(shape, "*");
    if (!json_is_object(value))
        return false;
    json_object_foreach((json_t *)(uintptr_t)shape, name, field)
    {
        snprintf(where + end, DESCRIBED_WHERE_MAX - end, ".%s (missing)", name);
        if (name[strlen(name) - 1] != '?' && strcmp(name, "*") != 0 && json_object_get(value, name) == NULL)
            return false;
    }
    json_object_foreach((json_t *)(uintptr_t)value, name, field)
    {
        snprintf(where + end, DESCRIBED_WHERE_MAX - end, ".%s", name);
        snprintf(optional, sizeof(optional), "%s?", name);
        const json_t *wanted = json_object_get(shape, name);
        wanted = wanted != NULL ? wanted : json_object_get(shape, optional);
        wanted = wanted != NULL ? wanted : any;
        if (wanted == NULL || !described_fits(wanted, field, where))
            return false;
    }
    where[end] = '\0';
    return true;
}

/* False: where says what does not fit. */
static inline bool described_fits(const json_t *shape, const json_t *value, char where[DESCRIBED_WHERE_MAX])
{
    const json_t *if_any = json_object_get(shape, "?");
    if (json_is_string(shape))
        return described_is(json_string_value(shape), value, where);
    if (if_any != NULL)
        return json_is_null(value) || described_fits(if_any, value, where);
    if (json_is_object(shape))
        return described_has_fields(shape, value, where);
    for (size_t i = 0; i < json_array_size(value); i++)
        if (!described_fits(json_array_get(shape, 0), json_array_get(value, i), where))
            return false;
    return json_is_array(value);
}

/* Is the path one of "/v1/groups/{g}"? A query counts as its end. */
static inline bool described_path(const char *pattern, const char *target)
{
    while (*pattern != '\0' && *target != '\0' && *target != '?')
        if (*pattern == '{') {
            pattern += strcspn(pattern, "}") + 1;
            target += strcspn(target, "/?");
        } else if (*pattern++ != *target++)
            return false;
    return *pattern == '\0' && (*target == '\0' || *target == '?');
}

/* The name of a request's route; "": there is none. */
static inline const char *described_route(const char *method, const char *target)
{
    static const struct {
        const char *name, *method, *path;
    } rows[] = {
#define ROUTE(name, method, path, command, summary, role, flags) {#name, #method, path},
#include "api/routes.def"
#undef ROUTE
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (strcmp(rows[i].method, method) == 0 && described_path(rows[i].path, target))
            return rows[i].name;
    return "";
}

/* An answer that is no text fits the route of that name, or is a problem. Fails the test with what does not. */
static inline void assert_answer_described(const char *name, unsigned status, const json_t *answer)
{
    char where[DESCRIBED_WHERE_MAX] = "answer";
    const json_t *shape = json_object_get(described("routes", name), "answer");
    if (status >= 400 ? !described_is("problem", answer, where)
                      : shape == NULL || !described_fits(shape, answer, where))
        fail_msg("%s, %u: %s is not as described", name, status, where);
}

/* What was asked, and the answer with its Content-Type. A wrong request may be refused. */
static inline void assert_described(const char *method, const char *target, const char *request,
                                    unsigned status, const char *media, const json_t *answer)
{
    char where[DESCRIBED_WHERE_MAX] = "request";
    const char *name = described_route(method, target);
    const json_t *route = described("routes", name);
    const char *text = json_string_value(json_object_get(route, "text"));
    if (status < 400 && (*name == '\0' || (text != NULL && strncmp(media, text, strlen(text)) == 0)))
        return; /* the page and the description itself; text */
    if (strcmp(media, status < 400 ? "application/json" : "application/problem+json") != 0)
        fail_msg("%s %s, %u: %s is not as described", method, target, status, media);
    assert_answer_described(name, status, answer);
    json_t *body = status < 400 ? json_loads(request, 0, NULL) : NULL;
    if (body != NULL && !described_fits(json_object_get(route, "body"), body, where))
        fail_msg("%s %s, %u: %s is not as described", method, target, status, where);
    json_decref(body);
}

#endif
