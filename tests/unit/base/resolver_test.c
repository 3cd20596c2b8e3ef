/* resolver_test.c - the resolver with names that get no answer. */
#include "base/resolver.h"

#include <stdio.h>

#include "tests/lib/test_dns.h"

static struct resolver_request requests[2 * RESOLVER_LOOKUP_MAX];
static atomic_uint woken;

static void count(void *context)
{
    (void)context;
    woken++;
}

static void submit(size_t i, const char *host)
{
    requests[i] = (struct resolver_request){.wake = count};
    resolver_submit(&requests[i], host, AF_INET);
}

static bool never(void)
{
    return false;
}

static size_t addresses_of(const char *host)
{
    struct host_addresses found;
    resolver_wait(host, AF_INET, never, &found);
    assert_true(found.count > 0 || found.error != NULL);
    return found.count;
}

static void a_dead_name_occupies_one_thread_and_delays_no_other_name(void **state)
{
    (void)state;
    woken = 0;
    for (size_t i = 0; i < ARRAY_LEN(requests); i++)
        submit(i, "dead.test");
    assert_int_equal(addresses_of("twice.test"), 2);
    test_dns_await(&test_dns_blocked, 1);
    for (size_t i = 0; i < ARRAY_LEN(requests); i += 2)
        resolver_release(&requests[i]);
    assert_int_equal(woken, 0);
    test_dns_release();
    test_dns_await(&woken, ARRAY_LEN(requests) / 2);
    for (size_t i = 1; i < ARRAY_LEN(requests); i += 2) {
        resolver_release(&requests[i]);
        assert_int_equal(requests[i].found.count, 1);
        assert_int_equal(requests[i - 1].found.count, 0);
    }
}

static void beyond_the_limit_a_new_name_fails_at_once(void **state)
{
    (void)state;
    woken = 0;
    for (size_t i = 0; i < RESOLVER_LOOKUP_MAX; i++) {
        char host[32];
        snprintf(host, sizeof(host), "dead%zu.test", i);
        submit(i, host);
    }
    test_dns_await(&test_dns_blocked, RESOLVER_LOOKUP_MAX);
    assert_int_equal(addresses_of("live.test"), 0);
    assert_int_equal(addresses_of("192.0.2.1"), 1);
    test_dns_release();
    test_dns_await(&woken, RESOLVER_LOOKUP_MAX);
    assert_int_equal(addresses_of("live.test"), 1);
}

static bool is_blocked(void)
{
    return test_dns_blocked > 0;
}

static void a_wait_ends_when_it_is_canceled(void **state)
{
    struct host_addresses found;
    (void)state;
    resolver_wait("dead.test", AF_INET, is_blocked, &found);
    assert_int_equal(found.count, 0);
    assert_non_null(found.error);
    test_dns_release();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_name_occupies_one_thread_and_delays_no_other_name),
        cmocka_unit_test(beyond_the_limit_a_new_name_fails_at_once),
        cmocka_unit_test(a_wait_ends_when_it_is_canceled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
