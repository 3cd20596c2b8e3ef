/* Every row of the schema is parsed, stored, compared and exported. */
#include "api/view/conf_text.h"
#include "api/view/view_doc.h"
#include "server/config/config.h"
#include "storage/group_setting.h"
#include "tests/lib/test.h"

#include <string.h>

#define GROUP(more)                                                                                          \
    "groups = ({ name = \"G\"; identity = 1; server_address = \"10.0.0.1\"; policy = ({});" more "});"

static struct ksd_config *parse(const char *text, size_t len)
{
    struct ksd_config *config = NULL;
    struct conf_error error = {0};
    struct config_text source = {.name = "test", .text = text, .len = len, .sign_alg = SIGN_RSA};
    if (config_policy_read(&config, &source, &error) != E_OK)
        fail_msg("%s", error.message);
    return config;
}

static void assert_round_trips(const struct group_config *group)
{
    static uint8_t row[RECORD_LEN_MAX];
    static struct group_config stored;
    struct writer w = writer_over(row, sizeof(row));
    group_config_encode(&w, group);
    struct reader r = reader_over(writer_bytes(&w));
    group_config_decode(&r, &stored);
    assert_ok(reader_end(&r));
    stored.runway = group->runway; /* The enclosing record stores it. */
    assert_true(group_config_equal(group, &stored));

    struct conf_text text;
    char why[CONF_TEXT_WHY_MAX];
    json_t *doc = json_pack("{s:[o]}", "groups", view_doc_group(group));
    assert_ok(conf_text_write(&text, doc, why));
    struct ksd_config *parsed = parse(text.data, text.len);
    assert_true(group_config_equal(group, parsed->groups));
    config_free(parsed);
    conf_text_close(&text);
    json_decref(doc);
}

/* Tries the value in each sample group that allows it, and returns whether there was one. */
static bool try_value(const struct group_setting *s, uint64_t value)
{
    static const char *const samples[] = {
        GROUP("protocol = \"gikev2\";"),
        GROUP("tek = { lifetime_s = 1209600; }; kek = { lifetime_s = 2419200; };"),
        GROUP("legacy = true; rekey = { activation_s = 0; deactivation_s = 3600; };"),
        GROUP("tek = { transform = \"aes128-gcm16\"; sid_bits = 8; }; replay = { window_ms = 5; };"
              "rekey = { transport = \"multicast\"; address = \"239.1.1.1\"; };")};
    static struct group_config group;
    char why[SETTING_ERROR_MAX];
    bool tried = false;
    for (size_t i = 0; i < ARRAY_LEN(samples); i++) {
        struct ksd_config *config = parse(samples[i], strlen(samples[i]));
        group = config->groups[0];
        uint64_t before = setting_get(s, &group);
        setting_set(s, &group, value);
        assert_int_equal(group_config_equal(&group, config->groups), before == value);
        config_free(config);
        if ((before == 0 && s->initial != 0 && (s->flags & SETTING_SPARSE) != 0) ||
            (group.rekey_group.addr.family == 0 && group.rekey_group.port != 0) ||
            (group.replay_window_ms != 0 && group.replay_attribute == 0) ||
            !group_check(&group, SIGN_RSA, why))
            continue;
        assert_round_trips(&group);
        if (s->tag != 0 && value != 0)
            assert_true(group_config_level(&group) >= SETTING_TAGGED_LEVEL);
        tried = true;
    }
    return tried;
}

static void every_choice_and_bound_survives_storage_and_export(void **state)
{
    (void)state;
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        bool tried = s->max == 0 || (try_value(s, s->min) && try_value(s, s->max));
        for (size_t i = 0; s->set != NULL && setting_choice_at(s->set, i) != NULL; i++)
            tried = tried && try_value(s, setting_choice_at(s->set, i)->value);
        if (!tried)
            fail_msg("no sample group allows a value of %s", s->name);
    }
}

static void tags_are_unique_and_default_to_zero(void **state)
{
    (void)state;
    bool used[UINT8_MAX + 1] = {false};
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        assert_true(s->tag == 0 || (!used[s->tag] && s->initial == 0));
        used[s->tag] = true;
    }
    struct ksd_config *config = parse(GROUP(""), strlen(GROUP("")));
    assert_int_equal(group_config_level(config->groups), 1);
    config_free(config);
}

static void a_deprecated_setting_produces_a_warning(void **state)
{
    (void)state;
    const char *text = GROUP("dialect = { ack_short_length = true; };");
    struct ksd_config *config = parse(text, strlen(text));
    assert_int_equal(config->notes.count, 1);
    assert_non_null(strstr(config->notes.note[0].message, "ack_short_length: Deprecated"));
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_choice_and_bound_survives_storage_and_export),
        cmocka_unit_test(tags_are_unique_and_default_to_zero),
        cmocka_unit_test(a_deprecated_setting_produces_a_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
