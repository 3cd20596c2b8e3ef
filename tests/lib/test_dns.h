/* test_dns.h - replaces getaddrinfo in the test program that includes it, so that no query leaves the machine.
 *
 *   dead*       blocks, as during an outage, until test_dns_release; then resolves to 127.0.0.1
 *   twice.test  has two addresses, which are both 127.0.0.1
 *   any other   resolves to 127.0.0.1 */
#ifndef TESTS_LIB_TEST_DNS_H
#define TESTS_LIB_TEST_DNS_H

#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>

#include "tests/lib/test.h"

enum { TEST_DNS_STEP_MS = 5, TEST_DNS_STEP_MAX = 4000 };

static atomic_uint test_dns_blocked; /* calls of getaddrinfo */
static atomic_bool test_dns_released;

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **out)
{
    __typeof__(getaddrinfo) *real;
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (strncmp(host, "dead", 4) == 0) {
        test_dns_blocked++;
        for (int step = 0; step < 2 * TEST_DNS_STEP_MAX && !test_dns_released; step++)
            poll(NULL, 0, TEST_DNS_STEP_MS);
        test_dns_blocked--;
    }
    int status = real("127.0.0.1", service, hints, out);
    if (status == 0 && strcmp(host, "twice.test") == 0)
        status = real("127.0.0.1", service, hints, &(*out)->ai_next);
    return status;
}

static inline void test_dns_await(const atomic_uint *counter, unsigned wanted)
{
    for (int step = 0; step < TEST_DNS_STEP_MAX && *counter != wanted; step++)
        poll(NULL, 0, TEST_DNS_STEP_MS);
    assert_int_equal(*counter, wanted);
}

/* Ends the lookups that are blocked. Later ones block again. */
static inline void test_dns_release(void)
{
    test_dns_released = true;
    test_dns_await(&test_dns_blocked, 0);
    test_dns_released = false;
}

#endif
