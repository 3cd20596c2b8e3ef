/* replay_upgrade_test.c - a group from the previous release, with real agents, gets the default anti-replay. At every step
 * of the clock, each reachable agent must accept the TEK that each other one sends with. */
#include "tests/unit/server/group/network.h"

enum { SETTLE_MS = 480000, HOUR_MS = 3600000 };

static struct network *open_old(void)
{
    struct network *n = network_open(DEFAULT_REPLAY_LEVEL - 1);
    run(n, FAST_MS);
    events_mark();
    return n;
}

static void assert_on(struct network *n)
{
    run(n, SETTLE_MS);
    assert_string_equal(core_anti_replay_absence(n->rig->core, rig_g1(n->rig)), "");
    assert_int_equal(events_since(KS_ANTI_REPLAY_ON), 1);
    for (const struct test_site *site = n->sites; site < n->sites + AGENTS; site++)
        for (size_t i = 0; i < site->agent.keys.teks.count && !site->offline; i++)
            assert_int_equal(site->agent.keys.teks.entries[i].tek.replay.window_ms, 30000);
}

static void assert_off(struct network *n, uint64_t ms, const char *reason)
{
    run(n, ms);
    const char *stated = core_anti_replay_absence(n->rig->core, rig_g1(n->rig));
    if (strstr(stated, reason) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", stated, reason);
    assert_int_equal(n->sites[0].agent.time.window_ms, 0);
}

static void it_starts_after_the_upgrade_without_a_revision(UNUSED void **state)
{
    struct network *n = open_old();
    const uint64_t revision = ks_revision_now(&n->rig->state);
    assert_off(n, SETTLE_MS, "upgrade of the key servers");
    rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
    assert_on(n);
    rig_reload(n->rig);
    assert_on(n);
    assert_int_equal(ks_revision_now(&n->rig->state), revision);
    network_close(n);
}

static void it_waits_for_an_unsuitable_agent(UNUSED void **state)
{
    struct network *n = network_new(DEFAULT_REPLAY_LEVEL - 1);
    n->sites[2].config.datapath.time_attribute = 0;
    network_start(n);
    events_mark();
    rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
    assert_off(n, SETTLE_MS, "10.1.14.4 needs a newer agent");
    n->sites[2].config.datapath.time_attribute = SAT_ATTR_REPLAY_DEFAULT;
    step(n->rig, &n->sites[2], (struct agent_event){.kind = AGENT_EVENT_REPORT});
    assert_on(n);
    network_close(n);
}

static void it_waits_for_a_cut_off_member_until_it_returns_or_its_keys_expire(UNUSED void **state)
{
    for (int returns = 0; returns < 2; returns++) {
        struct network *n = open_old();
        n->sites[3].offline = true;
        rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
        assert_off(n, SETTLE_MS, "10.1.14.5 has yet to report");
        assert_off(n, HOUR_MS / 6, "10.1.14.5 is out of contact");
        n->sites[3].offline = !returns;
        if (returns)
            step(n->rig, &n->sites[3], (struct agent_event){.kind = AGENT_EVENT_NETWORK});
        else
            assert_off(n, HOUR_MS, "10.1.14.5 is out of contact");
        run(n, returns ? 0 : HOUR_MS);
        assert_on(n);
        network_close(n);
    }
}

static void a_third_party_router_prevents_it(UNUSED void **state)
{
    static struct rig_member router;
    struct network *n = open_old();
    register_router(n->rig, &router);
    rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
    assert_off(n, SETTLE_MS, "10.1.14.50 is a third-party router");
    member_close(&router);
    network_close(n);
}

static void undoing_a_window_leaves_the_default_only_to_agents(UNUSED void **state)
{
    static struct rig_member router;
    for (int has_router = 0; has_router < 2; has_router++) {
        struct network *n = open_old();
        if (has_router)
            register_router(n->rig, &router);
        rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
        run(n, SETTLE_MS);
        struct group_config config = n->rig->groups[0];
        config.replay_window_ms = 60000;
        config.replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
        rig_set_g1(n->rig, &config);
        run(n, SETTLE_MS);
        config.replay_window_ms = config.replay_attribute = 0;
        struct command undo = {
            .type = CMD_GROUP_SET, .time_ms = rig_wall(n->rig), .u.group_set.config = &config};
        n->rig->state.policy.revision_count = 0; /* A command outside a revision is then accepted. */
        rig_apply(n->rig, &undo, NULL, NULL);
        assert_int_equal(group_replay_window_ms(&rig_g1(n->rig)->record), has_router ? 0 : 30000);
        network_close(n);
    }
    member_close(&router);
}

static void a_group_that_once_had_the_setting_has_chosen(UNUSED void **state)
{
    char dir[] = "/tmp/quorate-replay-XXXXXX";
    struct rig *rig = rig_new_at(DEFAULT_REPLAY_LEVEL - 1);
    struct store *store = NULL;
    assert_non_null(mkdtemp(dir));
    assert_ok(store_open(&store, dir, &(bool){}));
    rig_kill_core(rig);
    rig->store = store;
    rig_open_core(rig);
    struct network *n = network_start(network_around(rig));
    struct group_config config = rig->groups[0];
    for (int on = 1; on >= 0; on--) {
        config.replay_window_ms = on ? 60000 : 0;
        config.replay_attribute = on ? SAT_ATTR_REPLAY_DEFAULT : 0;
        config.profile =
            on ? GROUP_PROFILE_DEFAULT : GROUP_PROFILE_ROUTERS; /* A file could not omit it otherwise. */
        rig_set_g1(n->rig, &config);
        run(n, SETTLE_MS);
    }
    config.profile = GROUP_PROFILE_DEFAULT;
    rig_set_g1(n->rig, &config);
    rig_upgrade(n->rig, DEFAULT_REPLAY_LEVEL);
    assert_off(n, SETTLE_MS, "turned off before the upgrade");
    config.activation_s++;
    rig_set_g1(n->rig, &config);
    assert_off(n, SETTLE_MS, "turned off before the upgrade");
    network_close(n);
    store_close(store);
    assert_int_equal(test_remove_tree(dir), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_starts_after_the_upgrade_without_a_revision),
        cmocka_unit_test(it_waits_for_an_unsuitable_agent),
        cmocka_unit_test(it_waits_for_a_cut_off_member_until_it_returns_or_its_keys_expire),
        cmocka_unit_test(a_third_party_router_prevents_it),
        cmocka_unit_test(undoing_a_window_leaves_the_default_only_to_agents),
        cmocka_unit_test(a_group_that_once_had_the_setting_has_chosen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
