/* The problem log at sizes and in situations that the simulators do not reach. */
#include "api/health/problem_log.h"

#include <stdlib.h>
#include <string.h>

#include "api/health/health_internal.h"
#include "tests/lib/seeded.h"
#include "tests/lib/test.h"

enum { SITES = 10000, STEP_S = 5, MINUTE_S = 60, HOUR_S = 3600 };

static struct problem_log *subject_log;
static struct api_health own;
static struct api_cluster cluster;
static struct api_observations observed;
static uint64_t clock_ms;
static size_t site_count;
static struct {
    enum health_cause cause;
    bool is_silent;
    uint64_t contact_ms;
} sites[SITES];
static bool has_broken_path;
static char site_name[200], reason[HEALTH_REASON_MAX];

/* What a reader of the log knows. */
static struct log_reader {
    unsigned lines, appeared, cleared;
    char last[EVENT_TEXT_MAX];
} reader;

static void read_line(void *context, const struct event_record *record)
{
    const char *more = strstr(record->text, " more: ") != NULL ? strstr(record->text, " and ") : NULL;
    (void)context;
    reader.lines++;
    *(record->id == EV_HEALTH_PROBLEM ? &reader.appeared : &reader.cleared) +=
        1 + (more != NULL ? (unsigned)strtoul(more + strlen(" and "), NULL, 10) : 0);
    memcpy(reader.last, record->text, sizeof(reader.last));
}

static void read_own(void *context, struct api_health *out)
{
    (void)context;
    *out = own;
}

static void read_cluster(void *context, struct api_cluster *out)
{
    (void)context;
    *out = cluster;
}

static void read_observations(void *context, struct api_observations *out)
{
    (void)context;
    *out = observed;
}

static uint64_t now_ms(void *context)
{
    (void)context;
    return clock_ms;
}

static void add_site(struct health *health, size_t i)
{
    const struct addr address = addr_v4(10, 64, (uint8_t)(i >> 8), (uint8_t)i);
    const struct identity identity = identity_from_addr(&address);
    if (!sites[i].is_silent)
        sites[i].contact_ms = clock_ms;
    struct health_verdict verdict = {.evidence_ms = sites[i].contact_ms, .contact_ms = sites[i].contact_ms};
    verdict_set(&verdict, sites[i].cause, "%s", reason);
    health_add_member(
        health, 0, &(struct health_subject){&identity, address, .site = bytes_of_text(site_name)}, &verdict);
}

static void add_path(struct health *health)
{
    const struct addr address = addr_v4(10, 64, 0, 0);
    const struct identity identity = identity_from_addr(&address);
    const struct path_site end = {.routers = &(struct path_router){.identity = (const uint8_t *)&identity}};
    struct health_verdict verdict = {.since_ms = clock_ms - (1000UL * HOUR_S)};
    verdict_set(&verdict, CAUSE_PATH_BROKEN, "lost");
    health_tally(health, &health->groups[1], &(struct health_subject){.from = &end, .to = &end}, &verdict);
}

static void run(unsigned seconds)
{
    static const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    static const struct group_record group = {.config.name = "G1"};
    for (unsigned s = 0; s < seconds; s += STEP_S) {
        clock_ms += 1000UL * STEP_S;
        if (!problem_log_begin(subject_log, &own, clock_ms))
            continue;
        struct health *health = health_open_logged(&options, NULL, subject_log);
        health_add_group(health, &group, &(struct health_terms){.stop_ms = UINT64_MAX});
        for (size_t i = 0; i < site_count; i++)
            add_site(health, i);
        if (has_broken_path)
            add_path(health);
        health_add_attempts(health);
        problem_log_end(subject_log, health, true);
        health_free(health);
    }
}

static void set_site(size_t i, enum health_cause cause)
{
    sites[i].cause = cause;
    sites[i].is_silent = cause == CAUSE_UNREACHABLE;
}

static int all_well(void **state)
{
    const struct verdict well = {.ready = true, .has_quorum = true};
    (void)state;
    own = (struct api_health){
        .live = true, .ready = true, .has_quorum = true, .primary = true, .voters = 3, .verdict = well};
    cluster = (struct api_cluster){.node_count = 3};
    for (int i = 0; i < 3; i++) {
        cluster.nodes[i] = (struct cluster_peer_status){.self = i == 0,
                                                        .primary = i == 1,
                                                        .connected = true,
                                                        .verdict_source = VERDICT_RECEIVED,
                                                        .verdict = well};
        snprintf(cluster.nodes[i].name, sizeof(cluster.nodes[i].name), "ks%d", i + 1);
    }
    for (size_t i = 0; i < SITES; i++)
        set_site(i, CAUSE_NONE);
    observed.count = 0;
    has_broken_path = false;
    clock_ms = 1800000000000;
    site_count = 1;
    site_name[0] = reason[0] = '\0';
    reader = (struct log_reader){0};
    subject_log = problem_log_open();
    assert_ok(event_add_sink(read_line, NULL));
    run(5 * MINUTE_S);
    return 0;
}

static int close_log(void **state)
{
    (void)state;
    event_remove_sink(read_line, NULL);
    problem_log_free(subject_log);
    return 0;
}

static void expect_counts(unsigned appeared, unsigned cleared)
{
    if (reader.appeared != appeared || reader.cleared != cleared)
        fail_msg("%u appeared and %u cleared, expected %u and %u; the last line is: %s", reader.appeared,
                 reader.cleared, appeared, cleared, reader.last);
}

static void a_large_outage_is_counted_exactly_in_few_lines(void **state)
{
    (void)state;
    site_count = SITES;
    run(STEP_S);
    for (unsigned round = 0; round < 2; round++) {
        for (size_t i = 0; i < SITES / 2; i++) {
            set_site(i, round == 0 ? CAUSE_UNREACHABLE : CAUSE_NONE);
            if (i % 200 == 0)
                run(STEP_S);
        }
        run(2 * MINUTE_S);
        expect_counts(SITES / 2, round * SITES / 2);
        assert_in_range(reader.lines, 50, 65 * (1 + round));
    }
}

static void a_flapping_site_logs_few_lines_at_any_period(void **state)
{
    for (unsigned period_s = 20; period_s < HOUR_S; period_s *= 3) {
        const uint64_t end_ms = clock_ms + (4000UL * HOUR_S);
        while (clock_ms < end_ms) {
            set_site(0, seeded_below(2) == 0 ? CAUSE_UNREACHABLE : CAUSE_DATAPATH);
            run(period_s + seeded_below(period_s));
            set_site(0, seeded_below(4) == 0 ? CAUSE_CLOCK : CAUSE_NONE);
            run(period_s + seeded_below(period_s));
        }
        set_site(0, CAUSE_NONE);
        run(HOUR_S);
        seeded_check(reader.lines <= 20, "%u lines at a period of %u s", reader.lines, period_s);
        seeded_check(strstr(reader.last, "cleared after") != NULL, "the last line is %s", reader.last);
        close_log(state);
        all_well(state);
    }
}

static void the_remedy_survives_the_longest_texts(void **state)
{
    for (enum health_cause cause = 0; cause < CAUSE_NONE; cause++) {
        const struct cause_info *info = &health_causes[cause];
        if (info->scope < SCOPE_REGISTRATION || info->state == HEALTH_INACTIVE)
            continue;
        memset(site_name, 's', sizeof(site_name) - 1);
        memset(reason, 'r', sizeof(reason) - 1);
        set_site(0, cause);
        run(MINUTE_S);
        assert_non_null(strstr(reader.last, info->name));
        const char *address = strstr(info->remedy, "ADDRESS");
        const char *end = address != NULL ? address + strlen("ADDRESS") : info->remedy;
        assert_string_equal(reader.last + strlen(reader.last) - strlen(end), end);
        close_log(state);
        all_well(state);
    }
}

static void a_dead_site_is_not_cleared_when_its_witnesses_fail(void **state)
{
    (void)state;
    set_site(0, CAUSE_UNREACHABLE);
    run(MINUTE_S);
    sites[0].cause = CAUSE_NONE;
    run(10 * MINUTE_S);
    expect_counts(1, 0);
    sites[0].is_silent = false;
    run(MINUTE_S);
    assert_string_equal(reader.last, "Branch 10.64.0.0 in group G1: cleared after 10 min (unreachable)");
}

static void the_loss_of_a_server_clears_nothing_that_it_had_reported(void **state)
{
    (void)state;
    cluster.nodes[2].verdict.finding_count = 1;
    cluster.nodes[2].verdict.findings[0].kind = FINDING_DISK_SPACE;
    observed.list[observed.count++] =
        (struct observation){.kind = OBSERVED_WRONG_KEY, .address = addr_v4(10, 1, 13, 2)};
    run(MINUTE_S);
    expect_counts(2, 0);
    cluster.nodes[2].connected = false;
    observed.count = 0;
    run(9 * MINUTE_S);
    expect_counts(3, 0);
    cluster.nodes[2].connected = true;
    cluster.nodes[2].verdict.finding_count = 0;
    run(2 * MINUTE_S);
    expect_counts(3, 3);
}

static void a_problem_keeps_its_name_until_it_ends(void **state)
{
    (void)state;
    set_site(0, CAUSE_NO_REPORT);
    run(MINUTE_S);
    snprintf(site_name, sizeof(site_name), "Leeds");
    set_site(0, CAUSE_DATAPATH);
    run(2 * MINUTE_S);
    set_site(0, CAUSE_NONE);
    run(5 * MINUTE_S);
    expect_counts(2, 1);
    assert_non_null(strstr(reader.last, "Branch 10.64.0.0 in group G1: cleared"));
}

static void a_secondary_logs_only_its_loss_of_quorum_and_the_end_of_its_own_problems(void **state)
{
    (void)state;
    site_count = 2;
    set_site(0, CAUSE_DATAPATH);
    run(MINUTE_S);
    own.primary = own.has_quorum = false;
    set_site(0, CAUSE_NONE);
    set_site(1, CAUSE_DATAPATH);
    clock_ms -= 1000UL * HOUR_S; /* as when cluster time is corrected */
    run(10 * MINUTE_S);
    expect_counts(2, 0);
    assert_non_null(strstr(reader.last, "Key server ks1: failed (no-quorum)"));
    own.has_quorum = true;
    run(MINUTE_S);
    expect_counts(2, 2);
}

static void a_removed_branch_is_not_logged_as_recovered(void **state)
{
    (void)state;
    set_site(0, CAUSE_UNREACHABLE);
    run(MINUTE_S);
    site_count = 0;
    run(MINUTE_S);
    assert_non_null(strstr(reader.last, "(unreachable): it is no longer in the group"));
}

/* The interim primary has logged the problem too, and clears it after the shortest delay. */
static void a_failback_ends_the_longer_delay_of_a_flapping_site(void **state)
{
    (void)state;
    for (int i = 0; i < 5; i++) {
        set_site(0, i % 2 == 0 ? CAUSE_DATAPATH : CAUSE_NONE);
        run(5 * MINUTE_S);
    }
    own.coop_epoch += 2;
    set_site(0, CAUSE_NONE);
    run(50);
    expect_counts(3, 3);
}

static void a_shutdown_clears_only_the_problems_that_have_ended(void **state)
{
    (void)state;
    site_count = 3;
    set_site(0, CAUSE_DATAPATH);
    set_site(1, CAUSE_DATAPATH);
    set_site(2, CAUSE_UNREACHABLE);
    run(MINUTE_S);
    sites[0].cause = sites[2].cause = CAUSE_NONE;
    run(STEP_S);
    problem_log_finish(subject_log);
    expect_counts(3, 1);
    assert_non_null(strstr(reader.last, "10.64.0.0 in group G1: cleared"));
}

/* While a site is being repaired, its paths recover one by one. */
static void a_path_must_stay_in_the_report_however_old_its_fault_is(void **state)
{
    (void)state;
    has_broken_path = true;
    run(30);
    expect_counts(0, 0);
    run(30);
    expect_counts(1, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, all_well, close_log)
    const struct CMUnitTest tests[] = {
        TEST(a_large_outage_is_counted_exactly_in_few_lines),
        TEST(a_flapping_site_logs_few_lines_at_any_period),
        TEST(the_remedy_survives_the_longest_texts),
        TEST(a_dead_site_is_not_cleared_when_its_witnesses_fail),
        TEST(the_loss_of_a_server_clears_nothing_that_it_had_reported),
        TEST(a_secondary_logs_only_its_loss_of_quorum_and_the_end_of_its_own_problems),
        TEST(a_problem_keeps_its_name_until_it_ends),
        TEST(a_removed_branch_is_not_logged_as_recovered),
        TEST(a_failback_ends_the_longer_delay_of_a_flapping_site),
        TEST(a_shutdown_clears_only_the_problems_that_have_ended),
        TEST(a_path_must_stay_in_the_report_however_old_its_fault_is),
    };
    return cmocka_run_group_tests(tests, seeded_setup, NULL);
}
