/* The health report of ks1, for given evidence about three key servers. */
#include "api/health/health.h"

#include <string.h>

#include "api/health/health_internal.h"
#include "storage/record_branch.h"
#include "tests/lib/test.h"

static struct api_health own;
static struct api_cluster cluster;
static struct api_observations observed;
static json_t *report;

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
    return 1800000000000;
}

static int all_well(void **state)
{
    (void)state;
    const struct verdict well = {.ready = true, .has_quorum = true};
    own = (struct api_health){
        .live = true, .ready = true, .has_quorum = true, .primary = true, .voters = 3, .verdict = well};
    cluster = (struct api_cluster){.node_count = 3};
    observed.count = 0;
    for (uint16_t i = 0; i < 3; i++) {
        cluster.nodes[i] = (struct cluster_peer_status){
            .node = {.address = addr_v4(10, 1, 11, 2),
                     .cluster = {addr_v4(127, 0, 0, 1), (uint16_t)(8481 + 2 * i)}},
            .self = i == 0,
            .connected = true,
            .verdict_source = VERDICT_RECEIVED,
            .verdict = well};
        snprintf(cluster.nodes[i].name, sizeof(cluster.nodes[i].name), "ks%d", i + 1);
    }
    return 0;
}

static int free_report(void **state)
{
    (void)state;
    json_decref(report);
    return 0;
}

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static const json_t *first_of(const json_t *object, const char *key)
{
    return json_array_get(json_object_get(object, key), 0);
}

/* Checks the overall state and the most serious problem, and returns the latter's first example. */
static const json_t *expect(const char *state, const char *cause, const char *server)
{
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    struct health *health = health_open(&options, NULL);
    assert_non_null(health);
    health_add_attempts(health);
    json_decref(report);
    report = health_report_json(health);
    health_free(health);
    const json_t *problem = first_of(report, "problems");
    assert_string_equal(text_of(report, "state"), state);
    assert_string_equal(text_of(problem, "cause"), cause);
    assert_string_equal(text_of(first_of(problem, "examples"), "server"), server);
    return first_of(problem, "examples");
}

static void give_conditions(struct verdict *verdict, condition_set conditions)
{
    static const char *const no_details[CONDITION_NONE];
    verdict_set_findings(verdict, conditions, no_details);
}

static void no_condition_of_any_server_is_healthy(void **state)
{
    expect("healthy", "", "");
    for (size_t i = 0; i < 2 * (size_t)CONDITION_NONE; i++) {
        enum condition condition = (enum condition)(i / 2);
        const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
        all_well(state);
        give_conditions(i % 2 == 0 ? &own.verdict : &cluster.nodes[2].verdict, (condition_set)1 << condition);
        own.ready = own.verdict.ready;
        struct health *health = health_open(&options, NULL);
        json_t *json = health_report_json(health);
        const json_t *example = first_of(first_of(json, "problems"), "examples");
        assert_int_equal(strcmp(text_of(json, "state"), "healthy") == 0, condition == CONDITION_WITNESS);
        if (condition != CONDITION_WITNESS)
            assert_string_equal(text_of(example, "server"), i % 2 == 0 ? "ks1" : "ks3");
        json_decref(json);
        health_free(health);
    }
}

static void a_peer_that_is_not_at_its_address_counts_as_unreachable(void **state)
{
    (void)state;
    cluster.nodes[1].unverified = true;
    assert_non_null(strstr(text_of(expect("degraded", "server-unreachable", "ks2"), "detail"), "clone"));
}

static void a_rolling_upgrade_never_looks_failed(void **state)
{
    (void)state;
    struct cluster_peer_status *ks2 = &cluster.nodes[1];
    ks2->connected = false;
    assert_non_null(
        strstr(text_of(expect("degraded", "server-unreachable", "ks2"), "detail"), "127.0.0.1:8483"));
    ks2->connected = true;
    ks2->verdict.has_quorum = false;
    give_conditions(&ks2->verdict, CONDITION_BIT(STARTING) | CONDITION_BIT(NO_QUORUM));
    expect("degraded", "catching-up", "ks2");
    give_conditions(&ks2->verdict, CONDITION_BIT(WAIT_ADDRESS) | CONDITION_BIT(STARTING));
    expect("failed", "not-ready", "ks2");
}

static void a_missing_or_stale_verdict_is_unknown(void **state)
{
    (void)state;
    cluster.nodes[2].verdict_age_ms = 3000;
    expect("healthy", "", "");
    cluster.age_ms = 2000; /* The event loop has not published a new copy. */
    expect("unknown", "server-silent", "ks3");
    cluster.age_ms = 0;
    cluster.nodes[1].verdict_source = VERDICT_MISSING;
    expect("unknown", "server-silent", "ks2");
}

static void a_broken_link_between_two_peers_is_reported(void **state)
{
    (void)state;
    cluster.nodes[1].verdict.unreachable = 1;
    expect("degraded", "server-partitioned", "ks2");
}

static void an_address_that_fails_at_several_servers_counts_once(void **state)
{
    (void)state;
    const struct addr member = addr_v4(10, 1, 13, 2);
    observed.count = 3;
    observed.list[0] = (struct observation){.kind = OBSERVED_PHASE1, .address = member, .age_ms = 9000};
    observed.list[1] = (struct observation){.kind = OBSERVED_UNKNOWN_PEER, .address = addr_v4(10, 9, 9, 9)};
    observed.list[2] = (struct observation){.kind = OBSERVED_WRONG_KEY, .address = member, .age_ms = 1000};
    assert_string_equal(text_of(expect("failed", "wrong-key", ""), "address"), "10.1.13.2");
    assert_int_equal(json_array_size(json_object_get(report, "problems")), 2);
}

static void a_working_member_does_not_hide_a_refused_agent_at_its_address(void **state)
{
    (void)state;
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    static struct member_record member;
    const struct member_status told = {
        .interval_s = 240, .heard_ms = now_ms(NULL), .datapath = REPORT_DATAPATH_WORKS};
    member.endpoint.addr = addr_v4(10, 1, 13, 2);
    observed.count = 1;
    observed.list[0] =
        (struct observation){.kind = OBSERVED_UNKNOWN_GROUP, .address = member.endpoint.addr, .age_ms = 2000};
    for (uint64_t registered_ago_ms = 1000; registered_ago_ms <= 3000; registered_ago_ms += 2000) {
        struct health_verdict verdict;
        struct health *health = health_open(&options, NULL);
        member.last_ms = now_ms(NULL) - registered_ago_ms;
        health_judge_member(health, &(struct health_terms){0},
                            &(struct health_evidence){.member = &member, .report = &told}, &verdict);
        health_add_attempts(health);
        json_decref(report);
        report = health_report_json(health);
        health_free(health);
        assert_int_equal(verdict.state, HEALTH_HEALTHY);
        assert_string_equal(text_of(report, "state"), registered_ago_ms < 2000 ? "healthy" : "failed");
    }
}

static void a_half_open_exchange_fails_only_a_member_that_has_fallen_silent(void **state)
{
    (void)state;
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    static struct member_record member;
    member.endpoint.addr = addr_v4(10, 1, 13, 2);
    observed.count = 1;
    observed.list[0] = (struct observation){.kind = OBSERVED_HALF_OPEN, .address = member.endpoint.addr};
    for (uint64_t age_s = 1; age_s < 1000; age_s += 25) {
        const struct member_status told = {
            .interval_s = 240, .heard_ms = now_ms(NULL) - 1000 * age_s, .datapath = REPORT_DATAPATH_WORKS};
        struct health_verdict verdict;
        struct health *health = health_open(&options, NULL);
        member.protocol.gikev2 = age_s % 2 == 0;
        health_judge_member(health, &(struct health_terms){0},
                            &(struct health_evidence){.member = &member, .report = &told}, &verdict);
        health_add_attempts(health);
        assert_int_equal(verdict.cause, age_s <= 720 ? CAUSE_NONE : CAUSE_PHASE1);
        assert_int_equal(health->unlisted_count, 0);
        health_free(health);
    }
}

static void a_removed_router_that_keeps_trying_is_a_note(void **state)
{
    (void)state;
    observed.count = 2;
    observed.list[0] = (struct observation){.kind = OBSERVED_BARRED, .address = addr_v4(10, 1, 13, 2)};
    observed.list[1] = (struct observation){.kind = OBSERVED_REVOKED, .address = addr_v4(10, 1, 14, 2)};
    expect("healthy", "", "");
    assert_string_equal(text_of(first_of(report, "warnings"), "code"), "removed-router");
    observed.list[1].kind = OBSERVED_CERTIFICATE;
    cluster.nodes[1].connected = false;
    expect("failed", "phase1", "");
    assert_string_equal(text_of(report, "extent"), "1 of 3 key servers, 1 unlisted peer");
}

static void a_readmitted_branch_is_not_barred_by_its_earlier_attempts(void **state)
{
    (void)state;
    static const struct {
        enum observation_kind kind;
        enum unconnected why;
        uint64_t modified_ago_ms;
        enum health_cause cause;
    } cases[] = {
        {OBSERVED_BARRED, UNCONNECTED_NOT_ENROLLED, 1000, CAUSE_NEVER_CONNECTED},
        {OBSERVED_BARRED, UNCONNECTED_NOT_ENROLLED, 3000, CAUSE_BARRED},
        {OBSERVED_BARRED, UNCONNECTED_BARRED, 1000, CAUSE_ACCESS_WITHDRAWN},
        {OBSERVED_WRONG_KEY, UNCONNECTED_BARRED, 1000, CAUSE_WRONG_KEY},
        {OBSERVED_WRONG_KEY, UNCONNECTED_NOT_ENROLLED, 1000, CAUSE_WRONG_KEY},
    };
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    const struct addr address = addr_v4(10, 1, 13, 2);
    observed.count = 1;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct health_verdict verdict;
        observed.list[0] = (struct observation){.kind = cases[i].kind, .address = address, .age_ms = 2000};
        struct health *health = health_open(&options, NULL);
        health_judge_unconnected(health, &address, cases[i].why, now_ms(NULL) - cases[i].modified_ago_ms,
                                 &verdict);
        health_free(health);
        assert_int_equal(verdict.cause, cases[i].cause);
    }
}

static void a_named_branch_has_the_address_of_its_latest_failure(void **state)
{
    (void)state;
    enum { ADDRESSES = 5 };
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    struct identity branch, other;
    assert_true(branch_identity_parse(&branch, "a.example.net") &&
                branch_identity_parse(&other, "b.example.net"));
    observed.count = ADDRESSES;
    for (unsigned latest = 0; latest < ADDRESSES; latest++) {
        for (unsigned i = 0; i < ADDRESSES; i++)
            observed.list[i] =
                (struct observation){OBSERVED_UNKNOWN_GROUP, addr_v4(10, 1, (uint8_t)i, 2),
                                     .age_ms = i == latest ? 2000 : 9000, .branch_tag = branch_tag(&branch)};
        struct health *health = health_open(&options, NULL);
        const struct addr found = health_attempt_address(health, &branch);
        assert_true(addr_equal(&found, &observed.list[latest].address));
        assert_int_equal(health_attempt_address(health, &other).family, 0);
        /* Only a later registration from that address ends the failure. */
        for (unsigned is_later = 0; is_later <= 1; is_later++) {
            const struct member_record member = {.endpoint.addr = found,
                                                 .last_ms = now_ms(NULL) - (is_later ? 1000 : 3000)};
            struct health_verdict verdict;
            health_judge_member(health, &(struct health_terms){0},
                                &(struct health_evidence){.member = &member}, &verdict);
            assert_int_equal(health_attempt_address(health, &branch).family == 0, is_later);
        }
        health_free(health);
    }
}

static void cleartext_is_intended_only_while_the_group_is_in_a_rollout(void **state)
{
    (void)state;
    static const struct {
        enum group_mode group, member;
        enum health_cause cause;
        enum health_state state;
    } cases[] = {
        {GROUP_MODE_ENCRYPT, GROUP_MODE_ENCRYPT, CAUSE_NONE, HEALTH_HEALTHY},
        {GROUP_MODE_ENCRYPT, GROUP_MODE_PASSIVE, CAUSE_PASSIVE, HEALTH_DEGRADED},
        {GROUP_MODE_ENCRYPT, GROUP_MODE_RECEIVE_ONLY, CAUSE_CLEARTEXT, HEALTH_DEGRADED},
        {GROUP_MODE_PASSIVE, GROUP_MODE_ENCRYPT, CAUSE_NONE, HEALTH_HEALTHY},
        {GROUP_MODE_PASSIVE, GROUP_MODE_PASSIVE, CAUSE_ROLLOUT, HEALTH_INACTIVE},
        {GROUP_MODE_PASSIVE, GROUP_MODE_RECEIVE_ONLY, CAUSE_ROLLOUT, HEALTH_INACTIVE},
        {GROUP_MODE_RECEIVE_ONLY, GROUP_MODE_ENCRYPT, CAUSE_NONE, HEALTH_HEALTHY},
        {GROUP_MODE_RECEIVE_ONLY, GROUP_MODE_PASSIVE, CAUSE_ROLLOUT, HEALTH_INACTIVE},
        {GROUP_MODE_RECEIVE_ONLY, GROUP_MODE_RECEIVE_ONLY, CAUSE_ROLLOUT, HEALTH_INACTIVE},
    };
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    static struct group_record group;
    static const struct member_record member;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct member_status status = {.interval_s = 240, .heard_ms = now_ms(NULL), .mode = cases[i].member};
        const struct health_evidence evidence = {.member = &member, .report = &status};
        struct health_verdict working, failing_open;
        struct health *health = health_open(&options, NULL);
        group.config.mode = cases[i].group;
        const struct health_terms terms = health_terms_of(health, &(struct health_keys){.group = &group});
        status.datapath = REPORT_DATAPATH_WORKS;
        health_judge_member(health, &terms, &evidence, &working);
        status.datapath = REPORT_DATAPATH_OPEN;
        health_judge_member(health, &terms, &evidence, &failing_open);
        health_free(health);
        assert_int_equal(working.cause, cases[i].cause);
        assert_int_equal(working.state, cases[i].state);
        if (working.state == HEALTH_DEGRADED) /* The new mode may still be on its way. */
            assert_non_null(strstr(health_causes[working.cause].remedy, "wait 30 seconds"));
        assert_int_equal(failing_open.cause, CAUSE_CLEARTEXT);
    }
}

static void a_fault_delays_a_rollout_but_not_the_way_back(void **state)
{
    (void)state;
    static const struct {
        enum group_mode member;
        enum report_problem problem;
        uint64_t age_ms;
        bool may_continue, may_return;
    } cases[] = {
        {GROUP_MODE_PASSIVE, REPORT_PROBLEM_NONE, 0, true, true},
        {GROUP_MODE_RECEIVE_ONLY, REPORT_PROBLEM_NONE, 0, false, true},
        {GROUP_MODE_ENCRYPT, REPORT_PROBLEM_NONE, 0, false, false},
        {GROUP_MODE_PASSIVE, REPORT_PROBLEM_NONE, 3600000, false, true},
        {GROUP_MODE_PASSIVE, REPORT_PROBLEM_NO_REPLIES, 0, false, true},
        {GROUP_MODE_PASSIVE, REPORT_PROBLEM_BLOCKED, 0, false, true},
        {GROUP_MODE_ENCRYPT, REPORT_PROBLEM_STOPPED, 0, false, true},
    };
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    const struct member_record member = {.identity = identity_from_addr(&cluster.nodes[0].node.address)};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct member_status status = {.interval_s = 240,
                                             .heard_ms = now_ms(NULL) - cases[i].age_ms,
                                             .datapath = REPORT_DATAPATH_WORKS,
                                             .mode_known = true,
                                             .mode = cases[i].member,
                                             .problem = cases[i].problem,
                                             .why = {cases[i].problem != REPORT_PROBLEM_NONE ? 'x' : 0}};
        struct health_group group = {.rollout = {GROUP_MODE_PASSIVE, .members = 1}};
        struct health_verdict verdict;
        struct health *health = health_open(&options, NULL);
        health_judge_member(health, &(struct health_terms){.mode = GROUP_MODE_PASSIVE},
                            &(struct health_evidence){.member = &member, .report = &status}, &verdict);
        health_free(health);
        rollout_add_member(&group.rollout, &member.identity, &verdict);
        json_t *rollout = rollout_json(&group);
        const json_t *required = json_object_get(rollout, "required_before");
        assert_int_equal(json_is_null(json_object_get(required, "encrypt")), cases[i].may_continue);
        assert_int_equal(json_is_null(json_object_get(required, "receive-only")), cases[i].may_return);
        json_decref(rollout);
    }
}

static void only_reachable_voters_count_as_redundancy(void **state)
{
    /* V is a voter, W a witness and S a standby. Lowercase servers are unreachable. */
    static const struct {
        const char *servers;
        json_int_t tolerated;
    } cases[] = {{"V", 0},   {"VV", 0},   {"VVS", 0},  {"VVV", 1},   {"VVW", 1},  {"VVv", 0},
                 {"VWW", 0}, {"VVVs", 1}, {"VVVV", 1}, {"VVVVV", 2}, {"VVVVw", 1}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char unreachable[SERVER_LABEL_MAX] = "";
        all_well(state);
        own.voters = 0;
        cluster.node_count = strlen(cases[i].servers);
        for (size_t k = 0; k < cluster.node_count; k++) {
            const char kind = cases[i].servers[k];
            struct cluster_peer_status *node = &cluster.nodes[k];
            *node = cluster.nodes[0];
            node->self = k == 0;
            node->name[2] = (char)('1' + k);
            node->connected = strchr("VWS", kind) != NULL;
            node->voter = strchr("Ss", kind) == NULL;
            own.voters += node->voter;
            if (strchr("Ww", kind) != NULL)
                node->node.role = NODE_WITNESS;
            if (!node->connected)
                memcpy(unreachable, node->name, sizeof(unreachable));
        }
        expect(unreachable[0] ? "degraded" : "healthy", unreachable[0] ? "server-unreachable" : "",
               unreachable);
        assert_int_equal(
            json_integer_value(json_object_get(json_object_get(report, "servers"), "failures_tolerated")),
            cases[i].tolerated);
        assert_string_equal(text_of(first_of(report, "warnings"), "code"),
                            cluster.node_count == 2 ? "no-redundancy" : "");
    }
}

static void servers_that_share_a_host_fail_together(void **state)
{
    /* Each digit is the host of a server. */
    static const struct {
        const char *hosts;
        bool tolerated;
    } cases[] = {{"111", false}, {"122", false}, {"123", true}, {"11223", true}, {"12333", false}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        all_well(state);
        own.voters = cluster.node_count = strlen(cases[i].hosts);
        for (size_t k = 0; k < cluster.node_count; k++) {
            cluster.nodes[k] = cluster.nodes[0];
            cluster.nodes[k].self = k == 0;
            cluster.nodes[k].voter = true;
            cluster.nodes[k].node.cluster.addr = addr_v4(10, 1, (uint8_t)cases[i].hosts[k], 2);
        }
        expect("healthy", "", "");
        const json_t *servers = json_object_get(report, "servers");
        assert_int_equal(json_integer_value(json_object_get(servers, "failures_tolerated")), own.voters / 2);
        assert_int_equal(json_is_true(json_object_get(servers, "host_failure_tolerated")),
                         cases[i].tolerated);
    }
}

static void a_renewal_that_most_members_miss_does_not_postpone_the_stop(void **state)
{
    (void)state;
    const uint64_t hour_ms = 3600000, now = now_ms(NULL);
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    static struct group_record group = {.tek_count = 2,
                                        .config = {.tek_lifetime_s = 86400, .ack = KEK_ACK_SHA256}};
    static struct member_record member;
    group.teks[0] = (struct tek_record){.created_ms = now - 13 * hour_ms, .lifetime_s = 86400};
    group.teks[1] = (struct tek_record){.created_ms = now - hour_ms, .lifetime_s = 86400};
    /* Member 2 switches to the new key 23 s before the old one expires, even if it has fallen silent since. */
    const json_int_t left_s[] = {82800, 82800, 39600 - 23, 39600 - 23, 39600}, cut_off[] = {0, 0, 2, 2, 3};
    for (int silent = 0; silent <= 4; silent++) {
        struct health_verdict verdict;
        struct health *health = health_open(&options, NULL);
        const struct health_terms terms = health_terms_of(health, &(struct health_keys){.group = &group});
        health_add_group(health, &group, &terms);
        for (int i = 0; i < 3; i++) {
            member.missed_in_row = i < silent;
            member.last_ms = i < silent && (i < 2 || silent == 4) ? now - 2 * hour_ms : now;
            health_judge_member(health, &terms, &(struct health_evidence){.member = &member}, &verdict);
            health_add_member(health, 0, &(struct health_subject){0}, &verdict);
        }
        health_finish_group(health, 0);
        json_decref(report);
        report = health_report_json(health);
        health_free(health);
        assert_int_equal(
            json_integer_value(json_object_get(first_of(report, "groups"), "traffic_stops_in_s")),
            left_s[silent]);
        assert_int_equal(json_integer_value(json_object_get(first_of(report, "groups"), "members_cut_off")),
                         cut_off[silent]);
    }
}

static void closed_sites_do_not_replace_the_deadline_of_working_ones(void **state)
{
    (void)state;
    const uint64_t hour_ms = 3600000, now = now_ms(NULL);
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    static struct group_record group = {.tek_count = 2,
                                        .config = {.tek_lifetime_s = 86400, .ack = KEK_ACK_SHA256}};
    group.teks[0] = (struct tek_record){.created_ms = now - (13 * hour_ms), .lifetime_s = 86400};
    group.teks[1] = (struct tek_record){.created_ms = now - hour_ms, .lifetime_s = 86400};
    static const struct {
        int working, silent, silent_h, left_s;
        bool reports; /* The silent members still report, but lack the latest rekey. */
    } cases[] = {{2, 2, 2, 82800, false},     {2, 2, 48, 82800, false}, {2, 3, 2, 39600 - 23, false},
                 {2, 3, 2, 39600 - 23, true}, {2, 5, 48, 82800, false}, {2, 6, 48, 0, false},
                 {1, 1, 48, 0, false}};
    for (size_t c = 0; c < ARRAY_LEN(cases); c++) {
        struct health_verdict verdict;
        struct health *health = health_open(&options, NULL);
        const struct health_terms terms = health_terms_of(health, &(struct health_keys){.group = &group});
        const struct member_status status = {.interval_s = 240, .heard_ms = now, .lacked_seq = 1};
        health_add_group(health, &group, &terms);
        for (int i = 0; i < cases[c].working + cases[c].silent; i++) {
            const bool is_silent = i < cases[c].silent;
            const struct member_record member = {
                .missed_in_row = is_silent, .last_ms = now - (is_silent ? cases[c].silent_h * hour_ms : 0)};
            const struct health_evidence evidence = {
                &member, .report = is_silent && cases[c].reports ? &status : NULL};
            health_judge_member(health, &terms, &evidence, &verdict);
            health_add_member(health, 0, &(struct health_subject){0}, &verdict);
        }
        health_finish_group(health, 0);
        json_decref(report);
        report = health_report_json(health);
        health_free(health);
        assert_int_equal(
            json_integer_value(json_object_get(first_of(report, "groups"), "traffic_stops_in_s")),
            cases[c].left_s);
    }
}

static void a_new_group_fails_only_if_its_keys_are_late(void **state)
{
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    static struct group_record group = {.config = {.tek_lifetime_s = 86400}};
    (void)state;
    for (int late = 0; late <= 1; late++) {
        group.pseudotime_base_ms = now_ms(NULL) - (late ? 6000 : 100);
        struct health *health = health_open(&options, NULL);
        const struct health_terms terms = health_terms_of(health, &(struct health_keys){.group = &group});
        health_add_group(health, &group, &terms);
        health_finish_group(health, 0);
        json_decref(report);
        report = health_report_json(health);
        health_free(health);
        assert_string_equal(text_of(first_of(report, "problems"), "cause"), late ? "no-key" : "");
    }
}

/* After a reboot without a quorum, the server cannot tell how old the report is. */
static void a_server_with_doubtful_state_calls_no_member_healthy(void **state)
{
    (void)state;
    const struct api_options options = {.health = read_own, .peers = read_cluster, .now_ms = now_ms};
    static const struct member_record member;
    const struct member_status told = {
        .interval_s = 240, .heard_ms = now_ms(NULL), .datapath = REPORT_DATAPATH_WORKS};
    struct health_verdict verdict;
    own.state_in_doubt = true;
    struct health *health = health_open(&options, NULL);
    health_judge_member(health, &(struct health_terms){0},
                        &(struct health_evidence){.member = &member, .report = &told}, &verdict);
    health_free(health);
    assert_int_equal(verdict.state, HEALTH_UNKNOWN);
}

/* A G-IKEv2 registration is committed even if it brings no sender ID. */
static void a_registration_does_not_end_a_lack_of_sender_ids(void **state)
{
    (void)state;
    const struct api_options options = {
        .health = read_own, .peers = read_cluster, .observations = read_observations, .now_ms = now_ms};
    const struct member_record member = {.endpoint.addr = addr_v4(10, 1, 13, 2), .last_ms = now_ms(NULL)};
    const struct member_status told = {.interval_s = 240, .heard_ms = now_ms(NULL) - 9000};
    struct health_verdict verdict;
    observed.count = 1;
    observed.list[0] = (struct observation){.kind = OBSERVED_NO_CAPACITY, .address = member.endpoint.addr};
    struct health *health = health_open(&options, NULL);
    health_judge_member(health, &(struct health_terms){0},
                        &(struct health_evidence){.member = &member, .report = &told}, &verdict);
    health_free(health);
    assert_int_equal(verdict.cause, CAUSE_NO_CAPACITY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_half_open_exchange_fails_only_a_member_that_has_fallen_silent, all_well),
        cmocka_unit_test_setup(a_removed_router_that_keeps_trying_is_a_note, all_well),
        cmocka_unit_test_setup(no_condition_of_any_server_is_healthy, all_well),
        cmocka_unit_test_setup(a_rolling_upgrade_never_looks_failed, all_well),
        cmocka_unit_test_setup(a_peer_that_is_not_at_its_address_counts_as_unreachable, all_well),
        cmocka_unit_test_setup(a_missing_or_stale_verdict_is_unknown, all_well),
        cmocka_unit_test_setup(a_broken_link_between_two_peers_is_reported, all_well),
        cmocka_unit_test_setup(a_readmitted_branch_is_not_barred_by_its_earlier_attempts, all_well),
        cmocka_unit_test_setup(a_named_branch_has_the_address_of_its_latest_failure, all_well),
        cmocka_unit_test_setup(an_address_that_fails_at_several_servers_counts_once, all_well),
        cmocka_unit_test_setup(a_working_member_does_not_hide_a_refused_agent_at_its_address, all_well),
        cmocka_unit_test_setup(a_fault_delays_a_rollout_but_not_the_way_back, all_well),
        cmocka_unit_test_setup(cleartext_is_intended_only_while_the_group_is_in_a_rollout, all_well),
        cmocka_unit_test(only_reachable_voters_count_as_redundancy),
        cmocka_unit_test(servers_that_share_a_host_fail_together),
        cmocka_unit_test_setup(a_renewal_that_most_members_miss_does_not_postpone_the_stop, all_well),
        cmocka_unit_test_setup(closed_sites_do_not_replace_the_deadline_of_working_ones, all_well),
        cmocka_unit_test_setup(a_new_group_fails_only_if_its_keys_are_late, all_well),
        cmocka_unit_test_setup(a_server_with_doubtful_state_calls_no_member_healthy, all_well),
        cmocka_unit_test_setup(a_registration_does_not_end_a_lack_of_sender_ids, all_well),
    };
    return cmocka_run_group_tests(tests, NULL, free_report);
}
