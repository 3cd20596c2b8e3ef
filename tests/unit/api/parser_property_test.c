/* Parsers of the API under random input from fixed seeds: what is written reads as the same. */
#include <stdio.h>
#include <string.h>

#include "api/http/request.h"
#include "api/view/conf_text.h"
#include "base/conf/conf.h"
#include "tests/lib/test.h"

enum { RUNS = 4000, WORD_MAX = 24, DEPTH = 3 };

static uint32_t seed;

static uint32_t draw(uint32_t below)
{
    seed = seed * 1664525 + 1013904223;
    return (seed >> 8) % below;
}

/* Of characters that a name may have, of one to four octets. */
static void random_word(char out[WORD_MAX])
{
    static const char *const pieces[] = {"a",
                                         "Z",
                                         "7",
                                         " ",
                                         "/",
                                         "?",
                                         "&",
                                         "=",
                                         "%",
                                         "+",
                                         "#",
                                         "\"",
                                         "\\",
                                         "\xc3\xa9",
                                         "\xe5\xaf\x86",
                                         "\xf0\x9f\x94\x91"};
    size_t len = 0;
    for (uint32_t count = 1 + draw(5); count > 0; count--)
        len += (size_t)snprintf(out + len, WORD_MAX - len, "%s", pieces[draw(ARRAY_LEN(pieces))]);
}

/* Plain where it may be and the draw says so; hexadecimal digits in either case. plus is the character that '+'
 * stands for in this part of the target. */
static size_t escape(char *out, const char *word, char plus)
{
    size_t len = 0;
    for (; *word != '\0'; word++) {
        if (*word == plus && draw(2) == 0) {
            out[len++] = '+';
            continue;
        }
        bool plain = (*word >= 'a' && *word <= 'z') || (*word >= 'A' && *word <= 'Z') ||
                     (*word >= '0' && *word <= '9');
        len += (size_t)snprintf(out + len, 4,
                                plain && draw(4) != 0 ? "%c"
                                : draw(2) == 0        ? "%%%02X"
                                                      : "%%%02x",
                                (unsigned char)*word);
    }
    return len;
}

static void targets_come_apart_as_they_were_put_together(void **state)
{
    (void)state;
    for (uint32_t run = 0; run < RUNS; run++) {
        char words[SEGMENT_MAX + QUERY_MAX][WORD_MAX], target[TARGET_MAX];
        struct request request;
        size_t len = 0, segments, parameters;
        seed = run;
        segments = 1 + draw(SEGMENT_MAX);
        parameters = draw(QUERY_MAX + 1);
        for (size_t i = 0; i < segments; i++) {
            random_word(words[i]);
            target[len++] = '/';
            len += escape(target + len, words[i], '+');
        }
        for (size_t i = 0; i < parameters; i++) {
            random_word(words[segments + i]);
            len += (size_t)snprintf(target + len, 8, "%cp%zu=", i == 0 ? '?' : '&', i);
            len += escape(target + len, words[segments + i], ' ');
        }
        target[len] = '\0';
        assert_ok(request_parse(&request, target));
        assert_int_equal(request.segment_count, segments);
        assert_int_equal(request.query_count, parameters);
        for (size_t i = 0; i < segments; i++)
            assert_string_equal(request.segments[i], words[i]);
        for (size_t i = 0; i < parameters; i++)
            assert_string_equal(request.query[i].value, words[segments + i]);
    }
}

static json_t *random_json(unsigned depth)
{
    char word[WORD_MAX], name[16];
    uint32_t kind = draw(depth == 0 ? 3 : 5);
    random_word(word);
    if (kind < 3)
        return kind == 0   ? json_string(word)
               : kind == 1 ? json_integer(draw(1u << 24))
                           : json_boolean(draw(2));
    json_t *json = kind == 3 ? json_object() : json_array();
    for (uint32_t i = 0, count = draw(4); i < count; i++) {
        snprintf(name, sizeof(name), "k%u", i);
        if (kind == 3)
            json_object_set_new(json, name, random_json(depth - 1));
        else
            json_array_append_new(json, random_json(depth - 1));
    }
    return json;
}

static bool is_same(const struct conf_node *group, const char *name, const json_t *json);

static bool same_members(const struct conf_node *group, json_t *json)
{
    const char *name;
    json_t *value;
    json_object_foreach(json, name, value) if (!is_same(group, name, value)) return false;
    return true;
}

static bool is_same(const struct conf_node *group, const char *name, const json_t *json)
{
    struct conf_error error;
    const struct conf_node *node = NULL;
    const char *text = "";
    uint64_t number = 0;
    bool flag = false;
    switch (json_typeof(json)) {
    case JSON_STRING:
        return conf_long_text(group, name, &text, &error) == E_OK &&
               strcmp(text, json_string_value(json)) == 0;
    case JSON_INTEGER:
        return conf_u64(group, name, true, 0, INT64_MAX, &number, &error) == E_OK &&
               number == (uint64_t)json_integer_value(json);
    case JSON_TRUE:
    case JSON_FALSE:
        return conf_bool(group, name, true, &flag, &error) == E_OK && flag == json_is_true(json);
    case JSON_OBJECT:
        return conf_group(group, name, &node, &error) == E_OK && node != NULL &&
               same_members(node, (json_t *)(uintptr_t)json);
    default:
        return conf_list(group, name, &node, &error) == E_OK && conf_count(node) == json_array_size(json);
    }
}

/* What a client sends as JSON is read as the text of a configuration. */
static void json_becomes_a_configuration_that_says_the_same(void **state)
{
    (void)state;
    for (uint32_t run = 0; run < RUNS; run++) {
        struct conf_text text = {0};
        struct conf_file *file = NULL;
        struct conf_error error;
        char why[CONF_TEXT_WHY_MAX], name[16];
        json_t *json = json_object();
        seed = run;
        for (uint32_t i = 0, count = 1 + draw(4); i < count; i++) {
            snprintf(name, sizeof(name), "k%u", i);
            json_object_set_new(json, name, random_json(DEPTH));
        }
        assert_ok(conf_text_write(&text, json, why));
        if (conf_open_text(&file, "json", text.data, text.len, &error) != E_OK)
            fail_msg("run %u, line %u: %s\n%s", run, error.line, error.message, text.data);
        if (!same_members(conf_root(file), json))
            fail_msg("run %u:\n%s", run, text.data);
        conf_free(file);
        conf_text_close(&text);
        json_decref(json);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(targets_come_apart_as_they_were_put_together),
        cmocka_unit_test(json_becomes_a_configuration_that_says_the_same),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
