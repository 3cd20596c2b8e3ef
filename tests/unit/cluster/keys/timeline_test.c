/* timeline_test.c - generates histories of TEKs and replays each one second by second as a member would, moving
 * keys along the arrows of the diagram in timeline.h. The timeline, which has no memory, must agree. */
#include <stdlib.h>

#include "base/rng.h"
#include "cluster/keys/timeline.h"
#include "tests/lib/test.h"

enum { SEEDS = 1000, SPAN_S = 24 }; /* The span is short, so that events often coincide. */

struct member_model {
    enum tek_state states[GROUP_TEK_MAX];
    bool superseded[GROUP_TEK_MAX];
    size_t activated; /* 1 + the index of the newest TEK that it has switched to */
};

static uint32_t below(const struct rng *rng, uint32_t bound)
{
    uint32_t value;
    assert_ok(rng_fill(rng, (uint8_t *)&value, sizeof(value)));
    return value % bound;
}

static void generate(struct ks_group *group, uint64_t seed)
{
    struct rng_seeded seeded;
    struct rng rng = rng_seeded_init(&seeded, seed);
    struct keys_record *keys = &group->keys;
    group->record.tek_count = keys->schedule_count = below(&rng, GROUP_TEK_MAX + 1);
    keys->reset_generation = below(&rng, GROUP_TEK_MAX + 1);
    for (uint32_t i = 0; i < keys->schedule_count; i++) {
        uint64_t activate_ms = 1000 * (uint64_t)below(&rng, SPAN_S);
        group->record.teks[i] =
            (struct tek_record){.generation = i, .spi = 256 + i, .lifetime_s = 1 + below(&rng, SPAN_S)};
        keys->schedules[i] =
            (struct tek_schedule){.spi = 256 + i,
                                  .activate_ms = activate_ms,
                                  .adopted_ms = activate_ms + 1000 * (uint64_t)below(&rng, 4),
                                  .delete_early = below(&rng, 2) == 0,
                                  .overflowed = below(&rng, 2) == 0};
    }
}

/* Handles the events of exactly this moment. */
static void step(struct member_model *m, const struct ks_group *group, uint64_t now_ms)
{
    for (size_t i = 0; i < group->record.tek_count; i++) {
        const struct tek_schedule *schedule = &group->keys.schedules[i];
        if (schedule->activate_ms == now_ms && m->activated <= i) {
            if (m->activated > 0 && m->states[m->activated - 1] == TEK_ACTIVE)
                m->states[m->activated - 1] = TEK_RETIRING;
            m->activated = i + 1;
        }
        if (schedule->activate_ms == now_ms && m->states[i] == TEK_PENDING)
            m->states[i] = m->activated == i + 1 ? TEK_ACTIVE : TEK_RETIRING;
        for (size_t older = 0; older < i && schedule->adopted_ms == now_ms; older++)
            m->superseded[older] = true;
        if (1000 * (uint64_t)group->record.teks[i].lifetime_s == now_ms)
            m->states[i] = TEK_EXPIRED;
    }
}

static void compare(const struct member_model *m, const struct ks_group *group, uint64_t now_ms)
{
    const struct timeline t = timeline_at(group, now_ms);
    const struct tek_record *newest = NULL, *sending = NULL;
    size_t live = 0, useful = 0;
    uint32_t exposed_spi = 0;
    assert_int_equal(t.count, group->record.tek_count);
    for (size_t i = 0; i < t.count; i++) {
        const struct tek_record *record = &group->record.teks[i];
        assert_ptr_equal(timeline_find(&t, record->spi), &t.teks[i]);
        assert_int_equal(t.teks[i].state, m->states[i]);
        assert_int_equal(t.teks[i].superseded_ms <= now_ms, m->superseded[i]);
        assert_int_equal(t.teks[i].delete_early, group->keys.schedules[i].delete_early);
        assert_int_equal(t.teks[i].overflowed, group->keys.schedules[i].overflowed);
        if (m->states[i] == TEK_EXPIRED)
            continue;
        live++;
        useful += !m->superseded[i] || record->lifetime_s > now_ms / 1000 + 2;
        newest = record;
        sending = sending == NULL || m->states[i] != TEK_PENDING ? record : sending;
        exposed_spi = i < group->keys.reset_generation ? record->spi : exposed_spi;
    }
    assert_int_equal(t.live_count, live);
    assert_int_equal(t.useful_count, useful);
    assert_ptr_equal(t.newest, newest);
    assert_ptr_equal(t.sending, sending);
    assert_int_equal(timeline_exposed_spi(group, now_ms), exposed_spi);
}

static void the_timeline_agrees_with_a_member_that_saw_every_event(void **state)
{
    struct ks_group *group = *state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct member_model model = {0};
        generate(group, seed);
        for (uint64_t second = 0; second <= SPAN_S + 4; second++) {
            step(&model, group, 1000 * second);
            compare(&model, group, 1000 * second);
        }
    }
}

static void level_1_teks_are_never_superseded(void **state)
{
    struct ks_group *group = *state;
    group->record.teks[0] = (struct tek_record){.spi = 256, .created_ms = 1000, .lifetime_s = 5};
    group->record.teks[1] = (struct tek_record){.spi = 257, .created_ms = 6000, .lifetime_s = 5};
    group->record.tek_count = 2;
    struct timeline t = timeline_at(group, 5000);
    assert_int_equal(t.sending->spi, 257);
    assert_true(t.teks[0].superseded_ms == NEVER);
    assert_int_equal(t.useful_count, 2);
    t = timeline_from_records(&group->record, NULL, 5000); /* The API shows creation times instead. */
    assert_int_equal(t.teks[0].state, TEK_ACTIVE);
    assert_int_equal(t.teks[1].state, TEK_PENDING);
    assert_int_equal(t.teks[1].activate_ms, 6000);
}

static void a_request_is_open_until_a_rekey_serves_its_number(void **state)
{
    struct ks_group *group = *state;
    for (uint32_t kind = 0; kind < REQUEST_KIND_COUNT; kind++)
        group->keys.requests[kind] = kind + 1;
    for (uint32_t served = 0; served <= REQUEST_KIND_COUNT; served++) {
        group->keys.made = served;
        const struct timeline t = timeline_at(group, 0);
        assert_int_equal(t.requested.rekey, served <= REQUEST_REKEY);
        assert_int_equal(t.requested.replace, served <= REQUEST_REPLACE);
        assert_int_equal(t.requested.reset, served <= REQUEST_RESET);
        assert_int_equal(t.requested.reset_now, served <= REQUEST_RESET_NOW);
    }
}

static int setup(void **state)
{
    *state = calloc(1, sizeof(struct ks_group));
    return *state != NULL ? 0 : -1;
}

static int teardown(void **state)
{
    free(*state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_timeline_agrees_with_a_member_that_saw_every_event, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(level_1_teks_are_never_superseded, setup, teardown),
        cmocka_unit_test_setup_teardown(a_request_is_open_until_a_rekey_serves_its_number, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
