/* deleted_group_test.c - the agents of a deleted or renumbered group keep their keys until a holder loses
 * access, and then drop them within the revocation deadline. */
#include "server/policy/policy_pipeline.h"
#include "server/policy/policy_reply.h"
#include "server/rest/evictions.h"
#include "storage/record_branch.h"
#include "tests/unit/server/group/network.h"

/* Each test runs with every combination of these. */
enum { GIKEV2 = 1, RENUMBER = 2, RESTART = 4, VARIANTS = 8 };

/* Site 0 is the only one that uses the first pre-shared key. */
static struct network *open_variant(unsigned variant)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->groups[0].protocol = variant & GIKEV2 ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    n->rig->groups[1] = rig_group("G2", 5555);
    n->rig->config.group_count = 2;
    rig_reload(n->rig);
    rig_pass(n->rig, DEADLINE_MS);
    n->sites[0].config.local.addr = addr_v4(10, 1, 13, 2);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].config.gikev2 = variant & GIKEV2;
    events_mark();
    return network_start(n);
}

static void restart(struct rig *rig)
{
    rig_kill_core(rig);
    rig_open_core(rig);
    core_ready(rig->core, true);
}

static void delete_group(struct rig *rig, unsigned variant)
{
    if (variant & RENUMBER) {
        rig->groups[0].identity = identity_from_number(4444);
    } else {
        rig->config.groups++;
        rig->config.group_count--;
    }
    rig_reload(rig);
    assert_int_equal(rig->state.policy.removed_count, 1);
    if (variant & RESTART)
        restart(rig);
}

static void restore_group(struct rig *rig)
{
    rig->groups[0].identity = identity_from_number(3333);
    rig->config.groups = rig->groups;
    rig->config.group_count = 2;
    rig_reload(rig);
}

static void pass_deadline(struct network *n)
{
    for (int i = 0; i < DEADLINE_MS / TICK_MS; i++)
        tick(n);
}

static void bar(struct rig *rig, struct addr addr)
{
    struct command command = {
        .type = CMD_MEMBER_BARRED,
        .time_ms = rig_wall(rig),
        .u.member_barred = {.group_id = rig_g1(rig)->record.id, .identity = identity_from_addr(&addr)}};
    rig_apply(rig, &command, NULL, NULL);
}

/* Site 3 has been offline so far. */
static void assert_site_0_is_cut_off(struct network *n)
{
    pass_deadline(n);
    assert_false(shares_a_key(n, &n->sites[0]));
    n->sites[3].offline = false;
    assert_true(shares_a_key(n, &n->sites[0]));
    pass_deadline(n);
    assert_false(shares_a_key(n, &n->sites[0]));
    restore_group(n->rig);
    pass_deadline(n);
    run(n, FAST_MS);
    assert_false(shares_a_key(n, &n->sites[0]));
}

static void a_deletion_and_its_undo_lose_no_traffic(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < VARIANTS; variant++) {
        struct network *n = open_variant(variant);
        delete_group(n->rig, variant);
        n->rig->config.psk_count--; /* No holder uses that key. */
        rig_reload(n->rig);
        run(n, 4 * (uint64_t)DEADLINE_MS);
        restore_group(n->rig);
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        network_close(n);
    }
}

static void add_branch(struct rig *rig, struct addr addr)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    branch_edit_encode(&w, &(struct branch_edit){.branch = {.identity = identity_from_addr(&addr),
                                                            .credential = BRANCH_ENROLMENT,
                                                            .groups = {rig->state.groups[0]->record.id,
                                                                       rig->state.groups[1]->record.id},
                                                            .group_count = 2}});
    struct command command = {
        .type = CMD_BRANCH_CHANGE, .time_ms = rig_wall(rig), .u.branch_change.edits = writer_bytes(&w)};
    rig_apply(rig, &command, NULL, NULL);
    assert_int_equal(rig->state.branches.count, 1);
}

static void after_a_reboot_only_a_new_withdrawal_ends_the_keys_of_a_renumbered_group(void **state)
{
    (void)state;
    for (unsigned variant = RENUMBER; variant <= (RENUMBER | GIKEV2); variant++) {
        struct network *n = open_variant(variant);
        bar(n->rig, addr_v4(10, 1, 14, 100));
        struct command reboot = {.type = CMD_ROLLBACK_SUSPECTED, .time_ms = rig_wall(n->rig)};
        rig_apply(n->rig, &reboot, NULL, NULL);
        delete_group(n->rig, variant);
        run(n, DEADLINE_MS);
        add_branch(n->rig, addr_v4(10, 1, 14, 101));
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        n->sites[0].offline = true;
        bar(n->rig, addr_v4(10, 1, 14, 102)); /* It may be an unrecorded holder. */
        pass_deadline(n);
        assert_false(shares_a_key(n, &n->sites[0]));
        network_close(n);
    }
}

static void a_removal_after_the_deletion_ends_the_keys(void **state)
{
    (void)state;
    for (unsigned variant = 0; variant < VARIANTS; variant++) {
        struct network *n = open_variant(variant);
        delete_group(n->rig, variant);
        run(n, FAST_MS);
        n->sites[0].offline = n->sites[3].offline = true;
        if (variant & RENUMBER) {
            bar(n->rig, n->sites[0].config.local.addr);
        } else {
            n->rig->config.psks++;
            n->rig->config.psk_count--;
            rig_reload(n->rig);
        }
        assert_site_0_is_cut_off(n);
        assert_int_equal(events_since(KS_GROUP_RESET), 1);
        network_close(n);
    }
}

static void a_deletion_at_any_step_of_an_eviction_ends_the_keys(void **state)
{
    (void)state;
    static const uint64_t delays_ms[] = {0, 3000, 35000, 65000, 75000, DEADLINE_MS};
    for (unsigned i = 0; i < VARIANTS * ARRAY_LEN(delays_ms); i++) {
        struct network *n = open_variant(i % VARIANTS);
        n->sites[3].offline = true;
        remove_site(n, 0);
        run(n, delays_ms[i / VARIANTS]);
        delete_group(n->rig, i % VARIANTS);
        assert_site_0_is_cut_off(n);
        network_close(n);
    }
}

static void lose_track_of_holders(struct rig *rig)
{
    rig_apply(rig, &(struct command){.type = CMD_ROLLBACK_SUSPECTED, .time_ms = rig_wall(rig)}, NULL, NULL);
    assert_true(rig_g1(rig)->holders.unknown);
    events_mark();
}

static void bars_that_return_with_an_undo_are_no_withdrawal(void **state)
{
    (void)state;
    struct network *n = open_variant(RENUMBER);
    n->sites[0].offline = true;
    bar(n->rig, n->sites[0].config.local.addr);
    pass_deadline(n);
    lose_track_of_holders(n->rig);
    delete_group(n->rig, RENUMBER);
    restore_group(n->rig);
    run(n, DEADLINE_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 0);
    network_close(n);
}

static void a_new_branch_resets_other_groups_only_if_it_had_a_key(void **state)
{
    (void)state;
    for (unsigned had_key = 0; had_key < 2; had_key++) {
        struct network *n = open_variant(0);
        static struct group_config groups[3];
        memcpy(groups, n->rig->groups, sizeof(n->rig->groups));
        groups[n->rig->config.group_count++] = rig_group("G3", 6666);
        n->rig->config.groups = groups;
        rig_reload(n->rig);
        run(n, FAST_MS);
        lose_track_of_holders(n->rig);
        add_branch(n->rig, had_key ? addr_v4(10, 1, 14, 101) : addr_v4(192, 0, 2, 1));
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), had_key);
        network_close(n);
    }
}

static void the_upgrade_enforces_an_earlier_removal_from_a_renumbered_group(void **state)
{
    (void)state;
    for (unsigned is_holder = 0; is_holder < 2; is_holder++) {
        struct network *n = network_start(network_new(CLUSTER_LEVEL));
        lose_track_of_holders(n->rig);
        delete_group(n->rig, RENUMBER);
        n->sites[0].offline = true;
        ks_state_set_level(&n->rig->state, DELETED_RESET_LEVEL - 1);
        bar(n->rig, is_holder ? n->sites[0].config.local.addr : addr_v4(10, 1, 14, 100));
        rig_upgrade(n->rig, CLUSTER_LEVEL);
        pass_deadline(n);
        assert_int_equal(shares_a_key(n, &n->sites[0]), !is_holder);
        network_close(n);
    }
}

static void rotate_signing_key(struct network *n, unsigned times)
{
    for (unsigned i = 0; i < times; i++) {
        assert_ok(core_signing_rotate(n->rig->core, NULL, NULL));
        run(n, DEADLINE_MS);
    }
    restart(n->rig); /* The server could otherwise still sign with a cached key. */
}

/* Checks the deleted group's state in GET /v1/evictions and in the response to a removal, which omits "done".
 * Returns when access ends. */
static uint64_t assert_deleted_state(struct rig *rig, const char *expected)
{
    uint64_t ends_ms = 0;
    for (unsigned with_done = 0; with_done < 2; with_done++) {
        json_t *list = json_array();
        ends_ms = evictions_add_deleted(&list, &rig->state, rig_wall(rig), with_done);
        const char *found = json_string_value(json_object_get(json_array_get(list, 0), "state"));
        assert_string_equal(found != NULL ? found : "done", expected);
        json_decref(list);
    }
    return ends_ms;
}

static void assert_restored_state(struct network *n, const char *expected)
{
    const struct eviction_progress now = progress(n);
    json_t *entry = evictions_group_json(core_cut_off_facts(n->rig->core), rig_g1(n->rig), &now);
    assert_string_equal(json_string_value(json_object_get(entry, "state")), expected);
    json_decref(entry);
}

static bool accepts_a_rekey(struct rig *rig, struct rig_member *router)
{
    bool accepted = false;
    while (member_get(rig, router))
        accepted |= member_push(router) == E_OK;
    return accepted;
}

static void pass_until(struct rig *rig, uint64_t wall_ms)
{
    rig_pass(rig, wall_ms - rig_wall(rig));
}

static uint64_t last_use_ms(struct rig *rig)
{
    const struct group_record *r = &rig_g1(rig)->record;
    return tek_end_ms(&r->teks[r->tek_count - 1]) + 1000 * (uint64_t)r->config.deactivation_s;
}

static void assert_expires_at(struct rig *rig, uint64_t end_ms)
{
    pass_until(rig, end_ms - 1000);
    assert_int_equal(assert_deleted_state(rig, "expiring"), end_ms);
    pass_until(rig, end_ms);
    assert_deleted_state(rig, "done");
}

static void keys_are_expiring_if_a_router_cannot_verify_the_reset(void **state)
{
    (void)state;
    static struct rig_member router;
    for (unsigned rotations = 1; rotations <= 2; rotations++) {
        struct network *n = open_variant(RENUMBER);
        struct rig *rig = n->rig;
        register_router(rig, &router);
        uint64_t end_ms = last_use_ms(rig);
        delete_group(rig, RENUMBER);
        rotate_signing_key(n, rotations);
        assert_deleted_state(rig, "done");
        bar(rig, n->sites[0].config.local.addr);
        assert_deleted_state(rig, rotations == 1 ? "requested" : "expiring");
        pass_deadline(n);
        assert_int_equal(accepts_a_rekey(rig, &router), rotations == 1);

        /* Later rotations and resets do not change the result. */
        for (int i = 0; i < 2; i++) {
            assert_ok(core_signing_rotate(rig->core, NULL, NULL));
            pass_deadline(n);
        }
        lose_track_of_holders(rig);
        bar(rig, addr_v4(10, 1, 14, 100));
        pass_deadline(n);
        assert_int_equal(events_since(KS_GROUP_RESET), 2);
        if (rotations == 1)
            assert_deleted_state(rig, "done");
        else
            assert_expires_at(rig, end_ms);
        member_close(&router);
        network_close(n);
    }
}

static void keys_are_expiring_if_they_outlive_the_kek(void **state)
{
    (void)state;
    static struct rig_member router, removed;
    struct rig *rig = rig_ready_at(CLUSTER_LEVEL);
    rig_opt_out_of_replay(&rig->groups[0]);
    rig_reload(rig);
    uint64_t kek_ms = kek_end_ms(&rig_g1(rig)->record.kek);
    pass_until(rig, kek_ms - 3 * (uint64_t)DEADLINE_MS);
    register_router(rig, &router);
    member_register(rig, &removed, 14, 2);
    uint64_t end_ms = last_use_ms(rig);
    assert_true(end_ms > kek_ms + DEADLINE_MS);
    delete_group(rig, RENUMBER);
    pass_until(rig, kek_ms);
    bar(rig, removed.at.addr);
    rig_pass(rig, DEADLINE_MS);
    assert_false(accepts_a_rekey(rig, &router));
    assert_expires_at(rig, end_ms);
    member_close(&router);
    member_close(&removed);
    rig_free(rig);
}

static void a_restored_group_is_expiring_until_its_routers_register(void **state)
{
    (void)state;
    static struct rig_member router;
    for (unsigned restores_first = 0; restores_first < 2; restores_first++) {
        struct network *n = open_variant(RENUMBER);
        register_router(n->rig, &router);
        delete_group(n->rig, RENUMBER);
        rotate_signing_key(n, 2);
        if (restores_first) {
            restore_group(n->rig);
            pass_deadline(n);
            assert_restored_state(n, "done");
        }
        bar(n->rig, n->sites[0].config.local.addr);
        pass_deadline(n);
        restore_group(n->rig);
        pass_deadline(n);
        assert_false(accepts_a_rekey(n->rig, &router));
        assert_restored_state(n, "expiring");
        member_close(&router);
        register_router(n->rig, &router);
        assert_restored_state(n, "done");
        member_close(&router);
        network_close(n);
    }
}

static void agents_drop_the_keys_after_two_signing_key_rotations(void **state)
{
    (void)state;
    struct network *n = open_variant(RENUMBER);
    delete_group(n->rig, RENUMBER);
    rotate_signing_key(n, 2);
    assert_int_equal(n->rig->state.signing.version, 3);
    n->sites[0].offline = n->sites[3].offline = true;
    bar(n->rig, n->sites[0].config.local.addr);
    assert_deleted_state(n->rig, "requested");
    assert_site_0_is_cut_off(n);
    network_close(n);
}

static void count_findings(struct policy_draft *draft)
{
    struct reply reply = {0};
    policy_reply_outcome(&reply, draft, NULL);
    assert_string_equal(draft->result.why, "");
    assert_int_equal(reply.status, 200);
    *(size_t *)draft->context = json_array_size(json_object_get(reply.body, "findings"));
    reply_close(&reply);
    policy_draft_free(draft);
}

enum side_effect { HARMLESS, EVICTS, DELETES_UNUSED_KEY, INTERRUPTS_EVICTION, SIDE_EFFECTS };

/* Returns the number of warnings. */
static size_t request_renumbering(struct rig *rig, enum side_effect effect, bool dry_run)
{
    struct policy_draft *draft = NULL;
    size_t count = SIZE_MAX;
    assert_ok(policy_draft_open(&draft, rig->core, NULL, 0));
    assert_ok(policy_make_current(&draft->maker, &draft->document));
    struct group_config *g1 = &draft->document->groups[rig->state.groups[0] != rig_g1(rig)];
    g1->identity = identity_from_number(4444);
    if (effect == EVICTS)
        g1->rules[g1->rule_count++] =
            (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 1, 14, 0), 24}};
    draft->document->psk_count -= effect == DELETES_UNUSED_KEY;
    draft->author.origin = POLICY_BY_REST;
    draft->author.consent.confirm = true;
    draft->dry_run = dry_run;
    draft->done = count_findings;
    draft->context = &count;
    policy_pipeline_run(draft);
    rig_settle(rig);
    return count;
}

static void a_change_and_its_dry_run_warn_if_the_keys_end(void **state)
{
    (void)state;
    enum { UNKNOWN_HOLDERS = 1, ALREADY_RENUMBERED = 2, CASES = 4 };
    for (unsigned i = 0; i < CASES * SIDE_EFFECTS; i++) {
        enum side_effect effect = i / CASES;
        struct network *n = open_variant(0);
        n->sites[0].offline = true;
        if (i & UNKNOWN_HOLDERS)
            lose_track_of_holders(n->rig);
        if (effect == INTERRUPTS_EVICTION)
            remove_site(n, 0);
        else if (i & ALREADY_RENUMBERED)
            delete_group(n->rig, RENUMBER);
        size_t warnings = request_renumbering(n->rig, effect, true);
        assert_int_equal(request_renumbering(n->rig, effect, false), warnings);
        pass_deadline(n);
        assert_int_equal(warnings, !shares_a_key(n, &n->sites[0]));
        network_close(n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deletion_and_its_undo_lose_no_traffic),
        cmocka_unit_test(after_a_reboot_only_a_new_withdrawal_ends_the_keys_of_a_renumbered_group),
        cmocka_unit_test(a_removal_after_the_deletion_ends_the_keys),
        cmocka_unit_test(a_deletion_at_any_step_of_an_eviction_ends_the_keys),
        cmocka_unit_test(bars_that_return_with_an_undo_are_no_withdrawal),
        cmocka_unit_test(a_new_branch_resets_other_groups_only_if_it_had_a_key),
        cmocka_unit_test(the_upgrade_enforces_an_earlier_removal_from_a_renumbered_group),
        cmocka_unit_test(keys_are_expiring_if_a_router_cannot_verify_the_reset),
        cmocka_unit_test(keys_are_expiring_if_they_outlive_the_kek),
        cmocka_unit_test(a_restored_group_is_expiring_until_its_routers_register),
        cmocka_unit_test(agents_drop_the_keys_after_two_signing_key_rotations),
        cmocka_unit_test(a_change_and_its_dry_run_warn_if_the_keys_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
