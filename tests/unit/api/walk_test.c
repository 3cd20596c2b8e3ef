/* Every path of routes.def meets every kind of bad request: a new one is in it by itself. Each is refused with a problem, nothing is asked
 * of the loop, and the server goes on. */
#include "api/http/http_server.h"
#include "api/http/user.h"
#include "api/route.h"
#include "proto/crypto/prf.h"
#include "tests/unit/api/api_fixture.h"

static const struct route_row {
    const char *method, *path;
    enum need need;
    unsigned flags;
} rows[] = {
#define ROUTE(name, method, path, command, summary, role, flags) {#method, path, NEED_##role, flags},
#include "api/routes.def"
#undef ROUTE
};

/* The path with something in the place of each {...}. */
static const char *filled(const char *path, const char *with, char out[1024])
{
    size_t len = 0;
    while (*path != '\0') {
        size_t plain = strcspn(path, "{");
        len += (size_t)snprintf(out + len, 1024 - len, "%.*s", (int)plain, path);
        path += plain;
        if (*path != '{')
            break;
        len += (size_t)snprintf(out + len, 1024 - len, "%s", with);
        path += strcspn(path, "}") + 1;
    }
    return out;
}

static bool writes(const struct route_row *row)
{
    return strcmp(row->method, "GET") != 0;
}

static void check_refused(const struct route_row *row, struct answer *a, int status, const char *what)
{
    char media[64];
    if (a->status != status || a->json == NULL)
        fail_msg("%s %s, %s: status %d, wanted %d: %s", row->method, row->path, what, a->status, status,
                 a->raw);
    assert_string_equal(header_of(a, "Content-Type", media, sizeof(media)), "application/problem+json");
    assert_at_number(a, "status", status);
    answer_close(a);
}

static void refuse(const struct fixture *f, const struct route_row *row, const char *headers,
                   const char *body, int status, const char *what)
{
    char target[1024];
    struct answer a = request_with(f, row->method, filled(row->path, "G1", target), headers, body);
    check_refused(row, &a, status, what);
}

static void add_token(const struct fixture *f, const char *token, enum access_role role, uint64_t expires_ms)
{
    struct access_token t = {.role = role, .expires_ms = expires_ms, .by = "root"};
    struct bytes text = bytes_of_text(token);
    struct store_txn *txn;
    uint8_t buf[ACCESS_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    snprintf(t.name, sizeof(t.name), "%s", token);
    assert_ok(hash_parts(HASH_SHA256, &text, 1, t.hash));
    access_record_encode(&w, &t);
    assert_ok(store_begin_write(f->store, &txn));
    fixture_put(txn, TABLE_ACCESS, node_row_key(t.hash), &w);
    assert_ok(store_commit(txn));
}

static void other_methods_are_refused(void **state)
{
    char target[1024];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct answer a = request_with(*state, "TRACE", filled(rows[i].path, "G1", target), "", "");
        assert_true(has_header(&a, "Allow"));
        check_refused(&rows[i], &a, 405, "TRACE");
    }
}

static void strange_bodies_are_refused(void **state)
{
    struct fixture *f = *state;
    enum { DEEP = 5000 };
    static const char json[] = "Content-Type: application/json\r\n";
    char deep[DEEP + 1], headers[256], target[1024];
    memset(deep, '[', DEEP);
    deep[DEEP] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (!writes(&rows[i]))
            continue;
        refuse(f, &rows[i], "Content-Type: application/json\r\nContent-Length: 104857600\r\n", "", 413,
               "100 MB");
        refuse(f, &rows[i], "Content-Type: text/plain\r\nContent-Length: 2\r\n", "{}", 415, "text");
        assert_coding_refused(f, rows[i].method, filled(rows[i].path, "G1", target), "gzip");
        snprintf(headers, sizeof(headers), "%sContent-Length: %d\r\n", json, DEEP);
        refuse(f, &rows[i], headers, deep, 400, "5,000 brackets");
        snprintf(headers, sizeof(headers), "%sContent-Length: 10\r\n", json);
        refuse(f, &rows[i], headers, "{\"a\":\"\xff\"} ", 400, "no UTF-8");
        snprintf(headers, sizeof(headers), "%sContent-Length: 6\r\n", json);
        refuse(f, &rows[i], headers, "[1,2] ", 400, "no object");
        if (strstr(rows[i].path, "/v1/policy") != NULL)
            continue; /* what a policy may have is the loop's to say */
        snprintf(headers, sizeof(headers), "%sContent-Length: 19\r\n", json);
        refuse(f, &rows[i], headers, "{\"no_such_membe\":1}", 400, "an unknown member");
    }
    assert_nothing_asked(f);
}

static void strangers_are_refused(void **state)
{
    struct fixture *f = *state;
    add_token(f, "ksd_see", ROLE_VIEWER, FIXTURE_NOW_MS + 1000);
    add_token(f, "ksd_old", ROLE_CRYPTO_OFFICER, FIXTURE_NOW_MS);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        refuse(f, &rows[i], "Origin: http://evil.example\r\n", "", 403, "a page of another origin");
        if (!user_may(ROLE_VIEWER, rows[i].need))
            refuse(f, &rows[i], "Authorization: Bearer ksd_see\r\n", "", 403, "a viewer");
        if (writes(&rows[i]) && (rows[i].flags & ROUTE_VERSIONED) == 0)
            refuse(f, &rows[i], "If-Match: \"1\"\r\n", "", 412, "If-Match");
    }
    for (size_t i = 0; i < 10; i++) /* more of them, and the address waits a minute */
        refuse(f, &rows[i * ARRAY_LEN(rows) / 10], "Authorization: Bearer ksd_old\r\n", "", 401,
               "an expired token");
    assert_nothing_asked(f);
}

/* Text of others stays text: no answer has a control character, in its headers or its body, or markup that a browser could take for a page. */
static void names_of_others_stay_text(void **state)
{
    static const char *const names[] = {"%1b%5b2J",
                                        "%0d%0aSet-Cookie:%20a=b",
                                        "%00",
                                        "%c2%9b2J",
                                        "%ff%fe",
                                        "%e2%80%ae",
                                        "%3Cscript%3Ealert(1)%3C%2Fscript%3E",
                                        "%22%7D%2C%7B%22"};
    struct fixture *f = *state;
    char target[1024];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        for (size_t k = 0; k < ARRAY_LEN(names) && strchr(rows[i].path, '{') != NULL; k++) {
            struct answer a = request_with(f, rows[i].method, filled(rows[i].path, names[k], target), "", "");
            bool waited = a.status == 503 &&
                          (!writes(&rows[i]) || strcmp(rows[i].method, "DELETE") ==
                                                    0); /* for the loop, which may know such a group */
            if ((a.status < 400 || a.status >= 500) && !waited)
                fail_msg("%s %s: status %d", rows[i].method, target, a.status);
            assert_false(has_header(&a, "Set-Cookie"));
            for (size_t c = 0; c < a.body_len; c++)
                if ((unsigned char)a.body[c] < 0x20 && a.body[c] != '\n')
                    fail_msg("%s %s: a control character: %s", rows[i].method, target, a.body);
            check_refused(&rows[i], &a, a.status, names[k]);
        }
    assert_nothing_asked(f);
    struct answer a = get(f, "/livez");
    assert_int_equal(a.status, 200);
    answer_close(&a);
}

static void parameters_that_nobody_knows_are_refused(void **state)
{
    char target[1024], asked[1100];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        snprintf(asked, sizeof(asked), "%s?no_such_parameter=1", filled(rows[i].path, "G1", target));
        struct answer a = request_with(*state, rows[i].method, asked, "", "");
        check_refused(&rows[i], &a, 400, "an unknown parameter");
    }
    assert_nothing_asked(*state);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_unanswered_server, teardown_server)
    const struct CMUnitTest tests[] = {
        TEST(other_methods_are_refused),
        TEST(strange_bodies_are_refused),
        TEST(strangers_are_refused),
        TEST(names_of_others_stay_text),
        TEST(parameters_that_nobody_knows_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
