/* Path checks from the replicated command to the verdict. Member 1 is one site; members 2 and 3 are another.
 * After each command, the fixture also loads the store and compares it with the state in memory. */
#include "cluster/paths/path_check.h"

#include "api/view/view_path_check.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { FULL = 1438, SPI = 0x1234 };

static struct prefix prefix_of(const char *text)
{
    struct prefix prefix = {0};
    if (text != NULL)
        assert_ok(prefix_parse(&prefix, text));
    return prefix;
}

static struct check_end end_of(uint8_t n, size_t router_count)
{
    struct check_end end = {member_id(n), .probe = {addr_v4(192, 168, n, 1), 24}, .acl = CHECK_ACL_ALL,
                            .router_count = router_count};
    end.hosts = site_address_lan(&end.probe);
    for (size_t i = 0; i < router_count; i++)
        end.routers[i].identity = member_id((uint8_t)(n + i));
    return end;
}

static err_t start(struct ks *ks, struct check_end from, struct check_end to)
{
    return apply(ks, &(struct command){.type = CMD_PATH_CHECK,
                                       .u.path_check.check = {.group_id = 1, .ends = {from, to}}});
}

static const struct path_check *latest(const struct ks *ks)
{
    return ks->state.path_checks[ks->state.path_check_count - 1];
}

static const struct ks_member *member(const struct ks *ks, uint8_t n)
{
    const struct identity identity = member_id(n);
    return ks_group_member(group_of(ks, 1), &identity);
}

static struct path_check_order order_of(const struct ks *ks, uint8_t n)
{
    return path_check_order_for(&ks->state, member(ks, n), ks->now_ms);
}

static void report_paths(struct ks *ks, uint8_t n, struct member_paths paths)
{
    const struct member_status status = {.site = {"router", .addresses = {end_of(n, 0).probe}},
                                         .paths = paths};
    assert_ok(apply(
        ks, &(struct command){.type = CMD_MEMBER_REPORT, .u.member_report = {1, member_id(n), status}}));
}

/* Does what an agent would do with its current order. */
static void respond(struct ks *ks, uint8_t n, enum path_sending sending, uint16_t longest)
{
    const struct path_check_order order = order_of(ks, n);
    report_paths(ks, n,
                 (struct member_paths){.report.check = {order.id, (uint8_t)sending, FULL, SPI + n,
                                                        order.is_query, true, longest}});
}

static void assert_shows(const struct path_check *check, uint64_t now_ms, const char *expected)
{
    json_t *json = view_path_check(check, "G1", now_ms);
    char *text = json_dumps(json, JSON_COMPACT);
    if (text == NULL || strstr(text, expected) == NULL)
        fail_msg("expected %s in %s", expected, text != NULL ? text : "nothing");
    free(text);
    json_decref(json);
}

static int setup(void **state)
{
    assert_int_equal(ks_setup_group(state), 0);
    for (uint8_t n = 1; n <= 4; n++)
        assert_ok(register_member(*state, 1, n));
    assert_err(start(*state, end_of(1, 1), end_of(2, 1)), E_UNSUPPORTED);
    assert_ok(ks_raise_level(*state, PATHS_LEVEL));
    return 0;
}

static void a_site_is_queried_after_all_routers_of_the_other_have_sent(void **state)
{
    struct ks *ks = *state;
    assert_ok(start(ks, end_of(1, 1), end_of(2, 2)));
    assert_int_equal(order_of(ks, 4).id, 0);
    respond(ks, 1, SENDING_YES, 0);
    respond(ks, 2, SENDING_NO_UPLINK, FULL);
    ks->now_ms += PATH_CHECK_SECOND_ROUTER_MS;
    assert_false(order_of(ks, 1).is_query);
    respond(ks, 3, SENDING_YES, 0);
    assert_int_equal(order_of(ks, 1).peer_spi, SPI + 3);
    assert_int_equal(order_of(ks, 1).peer.bits, 32);
    assert_int_equal(order_of(ks, 1).peer.addr.bytes[2], 3);
    assert_shows(latest(ks), ks->now_ms, "\"state\":\"running\"");
    respond(ks, 1, SENDING_YES, FULL);
    assert_int_equal(order_of(ks, 1).id, 0);
    report_paths(ks, 1, (struct member_paths){0});
    assert_shows(latest(ks), ks->now_ms, "\"ok\":true");
}

static void a_dead_second_router_only_delays_the_check(void **state)
{
    struct ks *ks = *state;
    assert_ok(start(ks, end_of(1, 1), end_of(2, 2)));
    respond(ks, 1, SENDING_YES, 0);
    respond(ks, 2, SENDING_YES, FULL);
    assert_false(order_of(ks, 1).is_query);
    ks->now_ms += PATH_CHECK_SECOND_ROUTER_MS;
    respond(ks, 1, SENDING_YES, FULL);
    assert_shows(latest(ks), ks->now_ms, "\"ok\":true");
}

static void an_earlier_result_is_not_mistaken_for_an_answer(void **state)
{
    struct ks *ks = *state;
    const uint64_t started_ms = ks->now_ms + 5000;
    const struct member_paths earlier = {
        .report.check = {(uint16_t)started_ms, SENDING_YES, FULL, SPI, true, true, FULL}};
    report_paths(ks, 1, earlier);
    ks->now_ms = started_ms;
    assert_ok(start(ks, end_of(1, 1), end_of(2, 1)));
    assert_int_equal(latest(ks)->id, started_ms);
    report_paths(ks, 1, earlier);
    assert_null(path_check_sender(&latest(ks)->ends[0]));
    assert_shows(latest(ks), ks->now_ms + PATH_CHECK_TIMEOUT_MS, "did not answer");
}

static void concurrent_and_frequent_checks_are_refused(void **state)
{
    struct ks *ks = *state;
    assert_ok(start(ks, end_of(1, 1), end_of(2, 2)));
    const uint64_t first = latest(ks)->id;
    assert_ok(start(ks, end_of(1, 1), end_of(2, 2)));
    assert_int_equal(latest(ks)->id, first);
    assert_err(start(ks, end_of(4, 1), end_of(3, 1)), E_EXISTS);
    for (int i = 1; i < PATH_CHECK_MAX; i++)
        assert_ok(start(ks, end_of(1, 0), end_of(2, 0)));
    assert_err(start(ks, end_of(1, 0), end_of(2, 0)), E_LIMIT);
    ks->now_ms += PATH_CHECK_KEPT_MS;
    assert_ok(start(ks, end_of(4, 1), end_of(3, 1)));
    assert_null(path_check_find(&ks->state, first));
}

static void only_matching_confirmed_faults_are_accepted(void **state)
{
    struct ks *ks = *state;
    const struct member_paths paths = {{3, .observations = {{.lan = end_of(7, 0).hosts, .query_id = 1},
                                                            {.lan = end_of(8, 0).hosts, .query_id = 1},
                                                            {.lan = end_of(9, 0).hosts}}},
                                       .history = {{.fault_s = 1}, {.fault_s = 1}, {.fault_s = 1}}};
    struct command command = {.type = CMD_PATH_ACCEPT,
                              .u.path_accept = {1, end_of(7, 0).hosts, end_of(1, 0).hosts}};
    report_paths(ks, 1, paths);
    report_paths(ks, 2, paths);
    const struct path_history *first = member(ks, 1)->report->paths.history,
                              *second = member(ks, 2)->report->paths.history;
    assert_ok(apply(ks, &command));
    assert_true(first[0].is_accepted && !first[1].is_accepted && !second[0].is_accepted);
    command.u.path_accept = (struct cmd_path_accept){.group_id = 1};
    assert_ok(apply(ks, &command));
    assert_true(first[1].is_accepted && second[0].is_accepted && !second[2].is_accepted);
}

static void the_verdict_follows_the_evidence(void **state)
{
    (void)state;
    static const struct {
        uint8_t sending, receiver_sending;
        bool lacks_key;
        uint16_t longest;
        enum check_obstacle obstacle;
        enum group_mode mode;
        const char *expected;
    } cases[] = {
        {.expected = "\"ok\":false,\"summary\":\"Broken: no probe"},
        {.lacks_key = true, .expected = "(SPI 0x00001234).\",\"shared_key\":false"},
        {.longest = 1300, .expected = "set datapath.mtu = 1300"},
        {.longest = 1300, .expected = "lower the uplink MTU to 1346"},
        {.longest = 100, .expected = "cannot be less than 576"},
        {.receiver_sending = SENDING_UNABLE, .expected = "\"ok\":null"},
        {.sending = SENDING_UNPROTECTED, .expected = "would not encrypt"},
        {.sending = SENDING_NO_UPLINK, .expected = "\"ok\":null"},
        {.obstacle = CHECK_OLD_AGENT, .expected = "upgrade gm-agent"},
        {.mode = GROUP_MODE_RECEIVE_ONLY, .expected = "\"acl\":\"all\",\"protected\":false"},
        {.mode = GROUP_MODE_RECEIVE_ONLY, .expected = "Broken: no probe"},
        {.mode = GROUP_MODE_RECEIVE_ONLY, .longest = FULL, .expected = "hosts still send cleartext"},
        {.mode = GROUP_MODE_PASSIVE, .longest = FULL, .expected = "cleartext is accepted"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct path_check check = {.mode = cases[i].mode, .ends = {end_of(1, 1), end_of(2, 1)}};
        check.ends[0].routers[0].result =
            (struct path_check_result){1, cases[i].sending, FULL, SPI, true, true, FULL};
        check.ends[1].routers[0].result = (struct path_check_result){
            1, cases[i].receiver_sending, FULL, SPI, true, !cases[i].lacks_key, cases[i].longest};
        check.ends[1].obstacle = cases[i].obstacle;
        assert_shows(&check, 0, cases[i].expected);
    }
}

static void the_acl_is_judged_for_the_pair(void **state)
{
    (void)state;
    static const struct {
        const char *from, *to;
        enum check_acl expected;
    } cases[] = {
        {"10.1.0.1", "10.2.0.1", CHECK_ACL_ALL}, {"10.1.0.9", "10.2.0.1", CHECK_ACL_NONE},
        {"10.2.0.1", "10.1.0.9", CHECK_ACL_ALL}, {"10.1.0.0/24", "10.2.0.1", CHECK_ACL_PART},
        {"fd00::1", "fd00::2", CHECK_ACL_PART},  {"fd01::1", "fd00::2", CHECK_ACL_NONE},
        {"10.2.0.1", NULL, CHECK_ACL_UNKNOWN},   {NULL, "172.16.0.1", CHECK_ACL_NONE},
        {NULL, NULL, CHECK_ACL_UNKNOWN},
    };
    static struct group_config config;
    config.selectors[0] = (struct selector){prefix_of("10.1.0.9"), prefix_of("0.0.0.0/0"), .deny = true};
    config.selectors[1] = (struct selector){.src = prefix_of("10.0.0.0/8"), .dst = prefix_of("10.0.0.0/8")};
    config.selectors[2] = (struct selector){prefix_of("fd00::/16"), prefix_of("fd00::/16"), .protocol = 6};
    config.selector_count = 3;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct prefix from = prefix_of(cases[i].from), to = prefix_of(cases[i].to);
        assert_int_equal(path_check_acl(&config, &from, &to), cases[i].expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_site_is_queried_after_all_routers_of_the_other_have_sent, setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_dead_second_router_only_delays_the_check, setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_earlier_result_is_not_mistaken_for_an_answer, setup, ks_teardown),
        cmocka_unit_test_setup_teardown(concurrent_and_frequent_checks_are_refused, setup, ks_teardown),
        cmocka_unit_test_setup_teardown(only_matching_confirmed_faults_are_accepted, setup, ks_teardown),
        cmocka_unit_test(the_verdict_follows_the_evidence),
        cmocka_unit_test(the_acl_is_judged_for_the_pair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
