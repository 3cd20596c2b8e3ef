/* announce_sync_test.c - two announcing clusters share evictions and pre-generated keys. */
#include "cluster/keys/tek_follow.h"
#include "tests/unit/server/announce_pair.h"

static void assert_connected(struct pair *p, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += 500) {
        pass(p, 500);
        if (!knows(p->here, sent_on(p->there)) || !knows(p->there, sent_on(p->here)))
            fail_msg("the sides are split after %llu ms", (unsigned long long)gone);
    }
}

/* 'there' is the primary. */
static struct pair *open_connected(uint32_t lifetime_s)
{
    life_s = lifetime_s;
    struct pair *p = pair_open();
    pass(p, 40000);
    assert_true(tek_follow_is_on(rig_g1(p->here)));
    assert_connected(p, 1000);
    return p;
}

static void a_partition_within_the_runway_loses_nothing(void **state)
{
    (void)state;
    for (uint32_t lifetime_s = 60; lifetime_s <= 600; lifetime_s *= 10) {
        struct pair *p = open_connected(lifetime_s);
        uint32_t last = rig_g1(p->there)->record.runway[1].spi;
        p->cut = true;
        for (uint32_t s = 0; s < 3 * lifetime_s && !knows(p->here, last); s++)
            assert_connected(p, 1000);
        assert_true(knows(p->here, last));
        p->cut = false;
        assert_connected(p, 1500ull * lifetime_s);
        assert_int_equal(events_since(KS_UPSTREAM_REFUSED), 0);
        pair_close(p);
    }
}

static void clusters_merge_when_only_the_yielding_side_rekeyed(void **state)
{
    (void)state;
    struct pair *p = open_connected(3600);
    p->cut = true;
    pass(p, 30000);
    assert_ok(
        core_ask_keys(p->here->core, "G1", &(struct core_key_request){.what = REQUEST_REKEY}, NULL, NULL));
    pass(p, 30000);
    assert_false(knows(p->there, sent_on(p->here)));
    p->cut = false;
    pass(p, 25000);
    assert_connected(p, 10000);
    pair_close(p);
}

static void a_merge_never_returns_to_an_evicted_members_key(void **state)
{
    (void)state;
    struct pair *p = open_connected(3600);
    uint32_t exposed = sent_on(p->here);
    p->cut = true;
    pass(p, 30000);
    set_barred(p->here, 1, true);
    pass(p, 100000);
    p->cut = false;
    for (int s = 0; s < 120; s++) {
        assert_false(knows(p->here, exposed));
        pass(p, 1000);
    }
    assert_true(is_barred(p->there, 1) && !knows(p->there, exposed));
    assert_connected(p, 10000);
    pair_close(p);
}

/* The secondary's second reset is queued, so the primary's new key is sent under a KEK that the second
 * evicted member holds. The link fails before the secondary can report that. */
static void a_key_exposed_just_before_a_partition_does_not_return(void **state)
{
    (void)state;
    struct pair *p = open_connected(3600);
    set_barred(p->there, 1, true);
    pass(p, 5000);
    p->here->state.groups[0]->keys.reset_activate_ms += 60000; /* as with 6,000 members */
    set_barred(p->there, 2, true);
    pass(p, 85000);
    uint32_t exposed = timeline_at(rig_g1(p->there), rig_wall(p->there)).newest->spi;
    assert_true(knows(p->here, exposed) && timeline_has_request(rig_g1(p->here), REQUEST_RESET));
    assert_false(timeline_has_request(rig_g1(p->there), REQUEST_RESET));
    p->cut = true;
    pass(p, 180000);
    rig_kill_core(p->here);
    rig_open_core(p->here);
    core_ready(p->here->core, true);
    p->cut = false;
    for (int s = 0; s < 75; s++) {
        assert_false(knows(p->here, exposed));
        pass(p, 1000);
    }
    assert_false(knows(p->there, exposed));
    assert_connected(p, 10000);
    pair_close(p);
}

static void a_completed_eviction_does_not_disturb_a_later_merge(void **state)
{
    (void)state;
    struct pair *p = open_connected(300);
    set_barred(p->here, 1, true);
    pass(p, 120000);
    p->cut = true;
    assert_connected(p, 200000);
    p->cut = false;
    assert_connected(p, 60000);
    assert_true(tek_follow_is_on(rig_g1(p->here)));
    pair_close(p);
}

static void either_side_evicts_and_readmits_without_loss(void **state)
{
    (void)state;
    for (int side = 0; side < 2; side++) {
        struct pair *p = open_connected(3600);
        struct rig *origin = side == 0 ? p->here : p->there, *peer = side == 0 ? p->there : p->here;
        uint32_t exposed = sent_on(origin);
        set_barred(origin, 1, true);
        assert_connected(p, 100000);
        assert_true(is_barred(peer, 1));
        assert_false(knows(origin, exposed) || knows(peer, exposed));
        set_barred(peer, 1, false); /* Only the origin can lift a bar for good. */
        set_barred(origin, 2, true);
        pass(p, 5000);
        assert_true(is_barred(peer, 1) && is_barred(peer, 2));
        set_barred(peer, 2, true);
        set_barred(origin, 1, false);
        set_barred(origin, 2, false);
        pass(p, 5000);
        assert_false(is_barred(peer, 1) || is_barred(origin, 1));
        assert_true(is_barred(peer, 2) && is_barred(origin, 2));
        pair_close(p);
    }
}

#define THIRD addr_v4(10, 1, 14, 8)

static void pass_with_third(struct pair *p, struct rig *third, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += STEP_MS) {
        carry(p, third, p->here, THIRD, HERE);
        carry(p, p->here, third, HERE, THIRD);
        pass(p, STEP_MS);
        rig_pass(third, STEP_MS);
    }
}

static void a_secondary_forwards_exposed_keys_but_not_bars(void **state)
{
    (void)state;
    life_s = 3600;
    struct pair *p = pair_open();
    struct coop_config coop = coop_of(10, HERE);
    p->coop_here.peers[p->coop_here.peer_count++] = (struct coop_peer_config){{THIRD}, 1};
    pass(p, 40000);
    struct rig *third = open_at(THIRD, 5, &coop);
    pass_with_third(p, third, 60000);
    assert_int_equal(sent_on(third), sent_on(p->there));
    set_barred(third, 1, true);
    pass_with_third(p, third, 120000);
    assert_true(is_barred(p->here, 1) && !is_barred(p->there, 1));
    uint32_t exposed = sent_on(third);
    assert_ok(
        core_ask_keys(third->core, "G1", &(struct core_key_request){.what = REQUEST_RESET}, NULL, NULL));
    pass_with_third(p, third, 120000);
    assert_false(knows(p->there, exposed) || knows(third, exposed));
    assert_int_equal(sent_on(third), sent_on(p->there));
    rig_free(third);
    pair_close(p);
}

static void a_full_list_arrives(void **state)
{
    (void)state;
    struct pair *p = open_connected(3600);
    for (size_t i = 0; i < COOP_BARS_MAX; i++)
        set_barred(p->there, i, true);
    pass(p, 25000);
    assert_int_equal(p->here->state.barred.count, COOP_BARS_MAX);
    if (p->there->state.level >=
        REMOVALS_LEVEL) { /* The oldest bars drop out of the list, but are not lifted. */
        for (size_t i = 0; i < 10; i++)
            set_barred(p->there, COOP_BARS_MAX + i, true);
        pass(p, 5000);
        assert_int_equal(p->here->state.barred.count, COOP_BARS_MAX + 10);
    }
    pair_close(p);
}

static void a_removed_branch_is_barred_on_the_peer_until_it_is_admitted(void **state)
{
    (void)state;
    struct pair *p = open_connected(3600);
    const struct endpoint at = branch(0);
    const struct barred_record removal = {BAR_ALL_GROUPS, identity_from_addr(&at.addr), .addr = at.addr};
    assert_ok(bar_table_put(&(struct ks_apply){.state = &p->there->state}, &removal));
    pass(p, 5000);
    assert_true(is_barred(p->here, 0));
    set_barred(p->there, 0, false);
    pass(p, 5000);
    assert_false(is_barred(p->here, 0));
    pair_close(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_partition_within_the_runway_loses_nothing),
        cmocka_unit_test(clusters_merge_when_only_the_yielding_side_rekeyed),
        cmocka_unit_test(a_merge_never_returns_to_an_evicted_members_key),
        cmocka_unit_test(a_key_exposed_just_before_a_partition_does_not_return),
        cmocka_unit_test(a_completed_eviction_does_not_disturb_a_later_merge),
        cmocka_unit_test(either_side_evicts_and_readmits_without_loss),
        cmocka_unit_test(a_secondary_forwards_exposed_keys_but_not_bars),
        cmocka_unit_test(a_full_list_arrives),
        cmocka_unit_test(a_removed_branch_is_barred_on_the_peer_until_it_is_admitted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
