/* branch_test.c - the branch list and the health report include routers that were only enrolled. */
#include "storage/record_branch.h"
#include "storage/record_departure.h"
#include "tests/unit/api/api_fixture.h"

enum { G1 = 7, G2 = 9, ROUTER_COUNT = 120, DAY_MS = 86400000 };

static struct identity identity_of(const char *text)
{
    struct identity identity;
    assert_true(branch_identity_parse(&identity, text));
    return identity;
}

static void put_branch(struct store_txn *txn, const char *name, uint32_t group_id)
{
    uint8_t row[BRANCH_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct branch_record branch = {
        .identity = identity_of(name), .modified_ms = 1, .group_count = 1, .groups = {group_id}};
    branch_record_encode(&w, &branch);
    fixture_put(txn, TABLE_BRANCH, branch_row_key(&branch.identity), &w);
}

/* With a group ID, the key was enrolled an hour ago. Otherwise it belongs to the policy. */
static void put_key(struct store_txn *txn, const char *address, uint32_t group_id)
{
    uint8_t row[1024];
    struct writer w = writer_over(row, sizeof(row));
    struct psk_record key = {.peer = prefix_of(address), .psk.len = KEYWRAP_OVERHEAD + 32};
    if (group_id != 0)
        key.enrolment = (struct enrolment){.is_set = true,
                                           .used = true,
                                           .group_id = group_id,
                                           .key = key.psk,
                                           .expires_ms = FIXTURE_NOW_MS + DAY_MS - 3600000};
    psk_record_encode(&w, &key);
    fixture_put(txn, TABLE_PSK, psk_row_key(&key.peer), &w);
}

static void put_departure(struct store_txn *txn, uint64_t number, const char *address, uint32_t group_id,
                          uint64_t last_ms)
{
    uint8_t row[DEPARTURE_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct departure_record left = {.group_id = group_id,
                                    .group = "G",
                                    .identity = identity_of(address),
                                    .addr = addr_of(address),
                                    .last_ms = last_ms,
                                    .left_ms = FIXTURE_NOW_MS - 1000};
    departure_record_encode(&w, &left);
    fixture_put(txn, TABLE_DEPARTURE, audit_row_key(number), &w);
}

static struct store_txn *begin(const struct fixture *f)
{
    struct store_txn *txn;
    assert_ok(store_begin_write(f->store, &txn));
    return txn;
}

/* Returns the identities on all pages. */
static json_t *list_all(struct fixture *f, int limit, const char *filter)
{
    json_t *names = json_array();
    char cursor[128] = "", target[256];
    for (int page = 0; page <= ROUTER_COUNT; page++) {
        snprintf(target, sizeof(target), "/v1/branches?limit=%d%s%s", limit, filter, cursor);
        struct answer a = get(f, target);
        const json_t *rows = at(&a, "branches");
        bool more = json_is_string(at(&a, "next"));
        assert_int_equal(a.status, 200);
        assert_true(!more || json_array_size(rows) == (size_t)limit);
        for (size_t i = 0; i < json_array_size(rows); i++)
            json_array_append(names, json_object_get(json_array_get(rows, i), "identity"));
        if (more)
            snprintf(cursor, sizeof(cursor), "&cursor=%s", json_string_value(at(&a, "next")));
        answer_close(&a);
        if (!more)
            break;
    }
    return names;
}

/* G1 admits 10.1.13.0/24, and G2 admits every peer. */
static void every_router_is_listed_once_and_in_order(void **state)
{
    static const char *const formats[] = {"10.1.13.", "10.1.14.", "site", "2001:db8::"};
    enum { HAS_ROW = 1, IS_ENROLLED = 2, IN_G1 = 4 };
    json_t *all = json_array(), *in_g1 = json_array();
    struct store_txn *txn = begin(*state);
    uint32_t seed = 37;
    store_clear(txn, TABLE_MEMBER); /* branch_list_test.c covers registered routers. */
    for (int i = 0; i < ROUTER_COUNT; i++) {
        char name[64];
        int family = i / (ROUTER_COUNT / 4);
        seed = seed * 1103515245 + 12345;
        unsigned kind = seed >> 16 & (family == 2 ? HAS_ROW | IN_G1 : HAS_ROW | IS_ENROLLED | IN_G1);
        snprintf(name, sizeof(name), "%s%d%s", formats[family], 100 + i, family == 2 ? ".example.net" : "");
        if (family != 2)
            put_key(txn, name, kind & IS_ENROLLED ? G2 : 0);
        if (kind & HAS_ROW)
            put_branch(txn, name, kind & IN_G1 ? G1 : G2);
        if (kind & (HAS_ROW | IS_ENROLLED))
            json_array_append_new(all, json_string(name));
        if (kind & HAS_ROW ? (kind & IN_G1) != 0 : (kind & IS_ENROLLED) != 0 && family == 0)
            json_array_append_new(in_g1, json_string(name));
    }
    assert_ok(store_commit(txn));
    static const int limits[] = {1, 2, 7, 1000};
    for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
        json_t *listed = list_all(*state, limits[i], ""),
               *filtered = list_all(*state, limits[i], "&group=G1");
        assert_true(json_equal(listed, all));
        assert_true(json_equal(filtered, in_g1));
        json_decref(listed);
        json_decref(filtered);
    }
    json_decref(all);
    json_decref(in_g1);
}

static void an_enrolled_router_has_the_groups_that_admit_it(void **state)
{
    struct store_txn *txn = begin(*state);
    put_key(txn, "10.1.13.2", G1);
    put_key(txn, "10.1.20.2", G2);
    put_key(txn, "10.1.21.2", 0);
    assert_ok(store_commit(txn));
    struct answer a = get(*state, "/v1/branches/10.1.13.2");
    assert_int_equal(json_array_size(at(&a, "groups")), 2);
    assert_at_text(&a, "status.state", "registered");
    assert_true(json_is_false(at(&a, "status.provisioned")));
    answer_close(&a);
    a = get(*state, "/v1/branches?q=10.1.2");
    assert_int_equal(json_array_size(at(&a, "branches")), 1);
    assert_int_equal(json_array_size(at(&a, "branches.0.groups")), 1);
    assert_at_text(&a, "branches.0.status.state", "not-registered");
    answer_close(&a);
    a = get(*state, "/v1/branches/10.1.21.2");
    assert_problem(&a, 404, "no-such-branch");
    answer_close(&a);
}

static bool is_reported_absent(struct fixture *f, const char *address)
{
    char target[64];
    bool absent = false;
    snprintf(target, sizeof(target), "/v1/health?address=%s", address);
    struct answer a = get(f, target);
    const json_t *problems = at(&a, "problems");
    for (size_t i = 0; i < json_array_size(problems); i++)
        absent |=
            strcmp(json_string_value(json_object_get(json_array_get(problems, i), "cause")), "absent") == 0;
    answer_close(&a);
    return absent;
}

static void a_dropped_enrolled_router_stays_reported(void **state)
{
    static const struct {
        const char *address;
        uint32_t enrolled_in, dropped_from;
        uint64_t registered_ms_ago;
        bool absent;
    } cases[] = {
        {"10.1.13.10", G1, G1, 60000, true},   {"10.1.13.11", G1, G2, 60000, true},
        {"10.1.13.12", G1, G2, DAY_MS, false}, /* It has moved to G1. */
        {"10.1.13.13", 0, G1, 60000, false},   /* It is not a branch. */
        {"10.1.20.14", G1, G1, 60000, false},  /* G1 no longer admits it. */
        {"10.1.13.2", G1, G1, 60000, false},   /* It has registered again. */
    };
    struct store_txn *txn = begin(*state);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        put_key(txn, cases[i].address, cases[i].enrolled_in);
        put_departure(txn, i + 1, cases[i].address, cases[i].dropped_from,
                      FIXTURE_NOW_MS - cases[i].registered_ms_ago);
    }
    assert_ok(store_commit(txn));
    for (size_t i = 0; i < ARRAY_LEN(cases); i++)
        if (is_reported_absent(*state, cases[i].address) != cases[i].absent)
            fail_msg("%s: expected absent = %d", cases[i].address, cases[i].absent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_router_is_listed_once_and_in_order, setup_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(an_enrolled_router_has_the_groups_that_admit_it, setup_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(a_dropped_enrolled_router_stays_reported, setup_server,
                                        teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
