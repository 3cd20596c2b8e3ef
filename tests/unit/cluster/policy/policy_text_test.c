/* The edits and grants between two documents are found and described. */
#include "tests/unit/cluster/policy/flat_model.h"

static void each_edit_of_a_group_is_described(void **state)
{
    struct ks *ks = *state;
    struct group_config before[] = {test_config("blue", 1), test_config("red", 2)};
    struct group_config after[] = {test_config("azure", 1), test_config("green", 3)};
    after[0].tek_lifetime_s = 7200;
    after[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, 0};
    after[0].selectors[0].protocol = 6;
    after[0].rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 0, 0), 16}};
    after[0].rule_count = 1;
    struct policy *from = policy_with_groups(ks, before, 2), *to = policy_with_groups(ks, after, 2);
    struct policy_text *changes;
    static const char *const expected[] = {
        "group red removed",
        "group azure: name azure, was blue",
        "group azure: tek.transform aes256-gcm16, was aes256-sha256",
        "group azure: tek.lifetime_s 7200, was 3600",
        "group blue: ACL entry 1 removed: permit ip 10.0.0.0/8 10.0.0.0/8",
        "group azure: ACL entry 1 added: permit tcp 10.0.0.0/8 10.0.0.0/8",
        "group azure: member list added; only listed peers may register",
        "group azure: member 10.2.0.0/16 added",
        "group green added, identity 3",
        "group green: ACL entry 1 added: permit ip 10.0.0.0/8 10.0.0.0/8",
    };
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    for (size_t i = 0; i < changes->count; i++)
        assert_string_equal(changes->lines[i], i < ARRAY_LEN(expected) ? expected[i] : "no more");
    assert_int_equal(changes->count, ARRAY_LEN(expected));
    free(changes);
    policy_free(from);
    policy_free(to);
}

static void a_moved_acl_entry_is_the_only_one_reported(void **state)
{
    struct group_config before = test_config("blue", 1);
    before.selector_count = POLICY_SELECTOR_MAX;
    struct group_config after = before;
    struct selector entry = {
        .src = {addr_v4(10, 0, 0, 0), 8}, .dst = {addr_v4(10, 0, 0, 0), 8}, .protocol = 6};
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++) {
        entry.dst_port++;
        before.selectors[i] = after.selectors[(i + 1) % POLICY_SELECTOR_MAX] = entry;
    }
    struct policy *from = policy_with_groups(*state, &before, 1), *to = policy_with_groups(*state, &after, 1);
    struct policy_text *changes;
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    assert_int_equal(changes->count, 2);
    assert_string_equal(changes->lines[0],
                        "group blue: ACL entry 1 added: permit tcp 10.0.0.0/8 10.0.0.0/8 port 256");
    assert_non_null(strstr(changes->lines[1], "entry 256 removed"));
    free(changes);
    policy_free(from);
    policy_free(to);
}

/* Replacing a key evicts nobody immediately, so it would otherwise look harmless. */
static void a_key_that_replaces_another_is_described_with_a_warning(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec before[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("one"), NULL}},
                           after[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("two"), NULL},
                                      {{addr_v4(10, 2, 255, 0), 24}, bytes_of_text("three"), NULL},
                                      {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text("four"), NULL}};
    struct policy_spec old = {.has_psks = true, .psks = before, .psk_count = 1},
                       new = {.has_psks = true, .psks = after, .psk_count = 3};
    struct policy *from, *to;
    struct policy_text *changes;
    static const char *const expected[] = {
        "pre-shared key for 10.2.0.0/16 changed; those members need the new key to register",
        ("pre-shared key for 10.2.255.0/24 added; those members must use it instead of the key for "
         "10.2.0.0/16"),
        "pre-shared key for 10.3.0.0/16 added",
    };
    assert_ok(policy_make(&maker, &old, &from));
    assert_ok(policy_make(&maker, &new, &to));
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    assert_int_equal(changes->count, ARRAY_LEN(expected));
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        assert_string_equal(changes->lines[i], expected[i]);
    free(changes);
    policy_free(from);
    policy_free(to);
}

static void every_kind_of_restored_access_is_named(void **state)
{
    static struct group_config from[2], to[2];
    static const char *const expected[] = {
        "pre-shared key for 10.2.0.0/16: name b.example.net",
        "pre-shared key for 10.2.0.0/16: use by c.example.net under its address",
        "pre-shared key for 10.2.0.0/16: use by 10.2.2.1/32",
        "group blue: every authenticated peer (member list removed)",
        "group blue: router certificates (router_certificates on)",
        "group red: peers that are not branches (branches_only off)",
        "group red: members without a PPK (require_ppk off)",
        "group red: GDOI members (protocol)",
    };
    struct policy_psk keys[] = {{{addr_v4(10, 2, 0, 0), 16}, .names = "a.example.net c.example.net"},
                                {.peer = host_entry(1).prefix}};
    struct policy_psk wider = {keys[0].peer, .names = "a.example.net b.example.net"};
    struct policy_text *grants;
    (void)state;
    from[0] = to[0] = test_config("blue", 1);
    from[1] = to[1] = test_config("red", 2);
    from[0].rules[from[0].rule_count++] = host_entry(1);
    to[0].router_certificates = from[1].branches_only = from[1].require_ppk = true;
    from[1].protocol = GROUP_PROTOCOL_GIKEV2;
    grants = describe_grants(&(struct policy){.groups = from, .group_count = 2, .psks = keys, .psk_count = 2},
                             &(struct policy){.has_groups = true,
                                              .has_psks = true,
                                              .groups = to,
                                              .group_count = 2,
                                              .psks = &wider,
                                              .psk_count = 1});
    assert_int_equal(grants->listed, ARRAY_LEN(expected));
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        assert_string_equal(grants->lines[i], expected[i]);
    free(grants);
}

static void long_lists_of_changes_are_complete(void **state)
{
    static struct policy_psk keys[POLICY_CHANGE_MAX + 1];
    struct policy none = {.psks = keys}, all = {.has_psks = true, .psks = keys, .psk_count = ARRAY_LEN(keys)};
    struct policy_text *changes, *grants;
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(keys); i++)
        keys[i].peer = (struct prefix){addr_v4(10, 3, (uint8_t)(i >> 8), (uint8_t)i), 32};
    assert_ok(policy_text_compare(&none, &all, SIZE_MAX, &changes));
    grants = describe_grants(&none, &all);
    assert_string_equal(changes->lines[POLICY_CHANGE_MAX], "pre-shared key for 10.3.4.0/32 added");
    assert_string_equal(grants->lines[POLICY_CHANGE_MAX], "deleted pre-shared key for 10.3.4.0/32");
    free(changes);
    free(grants);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(each_edit_of_a_group_is_described),
        POLICY_TEST(a_moved_acl_entry_is_the_only_one_reported),
        POLICY_TEST(a_key_that_replaces_another_is_described_with_a_warning),
        POLICY_TEST(every_kind_of_restored_access_is_named),
        POLICY_TEST(long_lists_of_changes_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
