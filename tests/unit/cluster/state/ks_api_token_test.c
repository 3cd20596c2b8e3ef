/* API tokens have unique names, expire, and can be revoked. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static struct access_token token(const struct ks *ks, const char *name, uint8_t hash_start)
{
    struct access_token t = {
        .role = ROLE_VIEWER, .hash = {hash_start, 7}, .expires_ms = ks->now_ms + 60000, .by = "ada"};
    snprintf(t.name, sizeof(t.name), "%s", name);
    return t;
}

static err_t set_token(struct ks *ks, struct access_token t)
{
    struct command c = {.type = CMD_ACCESS_TOKEN_SET, .u.access_token_set.token = t};
    return apply(ks, &c);
}

static err_t revoke_token(struct ks *ks, const char *name)
{
    struct command c = {.type = CMD_ACCESS_TOKEN_DROP};
    snprintf(c.u.access_token_drop.name, ACCESS_NAME_MAX, "%s", name);
    return apply(ks, &c);
}

static void a_name_has_one_token_until_it_expires(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_token(ks, token(ks, "grafana", 9)));
    assert_ok(set_token(ks, token(ks, "noc", 3)));
    assert_err(set_token(ks, token(ks, "grafana", 4)), E_EXISTS);
    assert_err(set_token(ks, token(ks, "other", 3)), E_DUPLICATE);
    assert_int_equal(ks->state.api_token_count, 2);
    assert_string_equal(ks->state.api_tokens[0].name, "noc"); /* Tokens are sorted by hash. */
    ks->now_ms += 60000;
    assert_ok(set_token(ks, token(ks, "grafana", 4)));
    assert_int_equal(ks->state.api_token_count, 2);
    assert_int_equal(ks->state.api_tokens[1].hash[0], 4);
    struct access_token old = token(ks, "old", 5);
    old.expires_ms = ks->now_ms;
    assert_err(set_token(ks, old), E_EXPIRED);
}

static void a_revoked_token_is_deleted(void **state)
{
    struct ks *ks = *state;
    assert_err(revoke_token(ks, "noc"), E_NOT_FOUND);
    assert_ok(set_token(ks, token(ks, "noc", 3)));
    assert_ok(revoke_token(ks, "noc"));
    assert_err(revoke_token(ks, "noc"), E_NOT_FOUND);
    assert_int_equal(ks->state.api_token_count, 0);
}

static void expired_tokens_make_room(void **state)
{
    struct ks *ks = *state;
    char name[ACCESS_NAME_MAX];
    ks->skip_reload_check = true;
    for (unsigned i = 0; i < ACCESS_TOKEN_MAX; i++) {
        snprintf(name, sizeof(name), "t%u", i);
        struct access_token t = token(ks, name, (uint8_t)i);
        t.expires_ms += i < 2 ? 0 : 60000;
        assert_ok(set_token(ks, t));
    }
    assert_err(set_token(ks, token(ks, "more", 200)), E_FULL);
    ks->now_ms += 60000;
    ks->skip_reload_check = false;
    assert_ok(set_token(ks, token(ks, "more", 200)));
    assert_int_equal(ks->state.api_token_count, ACCESS_TOKEN_MAX - 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_level_2, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_name_has_one_token_until_it_expires),
        TEST(a_revoked_token_is_deleted),
        TEST(expired_tokens_make_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
