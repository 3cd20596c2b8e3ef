/* The table of docs/protocols/announcements.md#election, row by row. We are priority 50; peer 0 has 100, peer 1 has 10. */
#include "tests/lib/test.h"

#include <string.h>

#include "proto/coop/election.h"

static struct election e;
static struct election_effects out;
static uint64_t now_ms, sequence;

static int setup(void **state)
{
    (void)state;
    const struct election_terms terms = {.priority = 50,
                                         .refresh_ms = ELECTION_REFRESH_MS,
                                         .patience_ms = ELECTION_PATIENCE_MS,
                                         .retries = ELECTION_RETRIES,
                                         .peer_count = 2};
    now_ms = 1000000;
    election_init(&e, &terms);
    election_start(&e, ELECTION_OWN, now_ms, &out);
    return 0;
}

static struct election_word word_of(size_t peer, enum coop_role role)
{
    return (struct election_word){
        .sequence = ++sequence, .role = role, .priority = peer == 0 ? 100 : 10, .state = 1};
}

static void hear(size_t peer, enum coop_role role)
{
    const struct election_word word = word_of(peer, role);
    election_heard(&e, peer, &word, now_ms, &out);
}

/* All ticks that are due until then; returns how many were. */
static unsigned wait_s(uint64_t seconds)
{
    uint64_t end_ms = now_ms + 1000 * seconds;
    unsigned ticks = 0;
    while (election_wake_ms(&e) <= end_ms) {
        now_ms = election_wake_ms(&e);
        election_tick(&e, now_ms, &out);
        assert_true(++ticks < 1000);
        if (out.leads)
            return ticks;
    }
    now_ms = end_ms;
    return ticks;
}

static void whoever_is_alone_leads_after_90_s(void **state)
{
    (void)state;
    assert_true(out.searches && out.to[0].send && out.to[0].ask && out.to[1].send);
    wait_s(89);
    assert_int_equal(e.state, ELECTION_SEARCH);
    assert_int_equal(e.tries, 2);
    wait_s(1);
    assert_int_equal(e.state, ELECTION_PRIMARY);
    assert_int_equal(out.to[0].why, COOP_TAKES_OVER);
    assert_true(out.to[0].whole);
}

static void when_all_have_answered_the_best_leads_at_once(void **state)
{
    (void)state;
    hear(1, COOP_UNKNOWN);
    assert_int_equal(e.state, ELECTION_SEARCH);
    hear(0, COOP_UNKNOWN);
    assert_int_equal(e.state, ELECTION_SEARCH); /* it is better */
    struct election_word word = word_of(0, COOP_UNKNOWN);
    word.priority = 49;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_int_equal(e.state, ELECTION_PRIMARY);
}

static void a_worse_primary_stays_primary(void **state)
{
    (void)state;
    hear(1, COOP_PRIMARY);
    assert_int_equal(e.state, ELECTION_SECONDARY);
    assert_true(out.propose);
    assert_int_equal(e.wanted, 1);
    hear(0, COOP_SECONDARY);
    assert_int_equal(e.primary, 1);
    hear(0, COOP_PRIMARY); /* two of them: the better one counts */
    assert_int_equal(e.primary, 0);
    hear(1, COOP_PRIMARY);
    assert_int_equal(e.primary, 0);
}

static void of_two_primaries_the_better_one_stays(void **state)
{
    (void)state;
    wait_s(90);
    now_ms += ELECTION_ANSWER_MS;
    hear(1, COOP_PRIMARY);
    assert_int_equal(e.state, ELECTION_PRIMARY);
    assert_true(out.to[1].send && out.to[1].whole); /* so that it yields */
    hear(0, COOP_PRIMARY);
    assert_int_equal(e.state, ELECTION_SECONDARY);
    assert_true(out.yields && out.propose);
    struct election_word same = word_of(0, COOP_PRIMARY);
    same.priority = 50;
    assert_false(election_is_better(50, e.terms.address, &same)); /* the higher address */
    same.address[15] = 1;
    assert_false(election_is_better(50, e.terms.address, &same));
    assert_true(election_is_better(50, same.address, &(struct election_word){.priority = 50}));
}

static void keys_are_taken_once_and_asked_for_when_missing(void **state)
{
    (void)state;
    struct election_word word = word_of(0, COOP_PRIMARY);
    word.state = 7;
    word.brings = true;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_false(out.take || out.to[0].send); /* it is not committed yet that they count */
    election_committed(&e, 0, now_ms, &out);
    assert_true(out.to[0].send && out.to[0].ask);
    word.sequence = ++sequence;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_true(out.take);
    election_took(&e, 0, 7);
    word.sequence = ++sequence;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_false(out.take || out.to[0].send);
}

/* An announcement in many parts may be complete behind a shorter one that was sent later. */
static void what_was_overtaken_still_brings_its_keys(void **state)
{
    (void)state;
    struct election_word slow = word_of(0, COOP_PRIMARY), quick = word_of(0, COOP_PRIMARY);
    slow.brings = true;
    election_heard(&e, 0, &quick, now_ms, &out);
    election_committed(&e, 0, now_ms, &out);
    slow.role = COOP_UNKNOWN; /* and nothing else counts of it */
    election_heard(&e, 0, &slow, now_ms, &out);
    assert_true(out.take);
    assert_int_equal(e.state, ELECTION_SECONDARY);
}

static void who_was_away_for_a_moment_goes_on(void **state)
{
    (void)state;
    struct election_word word = word_of(0, COOP_SECONDARY);
    word.names_us = true;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_int_equal(e.state, ELECTION_PRIMARY); /* though it is better, and the other one silent */
}

static void a_primary_that_only_a_peer_hears_is_followed_through_it(void **state)
{
    (void)state;
    struct election_word word = word_of(1, COOP_SECONDARY);
    word.hears_primary = true;
    election_heard(&e, 1, &word, now_ms, &out);
    wait_s(89);
    assert_int_equal(e.state, ELECTION_SEARCH); /* it may be heard yet */
    word.sequence = ++sequence;
    election_heard(&e, 1, &word, now_ms, &out);
    wait_s(1);
    assert_int_equal(e.state, ELECTION_SECONDARY);
    assert_true(e.through);
    hear(1, COOP_UNKNOWN);
    assert_int_equal(e.state, ELECTION_SEARCH);
}

static void who_gives_the_role_away_rests(void **state)
{
    (void)state;
    wait_s(90);
    election_step_down(&e, now_ms, &out);
    assert_int_equal(out.to[0].why, COOP_GIVES_AWAY);
    hear(1, COOP_UNKNOWN);
    struct election_word word = word_of(0, COOP_UNKNOWN);
    word.priority = 20;
    election_heard(&e, 0, &word, now_ms, &out);
    assert_int_equal(e.state, ELECTION_SEARCH); /* the best, but not now */
    hear(1, COOP_PRIMARY);
    assert_int_equal(e.state, ELECTION_SECONDARY);
}

static void who_looks_for_the_primary_may_give_the_role_away(void **state)
{
    (void)state;
    election_step_down(&e, now_ms, &out);
    assert_int_equal(out.to[0].why, COOP_GIVES_AWAY);
    assert_false(out.yields || out.to[0].whole);
    for (size_t i = 0; i < 2; i++) { /* all are worse, and one of them is to have it */
        struct election_word word = word_of(i, COOP_UNKNOWN);
        word.priority = 1;
        election_heard(&e, i, &word, now_ms, &out);
    }
    assert_int_equal(e.state, ELECTION_SEARCH);
    hear(1, COOP_PRIMARY);
    election_step_down(&e, now_ms, &out); /* it has none */
    assert_int_equal(e.state, ELECTION_SECONDARY);
    assert_false(out.to[0].send);
}

static void nobody_is_primary_before_it_is_committed(void **state)
{
    (void)state;
    hear(1, COOP_PRIMARY);
    election_committed(&e, 1, now_ms, &out);
    wait_s(30);
    unsigned ticks = wait_s(95);
    assert_true(ticks > 4 && out.propose); /* again and again */
    assert_int_equal(election_role(&e), COOP_UNKNOWN);
    election_committed(&e, ELECTION_OWN, now_ms, &out);
    assert_true(out.leads);
    assert_int_equal(election_role(&e), COOP_PRIMARY);
    election_committed(&e, 0, now_ms, &out); /* an older proposal came late */
    assert_true(out.propose);
    assert_int_equal(election_role(&e), COOP_UNKNOWN);
    election_committed(&e, ELECTION_OWN, now_ms, &out);
    assert_int_equal(election_role(&e), COOP_PRIMARY);
    election_stop(&e);
    assert_int_equal(election_wake_ms(&e), UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(whoever_is_alone_leads_after_90_s, setup),
        cmocka_unit_test_setup(when_all_have_answered_the_best_leads_at_once, setup),
        cmocka_unit_test_setup(a_worse_primary_stays_primary, setup),
        cmocka_unit_test_setup(of_two_primaries_the_better_one_stays, setup),
        cmocka_unit_test_setup(keys_are_taken_once_and_asked_for_when_missing, setup),
        cmocka_unit_test_setup(what_was_overtaken_still_brings_its_keys, setup),
        cmocka_unit_test_setup(who_was_away_for_a_moment_goes_on, setup),
        cmocka_unit_test_setup(a_primary_that_only_a_peer_hears_is_followed_through_it, setup),
        cmocka_unit_test_setup(who_gives_the_role_away_rests, setup),
        cmocka_unit_test_setup(who_looks_for_the_primary_may_give_the_role_away, setup),
        cmocka_unit_test_setup(nobody_is_primary_before_it_is_committed, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
