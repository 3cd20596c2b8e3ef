/* What a rekey tells beside its keys: true addresses and the signing key, as a registration does; and when the new key is sent on,
 * whichever servers are missing. */
#include "tests/unit/server/fleet.h"
#include "tests/unit/server/group/network.h"
#include "tests/unit/server/policy/policy_rig.h"

static void elect(struct rig *rig, uint8_t node, uint32_t epoch)
{
    struct command c = {.type = CMD_ELECT, .time_ms = rig_wall(rig), .u.elect.epoch = epoch};
    memset(c.u.elect.primary_id, node, NODE_ID_LEN);
    apply_now(rig, &c);
}

/* The push that waits for the member, opened and not taken. */
static void next_push(struct fleet *f, struct push_received *out)
{
    static uint8_t plain[ISAKMP_MESSAGE_MAX];
    *out = (struct push_received){0};
    assert_true(member_get(f->rig, &f->m[0]));
    assert_ok(push_member_open_message(&f->m[0].push, f->m[0].got, plain, out));
}

/* Other terms of its KEK bring a new one. */
static void renew_kek(struct fleet *f)
{
    struct group_config config = rig_g1(f->rig)->record.config;
    config.kek_cipher = config.kek_cipher == CIPHER_AES_CBC_256 ? CIPHER_AES_CBC_128 : CIPHER_AES_CBC_256;
    rig_set_g1(f->rig, &config);
}

static void a_new_kek_comes_with_its_signing_key_and_from_the_primary(void **state)
{
    (void)state;
    struct fleet f;
    struct push_received push;
    fleet_open(&f);
    add_node(f.rig, 0x11, addr_v4(10, 1, 11, 2));
    add_node(f.rig, 0x22, addr_v4(10, 1, 12, 2));
    elect(f.rig, 0x22, 2); /* this core is that server from here on */
    memset(f.rig->node_id, 0x22, sizeof(f.rig->node_id));
    rig_reload(f.rig); /* A server records its file once before an edit of it counts as a change. */
    renew_kek(&f);
    next_push(&f, &push);
    const struct endpoint source = {addr_v4(10, 1, 12, 2), GDOI_PORT};
    const struct signing_record *signing = &f.rig->state.signing;
    assert_true(push.has_policy && push.policy.has_kek);
    assert_int_equal(push.policy.kek.public_len, signing->public_len);
    assert_memory_equal(push.policy.kek.public_key, signing->public_key, signing->public_len);
    assert_true(endpoint_equal(&push.policy.rekey_src, &source));
    rig_wire_clear(f.rig); /* its own copy */
    assert_ok(member_pull(f.rig, &f.m[1], 3333));
    assert_true(endpoint_equal(&f.m[1].pull.policy.rekey_src, &source));
    assert_true(endpoint_equal(&f.m[1].pull.policy.rekey_dst, &f.m[1].at));
    push_received_close(&push);
    fleet_close(&f);
}

/* One that is off for repair, or joins, would else leave the old key in use for hours, also where an operator wants another. */
static void a_missing_server_holds_up_no_key(void **state)
{
    (void)state;
    static const enum ks_contact contacts[] = {CONTACT_WHOLE, CONTACT_SPLIT};
    struct fleet f;
    struct push_received push;
    fleet_open(&f);
    for (size_t i = 0; i < ARRAY_LEN(contacts); i++) {
        f.rig->contact = contacts[i];
        rig_pass(f.rig, 60000);
        rig_wire_clear(f.rig);
        rekey_now(&f);
        uint32_t delay_s = timing_activation_s(rig_g1(f.rig));
        next_push(&f, &push);
        assert_in_range(push.policy.activation_s, 1, delay_s);
        push_received_close(&push);
        rig_wire_clear(f.rig); /* its own copy */
        assert_ok(member_pull(f.rig, &f.m[1], 3333));
        assert_in_range(f.m[1].pull.policy.activation_s, 1, delay_s);
    }
    fleet_close(&f);
}

/* An eviction hurries the retransmissions unless the group has a third-party router. */
static void open_with_router(struct fleet *f)
{
    static struct rig_member router;
    struct rig *rig = rig_new();
    rig_opt_out_of_replay(&rig->groups[0]);
    fleet_start(f, rig);
    register_router(f->rig, &router);
    member_close(&router);
}

/* Who had no network for the first copies gets a later one, whatever the policy says by then and whatever waits. */
static void fewer_repeats_are_for_the_next_push(void **state)
{
    (void)state;
    struct fleet f;
    open_with_router(&f);
    rig_pass(f.rig, 60000);
    rekey_now(&f);
    const struct ks_group *group = rig_g1(f.rig);
    struct group_config config = group->record.config;
    uint32_t seq = group->rekey.seq;
    assert_int_equal(config.retransmit_count, 2);
    config.retransmit_count = 1;
    rig_set_g1(f.rig, &config);
    struct command begin = {.type = CMD_KEYS_ASKED,
                            .time_ms = rig_wall(f.rig),
                            .u.keys_asked = {.group_id = group->record.id, .kind = REQUEST_RESET}};
    apply_now(f.rig, &begin);
    rig_pass(f.rig, 1000 * config.retransmit_s * 2);
    assert_true(group->pushing && group->rekey.seq == seq);
    rig_pass(f.rig, 2000);
    assert_true(!group->pushing && group->keys.notice_count == 1);
    fleet_close(&f);
}

/* What the server of before sent in the second before it was stopped may have reached nobody. */
static void a_push_is_repeated_in_full_after_a_long_stop(void **state)
{
    (void)state;
    struct fleet f;
    open_with_router(&f);
    rig_pass(f.rig, 60000);
    rekey_now(&f);
    const struct ks_group *group = rig_g1(f.rig);
    uint32_t seq = group->rekey.seq;
    rig_kill_core(f.rig);
    f.rig->mono_ms += 100000;
    struct command begin = {.type = CMD_KEYS_ASKED,
                            .time_ms = rig_wall(f.rig),
                            .u.keys_asked = {.group_id = group->record.id, .kind = REQUEST_RESET}};
    rig_apply(f.rig, &begin, NULL, NULL);
    rig_open_core(f.rig);
    core_ready(f.rig->core, true);
    rig_pass(f.rig, 1000 * group->record.config.retransmit_s * 2);
    assert_true(group->pushing && group->rekey.seq == seq);
    rig_pass(f.rig, 2000);
    assert_true(!group->pushing && group->keys.notice_count == 1);
    fleet_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_kek_comes_with_its_signing_key_and_from_the_primary),
        cmocka_unit_test(a_missing_server_holds_up_no_key),
        cmocka_unit_test(fewer_repeats_are_for_the_next_push),
        cmocka_unit_test(a_push_is_repeated_in_full_after_a_long_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
