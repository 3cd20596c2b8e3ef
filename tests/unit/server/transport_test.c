/* Who leaves a multicast group hears of it by the network that works: a change from multicast to unicast, by a rekey and by a new
 * beginning; and members that a new beginning did not reach by multicast. And one who hears nothing at all holds up nobody. */
#include "proto/group/rekey_bundle.h"
#include "tests/unit/server/fleet.h"

static const struct endpoint group = {{AF_INET, {239, 1, 1, 1}}, GDOI_PORT};

/* At the level of now, with rekeys to a multicast group that asks for no answers. */
static void open_multicast(struct fleet *f)
{
    memset(f, 0, sizeof(*f));
    f->rig = rig_new();
    f->rig->groups[0].rekey_group = group;
    f->rig->groups[0].ack = KEK_ACK_NONE;
    core_ready(f->rig->core, true);
    rig_pass(f->rig, 2000);
    rig_settle(f->rig);
    for (size_t i = 0; i < MEMBERS; i++)
        member_register(f->rig, &f->m[i], 14, (uint8_t)(10 + i));
    rig_wire_clear(f->rig);
}

static void leave_multicast(struct fleet *f)
{
    struct group_config config = rig_g1(f->rig)->record.config;
    config.rekey_group = (struct endpoint){0};
    rig_set_g1(f->rig, &config);
}

static void a_change_to_unicast_reaches_members_by_both(void **state)
{
    (void)state;
    struct fleet f;
    open_multicast(&f);
    events_mark();
    leave_multicast(&f);
    assert_int_equal(rig_waiting(f.rig, &group), 1);
    assert_int_equal(events_since(KS_SEND_MCAST_REKEY), 1);
    assert_int_equal(events_since(KS_SEND_UNICAST_REKEY), 1);
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(member_take_pushes(f.rig, &f.m[i], false), 1); /* the group carries nothing */
    rig_pass(f.rig, 60000);
    assert_int_equal(rig_waiting(f.rig, &group), 3); /* each round */
    assert_false(rig_g1(f.rig)->pushing);
    rig_wire_clear(f.rig);
    rekey_now(&f);
    assert_int_equal(rig_waiting(f.rig, &group), 0); /* under the new KEK there is no group */
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(member_take_pushes(f.rig, &f.m[i], false), 1);
    fleet_close(&f);
}

static void begin_anew(struct rig *rig, enum key_request kind)
{
    struct command c = {.type = CMD_KEYS_ASKED, .time_ms = rig_wall(rig), .u.keys_asked = {1, kind}};
    c.u.keys_asked.group_id = rig_g1(rig)->record.id;
    rig_apply(rig, &c, NULL, NULL);
}

/* Somebody is put out, and the transport changes with the same act. */
static void a_new_beginning_that_leaves_multicast_calls_each(void **state)
{
    (void)state;
    struct fleet f;
    open_multicast(&f);
    f.rig->primary = false; /* The primary sees both changes at once. */
    begin_anew(f.rig, REQUEST_RESET);
    leave_multicast(&f);
    f.rig->primary = true;
    rig_pass(f.rig, CORE_TICK_MAX_MS);
    assert_int_equal(rig_g1(f.rig)->keys.notice_count, 1);
    rig_pass(f.rig, 9000);
    assert_true(rig_waiting(f.rig, &group) >= 1);
    for (size_t i = 0; i < MEMBERS; i++)
        assert_true(rig_waiting(f.rig, &f.m[i].at) >= 1);
    fleet_close(&f);
}

/* Counts the datagrams to a member, except the requests for a report that an eviction sends. */
static size_t notices_waiting(const struct rig *rig, const struct endpoint *to)
{
    size_t count = 0;
    for (size_t i = 0; i < rig->wire_count; i++)
        count += endpoint_equal(&rig->wire[i].path.peer, to) &&
                 !bytes_equal((struct bytes){rig->wire[i].data, rig->wire[i].len}, rekey_report_hint());
    return count;
}

static void who_did_not_hear_the_group_is_told_by_itself(void **state)
{
    (void)state;
    struct fleet f;
    open_multicast(&f);
    begin_anew(f.rig, REQUEST_RESET);
    rig_pass(f.rig, 30000);
    assert_true(rig_waiting(f.rig, &group) >= 3); /* again and again, as a push is */
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(notices_waiting(f.rig, &f.m[i].at), 0);
    rig_wire_clear(f.rig);
    for (size_t i = 1; i < MEMBERS; i++)
        assert_ok(member_pull(f.rig, &f.m[i], 3333));
    rig_wire_clear(f.rig);
    rig_pass(f.rig, 60000); /* the new key is in use by now */
    assert_true(notices_waiting(f.rig, &f.m[0].at) >= 1);
    for (size_t i = 1; i < MEMBERS; i++)
        assert_int_equal(notices_waiting(f.rig, &f.m[i].at), 0);
    fleet_close(&f);
}

/* The operator loses patience: "clear members G1", and "now" before anybody has come. */
static void who_was_called_is_told_at_once_that_all_keys_are_gone(void **state)
{
    (void)state;
    struct fleet f;
    open_multicast(&f);
    begin_anew(f.rig, REQUEST_RESET);
    rig_pass(f.rig, 1000);
    assert_int_equal(rig_waiting(f.rig, &group), 1);
    rig_wire_clear(f.rig);
    begin_anew(f.rig, REQUEST_RESET_NOW);
    rig_pass(f.rig, 1000);
    assert_true(rig_waiting(f.rig, &group) >= 1);
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(rig_waiting(f.rig, &f.m[i].at), 1); /* nobody listens to the group without a KEK */
    fleet_close(&f);
}

/* Its five repeats would take a minute. */
static void a_silent_member_holds_up_neither_a_rekey_nor_an_edit(void **state)
{
    (void)state;
    struct fleet f;
    fleet_open(&f);
    struct group_config config = rig_g1(f.rig)->record.config;
    config.retransmit_count = 5;
    rig_set_g1(f.rig, &config);
    uint64_t next_ms =
        1000 * (uint64_t)timing_activation_s(rig_g1(f.rig)) + KEYS_SETTLE_MS; /* as if all had answered */
    for (uint32_t seq = 1; seq <= 3; seq++) {
        rekey_now(&f);
        assert_int_equal(rig_g1(f.rig)->record.seq, seq);
        for (size_t i = 1; i < MEMBERS; i++)
            assert_int_equal(member_take_pushes(f.rig, &f.m[i], true), 1);
        assert_true(rig_g1(f.rig)->pushing);
        if (seq == 3) {
            config.selectors[0].dst.bits = 17;
            rig_set_g1(f.rig, &config);
        } else {
            assert_ok(rig_rekey(f.rig));
        }
        rig_pass(f.rig, next_ms + 1000);
        assert_int_equal(rig_g1(f.rig)->record.seq, ++seq);
        for (size_t i = 0; i < MEMBERS; i++)
            member_take_pushes(f.rig, &f.m[i], true);
        rig_pass(f.rig, 60000);
    }
    fleet_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_to_unicast_reaches_members_by_both),
        cmocka_unit_test(a_new_beginning_that_leaves_multicast_calls_each),
        cmocka_unit_test(who_did_not_hear_the_group_is_told_by_itself),
        cmocka_unit_test(who_was_called_is_told_at_once_that_all_keys_are_gone),
        cmocka_unit_test(a_silent_member_holds_up_neither_a_rekey_nor_an_edit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
