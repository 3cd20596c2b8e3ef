/* Leadership that changes on purpose. */
#include "tests/unit/cluster/raft/raft_trio.h"

static err_t transfer(struct trio *t, unsigned from, uint64_t id)
{
    struct raft_node_update u;
    err_t err = raft_node_transfer(t->nodes[from], t->now_ms, id, &u);
    carry_out(t, from, &u);
    return err;
}

static void leadership_goes_to_the_one_that_is_named(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    submit(t, 0, 0xaa);
    deliver_all(t);
    uint64_t last = raft_node_last(t->nodes[0]);
    for (unsigned round = 0; round < 3; round++) { /* and on, and back */
        unsigned from = round % SERVERS, to = (round + 1) % SERVERS;
        assert_ok(transfer(t, from, t->ids[to]));
        deliver_all(t);
        assert_true(raft_node_is_leader(t->nodes[to]));
        assert_false(raft_node_is_leader(t->nodes[from]));
        assert_int_equal(raft_node_transferee(t->nodes[to]), 0);
    }
    submit(t, 0, 0xbb);
    deliver_all(t);
    wake(t, 0);
    for (unsigned i = 0; i < SERVERS; i++) {
        assert_int_equal(mark_at(t, i, last), 0xaa);
        assert_int_equal(t->applied[i], raft_node_last(t->nodes[0]));
    }
}

static void one_that_lacks_entries_gets_them_first(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    t->slow_disk[1] = true;
    submit(t, 0, 1);
    deliver_all(t);
    assert_ok(transfer(t, 0, t->ids[1]));
    deliver_all(t);
    assert_true(raft_node_is_leader(t->nodes[0]));
    assert_int_equal(raft_node_transferee(t->nodes[0]), t->ids[1]);
    t->slow_disk[1] = false;
    struct raft_node_update none = {0};
    carry_out(t, 1, &none);
    deliver_all(t);
    assert_true(raft_node_is_leader(t->nodes[1]));
}

static void meanwhile_no_entry_is_taken_and_then_it_goes_on(void **state)
{
    struct trio *t = *state;
    struct raft_node_update u;
    uint8_t data[8] = {0};
    make_leader(t, 0);
    deliver_all(t);
    t->cut[1] = true;
    assert_ok(transfer(t, 0, t->ids[1]));
    assert_err(raft_node_submit(t->nodes[0], t->now_ms, ENTRY_COMMAND, BYTES_OF(data), &u), E_AGAIN);
    assert_err(transfer(t, 0, t->ids[2]), E_STATE);
    for (int i = 0; i < 20 && raft_node_transferee(t->nodes[0]) != 0; i++)
        wake(t, 0);
    assert_int_equal(raft_node_transferee(t->nodes[0]), 0); /* given up after an election time-out */
    assert_true(raft_node_is_leader(t->nodes[0]));
    submit(t, 0, 5);
    deliver_all(t);
    assert_int_equal(t->applied[0], raft_node_last(t->nodes[0]));
}

static void only_another_voter_can_be_named(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    assert_err(transfer(t, 0, t->ids[0]), E_NOT_FOUND);
    assert_err(transfer(t, 0, 0), E_NOT_FOUND);
    assert_err(transfer(t, 0, 12345), E_NOT_FOUND);
    assert_err(transfer(t, 1, t->ids[2]), E_NOT_PRIMARY);
}

/* Without it both would wait for an election time-out, since who has a leader refuses even pre-votes. */
static void a_leader_that_is_known_to_be_gone_is_followed_at_once(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    wake(t, 0);
    t->cut[0] = true;
    uint64_t start = t->now_ms;
    raft_node_leader_lost(t->nodes[1], start, t->ids[0], 20);
    raft_node_leader_lost(t->nodes[2], start, t->ids[0], 80);
    assert_int_equal(raft_node_deadline(t->nodes[1]), start + 20);
    assert_int_equal(raft_node_deadline(t->nodes[2]), start + 80);
    assert_int_equal(raft_node_leader(t->nodes[1]), 0);
    wake(t, 1);
    assert_true(raft_node_is_leader(t->nodes[1]));
    assert_true(t->now_ms - start <= 20);
    assert_int_equal(raft_node_leader(t->nodes[2]), t->ids[1]);
    assert_true(raft_node_deadline(t->nodes[2]) >= t->now_ms + 300); /* it has a leader again */
}

static void that_a_server_which_does_not_lead_is_gone_changes_nothing(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    wake(t, 0);
    uint64_t deadline = raft_node_deadline(t->nodes[1]), own = raft_node_deadline(t->nodes[0]);
    raft_node_leader_lost(t->nodes[1], t->now_ms, t->ids[2], 20);
    raft_node_leader_lost(t->nodes[1], t->now_ms, 0, 20);
    raft_node_leader_lost(t->nodes[0], t->now_ms, t->ids[0], 20);
    assert_int_equal(raft_node_deadline(t->nodes[1]), deadline);
    assert_int_equal(raft_node_deadline(t->nodes[0]), own);
    assert_int_equal(raft_node_leader(t->nodes[1]), t->ids[0]);
}

/* The connection was lost, the leader was not: the one that is alone in its belief disturbs nobody. */
static void a_false_alarm_ends_with_the_next_heartbeat(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    wake(t, 0);
    uint64_t term = raft_node_term(t->nodes[0]);
    raft_node_leader_lost(t->nodes[1], t->now_ms, t->ids[0], 20);
    wake(t, 1); /* its pre-vote is refused */
    assert_true(raft_node_is_leader(t->nodes[0]));
    wake(t, 0);
    assert_int_equal(raft_node_leader(t->nodes[1]), t->ids[0]);
    assert_int_equal(raft_node_term(t->nodes[1]), term);
}

/* A new address: entries, but no vote. */
static void one_that_abstains_stores_and_neither_votes_nor_stands(void **state)
{
    struct trio *t = *state;
    raft_node_abstain(t->nodes[1], true);
    for (unsigned i = 0; i < 20; i++) {
        wake(t, 1);
        deliver_all(t);
        assert_string_equal(raft_node_role(t->nodes[1]), "follower");
    }
    t->cut[2] = true; /* its vote would be the second */
    for (unsigned i = 0; i < 20; i++) {
        wake(t, 0);
        deliver_all(t);
        assert_false(raft_node_is_leader(t->nodes[0]));
    }
    t->cut[2] = false;
    make_leader(t, 0);
    submit(t, 0, 0xaa);
    deliver_all(t);
    wake(t, 0);
    assert_int_equal(mark_at(t, 1, raft_node_last(t->nodes[0])), 0xaa);
    assert_int_equal(raft_node_leader(t->nodes[1]), t->ids[0]);
    raft_node_abstain(t->nodes[1], false);
    assert_ok(transfer(t, 0, t->ids[1]));
    deliver_all(t);
    assert_true(raft_node_is_leader(t->nodes[1]));
}

/* Or two that may vote at different moments would miss each other. */
static void a_request_that_came_too_early_is_answered(void **state)
{
    struct trio *t = *state;
    t->cut[2] = true;
    raft_node_abstain(t->nodes[1], true);
    wake(t, 0);
    uint64_t start = t->now_ms;
    assert_string_equal(raft_node_role(t->nodes[0]), "candidate");
    raft_node_abstain(t->nodes[1], false);
    wake(t, 1);
    assert_true(raft_node_is_leader(t->nodes[0]));
    assert_int_equal(t->now_ms, start);
}

static void change(struct trio *t, unsigned leader, unsigned of, enum raft_member role)
{
    struct raft_node_update u;
    assert_ok(raft_node_change(t->nodes[leader], t->now_ms, t->ids[of], role, &u));
    carry_out(t, leader, &u);
    deliver_all(t);
}

/* Two of three are left, and the vote of one of them stands on the other's disk alone: one leads all the same. */
static void one_that_has_not_heard_of_its_vote_gives_it(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    submit(t, 0, 1);
    deliver_all(t);
    change(t, 0, 2, MEMBER_STANDBY);
    wake(t, 0);
    t->cut[2] = true;
    change(t, 0, 2, MEMBER_VOTER);
    assert_false(raft_node_is_changing(t->nodes[0]));
    t->cut[0] = true;
    t->cut[2] = false;
    assert_string_equal(raft_node_role(t->nodes[2]), "standby");
    uint64_t leader = raft_node_leader(t->nodes[2]), term = raft_node_term(t->nodes[2]);
    raft_node_leader_lost(t->nodes[1], t->now_ms, t->ids[0], 20);
    wake(t, 1); /* the leader was heard a moment ago: nobody is helped against it */
    assert_int_equal(raft_node_leader(t->nodes[2]), leader);
    assert_int_equal(raft_node_term(t->nodes[2]), term);
    for (int i = 0; i < 20 && !raft_node_is_leader(t->nodes[1]); i++)
        wake(t, 1);
    assert_true(raft_node_is_leader(t->nodes[1]));
    wake(t, 1);
    assert_string_equal(raft_node_role(t->nodes[2]), "follower");
}

/* Otherwise an earlier leader's uncommitted change and this one could form two majorities that do not overlap. */
static void a_new_leader_changes_no_membership_before_it_has_committed_in_its_term(void **state)
{
    struct trio *t = *state;
    struct raft_node_update u;
    make_leader(t, 0);
    submit(t, 0, 1);
    deliver_all(t);
    wake(t, 0);
    t->cut[0] = true;
    t->slow_disk[2] = true; /* It votes, but acknowledges no entry. */
    make_leader(t, 1);
    assert_false(raft_node_is_changing(t->nodes[1]));
    assert_err(raft_node_change(t->nodes[1], t->now_ms, t->ids[0], MEMBER_NONE, &u), E_AGAIN);
    submit(t, 1, 2);
    deliver_all(t);
    assert_err(raft_node_change(t->nodes[1], t->now_ms, t->ids[0], MEMBER_NONE, &u), E_AGAIN);
    t->slow_disk[2] = false;
    carry_out(t, 2, &(struct raft_node_update){0});
    deliver_all(t);
    uint64_t before = raft_node_last(t->nodes[1]);
    change(t, 1, 0, MEMBER_NONE);
    assert_true(raft_node_was_voter(t->nodes[1], before, t->ids[0]));
    assert_false(raft_node_was_voter(t->nodes[1], before + 1, t->ids[0]));
    assert_true(raft_node_was_voter(t->nodes[1], before + 1, t->ids[2]));
}

enum { STORED_TERMS = 5, STORED_STATES = STORED_TERMS * STORED_TERMS * 2 };

/* Restarts a server from one of STORED_STATES, which differ in the last entry's term, the current term and the vote. */
static void restart_from(struct trio *t, unsigned i, unsigned stored)
{
    const uint64_t entry_term = 1 + stored % STORED_TERMS;
    const uint64_t term = entry_term + stored / STORED_TERMS % STORED_TERMS;
    const uint64_t vote = stored < STORED_STATES / 2 ? 0 : t->ids[2];
    struct raft_node_options options = {
        .id = t->ids[i], .seed = i + 1, .election_ms = 300, .heartbeat_ms = 60};
    struct raft_node_entry log[] = {{1, ENTRY_CHANGE, {t->conf, t->conf_len}},
                                    {entry_term, ENTRY_COMMAND, bytes_of_text("an entry")}};
    struct raft_node_update u;
    bool dropped;
    raft_node_free(t->nodes[i]);
    t->applied[i] = 0;
    assert_ok(raft_node_open(&t->nodes[i], &options));
    for (size_t n = 0; n < ARRAY_LEN(log); n++)
        assert_ok(raft_node_load(t->nodes[i], n + 1, &log[n]));
    assert_ok(raft_node_start(t->nodes[i], t->now_ms, term, vote, NULL, &dropped, &u));
    carry_out(t, i, &u);
}

static void two_of_three_elect_a_leader_from_any_stored_state(void **state)
{
    struct trio *t = *state;
    t->cut[2] = true;
    for (unsigned pair = 0; pair < STORED_STATES * STORED_STATES; pair++) {
        restart_from(t, 0, pair / STORED_STATES);
        restart_from(t, 1, pair % STORED_STATES);
        for (unsigned n = 0; !raft_node_is_leader(t->nodes[0]) && !raft_node_is_leader(t->nodes[1]); n++) {
            if (n == 8)
                fail_msg("no leader from states %u and %u", pair / STORED_STATES, pair % STORED_STATES);
            wake(t, n % 2);
        }
    }
}

static void a_resumed_leader_does_not_count_replies_from_before_its_suspension(void **state)
{
    struct trio *t = *state;
    make_leader(t, 0);
    wake(t, 0);
    t->cut[0] = true;
    t->now_ms += 10000;
    wake(t, 0);
    assert_false(raft_node_is_leader(t->nodes[0]));
}

int main(void)
{
#define TRIO(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TRIO(leadership_goes_to_the_one_that_is_named),
        TRIO(one_that_lacks_entries_gets_them_first),
        TRIO(meanwhile_no_entry_is_taken_and_then_it_goes_on),
        TRIO(only_another_voter_can_be_named),
        TRIO(a_leader_that_is_known_to_be_gone_is_followed_at_once),
        TRIO(that_a_server_which_does_not_lead_is_gone_changes_nothing),
        TRIO(a_false_alarm_ends_with_the_next_heartbeat),
        TRIO(one_that_abstains_stores_and_neither_votes_nor_stands),
        TRIO(a_request_that_came_too_early_is_answered),
        TRIO(one_that_has_not_heard_of_its_vote_gives_it),
        TRIO(a_new_leader_changes_no_membership_before_it_has_committed_in_its_term),
        TRIO(two_of_three_elect_a_leader_from_any_stored_state),
        TRIO(a_resumed_leader_does_not_count_replies_from_before_its_suspension),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
