/* Reading the firewall during another program's transaction, on the real kernel. Skipped without the privileges. */
#include <pthread.h>
#include <stdatomic.h>

#include "gm-agent/firewall/firewall.h"
#include "tests/unit/gm-agent/netns.h"

enum { TRANSACTIONS = 20, CHAINS = 100 };

static uint64_t read_digest(void)
{
    struct firewall *firewall;
    assert_ok(firewall_read("", &firewall));
    const uint64_t digest = firewall_forwarding_digest(firewall);
    firewall_free(firewall);
    return digest;
}

struct inspector {
    atomic_bool stop;
    uint64_t expected;
    unsigned reads, wrong;
};

static void *read_repeatedly(void *context)
{
    struct inspector *inspector = context;
    while (!inspector->stop) {
        struct firewall *firewall;
        if (firewall_read("", &firewall) != E_OK)
            continue;
        inspector->reads++;
        inspector->wrong += firewall_forwarding_digest(firewall) != inspector->expected;
        firewall_free(firewall);
    }
    return NULL;
}

static void additions_to_an_earlier_table_do_not_change_the_digest(void **state)
{
    pthread_t thread;
    (void)state;
    if (!can_do())
        skip();
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    run("nft 'table ip quorate_test; table ip site { chain lan { type filter hook forward priority 0; "
        "accept; }; }'");
    struct inspector inspector = {.expected = read_digest()};
    assert_int_equal(pthread_create(&thread, NULL, read_repeatedly, &inspector), 0);
    for (int i = 0; i < TRANSACTIONS; i++)
        run("seq -f 'table ip quorate_test { chain c%d_%%g { accept; }; }' %d | nft -f -", i, CHAINS);
    inspector.stop = true;
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_not_equal(inspector.reads, 0);
    assert_int_equal(inspector.wrong, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(additions_to_an_earlier_table_do_not_change_the_digest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
