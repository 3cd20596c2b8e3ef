/* withdrawn_test.c - a member's pre-shared key is withdrawn while its phase-1 SA lives: that SA fetches no more keys. */
#include "server/core/context.h"
#include "tests/unit/server/member.h"

enum { CUT_OFF_MS = 3500 }; /* a little more than a server that is cut off waits before it serves */

/* The key of 10.1.13.2, at all servers. */
static void withdraw(struct rig *rig)
{
    rig->config.psks = &rig->psks[1];
    rig->config.psk_count--;
    rig_reload(rig);
}

static void assert_gets_nothing(struct rig *rig, struct rig_member *m, err_t err)
{
    assert_true(err != E_OK);
    assert_int_not_equal(m->pull.state, PULL_M_DONE);
    assert_int_equal(rig_metric(rig, METRIC_REGISTRATIONS), 0);
    assert_int_equal(rig_metric(rig, METRIC_MINORITY_REGISTRATIONS), 0);
    assert_int_equal(rig_metric(rig, METRIC_PULL_REFUSED), 1);
}

static void register_after(void)
{
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    withdraw(rig);
    assert_gets_nothing(rig, &m, member_pull(rig, &m, 3333));
    member_close(&m);
    rig_free(rig);
}

static void a_living_sa_registers_no_more(void **state)
{
    (void)state;
    register_after();
}

/* Message 2 is out, with no key in it; message 3 comes behind the withdrawal. */
static void register_across(enum ks_contact contact)
{
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    member_pull_start(rig, &m, 3333);
    assert_true(member_get(rig, &m));
    withdraw(rig);
    rig->contact = contact;
    core_ready(rig->core, contact == CONTACT_WHOLE);
    rig_pass(rig, CUT_OFF_MS);
    assert_ok(member_pull_step(rig, &m));
    assert_gets_nothing(rig, &m, member_get(rig, &m) ? member_pull_step(rig, &m) : E_TIMEOUT);
    member_close(&m);
    rig_free(rig);
}

static void nor_does_one_that_has_begun_to(void **state)
{
    (void)state;
    register_across(CONTACT_WHOLE);
}

static void nor_at_a_server_that_was_cut_off_meanwhile(void **state)
{
    (void)state;
    register_across(CONTACT_MINORITY);
}

static void count_naming(void *count, const struct event_record *record)
{
    *(unsigned *)count += record->id == EV_KS_GM_BARRED && strstr(record->text, "GM 10.1.13.2 ") != NULL;
}

static void a_refusal_names_the_member_when_traces_are_rate_limited(void **state)
{
    (void)state;
    struct rig *rig = rig_ready_at(CLUSTER_LEVEL);
    struct rig_member m;
    unsigned count = 0;
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    struct command bar = {.type = CMD_MEMBER_BARRED,
                          .time_ms = rig_wall(rig),
                          .u.member_barred = {rig_g1(rig)->record.id, identity_from_addr(&m.at.addr), ""}};
    rig_apply(rig, &bar, NULL, NULL);
    while (rate_window_allow(&rig->core->rate_limit.traces, TRACES_PER_S, rig->core->now_ms))
        continue;
    assert_ok(event_add_sink(count_naming, &count));
    assert_gets_nothing(rig, &m, member_pull(rig, &m, 3333));
    event_remove_sink(count_naming, &count);
    assert_int_equal(count, 1);
    member_close(&m);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_living_sa_registers_no_more),
        cmocka_unit_test(nor_does_one_that_has_begun_to),
        cmocka_unit_test(nor_at_a_server_that_was_cut_off_meanwhile),
        cmocka_unit_test(a_refusal_names_the_member_when_traces_are_rate_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
