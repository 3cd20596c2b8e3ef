/* The steps of a diagnosis, for every cause and random further evidence. */
#include "api/health/explain.h"

#include <string.h>

#include "api/health/health_internal.h"
#include "tests/lib/seeded.h"
#include "tests/unit/api/api_fixture.h"

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

/* Servers differ in their own state. */
static void read_own(void *context, struct api_health *out)
{
    (void)context;
    *out =
        (struct api_health){.live = true, .ready = seeded_below(3) != 0, .has_quorum = seeded_below(3) != 0};
}

static uint64_t read_clock(void *context)
{
    (void)context;
    return FIXTURE_NOW_MS;
}

static json_t *explain(struct fixture *f, const struct explain_subject *subject)
{
    const struct api_options options = {.health = read_own, .now_ms = read_clock};
    struct store_txn *txn;
    struct health *health = health_open(&options, NULL);
    assert_ok(store_begin_read(f->store, &txn));
    health_use_store(health, txn);
    json_t *json = health_explain_json(health, subject);
    health_free(health);
    assert_ok(store_commit(txn));
    return json;
}

static const json_t *find_step(const json_t *json, const char *key, const char *value)
{
    const json_t *steps = json_object_get(json, "steps");
    for (size_t i = 0; i < json_array_size(steps); i++)
        if (strcmp(text_of(json_array_get(steps, i), key), value) == 0)
            return json_array_get(steps, i);
    return NULL;
}

static void check_cause(struct fixture *f, enum health_cause cause)
{
    static struct group_config group = {.name = "G1"};
    char first[32] = "";
    for (int round = 0; round < 40; round++) {
        struct member_record member = fixture_member(1, "10.1.13.2", 1);
        struct member_status report = {.datapath = seeded_below(REPORT_DATAPATH_FAILED + 1),
                                       .clock_known = true};
        struct health_verdict verdict = {.detail = seeded_below(2) ? DETAIL_NONE : DETAIL_UNLISTED};
        struct explain_subject subject = {member.endpoint.addr, &verdict, .group = &group};
        member.missed_in_row = (uint8_t)seeded_below(3);
        report.clock_ahead_s = 3600 * (int32_t)seeded_below(2);
        subject.member = seeded_below(3) != 0 ? &member : NULL;
        subject.report = subject.member != NULL && seeded_below(3) != 0 ? &report : NULL;
        verdict_set(&verdict, cause, "the reason");
        json_t *json = explain(f, &subject);
        const json_t *named = find_step(json, "found", "the reason"),
                     *failed = find_step(json, "verdict", "fails");
        assert_int_equal(named != NULL, cause != CAUSE_NONE);
        assert_true(failed == named || (failed == NULL && verdict.state < HEALTH_DEGRADED));
        assert_int_equal(json_is_true(json_object_get(json, "fails")), failed != NULL);
        assert_true(named == NULL || strchr(text_of(named, "remedy"), '\0')[-1] == '.');
        assert_null(strstr(text_of(named, "remedy"), "ADDRESS"));
        const json_t *steps = json_object_get(json, "steps"); /* The first is about the server. */
        for (size_t i = 1; health_is_quiet(&verdict) && i < json_array_size(steps); i++)
            assert_string_not_equal(text_of(json_array_get(steps, i), "verdict"), "good");
        if (round == 0)
            snprintf(first, sizeof(first), "%s", text_of(named, "step"));
        assert_string_equal(text_of(named, "step"), first);
        json_decref(json);
    }
}

static void only_the_verdict_fails_a_step_and_always_the_same(void **state)
{
    for (enum health_cause cause = 0; cause <= CAUSE_NONE; cause++)
        if (cause == CAUSE_NONE || health_causes[cause].scope >= SCOPE_REGISTRATION)
            check_cause(*state, cause);
}

static void a_step_without_evidence_is_open(void **state)
{
    static const char *const names[] = {"Reachable", "Policy taken", "Data path installed",
                                        "Rekeyed",   "Clock",        "Traffic"};
    static const struct group_config group = {.name = "G1"};
    static const struct member_record member = {.rekeys_sent = 3};
    const struct health_verdict verdict = {HEALTH_UNKNOWN, CAUSE_NONE,
                                           .contact_ms = FIXTURE_NOW_MS - 3600000};
    json_t *json =
        explain(*state, &(struct explain_subject){.verdict = &verdict, .group = &group, .member = &member});
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        assert_string_equal(text_of(find_step(json, "step", names[i]), "verdict"), "open");
    json_decref(json);
}

static void a_router_is_shown_its_local_acl_and_an_agent_its_mode(void **state)
{
    static struct group_config group = {.name = "G1", .selector_count = 2};
    static const struct member_record member;
    const struct health_verdict verdict = {.cause = CAUSE_NONE};
    const struct member_status report = {.mode_known = true, .mode = GROUP_MODE_PASSIVE};
    struct explain_subject subject = {.verdict = &verdict, .group = &group, .member = &member};
    group.selectors[0] = group.selectors[1] =
        (struct selector){.src = prefix_of("0.0.0.0/0"), .dst = prefix_of("0.0.0.0/0")};
    group.selectors[0].deny = true;
    group.selectors[0].protocol = 89;
    json_t *json = explain(*state, &subject);
    assert_non_null(
        strstr(text_of(find_step(json, "step", "Group settings"), "remedy"), "deny ospf any any"));
    json_decref(json);
    subject.report = &report;
    json = explain(*state, &subject);
    assert_null(find_step(json, "step", "Group settings"));
    assert_non_null(strstr(text_of(find_step(json, "step", "Mode"), "found"), "in passive mode"));
    json_decref(json);
}

static void read_observation(void *context, struct api_observations *out)
{
    out->list[out->count++] = *(const struct observation *)context;
}

static void only_a_recorded_removal_turns_failures_into_a_note(void **state)
{
    struct fixture *f = *state;
    struct store_txn *txn;
    uint8_t row[2048];
    const struct addr removed = addr_v4(10, 9, 0, 1), departed = addr_v4(10, 9, 0, 2),
                      other = addr_v4(10, 9, 0, 3);
    const struct addr barred = addr_v4(10, 9, 0, 4);
    const struct barred_record group_bar = {1, identity_from_addr(&barred), .addr = barred};
    const struct barred_record bar = {.identity = identity_from_addr(&removed), .addr = removed};
    const struct {
        const struct addr *address;
        enum observation_kind kind;
        bool is_note;
    } cases[] = {{&barred, OBSERVED_BARRED, true},          {&barred, OBSERVED_UNKNOWN_GROUP, false},
                 {&other, OBSERVED_BARRED, true},           {&removed, OBSERVED_UNKNOWN_PEER, true},
                 {&removed, OBSERVED_WRONG_KEY, true},      {&departed, OBSERVED_UNAUTHORIZED, false},
                 {&departed, OBSERVED_UNKNOWN_PEER, false}, {&departed, OBSERVED_WRONG_KEY, false},
                 {&departed, OBSERVED_CERTIFICATE, false},  {&other, OBSERVED_UNAUTHORIZED, false},
                 {&other, OBSERVED_UNKNOWN_PEER, false}};
    assert_ok(store_begin_write(f->store, &txn));
    struct writer w = writer_over(row, sizeof(row));
    barred_record_encode(&w, &bar);
    fixture_put(txn, TABLE_BARRED, member_row_key(BAR_ALL_GROUPS, &bar.identity), &w);
    w = writer_over(row, sizeof(row));
    departure_record_encode(
        &w, &(struct departure_record){
                .group_id = 1, .group = "G1", .identity = identity_from_addr(&departed), .addr = departed});
    fixture_put(txn, TABLE_DEPARTURE, audit_row_key(1), &w);
    w = writer_over(row, sizeof(row));
    barred_record_encode(&w, &group_bar);
    fixture_put(txn, TABLE_BARRED, member_row_key(1, &group_bar.identity), &w);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct observation seen = {cases[i].kind, .address = *cases[i].address};
        const struct api_options options = {
            .context = &seen, .health = read_own, .observations = read_observation, .now_ms = read_clock};
        struct health *health = health_open(&options, NULL);
        health_use_store(health, txn);
        health_add_attempts(health);
        assert_int_equal(json_array_size(health->warnings), cases[i].is_note);
        assert_int_equal(health->unlisted_count, !cases[i].is_note);
        health_free(health);
        /* An expected router is reported as barred only while a bar has its address. */
        struct health_verdict verdict;
        health = health_open(&options, NULL);
        health_use_store(health, txn);
        health_judge_unconnected(health, &seen.address, UNCONNECTED_ENROLLED, 0, &verdict);
        assert_int_equal(verdict.cause == CAUSE_BARRED,
                         seen.kind == OBSERVED_BARRED && cases[i].address == &barred);
        health_free(health);
    }
    assert_ok(store_commit(txn));
}

static int setup(void **state)
{
    seeded_setup(state);
    return setup_server(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_recorded_removal_turns_failures_into_a_note),
        cmocka_unit_test(only_the_verdict_fails_a_step_and_always_the_same),
        cmocka_unit_test(a_step_without_evidence_is_open),
        cmocka_unit_test(a_router_is_shown_its_local_acl_and_an_agent_its_mode),
    };
    return cmocka_run_group_tests(tests, setup, teardown_server);
}
