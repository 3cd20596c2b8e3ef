/* GET /v1/audit/holders: who held keys of a group at some time, and whether that is all of them. */
#include "storage/record_departure.h"
#include "tests/unit/api/api_fixture.h"

enum { HOUR_MS = 3600000 };
static const uint64_t since_ms = FIXTURE_NOW_MS - 48ULL * HOUR_MS;

static void put_left(struct store_txn *txn, uint64_t number, const char *address, uint64_t first_ms,
                     uint64_t left_ms)
{
    uint8_t row[DEPARTURE_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct addr addr = addr_of(address);
    departure_record_encode(&w, &(struct departure_record){.group_id = 7,
                                                           .group = "G1",
                                                           .identity = identity_from_addr(&addr),
                                                           .addr = addr,
                                                           .first_ms = first_ms,
                                                           .last_ms = first_ms,
                                                           .left_ms = left_ms,
                                                           .keys_end_ms = left_ms + HOUR_MS});
    fixture_put(txn, TABLE_DEPARTURE, audit_row_key(number), &w);
}

static int setup(void **state)
{
    struct store_txn *txn;
    uint8_t row[16];
    struct writer w = writer_over(row, sizeof(row));
    if (setup_server(state) != 0)
        return -1;
    assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
    departure_since_encode(&w, since_ms);
    fixture_put(txn, TABLE_DEPARTURE, audit_row_key(0), &w);
    put_left(txn, 5, "10.1.13.77", FIXTURE_NOW_MS - 40ULL * HOUR_MS, FIXTURE_NOW_MS - 30ULL * HOUR_MS);
    put_left(txn, 6, "10.1.13.78", FIXTURE_NOW_MS - 36ULL * HOUR_MS, FIXTURE_NOW_MS - 20ULL * HOUR_MS);
    assert_ok(store_commit(txn));
    return 0;
}

/* "10.1.13.77 10.1.13.78 ", page by page. */
static void names_at(struct fixture *f, uint64_t at_ms, int limit, char out[1024], bool *complete)
{
    char target[512], cursor[300] = "";
    size_t len = 0;
    out[0] = '\0';
    for (bool more = true; more;) {
        snprintf(target, sizeof(target), "/v1/audit/holders?group=G1&at_ms=%llu&limit=%d%s%s",
                 (unsigned long long)at_ms, limit, *cursor != '\0' ? "&cursor=" : "", cursor);
        struct answer a = get(f, target);
        const json_t *h, *next = json_object_get(a.json, "next");
        size_t i;
        assert_int_equal(a.status, 200);
        assert_true(json_array_size(json_object_get(a.json, "holders")) <= (size_t)limit);
        json_array_foreach(json_object_get(a.json, "holders"), i, h) len +=
            (size_t)snprintf(out + len, 1024 - len, "%s ", json_string_value(json_object_get(h, "identity")));
        *complete = json_is_true(json_object_get(a.json, "complete"));
        more = json_is_string(next);
        if (more)
            snprintf(cursor, sizeof(cursor), "%s", json_string_value(next));
        answer_close(&a);
    }
}

static void those_who_left_since_count(void **state)
{
    char names[1024], paged[1024];
    bool complete;
    names_at(*state, FIXTURE_NOW_MS - 35ULL * HOUR_MS, 100, names, &complete);
    assert_string_equal(names, "10.1.13.77 10.1.13.78 ");
    assert_true(complete);
    names_at(*state, FIXTURE_NOW_MS - 30ULL * HOUR_MS + 1, 100, names, &complete);
    assert_string_equal(names, "10.1.13.77 10.1.13.78 "); /* its last key lives on for an hour */
    names_at(*state, FIXTURE_NOW_MS - 29ULL * HOUR_MS, 100, names, &complete);
    assert_string_equal(names, "10.1.13.78 ");
    names_at(*state, FIXTURE_NOW_MS, 100, names, &complete);
    assert_non_null(strstr(names, "10.1.13.2 "));
    assert_null(strstr(names, "10.1.13.77 "));
    names_at(*state, FIXTURE_NOW_MS, 1, paged, &complete);
    assert_string_equal(paged, names);
}

static void what_is_not_known_any_more_is_told(void **state)
{
    char names[1024];
    bool complete;
    names_at(*state, since_ms - 1, 100, names, &complete);
    assert_false(complete);
}

static void wrong_questions_are_refused(void **state)
{
    static const char *const targets[] = {
        "/v1/audit/holders",
        "/v1/audit/holders?group=G1&at_ms=0",
        "/v1/audit/holders?group=G1&at_ms=253402300800000",
        "/v1/audit/holders?group=G1&limit=1001",
        "/v1/audit/holders?group=G1&cursor=",
        "/v1/audit/holders?group=G1&cursor=x00",
        "/v1/audit/holders?group=G1&cursor=l0g",
    };
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        struct answer a = get(*state, targets[i]);
        assert_problem(&a, 400, "bad-request");
        answer_close(&a);
    }
}

static void a_deleted_group_keeps_its_history(void **state)
{
    char names[1024];
    bool complete;
    struct store_txn *txn;
    assert_ok(store_begin_write(((struct fixture *)*state)->store, &txn));
    store_clear(txn, TABLE_GROUP);
    assert_ok(store_commit(txn));
    names_at(*state, FIXTURE_NOW_MS - 29ULL * HOUR_MS, 100, names, &complete);
    assert_string_equal(names, "10.1.13.78 ");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown_server)
    const struct CMUnitTest tests[] = {
        TEST(those_who_left_since_count), TEST(what_is_not_known_any_more_is_told),
        TEST(a_deleted_group_keeps_its_history), TEST(wrong_questions_are_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
