/* Random reports, delayed repetitions and removals, compared with a model that knows nothing of slots.
 * After each command, the fixture also loads the store and compares it with the state in memory. */
#include "cluster/state/ks_report_time.h"

#include "cluster/apply/ks_restore.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { MEMBERS = 254, ACTIVE = 8, STEPS = 300 }; /* The active members, which come last, span two rows. */

struct model {
    uint32_t heard_s;           /* 0: the member has no report */
    struct slot_update delayed; /* a repetition that may be applied at any later time, even twice */
    bool is_current;            /* Nothing has happened to the member since that repetition. */
};

static uint32_t slot_of(const struct ks *ks, uint8_t n)
{
    struct identity identity = member_id(n);
    const struct ks_member *member = ks_group_member(group_of(ks, 1), &identity);
    return member != NULL && member->report != NULL ? member->report->time_slot : 0;
}

static uint32_t report(struct ks *ks, uint8_t n)
{
    struct command c = {.type = CMD_MEMBER_REPORT,
                        .u.member_report = {1, member_id(n), {.interval_s = 240, .heard_ms = ks->now_ms}}};
    if (member_of(ks, 1, n) == NULL)
        assert_ok(register_member(ks, 1, n));
    assert_ok(apply(ks, &c));
    return (uint32_t)(ks->now_ms / 1000);
}

static err_t repeat(struct ks *ks, struct slot_update time)
{
    uint8_t buf[SLOT_UPDATE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    slot_update_encode(&w, &time);
    return apply(ks, &(struct command){.type = CMD_REPORT_TIMES, .u.report_times.entries = writer_bytes(&w)});
}

static void step(struct ks *ks, uint8_t n, struct model *m, int action)
{
    struct command removal = {.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(n)}};
    bool was_current = m->is_current;
    m->is_current = false;
    ks->now_ms += 1000;
    if (action <= 1) {
        assert_ok(repeat(ks, m->delayed));
        m->heard_s = was_current ? m->delayed.heard_s : m->heard_s;
    } else if (action == 2 || m->heard_s == 0) {
        m->heard_s = report(ks, n);
    } else if (action == 3) {
        assert_ok(apply(ks, &removal));
        m->heard_s = 0;
    } else {
        m->delayed = (struct slot_update){slot_of(ks, n), m->heard_s, (uint32_t)(ks->now_ms / 1000)};
        m->is_current = true;
    }
}

static void each_member_has_the_time_of_its_own_last_report(void **state)
{
    struct ks *ks = *state;
    struct model models[MEMBERS + 1] = {0};
    unsigned seed = 1;
    assert_ok(ks_raise_level(ks, REPORT_TIMES_LEVEL));
    for (unsigned n = 1; n <= MEMBERS; n++)
        models[n].heard_s = report(ks, (uint8_t)n);
    assert_ok(repeat(ks, (struct slot_update){UINT32_MAX, 0, 1}));
    for (unsigned i = 0; i < STEPS; i++) {
        struct store_txn *txn;
        uint8_t chosen = (uint8_t)(MEMBERS - rand_r(&seed) % ACTIVE);
        step(ks, chosen, &models[chosen], rand_r(&seed) % 6);
        assert_ok(store_begin_read(ks->store, &txn));
        for (unsigned n = 1; n <= MEMBERS; n++) {
            assert_in_range(slot_of(ks, (uint8_t)n), 0, MEMBERS); /* Slots are reused. */
            assert_int_equal(
                ks_report_time_read_s(txn, &(struct report_time_rows){0}, slot_of(ks, (uint8_t)n)),
                models[n].heard_s);
        }
        store_abort(txn);
    }
}

static void a_member_gets_its_slot_with_the_first_report_after_an_upgrade(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, REPORT_TIMES_LEVEL - 1));
    uint32_t heard_s = report(ks, 1);
    assert_int_equal(slot_of(ks, 1), 0);
    assert_err(repeat(ks, (struct slot_update){1, heard_s, heard_s + 1}), E_UNSUPPORTED);
    assert_ok(ks_raise_level(ks, REPORT_TIMES_LEVEL));
    report(ks, 1);
    assert_int_equal(ks_report_time_s(&ks->state, slot_of(ks, 1)), heard_s);
}

static void a_restore_keeps_the_times(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    assert_ok(ks_raise_level(ks, REPORT_TIMES_LEVEL));
    uint32_t heard_s = report(ks, 1);
    assert_ok(store_begin_write(ks->store, &txn));
    store_clear(txn, TABLE_REPORT_TIME);
    ks_restore_rows(&ks->state, txn);
    assert_int_equal(ks_report_time_read_s(txn, &(struct report_time_rows){0}, slot_of(ks, 1)), heard_s);
    store_abort(txn);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_group, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(each_member_has_the_time_of_its_own_last_report),
        TEST(a_restore_keeps_the_times),
        TEST(a_member_gets_its_slot_with_the_first_report_after_an_upgrade),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
