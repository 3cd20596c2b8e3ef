/* Every phase with every event and action. The columns of both tables are the phases, in order. */
#include "gm-agent/reconcile/reconcile_phase.h"

#include "tests/lib/test.h"

enum {
    INHERITED = RECONCILE_INHERITED,
    RESUMED = RECONCILE_RESUMED,
    CLOSED = RECONCILE_CLOSED,
    ACTIVE = RECONCILE_ACTIVE,
    HANDING_OVER = RECONCILE_HANDING_OVER,
};

static void every_event_leads_to_the_expected_phase(void **state)
{
    static const unsigned next[RECONCILE_EVENT_COUNT][RECONCILE_PHASE_COUNT] = {
        [RECONCILE_ON_INHERITED_KEYS] = {INHERITED, INHERITED, INHERITED, INHERITED, HANDING_OVER},
        [RECONCILE_ON_NO_POLICY] = {CLOSED, CLOSED, CLOSED, CLOSED, HANDING_OVER},
        [RECONCILE_ON_RESUMED_KEYS] = {RESUMED, RESUMED, RESUMED, RESUMED, HANDING_OVER},
        [RECONCILE_ON_POLICY] = {ACTIVE, ACTIVE, ACTIVE, ACTIVE, HANDING_OVER},
        [RECONCILE_ON_HAND_OVER] = {HANDING_OVER, HANDING_OVER, HANDING_OVER, HANDING_OVER, HANDING_OVER},
    };
    (void)state;
    for (enum reconcile_event event = 0; event < RECONCILE_EVENT_COUNT; event++)
        for (enum reconcile_phase phase = 0; phase < RECONCILE_PHASE_COUNT; phase++)
            if (reconcile_phase_next(phase, event) != next[event][phase])
                fail_msg("event %u in phase %u", event, phase);
}

static void every_phase_allows_only_its_actions(void **state)
{
    static const bool allowed[RECONCILE_ACTION_COUNT][RECONCILE_PHASE_COUNT] = {
        [RECONCILE_RUN_PASS] = {true, true, true, true, false},
        [RECONCILE_BACKEND_FIRST] = {false, false, true, false, false},
        [RECONCILE_FAIL_OPEN] = {false, false, false, false, true},
    };
    (void)state;
    for (enum reconcile_action action = 0; action < RECONCILE_ACTION_COUNT; action++)
        for (enum reconcile_phase phase = 0; phase < RECONCILE_PHASE_COUNT; phase++)
            if (reconcile_phase_allows(phase, action) != allowed[action][phase])
                fail_msg("action %u in phase %u", action, phase);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_event_leads_to_the_expected_phase),
        cmocka_unit_test(every_phase_allows_only_its_actions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
