/* announce_test.c - two clusters that announce themselves to each other: both in one process, on one clock, with whatever comes in between. */
#include "server/announce/announce_parts.h"
#include "tests/unit/server/announce_pair.h"

static void both_sides_read_each_other(struct pair *p, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += 500) {
        pass(p, 500);
        if (!knows(p->here, sent_on(p->there)) || !knows(p->there, sent_on(p->here)))
            fail_msg("%llu ms: a key in use is not known on the other side", (unsigned long long)gone);
    }
}

static void one_makes_the_keys_of_both(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    struct api_announced seen[API_ANNOUNCED_MAX];
    pass(p, 30000);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_ANNOUNCED);
    assert_int_equal(rig_g1(p->there)->upstream.leader, LEADER_OWN);
    assert_int_equal(sent_on(p->here), sent_on(p->there));
    both_sides_read_each_other(p, 4 * 1000 * LIFE_S);
    assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 0);
    assert_int_equal(events_since(COOP_KS_UNREACH), 0);
    assert_int_equal(core_announced(p->here->core, seen), 1);
    assert_int_equal(seen[0].role, COOP_PRIMARY);
    assert_true(seen[0].makes_keys && seen[0].ike && seen[0].refused == 0);
    pair_close(p);
}

static void each_goes_on_alone_and_together_again(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    pass(p, 30000);
    p->cut = true;
    pass(p, 2000 * LIFE_S);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_true(sent_on(p->here) != 0 && sent_on(p->there) != 0);
    assert_false(knows(p->here, sent_on(p->there)));
    p->cut = false;
    pass(p, 1000 * LIFE_S);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_ANNOUNCED);
    both_sides_read_each_other(p, 1000 * LIFE_S);
    pair_close(p);
}

static void another_server_of_the_cluster_goes_on(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    pass(p, 30000);
    for (int i = 0; i < 4; i++) {
        struct rig *rig = i % 2 == 0 ? p->there : p->here;
        rig->config.coops = NULL; /* whose file says nothing of it */
        rig_kill_core(rig);
        rig_open_core(rig);
        core_ready(rig->core, true);
        both_sides_read_each_other(p, 30000);
        assert_int_equal(rig_g1(p->there)->upstream.leader, LEADER_OWN); /* nobody took its place */
    }
    pair_close(p);
}

static void what_was_recorded_or_spoiled_moves_nothing(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    p->spoils = true;
    pass(p, 30000);
    assert_true(p->kept > 10);
    p->spoils = false;
    pass(p, 1000 * LIFE_S); /* there are other keys by now */
    uint32_t term = rig_g1(p->here)->upstream.term, generation = rig_g1(p->here)->record.generation,
             spi = sent_on(p->here);
    size_t kept = p->kept;
    for (size_t i = 0; i < kept; i++)
        hand_over(p->here, THERE, (struct bytes){p->recorded[i].data, p->recorded[i].len});
    assert_int_equal(rig_g1(p->here)->upstream.term, term);
    assert_int_equal(rig_g1(p->here)->record.generation, generation);
    assert_int_equal(sent_on(p->here), spi);
    both_sides_read_each_other(p, 1000 * LIFE_S);
    pair_close(p);
}

/* Everything that was recorded comes again, each second, while the two go on. */
static void pass_under_replays(struct pair *p, size_t kept, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += 1000) {
        for (size_t i = 0; i < kept; i++)
            hand_over(p->here, THERE, (struct bytes){p->recorded[i].data, p->recorded[i].len});
        pass(p, 1000);
    }
}

/* Its SA lives on here, and opens what was said under it; what we say must not go there. */
static void what_was_recorded_before_a_restart_leads_nobody_astray(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    struct api_announced seen[API_ANNOUNCED_MAX];
    pass(p, 20000);
    size_t kept = p->kept;
    rig_kill_core(p->there);
    rig_open_core(p->there);
    core_ready(p->there->core, true);
    pass(p, 3000);
    events_mark();
    pass_under_replays(p, kept, 100000);
    assert_int_equal(events_since(COOP_KS_UNREACH) + events_since(COOP_KS_ELECTION), 0);
    assert_int_equal(core_announced(p->there->core, seen), 1);
    assert_int_equal(seen[0].status, COOP_ALIVE);
    assert_true(events_since(KS_ANNOUNCEMENT_OLD) > 0 && rig_metric(p->here, METRIC_ANNOUNCEMENTS_OLD) > 0);
    both_sides_read_each_other(p, 1000 * LIFE_S);
    pair_close(p);
}

/* A cluster that is founded anew has another sender id. The old one's words do not make it change back. */
static void what_was_recorded_of_a_cluster_that_is_gone_moves_nothing(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    struct api_announced seen[API_ANNOUNCED_MAX];
    pass(p, 20000);
    size_t kept = p->kept;
    rig_free(p->there);
    p->coop_there.priority = 77;
    cluster_id = 0x44;
    p->there = open_at(THERE, 8, &p->coop_there);
    cluster_id = 0x33;
    pass(p, 20000);
    for (int i = 0; i < 10; i++) {
        pass_under_replays(p, kept, 2000);
        assert_int_equal(core_announced(p->here->core, seen), 1);
        assert_int_equal(seen[0].priority, 77);
    }
    both_sides_read_each_other(p, 1000 * LIFE_S);
    pair_close(p);
}

/* 40 entries for each key: an announcement has many parts, and one of them is always lost. */
static void long_announcements_arrive_in_the_end(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    rig_free(p->here);
    rig_free(p->there);
    p->here = open_with(HERE, 99, &p->coop_here, 0, 40);
    p->there = open_with(THERE, 7, &p->coop_there, 0, 40);
    p->loses = true;
    struct api_announced seen[API_ANNOUNCED_MAX];
    pass(p, 30000);
    assert_int_equal(core_announced(p->here->core, seen), 1);
    assert_true(seen[0].received_octets > 5000);
    for (int i = 0; i < 4; i++) {
        pass(p, 1000 * LIFE_S);
        assert_true(knows(p->here, sent_on(p->there)) && knows(p->there, sent_on(p->here)));
    }
    assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 0);
    pair_close(p);
}

static void say_there(struct pair *p, const char *part)
{
    uint8_t octets[512];
    struct announcer *a = p->there->core->announcer;
    assert_true(link_say(p->there->core, &a->links[0], hex(part, octets, sizeof(octets))));
    pass(p, STEP_MS);
}

/* Each comes from the right peer under the right key, far ahead in its numbers: whoever took one would be deaf for what follows. */
static void bad_announcements_are_named_and_leave_nothing(void **state)
{
    (void)state;
#define PART(octets) "51414e4e 01000001 3333333333333333 7fffffff 00000001 000000" octets " 00000000 "
#define HEAD                                                                                                 \
    "12016300 00000001 00000000000000000000ffff0a020009 00000000000000000000ffff0a020009"                    \
    "0000000000000000 7fffffff00000000 0000000000000000 0b040000 "
    static const struct {
        const char *part;
        enum event_id event;
    } cases[] = {
        {PART("51") HEAD "00000d05 8001 01 00 00000009 00",
         EV_KS_ANNOUNCEMENT_REFUSED}, /* unknown, and it matters */
        {PART("50") HEAD "00000d05 0007 01 00 00000008", EV_KS_ANNOUNCEMENT_REFUSED}, /* DENY */
        {PART("50") HEAD "00000d05 0001 01 00 00000010",
         EV_KS_ANNOUNCEMENT_REFUSED},                                       /* a section cut short */
        {PART("49") HEAD "00000d05", EV_KS_ANNOUNCEMENT_REFUSED},           /* less than it says */
        {"51414e4e 02000001 3333333333333333", EV_KS_ANNOUNCEMENT_REFUSED}, /* another form */
        {PART("48") HEAD "00000d06", EV_COOP_KS_UNAUTH},                    /* another group */
    };
    struct pair *p = pair_open();
    struct api_announced seen[API_ANNOUNCED_MAX];
    pass(p, 20000);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint64_t refused = rig_metric(p->here, METRIC_ANNOUNCEMENTS_REFUSED);
        events_mark();
        say_there(p, cases[i].part);
        assert_int_equal(event_count(cases[i].event) - rig_events[cases[i].event], 1);
        assert_int_equal(rig_metric(p->here, METRIC_ANNOUNCEMENTS_REFUSED), refused + 1);
        assert_int_equal(core_announced(p->here->core, seen), 1);
        assert_int_equal(seen[0].priority, 100); /* those said 99 */
    }
    events_mark();
    both_sides_read_each_other(p, 2000 * LIFE_S);
    assert_int_equal(events_since(COOP_KS_UNREACH) + events_since(KS_ANNOUNCEMENT_OLD), 0);
    pair_close(p);
#undef HEAD
#undef PART
}

static void a_stranger_is_named_and_changes_nothing(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    p->coop_here = coop_of(50, addr_v4(10, 2, 0, 10)); /* somebody else */
    core_configure(p->here->core, &p->here->config);
    pass(p, 30000);
    assert_true(events_since(COOP_KS_UNAUTH) > 0);
    assert_true(rig_metric(p->here, METRIC_ANNOUNCEMENTS_REFUSED) > 0);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_int_equal(events_since(KS_UPSTREAM_KEYS), 0);
    pair_close(p);
}

static void while_policies_differ_each_has_its_keys(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    rig_free(p->there);
    p->there = open_with(THERE, 7, &p->coop_there, 1, 0);
    pass(p, 20000);
    assert_true(events_since(KS_UPSTREAM_REFUSED) > 0);
    assert_true(sent_on(p->here) != 0 && !knows(p->here, sent_on(p->there)));
    for (int i = 0; i < 6 * LIFE_S; i++) { /* and the next ones are its own */
        pass(p, 1000);
        assert_true(sent_on(p->here) != 0);
    }
    p->here->groups[0].selectors[0].dst.addr.bytes[1] ^= 1; /* now the operator makes them equal */
    core_configure(p->here->core, &p->here->config);
    file_policy_set_consent(p->here->core, (struct policy_consent){.confirm = true});
    pass(p, 3000 * LIFE_S);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_ANNOUNCED);
    both_sides_read_each_other(p, 1000 * LIFE_S);
    pair_close(p);
}

static void without_peers_the_cluster_makes_its_keys(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    pass(p, 30000);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_ANNOUNCED);
    p->coop_here.peer_count = 0; /* peers = () */
    core_configure(p->here->core, &p->here->config);
    pass(p, 5000);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_int_equal(rig_g1(p->here)->upstream.coop.peer_count, 0);
    pass(p, 2000 * LIFE_S);
    assert_true(sent_on(p->here) != 0 && sent_on(p->here) != sent_on(p->there));
    pair_close(p);
}

static void on_keys(void *context, err_t err, const struct core_keys *keys)
{
    *(err_t *)context = err;
    (void)keys;
}

/* An operator has the older keys deleted: nobody may send on one of them then, on either side. */
static void replaced_keys_go_on_both_sides(void **state)
{
    (void)state;
    life_s = 3600; /* so that none ends by itself */
    struct pair *p = pair_open();
    life_s = LIFE_S;
    err_t err = E_INTERNAL;
    pass(p, 30000);
    for (int i = 0; i < 3; i++) {
        uint32_t old = sent_on(p->there);
        assert_ok(core_ask_keys(p->there->core, "G1", &(struct core_key_request){.what = REQUEST_REPLACE},
                                on_keys, &err));
        for (int k = 0; k < 100 && knows(p->there, old); k++)
            both_sides_read_each_other(p, 500);
        both_sides_read_each_other(p, 10000);
        assert_ok(err);
        assert_false(knows(p->there, old) || sent_on(p->here) == old);
        both_sides_read_each_other(p, 5000ull * LIFE_S);
        assert_false(knows(p->here, old)); /* nobody can write under it any more */
    }
    pair_close(p);
}

static void on_answer(void *context, err_t err, const char *why)
{
    *(err_t *)context = err;
    (void)why;
}

static err_t told_to_follow(struct pair *p, struct rig *rig)
{
    err_t err = E_INTERNAL;
    assert_ok(core_follow(rig->core, "G1", on_answer, &err));
    pass(p, 1000);
    return err;
}

static void an_operator_gives_the_role_away(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    err_t err = E_INTERNAL;
    pass(p, 30000);
    assert_err(told_to_follow(p, p->here), E_STATE); /* it has it not */
    assert_ok(core_lead(p->there->core, "G1", on_answer, &err));
    assert_err(err, E_REFUSED); /* they elect */
    assert_ok(told_to_follow(p, p->there));
    pass(p, 20000);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_int_equal(rig_g1(p->there)->upstream.leader, LEADER_ANNOUNCED);
    both_sides_read_each_other(p, 3000 * LIFE_S);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN); /* it stays so */
    pair_close(p);
}

/* Any server of the cluster is asked; the one that speaks may change meanwhile. */
static void the_role_is_given_away_at_any_server(void **state)
{
    (void)state;
    struct pair *p = pair_open();
    pass(p, 30000);
    assert_int_equal(rig_g1(p->there)->upstream.leader, LEADER_OWN);
    p->cut = true;
    p->there->primary = false; /* it is asked, and another one speaks for a moment */
    assert_ok(told_to_follow(p, p->there));
    p->there->primary = true;
    p->cut = false;
    pass(p, 20000);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_int_equal(rig_g1(p->there)->upstream.leader, LEADER_ANNOUNCED);
    both_sides_read_each_other(p, 1000 * LIFE_S);

    p->cut = true; /* nobody is there to take it: the cluster goes on with keys of its own */
    pass(p, 20000);
    assert_ok(told_to_follow(p, p->here));
    pass(p, 3000 * LIFE_S);
    assert_int_equal(rig_g1(p->here)->upstream.leader, LEADER_OWN);
    assert_true(sent_on(p->here) != 0);
    pair_close(p);
}

static void members_are_listed_on_both_sides_and_let_in_on_their_own(void **state)
{
    (void)state;
    static struct core_elsewhere rows[ELSEWHERE_MAX];
    struct pair *p = pair_open();
    for (size_t i = 0; i < 300; i++)
        register_at(p->there, i);
    for (size_t i = 300; i < 305; i++)
        register_at(p->here, i);
    pass(p, 15000);
    assert_int_equal(elsewhere(p->there, rows), 5);
    assert_int_equal(elsewhere(p->here, rows), 300);
    const struct endpoint last = branch(299);
    const struct addr there = THERE;
    assert_true(endpoint_equal(&rows[299].endpoint, &last) && addr_equal(&rows[299].key_server, &there));
    assert_true(rows[299].alive && !rows[299].unable);
    assert_int_equal(rig_g1(p->here)->members.count, 5); /* nobody is a member here because of that */

    register_at(p->here, 7); /* its branch has another key server now */
    register_at(p->there, 305);
    pass(p, 10000);
    assert_int_equal(elsewhere(p->here, rows), 300);
    assert_int_equal(elsewhere(p->there, rows), 6);

    p->cut = true; /* and the speaker on one side is another one after that */
    rig_kill_core(p->here);
    rig_open_core(p->here);
    core_ready(p->here->core, true);
    pass(p, 5000);
    p->cut = false;
    pass(p, 15000);
    assert_int_equal(elsewhere(p->here, rows), 300);
    assert_int_equal(events_since(KS_ANNOUNCEMENT_REFUSED) + events_since(KS_ANNOUNCEMENT_OLD), 0);
    pair_close(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_makes_the_keys_of_both),
        cmocka_unit_test(each_goes_on_alone_and_together_again),
        cmocka_unit_test(another_server_of_the_cluster_goes_on),
        cmocka_unit_test(what_was_recorded_or_spoiled_moves_nothing),
        cmocka_unit_test(what_was_recorded_before_a_restart_leads_nobody_astray),
        cmocka_unit_test(what_was_recorded_of_a_cluster_that_is_gone_moves_nothing),
        cmocka_unit_test(long_announcements_arrive_in_the_end),
        cmocka_unit_test(bad_announcements_are_named_and_leave_nothing),
        cmocka_unit_test(a_stranger_is_named_and_changes_nothing),
        cmocka_unit_test(while_policies_differ_each_has_its_keys),
        cmocka_unit_test(without_peers_the_cluster_makes_its_keys),
        cmocka_unit_test(an_operator_gives_the_role_away),
        cmocka_unit_test(the_role_is_given_away_at_any_server),
        cmocka_unit_test(replaced_keys_go_on_both_sides),
        cmocka_unit_test(members_are_listed_on_both_sides_and_let_in_on_their_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
