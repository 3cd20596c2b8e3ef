/* startup_test.c - applies every event, under every combination of settings, to every reachable state. */
#include "server/daemon/startup.h"

#include <string.h>

#include "tests/lib/test.h"

enum { SETTINGS_COUNT = 8, STATE_MAX = PHASE_COUNT * PHASE_COUNT * STARTUP_EVENT_COUNT, ANY = -1 };

/* Bits of a combination of settings. */
enum { INIT = 1, JOIN = 2, PEERS = 4 };

/* The specification. The first matching rule applies; without one, the event must be ignored. */
static const struct rule {
    int phase, event;
    int cause;      /* of entering the phase */
    unsigned needs; /* settings */
    unsigned excludes;
    int next; /* ANY: back to the previous phase */
    enum startup_action action;
} rules[] = {
    {PHASE_STOPPING, ANY, ANY, 0, 0, PHASE_STOPPING, DO_NOTHING},
    {ANY, ON_STOP, ANY, 0, 0, PHASE_STOPPING, DO_SHUT_DOWN},
    {PHASE_WAIT_ADDRESS, ON_TICK, ANY, 0, 0, PHASE_WAIT_ADDRESS, DO_CHECK_ADDRESS},
    {PHASE_WAIT_ADDRESS, ON_ADDRESS_READY, ANY, 0, 0, PHASE_WAIT_NAME, DO_RESOLVE_NAME},
    {PHASE_WAIT_NAME, ON_NAME_READY, ANY, 0, 0, PHASE_OPENING, DO_OPEN},
    {PHASE_OPENING, ON_OPENED, ANY, 0, 0, PHASE_RUNNING, DO_SERVE},
    {PHASE_OPENING, ON_OPEN_FAILED, ON_INIT_COMMAND, 0, 0, PHASE_WAIT_CLUSTER, DO_NOTHING},
    {PHASE_OPENING, ON_OPEN_FAILED, ANY, 0, 0, PHASE_STOPPING, DO_SHUT_DOWN},
    {PHASE_OPENING, ON_TOKEN_FOUND, ANY, 0, 0, PHASE_JOINING, DO_JOIN},
    {PHASE_OPENING, ON_EMPTY, ANY, PEERS, 0, PHASE_BOOTSTRAPPING, DO_BEGIN_BOOTSTRAP},
    {PHASE_OPENING, ON_EMPTY, ANY, INIT, JOIN, PHASE_OPENING, DO_CREATE},
    {PHASE_OPENING, ON_EMPTY, ANY, 0, 0, PHASE_WAIT_CLUSTER, DO_ASK_OPERATOR},
    {PHASE_WAIT_CLUSTER, ON_TICK, ANY, 0, 0, PHASE_WAIT_CLUSTER, DO_CHECK_TOKEN},
    {PHASE_WAIT_CLUSTER, ON_TOKEN_FOUND, ANY, 0, 0, PHASE_JOINING, DO_JOIN},
    {PHASE_WAIT_CLUSTER, ON_INIT_COMMAND, ANY, 0, JOIN | PEERS, PHASE_OPENING, DO_CREATE},
    {PHASE_WAIT_CLUSTER, ON_JOIN_COMMAND, ANY, 0, 0, PHASE_JOINING, DO_JOIN},
    {PHASE_BOOTSTRAPPING, ON_TICK, ANY, 0, 0, PHASE_BOOTSTRAPPING, DO_QUERY_PEERS},
    {PHASE_BOOTSTRAPPING, ON_JOIN_COMMAND, ANY, 0, 0, PHASE_JOINING, DO_JOIN},
    {PHASE_BOOTSTRAPPING, ON_BOOTSTRAP_JOIN, ANY, 0, 0, PHASE_JOINING, DO_JOIN},
    {PHASE_BOOTSTRAPPING, ON_BOOTSTRAP_CREATE, ANY, 0, 0, PHASE_OPENING, DO_CREATE},
    {PHASE_BOOTSTRAPPING, ON_BOOTSTRAP_REFUSED, ANY, 0, 0, PHASE_WAIT_CLUSTER, DO_ASK_OPERATOR},
    {PHASE_JOINING, ON_OPENED, ANY, 0, 0, PHASE_RUNNING, DO_SERVE},
    {PHASE_JOINING, ON_OPEN_FAILED, ON_JOIN_COMMAND, 0, 0, ANY, DO_NOTHING},
    {PHASE_JOINING, ON_OPEN_FAILED, ANY, 0, 0, PHASE_STOPPING, DO_SHUT_DOWN},
    {PHASE_JOINING, ON_JOIN_FAILED, ON_JOIN_COMMAND, 0, 0, ANY, DO_NOTHING},
    {PHASE_JOINING, ON_JOIN_FAILED, ON_BOOTSTRAP_JOIN, 0, 0, PHASE_BOOTSTRAPPING, DO_NOTHING},
    {PHASE_JOINING, ON_JOIN_FAILED, ON_TOKEN_FOUND, 0, 0, PHASE_STOPPING, DO_SHUT_DOWN},
};

struct step {
    struct startup before, after;
    enum startup_event event;
    unsigned settings;
    enum startup_action action;
};

static bool matches(int wanted, int actual)
{
    return wanted == ANY || wanted == actual;
}

/* Explores the state space breadth first, and checks each step. */
static void for_every_step(void (*check)(const struct step *step))
{
    static struct startup states[STATE_MAX];
    size_t count = 1;
    unsigned phases = 0;
    states[0] = (struct startup){0};
    for (size_t i = 0; i < count; i++) {
        phases |= 1u << states[i].phase;
        for (unsigned n = 0; n < STARTUP_EVENT_COUNT * SETTINGS_COUNT; n++) {
            unsigned bits = n % SETTINGS_COUNT;
            struct startup_settings settings = {
                .init = bits & INIT, .join = bits & JOIN, .peers = bits & PEERS};
            struct step step = {
                .before = states[i], .after = states[i], .event = n / SETTINGS_COUNT, .settings = bits};
            step.action = startup_step(&step.after, step.event, settings);
            check(&step);
            size_t seen = 0;
            while (seen < count && memcmp(&states[seen], &step.after, sizeof(step.after)) != 0)
                seen++;
            if (seen == count)
                states[count++] = step.after;
        }
    }
    assert_int_equal(phases, (1u << PHASE_COUNT) - 1);
}

static void check_against_rules(const struct step *step)
{
    struct rule expected = {.next = step->before.phase, .action = DO_NOTHING};
    for (size_t i = ARRAY_LEN(rules); i-- > 0;) {
        const struct rule *r = &rules[i];
        if (matches(r->phase, step->before.phase) && matches(r->event, step->event) &&
            matches(r->cause, step->before.cause) && (step->settings & (r->needs | r->excludes)) == r->needs)
            expected = *r;
    }
    int next = expected.next == ANY ? (int)step->before.previous : expected.next;
    if ((int)step->after.phase != next || step->action != expected.action)
        fail_msg("phase %d, cause %d, event %d, settings %u: got phase %d and action %d", step->before.phase,
                 step->before.cause, step->event, step->settings, step->after.phase, step->action);
}

static void every_event_in_every_phase_follows_the_rules(void **state)
{
    (void)state;
    for_every_step(check_against_rules);
}

static void check_creation(const struct step *step)
{
    bool alone = (step->settings & (JOIN | PEERS)) == 0;
    bool requested =
        step->event == ON_INIT_COMMAND || (step->event == ON_EMPTY && (step->settings & INIT) != 0);
    bool all_pledged = step->event == ON_BOOTSTRAP_CREATE && step->before.phase == PHASE_BOOTSTRAPPING;
    assert_true(step->action != DO_CREATE || (alone && requested) || all_pledged);
}

static void an_empty_server_never_creates_a_cluster_unasked(void **state)
{
    (void)state;
    for_every_step(check_creation);
}

static void check_once(const struct step *step)
{
    bool changed = step->after.phase != step->before.phase;
    assert_int_equal(step->action == DO_SERVE, changed && step->after.phase == PHASE_RUNNING);
    assert_int_equal(step->action == DO_SHUT_DOWN, changed && step->after.phase == PHASE_STOPPING);
    if (step->before.phase >= PHASE_RUNNING)
        assert_true(step->after.phase >= step->before.phase);
}

static void a_server_starts_and_shuts_down_at_most_once(void **state)
{
    (void)state;
    for_every_step(check_once);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_event_in_every_phase_follows_the_rules),
        cmocka_unit_test(an_empty_server_never_creates_a_cluster_unasked),
        cmocka_unit_test(a_server_starts_and_shuts_down_at_most_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
