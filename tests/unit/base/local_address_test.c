/* Runs in a network namespace of its own, and is skipped without the privileges for one. */
#include "base/local_address.h"

#include <sched.h>
#include <stdlib.h>

#include "tests/lib/test.h"

static struct address_probe probe(const char *text)
{
    struct addr addr;
    assert_ok(addr_parse(&addr, text));
    return local_address_probe(&addr, "");
}

static void check_addresses(bool nonlocal_bind)
{
    static const char *const own[] = {"10.9.0.1", "10.9.0.2", "127.0.0.5", "0.0.0.0",
                                      "fd00::1",  "fd00::2",  "::1",       "::"};
    static const char *const foreign[] = {"10.9.0.3", "10.8.0.1", "fd00::3", "fd01::1"};
    for (size_t i = 0; i < ARRAY_LEN(own); i++)
        assert_true(local_address_is_own(probe(own[i])));
    for (size_t i = 0; i < ARRAY_LEN(foreign); i++) {
        assert_int_equal(probe(foreign[i]).can_bind, nonlocal_bind);
        assert_false(local_address_is_own(probe(foreign[i])));
    }
}

static void only_assigned_addresses_are_local_even_if_any_can_be_bound(void **state)
{
    (void)state;
    if (unshare(CLONE_NEWNET) != 0 ||
        system("ip link set lo up && ip link add d0 type veth peer name p0 && ip link set d0 up && "
               "ip link set p0 up && for n in 1 2; do ip addr add 10.9.0.$n/24 dev d0 && "
               "ip addr add fd00::$n/64 dev d0 nodad || exit; done") != 0)
        skip();
    check_addresses(false);
    assert_int_equal(system("sysctl -qw net.ipv4.ip_nonlocal_bind=1 net.ipv6.ip_nonlocal_bind=1"), 0);
    check_addresses(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_assigned_addresses_are_local_even_if_any_can_be_bound),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
