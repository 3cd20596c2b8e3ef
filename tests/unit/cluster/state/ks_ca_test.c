/* Storing the cluster CA, which certifies the key servers. This file does not cover its rotation. */
#include "cluster/state/ks_ca.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void the_ca_is_set_once_and_unwraps_with_the_data_key(void **state)
{
    struct ks *ks = *state;
    static const uint8_t cert[] = "certificate", key[] = "private key";
    struct command c = {.type = CMD_CA_SET};
    assert_ok(ks_ca_seal(&ks->state, &ks->wrap, &ks->rng, BYTES_OF(cert), BYTES_OF(key), &c.u.ca_set.ca));
    assert_ok(apply(ks, &c));
    assert_err(apply(ks, &c), E_EXISTS);
    uint8_t out[CA_KEY_MAX];
    size_t len;
    assert_ok(ks_ca_open(&ks->state, &ks->wrap, &ks->state.ca, out, &len));
    assert_int_equal(len, sizeof(key));
    assert_memory_equal(out, key, sizeof(key));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_ca_is_set_once_and_unwraps_with_the_data_key, ks_setup_ready,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
