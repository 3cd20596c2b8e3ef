#include "gm-agent/datapath/backend_choice.h"

#include "gm-agent/host/topology.h"
#include "tests/unit/gm-agent/datapath/xfrm/xfrm_fixture.h"

static struct fixture f;
static struct backend_facts facts;

static int setup(void **state)
{
    (void)state;
    fixture_init(&f);
    facts = (struct backend_facts){.cbc = {true, true}, .gcm = {true, true}, .rules = {true, true}};
    return 0;
}

static void assert_choice(enum gm_backend backend, const char *reason)
{
    const struct backend_choice choice = backend_choose(&facts, &f.state);
    assert_int_equal(choice.backend, backend);
    assert_non_null(strstr(choice.reason, reason));
}

static void only_what_the_policy_needs_counts(void **state)
{
    (void)state;
    facts.rules[1] = facts.gcm[0] = false;
    facts.offload[0] = true;
    f.teks[0].replay.format = REPLAY_IN_SEQUENCE;
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
    f.selectors[f.state.selector_count++] = fixture_selector("fd00::/16", "fd00::/16");
    assert_choice(GM_BACKEND_USER, "IPv6");
}

static void each_obstacle_is_named(void **state)
{
    (void)state;
    f.teks[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    f.state.sid_bits = 12;
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
    facts.offload[0] = true;
    assert_choice(GM_BACKEND_USER, "offload");
    f.state.sid_bits = 16;
    assert_choice(GM_BACKEND_USER, "sender IDs");
    facts.gcm[0] = false;
    assert_choice(GM_BACKEND_USER, "cipher");
    f.teks[0].replay.format = REPLAY_IN_IV;
    assert_choice(GM_BACKEND_USER, "anti-replay");
    facts.cbc[0] = false;
    assert_choice(GM_BACKEND_USER, "no ESP");
}

static void a_restart_keeps_the_backend_until_the_policy_is_known(void **state)
{
    (void)state;
    assert_int_equal(backend_choose(&facts, NULL).backend, GM_BACKEND_XFRM);
    facts.user_was_active = true;
    assert_int_equal(backend_choose(&facts, NULL).backend, GM_BACKEND_USER);
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
}

static void update(bool unlisted_default)
{
    static struct topology topology = {.link_count = 1};
    topology.links[0] = (struct topology_link){.role = LINK_TRANSIT, .has_default = {unlisted_default}};
    f.state.topology = &topology;
    backend_facts_update(&facts, &f.state);
}

static void routes_do_not_decide(void **state)
{
    (void)state;
    update(true);
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
    facts.history = GM_HISTORY_OLDER;
    update(false);
    update(true);
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
}

static void an_upgrade_keeps_user_if_a_route_selected_it(void **state)
{
    (void)state;
    for (int route_is_gone = 0; route_is_gone <= 1; route_is_gone++) {
        facts.history = GM_HISTORY_OLDER;
        facts.user_was_active = route_is_gone;
        update(!route_is_gone);
        f.teks[0].replay.format = REPLAY_IN_IV;
        update(false);
        f.teks[0].replay.format = REPLAY_OFF;
        update(false);
        assert_choice(GM_BACKEND_USER, "before the upgrade");
    }
}

static void an_upgraded_site_follows_the_policy_if_that_selected_user(void **state)
{
    (void)state;
    facts.history = GM_HISTORY_OLDER;
    facts.user_was_active = true;
    f.teks[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    f.teks[0].replay.format = REPLAY_IN_IV;
    update(false);
    f.teks[0].replay.format = REPLAY_OFF;
    update(true);
    assert_choice(GM_BACKEND_XFRM, "supports the policy");
}

static void an_upgraded_site_keeps_user_when_the_anti_replay_format_changes(void **state)
{
    (void)state;
    facts.history = GM_HISTORY_OLDER;
    f.teks[0].replay.format = REPLAY_IN_IV;
    update(false);
    f.teks[0].replay.format = REPLAY_IN_SEQUENCE;
    update(false);
    assert_choice(GM_BACKEND_USER, "before the upgrade");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(only_what_the_policy_needs_counts, setup),
        cmocka_unit_test_setup(each_obstacle_is_named, setup),
        cmocka_unit_test_setup(an_upgraded_site_keeps_user_when_the_anti_replay_format_changes, setup),
        cmocka_unit_test_setup(a_restart_keeps_the_backend_until_the_policy_is_known, setup),
        cmocka_unit_test_setup(routes_do_not_decide, setup),
        cmocka_unit_test_setup(an_upgrade_keeps_user_if_a_route_selected_it, setup),
        cmocka_unit_test_setup(an_upgraded_site_follows_the_policy_if_that_selected_user, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
