/* Looking up pre-shared keys. */
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void the_key_with_the_longest_prefix_applies(void **state)
{
    struct ks *ks = *state;
    static const struct {
        const char *text;
        uint8_t psk;
    } keys[] = {
        {"10.0.0.0/8", 1}, {"10.2.0.0/16", 2}, {"10.2.3.4", 3}, {"0.0.0.0/0", 4}, {"2001:db8::/32", 5}};
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        struct command c = {.type = CMD_PSK_SET};
        assert_ok(prefix_parse(&c.u.psk_set.psk.peer, keys[i].text));
        c.u.psk_set.psk.psk = (struct wrapped){1, {keys[i].psk}};
        assert_ok(apply(ks, &c));
        assert_true(ks->result.changed);
        assert_ok(apply(ks, &c));
        assert_false(ks->result.changed);
    }
    static const struct {
        const char *text;
        uint8_t psk;
    } peers[] = {{"10.2.3.4", 3}, {"10.2.3.5", 2}, {"10.3.0.1", 1}, {"192.0.2.1", 4}, {"2001:db8::7", 5}};
    for (size_t i = 0; i < ARRAY_LEN(peers); i++) {
        struct addr addr;
        assert_ok(addr_parse(&addr, peers[i].text));
        assert_int_equal(ks_psk_for_peer(&ks->state, &addr)->psk.data[0], peers[i].psk);
    }
    struct addr other;
    assert_ok(addr_parse(&other, "2001:db9::7"));
    assert_null(ks_psk_for_peer(&ks->state, &other));
    struct command c = {.type = CMD_PSK_DELETE, .u.psk_delete.peer = {addr_v4(10, 2, 3, 4), 32}};
    assert_ok(apply(ks, &c));
    assert_err(apply(ks, &c), E_NOT_FOUND);
    struct addr peer = addr_v4(10, 2, 3, 4);
    assert_int_equal(ks_psk_for_peer(&ks->state, &peer)->psk.data[0], 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_key_with_the_longest_prefix_applies, ks_setup_ready, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
