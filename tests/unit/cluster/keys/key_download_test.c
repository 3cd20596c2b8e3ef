/* key_download_test.c - the keys and policy that a registration delivers. */
#include "cluster/keys/key_download.h"
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_new_member_receives_remaining_lifetimes(void **state)
{
    struct ks *ks = *state;
    struct group_policy p;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 start_ms + 100500, &p));
    assert_true(p.has_kek);
    assert_int_equal(p.kek.lifetime_s, 86400 - 101);
    assert_int_equal(p.tek_count, 1);
    assert_int_equal(p.teks[0].lifetime_s, 3600 - 101);
    assert_int_equal(p.teks[0].key.len, 32);
    assert_int_equal(p.teks[0].integrity.len, 32);
    assert_int_equal(p.kek.iv_key.len, 16 + 32);
    assert_int_equal(p.selector_count, 1);
    assert_true(p.has_delays);
    assert_int_equal(p.rekey_src.port, GDOI_PORT);
    assert_int_equal(p.rekey_dst.port, GDOI_PORT);
    assert_int_equal(p.kek.public_len, 9);
    group_policy_close(&p);
}

static struct addr announced_source(struct ks *ks)
{
    struct group_policy p;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    struct addr source = p.rekey_src.addr;
    group_policy_close(&p);
    return source;
}

/* The configured address belongs to the server whose configuration file defined the group. */
static void after_a_failover_the_new_primary_is_the_rekey_source(void **state)
{
    struct ks *ks = *state;
    struct node_record one = {.role = NODE_VOTER,
                              .priority = 10,
                              .cluster = {addr_v4(10, 1, 1, 1), 8848},
                              .address = addr_v4(10, 1, 1, 1)};
    struct node_record two = {.id = {2},
                              .role = NODE_VOTER,
                              .priority = 10,
                              .cluster = {addr_v4(10, 1, 1, 2), 8848},
                              .address = addr_v4(10, 1, 1, 2)};
    memcpy(one.id, this_node, NODE_ID_LEN);
    const struct node_record *const nodes[] = {&one, &two};
    for (size_t i = 0; i < ARRAY_LEN(nodes); i++) {
        struct command c = {.type = CMD_NODE_SET, .u.node_set.node = *nodes[i]};
        assert_ok(apply(ks, &c));
    }
    struct addr source = announced_source(ks);
    assert_true(addr_equal(&source, &one.address));
    struct command c = {.type = CMD_ELECT, .u.elect.epoch = 2};
    memcpy(c.u.elect.primary_id, two.id, NODE_ID_LEN);
    assert_ok(apply(ks, &c));
    source = announced_source(ks);
    assert_true(addr_equal(&source, &two.address));
}

static void expired_keys_are_omitted(void **state)
{
    struct ks *ks = *state;
    struct group_policy p;
    ks->now_ms = start_ms + 3600 * UINT64_C(1000) - 1;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    assert_int_equal(p.tek_count, 2);
    assert_int_equal(p.teks[0].lifetime_s, 1);
    group_policy_close(&p);
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms + 1, &p));
    assert_int_equal(p.tek_count, 1);
    group_policy_close(&p);
    uint64_t end_ms = ks->now_ms + 3600 * UINT64_C(1000);
    assert_err(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                  end_ms, &p),
               E_EXPIRED);
}

static void there_is_no_policy_before_the_first_keys(void **state)
{
    struct ks *ks = *state;
    struct group_policy p;
    struct group_config config = test_config("red", 2);
    assert_ok(set_group(ks, &config));
    assert_err(key_download_build(&ks->state, group_of(ks, 2), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                  ks->now_ms, &p),
               E_STATE);
}

static void pseudotime_is_sent_with_time_based_anti_replay(void **state)
{
    struct ks *ks = *state;
    struct group_policy p;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 start_ms + 100500, &p));
    assert_int_equal(p.time.attribute, 0);
    group_policy_close(&p);
    struct group_config config = group_of(ks, 1)->record.config;
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE}; /* AES-CBC would need level 3. */
    config.sid_bits = 8;
    config.replay_window_ms = 4000;
    config.replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
    assert_ok(set_group(ks, &config));
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 start_ms + 100500, &p));
    assert_int_equal(p.time.attribute, SAT_ATTR_REPLAY_DEFAULT);
    assert_int_equal(p.time.window_ms, 4000);
    uint64_t first_us = p.time.pseudotime_us;
    group_policy_close(&p);
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 start_ms + 101500, &p));
    assert_int_equal(p.time.pseudotime_us, first_us + 1000000);
    group_policy_close(&p);
}

static void with_many_selectors_the_newest_keys_are_sent(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    for (size_t i = 0; i < 40; i++)
        config.selectors[i] =
            (struct selector){.src = {addr_v4(10, 0, (uint8_t)i, 0), 24}, .dst = {addr_v4(10, 0, 0, 0), 8}};
    config.selector_count = 40;
    assert_ok(set_group(ks, &config));
    for (uint32_t seq = 1; seq <= 4; seq++) {
        assert_ok(rekey(ks, 1, REKEY_TEK));
        assert_ok(push_done(ks, 1, seq, NULL, 0));
    }
    struct group_policy p;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    assert_int_equal(p.tek_count, GDOI_SAT_FIRST / 40);
    assert_int_equal(p.teks[p.tek_count - 1].spi, group_of(ks, 1)->record.teks[4].spi);
    group_policy_close(&p);
}

/* Otherwise anyone who can edit the log could move keys between groups. */
static void a_wrapped_key_opens_only_in_its_context(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("red", 2);
    assert_ok(set_group(ks, &config));
    assert_ok(rekey(ks, 2, REKEY_INITIAL));
    struct ks_group *red = ks->state.groups[1];
    struct tek_record own = red->record.teks[0];
    struct group_policy p;
    red->record.teks[0].key = group_of(ks, 1)->record.teks[0].key;
    assert_err(
        key_download_build(&ks->state, red, &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE, ks->now_ms, &p),
        E_CORRUPT);
    red->record.teks[0] = own;
    red->record.teks[0].key = own.integrity;
    assert_err(
        key_download_build(&ks->state, red, &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE, ks->now_ms, &p),
        E_CORRUPT);
    red->record.teks[0] = own;
    assert_ok(
        key_download_build(&ks->state, red, &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE, ks->now_ms, &p));
    group_policy_close(&p);
}

static void pre_shared_keys_survive_wrapping(void **state)
{
    struct ks *ks = *state;
    struct prefix peer = {addr_v4(10, 2, 0, 0), 16};
    struct psk_record record;
    struct secret out;
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("mekmitasdigoat"), &record));
    assert_null(memmem(record.psk.data, record.psk.len, "mekmitas", 8));
    assert_ok(ks_psk_open(&ks->state, &ks->wrap, &record, &out));
    assert_true(secret_equal(secret_view(&out), bytes_of_text("mekmitasdigoat")));
    secret_close(&out);
    record.peer.bits = 17;
    assert_err(ks_psk_open(&ks->state, &ks->wrap, &record, &out), E_CORRUPT);
}

static void no_plaintext_key_is_stored(void **state)
{
    struct ks *ks = *state;
    struct group_policy p;
    struct store_txn *txn;
    struct bytes row;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &p));
    struct row_key key = group_row_key(1);
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(store_get(txn, TABLE_GROUP, (struct bytes){key.data, key.len}, &row));
    assert_null(memmem(row.data, row.len, p.teks[0].key.data, p.teks[0].key.len));
    assert_null(memmem(row.data, row.len, p.kek.iv_key.data, p.kek.iv_key.len));
    store_abort(txn);
    group_policy_close(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pseudotime_is_sent_with_time_based_anti_replay, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_new_member_receives_remaining_lifetimes, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(after_a_failover_the_new_primary_is_the_rekey_source, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(expired_keys_are_omitted, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(there_is_no_policy_before_the_first_keys, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(with_many_selectors_the_newest_keys_are_sent, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_wrapped_key_opens_only_in_its_context, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(pre_shared_keys_survive_wrapping, ks_setup_ready, ks_teardown),
        cmocka_unit_test_setup_teardown(no_plaintext_key_is_stored, ks_setup_group, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
