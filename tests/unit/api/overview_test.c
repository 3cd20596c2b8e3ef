/* What the page for a browser reads: the overview, the search over all groups, a rekey under way, its own files. */
#include "tests/unit/api/api_fixture.h"

/* 10.1.15.7 misses the last two rekeys; 10.1.16.8 cannot do the policy. */
static int setup_sick(void **state)
{
    struct fixture *f = malloc(sizeof(*f));
    struct store_txn *txn;
    fixture_open(f);
    assert_ok(store_begin_write(f->store, &txn));
    struct member_record m = fixture_member(7, "10.1.15.7", 0x0b);
    m.missed_in_row = 2;
    m.sent_seq[0] = 11;
    m.sent_seq[1] = 10;
    put_member(txn, &m);
    m = fixture_member(9, "10.1.16.8", 0x0a);
    m.quarantined_ms = FIXTURE_NOW_MS - 60000;
    m.quarantine = "no aes256-gcm16";
    m.seq_base = 31;
    put_member(txn, &m);
    struct rekey_record rekey = {
        .group_id = 9, .kind = REKEY_RESET, .seq = 31, .created_ms = FIXTURE_NOW_MS - 5000};
    put_rekey(txn, &rekey);
    store_set_applied(txn, FIXTURE_INDEX, 2);
    assert_ok(store_commit(txn));
    fixture_serve(f);
    *state = f;
    return 0;
}

static const char *text_of(const struct answer *a, const char *path)
{
    const char *text = json_string_value(at(a, path));
    return text != NULL ? text : "(none)";
}

static void the_overview_names_causes_and_not_members(void **state)
{
    struct answer a = get(*state, "/v1/overview");
    assert_int_equal(a.status, 200);
    assert_string_equal(text_of(&a, "groups.0.name"), "G1");
    assert_int_equal(json_integer_value(at(&a, "groups.0.members")), 4);
    assert_string_equal(text_of(&a, "groups.0.troubles.0.trouble"), "datapath");
    assert_string_equal(text_of(&a, "groups.0.troubles.0.examples.0.detail"),
                        "failed: the kernel has no ESP");
    assert_string_equal(text_of(&a, "groups.0.troubles.1.trouble"), "silent");
    assert_string_equal(text_of(&a, "groups.0.troubles.1.since"), "2026-11-24T12:50:00.000Z"); /* rekey 10 */
    assert_string_equal(text_of(&a, "groups.1.troubles.0.trouble"), "policy");
    assert_at_null(&a, "groups.0.registered_again");
    assert_at_number(&a, "groups.1.registered_again", 1); /* the other one has not come yet */
    assert_int_equal(json_array_size(at(&a, "groups.0.keys")), 2);
    assert_string_equal(text_of(&a, "groups.0.keys.0.use"), "ending");
    assert_string_equal(text_of(&a, "groups.0.keys.1.use"), "in-use");
    answer_close(&a);
}

static void found(void *f, const char *query, int count, const char *first)
{
    char target[256];
    snprintf(target, sizeof(target), "/v1/members?%s", query);
    struct answer a = get(f, target);
    assert_int_equal(a.status, 200);
    assert_int_equal(json_integer_value(at(&a, "found")), count);
    assert_int_equal(json_array_size(at(&a, "members")), count);
    if (count > 0)
        assert_string_equal(text_of(&a, "members.0.identity"), first);
    answer_close(&a);
}

static void members_are_found_by_name_address_group_and_trouble(void **state)
{
    found(*state, "q=BRANCH7", 1, "branch7.example.net");
    found(*state, "q=10.1.15.", 2, "10.1.15.7");
    found(*state, "q=.15.", 1, "10.1.15.7"); /* a part of the name, but only the beginning of an address */
    found(*state, "trouble=any", 3, "10.1.14.2");
    found(*state, "trouble=silent", 1, "10.1.15.7");
    found(*state, "trouble=policy&group=G1", 0, "");
    found(*state, "q=nobody", 0, "");
}

static void a_search_comes_in_pages(void **state)
{
    struct answer a = get(*state, "/v1/members?limit=2");
    char target[512];
    size_t seen = 0;
    for (;;) {
        assert_int_equal(json_integer_value(at(&a, "found")), 5);
        seen += json_array_size(at(&a, "members"));
        const char *next = json_string_value(at(&a, "next"));
        if (next == NULL)
            break;
        snprintf(target, sizeof(target), "/v1/members?limit=2&cursor=%s", next);
        answer_close(&a);
        a = get(*state, target);
    }
    answer_close(&a);
    assert_int_equal(seen, 5);
}

static void wrong_searches_are_refused(void **state)
{
    static const char *const wrong[] = {"trouble=x", "limit=0", "limit=1001", "cursor=xyz", "cursor=", "p=1"};
    char target[128];
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        snprintf(target, sizeof(target), "/v1/members?%s", wrong[i]);
        struct answer a = get(*state, target);
        assert_problem(&a, 400, "bad-request");
        answer_close(&a);
    }
    struct answer a = get(*state, "/v1/members?group=G9");
    assert_problem(&a, 404, "no-such-group");
    answer_close(&a);
}

static void the_page_comes_with_a_strict_policy(void **state)
{
    char text[512];
    static const char *const files[] = {"/", "/page/index.html", "/page/app.js", "/page/style.css"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        struct answer a = get(*state, files[i]);
        assert_int_equal(a.status, 200);
        assert_non_null(
            strstr(header_of(&a, "Content-Security-Policy", text, sizeof(text)), "default-src 'none'"));
        answer_close(&a);
    }
    struct answer a = get(*state, "/page/..%2Fksd.conf");
    assert_problem(&a, 404, "no-such-path");
    answer_close(&a);
    a = get(*state, "/page/absent.js");
    assert_problem(&a, 404, "no-such-path");
    answer_close(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_overview_names_causes_and_not_members, setup_sick,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(members_are_found_by_name_address_group_and_trouble, setup_sick,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(a_search_comes_in_pages, setup_sick, teardown_server),
        cmocka_unit_test_setup_teardown(wrong_searches_are_refused, setup_sick, teardown_server),
        cmocka_unit_test_setup_teardown(the_page_comes_with_a_strict_policy, setup_sick, teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
