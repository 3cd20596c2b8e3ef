/* Generates family trees of restored clusters, and lets a member meet their servers in random order.
 *
 * A lineage holds a cluster's ID and those of its predecessors, from which it was restored.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. A server's registered
 * field counts the registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600
 * s. world_tek() takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push()
 * sends it by unicast. A server with an old_policy serves it instead of the group's. A round tries the
 * servers in turn. */
#include "tests/unit/gm-agent/world.h"

enum { SEEDS = 12, CLUSTERS = LINEAGE_DEPTH + 1, STEPS = 8, ROUND_MS = 4000 };

struct family {
    struct lineage clusters[CLUSTERS]; /* in order of creation */
    size_t parent[CLUSTERS];
};

static void generate_family(struct family *family, struct world *w)
{
    *family = (struct family){.clusters[0].id = {1}};
    for (size_t i = 1; i < CLUSTERS; i++) {
        struct lineage *child = &family->clusters[i];
        family->parent[i] = world_random(w, i);
        assert_ok(rng_fill(&w->net_rng, child->id, LINEAGE_ID_LEN));
        child->since_ms = 1000 * i;
        for (size_t at = i; at != 0; at = family->parent[at])
            memcpy(child->predecessors[child->predecessor_count++], family->clusters[family->parent[at]].id,
                   LINEAGE_ID_LEN);
    }
}

static void only_related_clusters_are_ordered_by_age(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    for (unsigned round = 0; round < 200; round++) {
        struct family family, unrelated;
        generate_family(&family, w);
        generate_family(&unrelated, w);
        /* Give the second family a different original cluster. */
        for (size_t i = 1; i < CLUSTERS; i++)
            unrelated.clusters[i].predecessors[unrelated.clusters[i].predecessor_count - 1][0] = 2;
        for (size_t a = 0; a < CLUSTERS; a++)
            for (size_t b = 0; b < CLUSTERS; b++) {
                assert_int_equal(lineage_supersedes(&family.clusters[a], &family.clusters[b]), a > b);
                assert_false(b != 0 && lineage_supersedes(&family.clusters[a], &unrelated.clusters[b]));
                assert_false(lineage_supersedes(&family.clusters[a], &(struct lineage){0}));
            }
    }
    world_close(w);
}

static void restart(struct world *w)
{
    static uint8_t file[LEARNED_LEN_MAX];
    struct writer writer = writer_over(file, sizeof(file));
    learned_encode(&writer, &w->agent.learned, &w->agent.addresses);
    assert_ok(writer_end(&writer));
    agent_close(&w->agent);
    agent_init(&w->agent, &w->config, &w->rng, datapath_user_check);
    assert_ok(learned_decode(&w->agent.learned, &w->agent.addresses, writer_bytes(&writer)));
    world_start(w);
    world_run(w, ROUND_MS);
}

static bool has_replaced_condition(const struct world *w)
{
    struct condition_list list = {0};
    agent_conditions(&w->agent, w->now_ms, &list);
    return list.count != 0 && list.items[0].id == COND_REPLACED;
}

static void a_running_member_reports_that_it_refuses_the_cluster_that_has_returned(void **state)
{
    (void)state;
    static struct group_policy production;
    struct world *w = world_open(22, 2);
    struct family family;
    generate_family(&family, w);
    production = w->policy;
    production.lineage = family.clusters[0];
    w->policy.lineage = family.clusters[1];
    restart(w);
    w->ks[0].dead = true;
    w->ks[1].old_policy = &production;
    w->ks[1].requests_registration = true;
    world_run(w, 2 * (uint64_t)REPORT_INTERVAL_MS);
    assert_true(w->has_out && has_replaced_condition(w));
    /* This fixture keeps one IKE SA per server, so each attempt makes it forget the one for reports. */
    for (unsigned refusals = w->ks[1].cluster_refusals, s = 0; w->ks[1].cluster_refusals == refusals; s++) {
        assert_true(s < REPORT_INTERVAL_S);
        world_run(w, 1000);
    }
    assert_int_equal(agent_reportable_condition(&w->agent).id, COND_REPLACED);
    w->ks[0].dead = false;
    world_run(w, 2 * (uint64_t)REPORT_INTERVAL_MS);
    assert_false(has_replaced_condition(w));
    assert_int_equal(w->ks[0].report.problem, REPORT_PROBLEM_NONE);
    world_close(w);
}

static void a_member_never_returns_to_a_predecessor(void **state)
{
    (void)state;
    static struct group_policy offers[WORLD_SERVERS];
    unsigned refusals = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world *w = world_open(seed, WORLD_SERVERS);
        struct family family;
        bool replaced[CLUSTERS] = {false};
        generate_family(&family, w);
        for (unsigned step = 0; step < STEPS; step++) {
            size_t at[WORLD_SERVERS]; /* the cluster that each server belongs to */
            bool has_usable_server = false;
            for (size_t i = 0; i < WORLD_SERVERS; i++) {
                at[i] = world_random(w, CLUSTERS);
                offers[i] = w->policy;
                offers[i].lineage = family.clusters[at[i]];
                w->ks[i].old_policy = &offers[i];
                w->ks[i].registered = w->ks[i].cluster_refusals = 0;
                has_usable_server = has_usable_server || !replaced[at[i]];
            }
            restart(w);
            assert_int_equal(w->agent.keys.registered, has_usable_server);
            for (size_t i = 0; i < WORLD_SERVERS; i++) {
                assert_false(replaced[at[i]] && w->ks[i].registered != 0);
                assert_false(!replaced[at[i]] && w->ks[i].cluster_refusals != 0);
                assert_int_not_equal(w->ks[i].report.problem, REPORT_PROBLEM_REPLACED);
            }
            assert_int_equal(w->ks[0].cluster_refusals != 0, replaced[at[0]]);
            assert_int_equal(has_replaced_condition(w), !has_usable_server);
            refusals += replaced[at[0]];
            size_t server = gm_servers_find_host(&w->agent.servers, &w->agent.keys.registered_with.addr);
            for (size_t c = has_usable_server ? at[server] : 0; c != 0; c = family.parent[c])
                replaced[family.parent[c]] = true;
        }
        world_close(w);
    }
    assert_true(refusals >= SEEDS);
}

static void a_predecessor_of_an_older_release_is_known_by_its_signing_key(void **state)
{
    (void)state;
    static struct group_policy old;
    struct world *w = world_open(20, WORLD_SERVERS);
    struct family family;
    generate_family(&family, w);
    old = w->policy;
    w->policy.lineage = family.clusters[1];
    restart(w);
    w->ks[0].old_policy = &old;
    restart(w);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[1].address));
    old.kek.public_len = 0; /* An unrelated cluster of that release is accepted. */
    assert_false(learned_is_replaced(&w->agent.learned, &old));
    world_close(w);
}

static void a_restored_clusters_rekey_only_causes_a_registration(void **state)
{
    (void)state;
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct world *w = world_open(21, WORLD_SERVERS);
    w->policy.lineage.id[0] = 1;
    restart(w);
    struct tek tek = world_tek(w, 0x1002, 3600);
    w->seq += 1 << 24; /* A restored cluster skips more than LINEAGE_SEQ_GAP numbers. */
    struct bytes rekey = world_rekey(w, &tek, buffer);
    world_send(w, &(struct endpoint){addr_v4(10, 1, 99, 2), GDOI_PORT}, &w->config.local, rekey);
    world_run(w, 100);
    assert_false(world_accepts_spi(w, tek.spi));
    const uint64_t registrations = w->agent.stats.registrations, rekeys = w->agent.stats.rekeys;
    world_push(w, rekey); /* from a listed server, which has yet to see the receipt */
    world_run(w, 10000);
    assert_int_equal(w->agent.stats.rekeys, rekeys);
    assert_int_equal(w->agent.stats.registrations, registrations + 1);
    world_close(w);
}

static void a_lineage_is_bounded_and_has_no_cycle(UNUSED void **state)
{
    for (unsigned count = 0; count <= LINEAGE_DEPTH + 1; count++) {
        for (uint8_t id = 0; id <= 1; id++) { /* Every predecessor has ID 0. */
            uint8_t encoded[LINEAGE_LEN_MAX + LINEAGE_ID_LEN] = {id, [LINEAGE_ID_LEN + 8] = (uint8_t)count};
            struct reader r = reader_over(BYTES_OF(encoded));
            struct lineage lineage;
            lineage_read(&r, &lineage);
            assert_int_equal(r.err == E_OK, count == 0 || (count <= LINEAGE_DEPTH && id != 0));
        }
    }
}

static void descent_overrides_the_clock_and_ids_break_ties(UNUSED void **state)
{
    const struct lineage ordered[] = {{{5}, 9, 1, {{1}}}, {{2}, 7, 2, {{5}, {1}}}, {{3}, 7, 2, {{5}, {1}}}};
    const struct lineage unrelated = {{4}, 7, 1, {{8}}};
    for (size_t a = 0; a < ARRAY_LEN(ordered); a++) {
        assert_false(lineage_supersedes(&unrelated, &ordered[a]));
        for (size_t b = 0; b < ARRAY_LEN(ordered); b++)
            assert_int_equal(lineage_supersedes(&ordered[a], &ordered[b]), a > b);
    }
}

static void each_newer_successor_is_logged_once(UNUSED void **state)
{
    static struct learned learned;
    struct world *w = world_open(22, 1);
    const struct gm_env env = {.config = &w->config, .learned = &learned};
    for (unsigned round = 0; round < 50; round++) {
        struct gm_succession succession = {.env = &env};
        struct family family;
        generate_family(&family, w);
        memset(&learned, 0, sizeof(learned));
        for (size_t step = 0, newest = 0; step < STEPS; step++) {
            size_t next = world_random(w, CLUSTERS);
            uint64_t logged = event_count(EV_GM_SUCCESSOR);
            w->policy.lineage = family.clusters[next];
            gm_succession_on_registered(&succession, &w->policy);
            assert_int_equal(event_count(EV_GM_SUCCESSOR) - logged, next > newest);
            assert_true(learned.replaced_count < CLUSTERS);
            newest = next > newest ? next : newest;
        }
    }
    world_close(w);
}

/* Only a timely reply with the query's cookie is accepted. */
static void check_query(struct gm_succession succession, const struct agent_send *query)
{
    struct gm_env env = *succession.env;
    struct isakmp_header header;
    bool has_marker;
    struct bytes body, datagram = non_esp_marker_strip((struct bytes){query->data, query->len}, &has_marker);
    assert_int_equal(has_marker, query->to.port == IKE2_NAT_PORT);
    assert_ok(isakmp_header_decode(&header, &body, datagram));
    succession.env = &env;
    assert_false(gm_succession_is_reply(&succession, &(struct isakmp_header){0}));
    env.now_ms = succession.sent_ms + 10000;
    assert_true(gm_succession_is_reply(&succession, &header));
    env.now_ms++;
    assert_false(gm_succession_is_reply(&succession, &header));
}

struct schedule {
    bool has_lineage, has_address;
    unsigned unknown_key_every_s, duration_s;
    unsigned queries_s[8]; /* ends with 0 */
};

/* Only servers 1 and 3 are queried: 0 is the member's own, 2 is unresolved and 4 was learned from the cluster. */
static void check_schedule(const struct schedule *expected)
{
    static struct gm_config config = {.server_count = 4};
    static struct gm_addresses addresses = {&config, .server_count = 5};
    static struct agent_effects out;
    static struct group_policy policy;
    static struct learned learned;
    struct gm_env env = {
        .config = &config, .addresses = &addresses, .rng = &rng_system, .learned = &learned, .out = &out};
    struct gm_succession succession = {.env = &env, .current.id = {9}};
    const unsigned *next_s = expected->queries_s;
    for (uint8_t i = 0; i < 5; i++)
        addresses.servers[i] =
            (struct endpoint){addr_v4(i == 2 ? 0 : 10 + i, 0, 0, 0), i == 3 ? IKE2_NAT_PORT : GDOI_PORT};
    policy.lineage.id[0] = expected->has_lineage;
    assert_false(gm_succession_is_reply(&succession, &(struct isakmp_header){0}));
    for (unsigned s = 1; s <= expected->duration_s; s++) {
        out.send_count = 0;
        env.now_ms = (uint64_t)1000 * s;
        gm_succession_on_registered(&succession, &policy);
        if (s % expected->unknown_key_every_s == 0)
            gm_succession_on_unknown_key(&succession);
        for (; env.now_ms / 1000 == s; env.now_ms += 10)
            gm_succession_on_timer(&succession, &addresses.servers[0], expected->has_address);
        if (out.send_count != (s == *next_s ? 2 : 0))
            fail_msg("%zu queries in second %u; expected the next in second %u", out.send_count, s, *next_s);
        next_s += s == *next_s;
        for (size_t i = 0; i < out.send_count; i++) {
            assert_true(endpoint_equal(&out.sends[i].to, &addresses.servers[1 + 2 * i]));
            check_query(succession, &out.sends[i]);
        }
    }
}

static void queries_are_hourly_and_unknown_keys_advance_them_with_a_back_off(UNUSED void **state)
{
    static const struct schedule schedules[] = {
        {true, true, 9999, 4000, {1, 11, 3611}},
        {true, true, 1, 800, {1, 11, 41, 101, 221, 461, 701}},
        {true, true, 100, 550, {1, 11, 100, 200, 300, 400, 500}},
        {true, false, 1, 100, {0}},
        {false, true, 1, 100, {0}},
    };
    for (size_t i = 0; i < ARRAY_LEN(schedules); i++)
        check_schedule(&schedules[i]);
}

static void an_unknown_key_adds_to_the_back_off_only_if_it_advances_a_query(UNUSED void **state)
{
    const struct gm_env env = {.now_ms = 40000};
    for (unsigned due_in_ms = 0; due_in_ms <= 1; due_in_ms++) {
        struct gm_succession succession = {
            .env = &env, .current.id = {1}, .query_ms = env.now_ms + due_in_ms};
        gm_succession_on_unknown_key(&succession);
        assert_int_equal(succession.unknown_keys, due_in_ms);
    }
}

/* Its server has recorded the registration, and would otherwise count it as a success. */
static void a_member_reports_to_a_superseded_restore_that_it_rejects_it(void **state)
{
    (void)state;
    static struct group_policy earlier;
    struct world *w = world_open(23, 2);
    earlier = w->policy;
    earlier.lineage =
        (struct lineage){.id = {2}, .since_ms = 1, .predecessors = {{1}}, .predecessor_count = 1};
    w->policy.lineage =
        (struct lineage){.id = {3}, .since_ms = 2, .predecessors = {{1}}, .predecessor_count = 1};
    restart(w);
    w->ks[0].old_policy = &earlier;
    restart(w);
    assert_non_null(strstr(w->ks[0].report.why, "superseded"));
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_related_clusters_are_ordered_by_age),
        cmocka_unit_test(a_running_member_reports_that_it_refuses_the_cluster_that_has_returned),
        cmocka_unit_test(a_member_never_returns_to_a_predecessor),
        cmocka_unit_test(a_predecessor_of_an_older_release_is_known_by_its_signing_key),
        cmocka_unit_test(a_restored_clusters_rekey_only_causes_a_registration),
        cmocka_unit_test(a_lineage_is_bounded_and_has_no_cycle),
        cmocka_unit_test(descent_overrides_the_clock_and_ids_break_ties),
        cmocka_unit_test(each_newer_successor_is_logged_once),
        cmocka_unit_test(queries_are_hourly_and_unknown_keys_advance_them_with_a_back_off),
        cmocka_unit_test(an_unknown_key_adds_to_the_back_off_only_if_it_advances_a_query),
        cmocka_unit_test(a_member_reports_to_a_superseded_restore_that_it_rejects_it),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
