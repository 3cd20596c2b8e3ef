/* A one-time token gives the member at one address its pre-shared key. */
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static const struct prefix branch = {{AF_INET, {10, 1, 13, 2}}, 32};

/* In these helpers, one byte stands for a token ID, a request's HMAC or a key. The values are arbitrary:
 * the tests use numbers such as 3 for a token, 7 for an HMAC and 77 for a key. */
static err_t set_token(struct ks *ks, uint8_t id)
{
    struct command c = {.type = CMD_ENROL_SET};
    c.u.enrol_set = (struct cmd_enrol_set){.peer = branch,
                                           .enrolment = {.is_set = true,
                                                         .group_id = ks->state.groups[0]->record.id,
                                                         .id = {id},
                                                         .key = {.len = 40, .data = {id}},
                                                         .expires_ms = ks->now_ms + 1000}};
    return apply(ks, &c);
}

static err_t use_token(struct ks *ks, uint8_t id, uint8_t mac, uint8_t psk)
{
    struct command c = {.type = CMD_ENROL_USED};
    c.u.enrol_used = (struct cmd_enrol_used){
        .peer = branch, .token_id = {id}, .request_mac = {mac}, .psk = {.len = 40, .data = {psk}}};
    return apply(ks, &c);
}

/* Returns the key that authenticates the branch, or 0. */
static uint8_t current_key(struct ks *ks)
{
    const struct psk_record *psk = ks_psk_for_peer(&ks->state, &branch.addr);
    return psk != NULL ? psk->psk.data[0] : 0;
}

/* Sets a policy key for a prefix that covers the branch. */
static err_t set_policy_key(struct ks *ks, uint8_t bits, uint8_t psk)
{
    struct command c = {.type = CMD_PSK_SET};
    c.u.psk_set.psk =
        (struct psk_record){.peer = ks_psk_prefix(&branch.addr, bits), .psk = {.len = 40, .data = {psk}}};
    return apply(ks, &c);
}

static void a_token_sets_a_key_only_once(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_token(ks, 3));
    assert_int_equal(current_key(ks), 0);
    assert_err(use_token(ks, 4, 7, 77), E_AUTH);
    assert_ok(use_token(ks, 3, 7, 77));
    assert_int_equal(current_key(ks), 77);
    assert_ok(use_token(ks, 3, 7, 88)); /* A repeated request gets the existing key. */
    assert_int_equal(current_key(ks), 77);
    assert_err(use_token(ks, 3, 8, 88), E_REPLAY);
    assert_int_equal(current_key(ks), 77);
}

static void an_expired_token_sets_no_key(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_token(ks, 3));
    ks->now_ms += 1000;
    assert_err(use_token(ks, 3, 7, 77), E_EXPIRED);
    assert_int_equal(current_key(ks), 0);
}

static void the_previous_key_applies_until_the_token_is_used(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_policy_key(ks, 16, 5));
    assert_ok(set_token(ks, 3));
    assert_int_equal(current_key(ks), 5);
    assert_ok(use_token(ks, 3, 7, 77));
    assert_ok(set_token(ks, 4));
    assert_int_equal(current_key(ks), 77);
    assert_err(use_token(ks, 3, 9, 99), E_AUTH); /* The new token has replaced this one. */
    assert_ok(use_token(ks, 4, 9, 99));
    assert_int_equal(current_key(ks), 99);
}

static void a_token_does_not_replace_a_policy_key(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_policy_key(ks, 32, 5));
    assert_err(set_token(ks, 3), E_EXISTS);
    assert_int_equal(current_key(ks), 5);
    assert_null(ks_psk_enrolled(&ks->state, &branch.addr));
}

static void a_token_needs_a_single_address_and_an_existing_group(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_ENROL_SET};
    c.u.enrol_set = (struct cmd_enrol_set){.peer = {addr_v4(10, 1, 0, 0), 16}, .enrolment = {.is_set = true}};
    assert_err(apply(ks, &c), E_RANGE);
    c.u.enrol_set.peer = branch;
    c.u.enrol_set.enrolment.group_id = 9999;
    assert_err(apply(ks, &c), E_UNKNOWN_GROUP);
}

static void a_revoked_member_has_neither_key_nor_token(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_PSK_DELETE, .u.psk_delete.peer = branch};
    assert_ok(set_token(ks, 3));
    assert_ok(use_token(ks, 3, 7, 77));
    assert_ok(apply(ks, &c));
    assert_int_equal(current_key(ks), 0);
    assert_err(use_token(ks, 3, 7, 77), E_AUTH);
}

/* Older servers apply the same command, so the row of a used or expired token must not change. */
static void removing_a_server_expires_only_usable_tokens(void **state)
{
    enum { USABLE, USED, EXPIRED };
    struct ks *ks = *state;
    for (uint32_t level = 1; level <= CLUSTER_LEVEL; level++) {
        if (level > 1)
            assert_ok(ks_raise_level(ks, level));
        for (unsigned token = USABLE; token <= EXPIRED; token++) {
            uint64_t expires_ms = ks->now_ms + 1000;
            assert_ok(set_token(ks, 3));
            if (token == USED)
                assert_ok(use_token(ks, 3, 7, 77));
            ks->now_ms += token == EXPIRED ? 2000 : 1;
            assert_ok(apply(
                ks, &(struct command){.type = CMD_NODE_SET,
                                      .u.node_set.node = {.id = {8}, .priority = 1, .role = NODE_WITNESS}}));
            assert_ok(apply(ks, &(struct command){.type = CMD_NODE_REMOVE, .u.node_remove.id = {8}}));
            assert_int_equal(ks_psk_find(&ks->state, &branch)->record.enrolment.expires_ms,
                             token == USABLE && level >= TOKENS_LEVEL ? ks->now_ms : expires_ms);
        }
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_group, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_token_sets_a_key_only_once),
        TEST(an_expired_token_sets_no_key),
        TEST(the_previous_key_applies_until_the_token_is_used),
        TEST(a_token_does_not_replace_a_policy_key),
        TEST(a_token_needs_a_single_address_and_an_existing_group),
        TEST(a_revoked_member_has_neither_key_nor_token),
        TEST(removing_a_server_expires_only_usable_tokens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
