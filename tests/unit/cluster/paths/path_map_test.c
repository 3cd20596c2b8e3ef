/* Rings and verdicts for generated fleets whose members report arbitrary things. */
#include <stdlib.h>
#include <string.h>

#include "cluster/paths/path_plan.h"
#include "tests/lib/seeded.h"
#include "tests/lib/test.h"

enum { FLEETS = 200, FLEET_MAX = 14, STEPS = 25, STEP_S = 100, START_S = 1800000000 };

static struct ks_group group = {.record.id = 1};
static struct ks_state cluster = {.groups = {&group}, .group_count = 1};
static struct ks_member *members[FLEET_MAX];
static struct site sites[FLEET_MAX];
static size_t member_count;
static uint16_t heard_senders; /* in every observation; 0 as with 0.6.0 */

static struct site site_on(size_t lan, size_t host)
{
    struct site site = {
        "router", {{addr_v4(10, 0, (uint8_t)lan, (uint8_t)(1 + host)), 24}}, .is_probing = true};
    if (seeded_below(2) != 0)
        site.addresses[1] = (struct site_address){{AF_INET6, {0xfd, (uint8_t)lan, [15] = (uint8_t)host}}, 64};
    return site;
}

static void create_fleet(void)
{
    member_count = 1 + seeded_below(FLEET_MAX);
    const size_t lans = 1 + seeded_below(3 * member_count);
    map_init(&group.members, FLEET_MAX, (const uint64_t[2]){seeded_next()});
    for (size_t i = 0; i < member_count; i++) {
        const struct addr address = addr_v4(192, 0, 2, (uint8_t)i);
        members[i] =
            ks_member_new(&(struct member_record){.group_id = 1, .identity = identity_from_addr(&address)});
        assert_ok(map_insert(&group.members, ks_member_key(members[i]), members[i]));
        sites[i] = site_on(seeded_below(lans), i);
    }
}

static void destroy_fleet(void)
{
    while (member_count > 0)
        ks_member_free(members[--member_count]);
    map_close(&group.members);
}

/* An honest member has working paths. Any member completes the steps of a confirmation. */
static void send_report(const struct path_map *map, size_t i, bool is_honest, uint32_t now_s)
{
    struct path_plan plan;
    struct member_status status = {
        .datapath = REPORT_DATAPATH_WORKS, .interval_s = REPORT_INTERVAL_S, .heard_ms = 1000ULL * now_s};
    path_plan_make(map, members[i], &plan);
    struct member_report report = {.has_site = true, .site = sites[i], .paths.count = plan.count};
    for (size_t k = 0; k < plan.count; k++)
        report.paths.observations[k] = (struct path_observation){
            site_address_lan(&plan.peers[k].address),
            is_honest ? RECEPTION_GOOD : (uint8_t)seeded_below(RECEPTION_SILENT + 1),
            .burst_id = plan.peers[k].burst_id, .query_id = plan.peers[k].query_id, .senders = heard_senders};
    path_plan_record(&plan, &report, members[i]->report, &status);
    assert_ok(ks_member_set_report(members[i], &status));
}

static void rings_are_mutual_and_bounded(void **state)
{
    (void)state;
    size_t substitutes = 0;
    for (int fleet = 0; fleet < FLEETS; fleet++) {
        create_fleet();
        for (uint32_t now_s = START_S; now_s < START_S + (STEPS * STEP_S); now_s += STEP_S) {
            struct path_map *map = path_map_new(&cluster, now_s);
            for (const struct path_site *site = map->sites; site < map->sites + map->site_count; site++) {
                size_t active = 0;
                assert_ptr_equal(path_map_find(map, 1, &(struct site_address){site->target, site->lan.bits}),
                                 site);
                assert_in_range(site->router_count, 1, SITE_ROUTER_MAX);
                for (const struct path *path = site->paths; path < site->paths + site->path_count; path++) {
                    assert_false(prefix_equal(&path->from->lan, &site->lan));
                    assert_int_equal(path->from->lan.addr.family, site->lan.addr.family);
                    assert_in_range(path_reverse(site, path) - path->from->paths, 0,
                                    path->from->path_count - 1);
                    active += path->from->is_active;
                }
                assert_in_range(active, 0, map->faulty_paths != 0 ? PATH_NEIGHBOUR_MAX : 2);
                substitutes += site->path_count > 2;
            }
            for (size_t i = 0; i < member_count; i++)
                if (i % 2 == 0 || seeded_below(10) == 0)
                    send_report(map, i, false, now_s);
            path_map_release(map);
        }
        destroy_fleet();
    }
    assert_true(substitutes > 0);
}

/* The others report only now and then, as if they could not be woken. */
static void one_member_cannot_fail_another_site(void **state)
{
    (void)state;
    size_t marked = 0;
    for (int fleet = 0; fleet < FLEETS; fleet++) {
        create_fleet();
        for (uint32_t step = 0; step < 2 * STEPS; step++) {
            const uint32_t now_s = START_S + (step * STEP_S);
            struct path_map *map = path_map_new(&cluster, now_s);
            for (const struct path_site *site = map->sites; site < map->sites + map->site_count; site++) {
                /* A site with a failed data path is not woken, so it cannot fail to answer. */
                assert_true(site->is_active || site->fault == SITE_FAULT_NONE);
                const bool is_liar =
                    prefix_has(&site->lan, &sites[0].addresses[site_family_index(&site->target)].addr);
                seeded_check(site->fault <= SITE_FAULT_UNHEARD || (is_liar && site->router_count == 1),
                             "fleet %d", fleet);
            }
            marked += map->faulty_paths;
            for (size_t i = 0; i < member_count; i++)
                if (i == 0 || step % 2 == 0)
                    send_report(map, i, i != 0, now_s);
            if (step > 3 && member_count > 1 &&
                sites[0].addresses[0].addr.bytes[2] != sites[1].addresses[0].addr.bytes[2])
                members[1]->report->datapath =
                    fleet % 2 == 0 ? REPORT_DATAPATH_WORKS : REPORT_DATAPATH_FAILED;
            path_map_release(map);
        }
        destroy_fleet();
    }
    assert_true(marked > 0);
}

/* A partner's probes can hide a router's own loss, and routers with the same address are no partners at all. */
static void shared_lans_are_recognized(void **state)
{
    (void)state;
    for (int fleet = 0; fleet < FLEETS; fleet++) {
        struct path_plan plan;
        create_fleet();
        for (size_t i = 0; i < member_count; i++)
            sites[i] = site_on(i < 2 ? 0 : i, fleet % 2 == 0 ? i : 0);
        for (int round = 0; round < 3; round++) {
            struct path_map *map = path_map_new(&cluster, START_S);
            for (size_t i = 0; i < member_count; i++) {
                send_report(map, i, true, START_S);
                path_plan_make(map, members[i], &plan);
                if (round < 2 || member_count < 3)
                    continue;
                assert_int_equal(plan.peers[0].is_monitored, i >= 2);
                assert_int_equal(path_map_find(map, 1, &sites[i].addresses[0])->is_ambiguous,
                                 i < 2 && fleet % 2 != 0);
            }
            path_map_release(map);
        }
        destroy_fleet();
    }
}

/* Members 0 and 1 are one site. Returns the state of its path to member 2, after each has reported several times. */
static enum path_state settle_pair(uint16_t senders, bool is_monitored[2], unsigned *wakes)
{
    enum path_state result = PATH_UNVERIFIED;
    struct path_plan plan;
    heard_senders = senders;
    *wakes = 0;
    for (int round = 0; round < 4; round++) {
        struct path_map *map = path_map_new(&cluster, START_S);
        const struct path_site *pair = path_map_find(map, 1, &sites[0].addresses[0]);
        for (size_t i = 0; i < 3; i++)
            send_report(map, i, true, START_S);
        for (size_t i = 0; i < 2 && pair != NULL; i++) {
            path_plan_make(map, members[i], &plan);
            is_monitored[i] = plan.peers[0].is_monitored;
            *wakes += pair->routers[i].is_outdated;
            result = path_reverse(pair, &pair->paths[0])->state;
        }
        path_map_release(map);
    }
    heard_senders = 0;
    return result;
}

static void a_router_is_monitored_only_while_its_own_probes_arrive(void **state)
{
    (void)state;
    bool is_monitored[2] = {0};
    unsigned wakes = 0;
    for (create_fleet(); member_count < 3; create_fleet())
        destroy_fleet();
    for (size_t i = 0; i < 3; i++)
        sites[i] = (struct site){"router", {site_on(i / 2, i).addresses[0]}, .is_probing = true};
    const uint16_t first = (uint16_t)(1U << path_sender_index(&sites[0].addresses[0].addr)),
                   second = (uint16_t)(1U << path_sender_index(&sites[1].addresses[0].addr));
    assert_int_equal(settle_pair(first | second, is_monitored, &wakes), PATH_WORKS);
    assert_true(is_monitored[0] && is_monitored[1]);
    assert_int_equal(settle_pair(second | PATH_SENDERS_PARTIAL, is_monitored, &wakes), PATH_WORKS);
    assert_true(is_monitored[0] && wakes == 0);
    assert_int_equal(settle_pair(second, is_monitored, &wakes), PATH_UNVERIFIED);
    assert_true(!is_monitored[0] && is_monitored[1]);
    assert_int_equal(wakes, 2); /* Each router is woken once. */
    assert_int_equal(settle_pair(0, is_monitored, &wakes), PATH_WORKS);
    assert_true(!is_monitored[0] && !is_monitored[1]);
    sites[1].addresses[0].addr.bytes[3] = 1 + PATH_SENDER_BITS; /* Both now have the same bit. */
    assert_int_equal(settle_pair(first, is_monitored, &wakes), PATH_WORKS);
    assert_true(!is_monitored[0] && !is_monitored[1]);
    destroy_fleet();
}

static void a_restart_keeps_the_site_and_a_downgrade_clears_it(void **state)
{
    (void)state;
    const struct member_status stored = {.site = site_on(1, 1)};
    for (int is_current = 0; is_current < 2; is_current++) {
        struct member_status status = {0};
        path_plan_record(&(struct path_plan){0},
                         &(struct member_report){.has_site = is_current, .keys.in_count = 1}, &stored,
                         &status);
        assert_int_equal(status.site.is_probing, is_current);
    }
}

/* A member that cannot probe is no witness, so the silent site was not woken during that time. */
static void the_time_to_answer_restarts_when_the_witness_changes(void **state)
{
    (void)state;
    const struct path_plan plan = {.count = 1, .peers[0].address = site_on(2, 0).addresses[0]};
    struct member_report report = {.has_site = true, .site = site_on(1, 0), .paths.count = 1};
    struct path_observation *seen = &report.paths.observations[0];
    struct member_status stored = {.site = report.site};
    *seen =
        (struct path_observation){site_address_lan(&plan.peers[0].address), .reception = RECEPTION_SILENT};
    for (uint32_t step = 0; step < 3; step++) {
        struct member_status status = {.heard_ms = 1000ULL * (START_S + step)};
        seen->sending = step != 0;
        path_plan_record(&plan, &report, &stored, &status);
        assert_int_equal(status.paths.history[0].fault_s, START_S + (step != 0));
        stored = status;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(rings_are_mutual_and_bounded, seeded_setup),
        cmocka_unit_test_setup(one_member_cannot_fail_another_site, seeded_setup),
        cmocka_unit_test_setup(shared_lans_are_recognized, seeded_setup),
        cmocka_unit_test_setup(a_router_is_monitored_only_while_its_own_probes_arrive, seeded_setup),
        cmocka_unit_test_setup(a_restart_keeps_the_site_and_a_downgrade_clears_it, seeded_setup),
        cmocka_unit_test_setup(the_time_to_answer_restarts_when_the_witness_changes, seeded_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
