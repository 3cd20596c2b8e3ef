/* The servers compare their state hashes, and one whose state has diverged stops serving keys.
 *
 * A mark is the hash of the state at one log index, and lab->mark_ms is the interval between marks.
 * Minority service means serving the committed keys without a quorum.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. retry_until_ok() declares the variable completion, and repeats a
 * call through elections. */
#include "tests/unit/cluster/node/three_fixture.h"

static struct state_mark mark_of(const struct ks *ks)
{
    return status_of(ks).mark;
}

static bool marks_agree(const struct lab *lab)
{
    struct state_mark first = mark_of(&lab->ks[0]);
    for (size_t i = 1; i < SERVERS; i++) {
        struct state_mark mark = mark_of(&lab->ks[i]);
        if (mark.index == 0 || mark.index != first.index || memcmp(mark.hash, first.hash, 32) != 0)
            return false;
    }
    return true;
}

static void states_are_compared_periodically_and_on_request(void **state)
{
    struct lab *lab = *state;
    struct cluster_status status;
    lab->mark_ms = 200;
    lab_form_cluster(lab);
    wait_until(lab, marks_agree(lab));
    uint64_t index = mark_of(&lab->ks[0]).index;
    wait_until(lab, mark_of(&lab->ks[2]).index > index);
    retry_until_ok(&lab->ks[2], cluster_compare_states(lab->ks[2].cluster, on_completion, &completion));
    wait_until(lab, marks_agree(lab));
    index = mark_of(&lab->ks[0]).index;
    static struct completion ignored;
    for (uint64_t i = 1; i <= 2; i++) { /* These marks share a log entry, but have different hashes. */
        struct command mark = {.type = CMD_STATE_MARK,
                               .time_ms = cluster_now_ms(lab->ks[0].cluster) + 10 * i};
        assert_ok(cluster_propose(lab->ks[0].cluster, &mark, on_completion, &ignored));
    }
    wait_until(lab, mark_of(&lab->ks[0]).index > index + 1 && marks_agree(lab));
    for (size_t i = 0; i < SERVERS; i++) {
        cluster_status(lab->ks[i].cluster, &status);
        assert_int_equal(status.divergences, 0);
        assert_false(status.diverged);
    }
}

/* Stops all servers, and restarts only server 0. */
static void restart_alone(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&lab->ks[i]);
    ks_start(&lab->ks[0]);
}

/* A bit flips in the memory of server 0, so the other two outnumber it. */
static void a_diverged_server_serves_no_keys_and_is_not_primary(void **state)
{
    struct lab *lab = *state;
    struct group_config config = group_named("one", 1);
    struct cluster_status status;
    lab->mark_ms = 300;
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    set_group(&lab->ks[0], &config);
    wait_until(lab, states_agree(lab) && cluster_is_primary(lab->ks[0].cluster));
    struct ks_state *corrupted = (struct ks_state *)(uintptr_t)cluster_state(lab->ks[0].cluster);
    corrupted->groups[0]->record.next_sid ^= 0x40;
    wait_until(lab, status_of(&lab->ks[0]).diverged);
    assert_false(lab->ks[0].ready);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_NONE); /* No minority service either. */
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    cluster_status(lab->ks[1].cluster, &status);
    assert_false(status.diverged);
    assert_true(status.divergences > 0);
    wait_until(lab, lab->ks[1].ready && lab->ks[2].ready);
    corrupted->groups[0]->record.next_sid ^= 0x40; /* This repairs the state, as a snapshot would. */
    wait_until(lab, !status_of(&lab->ks[0]).diverged && lab->ks[0].ready);
    restart_alone(lab);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_MINORITY); /* no longer diverged */
}

static void a_diverged_server_offers_no_minority_service_after_a_restart(void **state)
{
    struct lab *lab = *state;
    struct group_config config = group_named("one", 1);
    lab->mark_ms = 300;
    lab_form_cluster(lab);
    set_group(&lab->ks[0], &config);
    wait_until(lab, states_agree(lab));
    struct ks_state *corrupted = (struct ks_state *)(uintptr_t)cluster_state(lab->ks[0].cluster);
    corrupted->groups[0]->record.next_sid ^= 0x40;
    wait_until(lab, status_of(&lab->ks[0]).diverged);
    restart_alone(lab);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_NONE);
    assert_int_equal(readiness_of(cluster_conditions(lab->ks[0].cluster)).cause, CONDITION_WAS_DIVERGED);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(states_are_compared_periodically_and_on_request),
        LAB_TEST(a_diverged_server_serves_no_keys_and_is_not_primary),
        LAB_TEST(a_diverged_server_offers_no_minority_service_after_a_restart),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
