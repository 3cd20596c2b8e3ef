/* Random histories of routers that register, fall silent and lose their access. After every step, exactly the
 * routers that were dropped and are still expected are recorded as absent.
 *
 * Router n has the address 10.2.2.n. apply() asserts that reloading the store reproduces the state. */
#include "base/ignore.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/state/ks_absence.h"
#include "cluster/state/ks_branch.h"
#include "tests/lib/seeded.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

enum { ROUTERS = 8, STEPS = 2000, WEEK_MS = 7 * 24 * 3600 * 1000 };

static struct ks *ks;
static struct router {
    bool is_member, is_absent, is_dead, is_barred, is_provisioned, has_acknowledged, is_anonymous;
    unsigned missed;
    uint64_t left_ms;
} routers[ROUTERS];
static unsigned drops, expiries, withdrawals;

static bool is_older(uint8_t n)
{
    return n % 3 == 0;
}

/* An older key server does not record the level. Only the report then shows it. */
static void serve_without_quorum(const struct cmd_member_admitted *admitted)
{
    const bool has_level = seeded_below(2) == 0;
    const struct cmd_member_served c = {.group_id = 1,
                                        .identity = admitted->registered.identity,
                                        .endpoint = admitted->registered.endpoint,
                                        .served_ms = ++ks->now_ms,
                                        .has_details = true,
                                        .seq = admitted->registered.offered_seq,
                                        .proof = admitted->proof,
                                        .proof_tag = admitted->proof_tag,
                                        .has_peer_level = has_level,
                                        .peer_level = has_level ? admitted->peer_level : 0};
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_SERVED, .u.member_served = c}));
    const struct ks_member *member = ks_group_member(group_of(ks, 1), &c.identity);
    assert_true(!has_level || member->record.peer_level == admitted->peer_level);
}

static struct cmd_member_admitted admission_of(uint32_t group_id, uint8_t n, uint16_t port, uint8_t level)
{
    const struct group_record *group = &group_of(ks, group_id)->record;
    struct cmd_member_admitted c = {.registered = {group_id,
                                                   member_id(n),
                                                   {addr_v4(10, 2, 2, n), port},
                                                   .offered_generation = group->generation,
                                                   .offered_seq = group->seq},
                                    .proof = PROOF_PSK,
                                    .peer_level = level};
    c.proof_tag = ks_claim_tag(&ks->state, c.proof, &c.registered.endpoint.addr);
    return c;
}

static void admit(uint8_t n)
{
    const struct cmd_member_admitted c = admission_of(1, n, 848, is_older(n) ? PEER_CONFIRMS : PEER_FOREIGN);
    if (group_of(ks, 1)->record.has_kek && seeded_below(3) == 0)
        serve_without_quorum(&c);
    else
        assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
    assert_true(routers[n].is_member || member_of(ks, 1, n)->has_returned == routers[n].is_absent);
    const struct cmd_member_report report = {
        .group_id = 1, .identity = member_id(n), .status.build.level = c.peer_level};
    if (is_older(n))
        assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_REPORT, .u.member_report = report}));
    routers[n].has_acknowledged &= routers[n].is_member;
    routers[n].is_member = true;
    routers[n].is_absent = routers[n].is_dead = false;
    routers[n].missed = 0;
}

static void note_drop(struct router *r)
{
    r->is_member = false;
    r->is_absent = true;
    r->is_anonymous = !r->is_provisioned;
    r->left_ms = ks->now_ms;
    drops++;
}

/* Evictions request resets, which are left undone here, so that only silence drops a member. */
static void send_rekey(void)
{
    struct identity silent[ROUTERS];
    struct command command;
    size_t count = 0;
    ks->now_ms += 1000 * (uint64_t)group_of(ks, 1)->record.config.tek_lifetime_s;
    assert_ok(commit_rekey_as(ks, &(struct rekey_due){.group_id = 1, .kind = REKEY_KEK, .new_kek = true},
                              &command));
    ks->now_ms += 600000; /* All retransmissions are over. */
    for (uint8_t n = 0; n < (uint8_t)ROUTERS; n++) {
        struct router *r = &routers[n];
        r->has_acknowledged |= r->is_member && !r->is_dead;
        if (r->is_member && r->is_dead) {
            silent[count++] = member_id(n);
            if (++r->missed >= REKEY_LOST_AFTER && r->has_acknowledged)
                note_drop(r);
        }
        if (r->is_absent && r->is_anonymous && !r->is_provisioned && ks->now_ms >= r->left_ms + WEEK_MS) {
            r->is_absent = false;
            expiries++;
        }
    }
    if (group_of(ks, 1)->pushing)
        assert_ok(push_done(ks, 1, group_of(ks, 1)->record.seq, silent, count));
}

static void edit_branch(uint8_t n, bool remove)
{
    uint8_t encoded[BRANCH_EDIT_MAX];
    struct writer w = writer_over(encoded, sizeof(encoded));
    struct branch_edit edit = {
        {member_id(n), BRANCH_PSK, .group_count = ks->state.group_count, .groups = {1, 2}},
        .remove = remove,
        .readmit = !remove};
    struct branch_record old;
    if (ks_branch_find(&ks->state, &edit.branch.identity, &old))
        edit.branch.modified_ms = old.modified_ms;
    branch_edit_encode(&w, &edit);
    assert_ok(apply(ks, &(struct command){CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
    routers[n].is_provisioned = !remove;
}

static void withdraw(uint8_t n)
{
    struct router *r = &routers[n];
    if (seeded_below(2) == 0)
        edit_branch(n, true);
    else
        assert_ok(apply(ks, &(struct command){CMD_MEMBER_BARRED, .u.member_barred = {1, member_id(n), "x"}}));
    withdrawals += r->is_absent;
    r->is_barred = true;
    r->is_member = r->is_absent = false;
}

static void readmit(uint8_t n)
{
    /* It may not be barred. */
    IGNORE(apply(ks, &(struct command){CMD_MEMBER_READMITTED, .u.member_readmitted = {1, member_id(n)}}));
    routers[n].is_barred = false;
}

static void write_rows_as_a_restore_does(void)
{
    struct store_txn *txn;
    assert_ok(store_begin_write(ks->store, &txn));
    store_clear(txn, TABLE_ABSENCE);
    ks->state.departures = (struct ks_departures){0};
    store_clear(txn, TABLE_DEPARTURE);
    ks_restore_rows(&ks->state, txn);
    assert_ok(store_commit(txn));
    compare_with_rows(ks);
}

static void take_step(uint8_t n)
{
    const size_t choice = seeded_below(40);
    if (choice < 16)
        send_rekey();
    else if (choice < 23)
        routers[n].is_dead = true;
    else if (routers[n].is_barred)
        readmit(n);
    else if (choice < 32)
        admit(n);
    else if (choice < 34 && n % 2 == 0)
        edit_branch(n, false);
    else if (choice < 36)
        withdraw(n);
    else if (choice < 39)
        ks->now_ms += WEEK_MS / 2;
    else
        write_rows_as_a_restore_does();
}

static const struct absence_record *absence_of(uint8_t n)
{
    const struct identity identity = member_id(n);
    const struct row_key key = member_row_key(1, &identity);
    return map_find(&group_of(ks, 1)->absent, row_key_bytes(&key));
}

static void expect_model(unsigned step)
{
    size_t older = 0; /* They keep the group's anti-replay in the IV format, even while they are absent. */
    for (uint8_t n = 0; n < (uint8_t)ROUTERS; n++)
        older += is_older(n) && (routers[n].is_member || routers[n].is_absent);
    seeded_check(group_of(ks, 1)->iv_only_members == older, "step %u", step);
    for (uint8_t n = 0; n < (uint8_t)ROUTERS; n++) {
        const struct absence_record *found = absence_of(n);
        seeded_check((member_of(ks, 1, n) != NULL) == routers[n].is_member, "step %u, router %u", step, n);
        seeded_check((found != NULL) == routers[n].is_absent, "step %u, router %u", step, n);
        seeded_check(found == NULL || (found->is_anonymous == routers[n].is_anonymous &&
                                       found->registration.left_ms == routers[n].left_ms),
                     "step %u, router %u", step, n);
    }
}

static void a_dropped_router_is_recorded_while_it_is_expected(void **state)
{
    ks = *state;
    seeded_setup(NULL);
    assert_ok(ks_raise_level(ks, ABSENCES_LEVEL));
    add_shared_key(ks);
    for (unsigned step = 0; step < STEPS; step++) {
        take_step((uint8_t)seeded_below(ROUTERS));
        expect_model(step);
    }
    seeded_check(drops > 0 && expiries > 0 && withdrawals > 0, "%u, %u, %u", drops, expiries, withdrawals);
}

static void register_in(uint32_t group_id, uint8_t n, uint16_t port, uint8_t level)
{
    const struct cmd_member_admitted c = admission_of(group_id, n, port, level);
    ks->now_ms++;
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
}

static void only_an_agent_that_has_moved_leaves_no_absence(void **state)
{
    enum { MOVED, RETURNED, SECOND_INSTANCE, THIRD_PARTY, PROVISIONED, CASES };
    const struct group_config other = test_config("green", 4444);
    ks = *state;
    assert_ok(set_group(ks, &other));
    commit_due_rekey(ks);
    add_shared_key(ks);
    for (uint32_t level = GROUP_MOVE_LEVEL - 1; level <= GROUP_MOVE_LEVEL; level++) {
        assert_ok(ks_raise_level(ks, level));
        memset(routers, 0, sizeof(routers));
        for (uint8_t n = 0; n < (uint8_t)CASES; n++)
            register_in(1, n, 848, n == THIRD_PARTY ? PEER_FOREIGN : PEER_LEVEL);
        send_rekey();
        for (uint8_t n = 0; n < (uint8_t)CASES; n++) {
            register_in(2, n, n == SECOND_INSTANCE ? 849 : 848, n == THIRD_PARTY ? PEER_FOREIGN : PEER_LEVEL);
            routers[n] = (struct router){.is_member = true, .is_dead = true};
        }
        register_in(1, RETURNED, 848, PEER_LEVEL);
        if (level == GROUP_MOVE_LEVEL)
            edit_branch(PROVISIONED, false);
        for (unsigned i = 0; i < REKEY_LOST_AFTER; i++)
            send_rekey();
        assert_int_equal(group_of(ks, 1)->members.count, 0);
        assert_int_equal(group_of(ks, 2)->members.count, CASES);
        for (uint8_t n = 0; n < (uint8_t)CASES; n++)
            assert_int_equal(absence_of(n) == NULL, n == MOVED && level == GROUP_MOVE_LEVEL);
    }
}

/* In an address pool, a new name may be another router that has taken over the lease of a dead one. */
static void a_named_router_whose_pool_address_is_taken_leaves_an_absence(void **state)
{
    ks = *state;
    assert_ok(ks_raise_level(ks, ABSENCES_LEVEL));
    struct command key = {.type = CMD_PSK_SET};
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &(struct prefix){addr_v4(10, 2, 0, 0), 16},
                          bytes_of_text("all"), &key.u.psk_set.psk));
    snprintf(key.u.psk_set.psk.names, sizeof(key.u.psk_set.psk.names), "*.net");
    assert_ok(apply(ks, &key));
    struct cmd_member_admitted c = admission_of(1, 0, 848, PEER_LEVEL);
    for (int name = 'a'; name <= 'b'; name++) {
        c.registered.identity = (struct identity){ID_FQDN, 5, {(uint8_t)name, '.', 'n', 'e', 't'}};
        assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
    }
    assert_int_equal(group_of(ks, 1)->members.count, 1);
    assert_int_equal(group_of(ks, 1)->absent.count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_dropped_router_is_recorded_while_it_is_expected, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(only_an_agent_that_has_moved_leaves_no_absence, keys_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_named_router_whose_pool_address_is_taken_leaves_an_absence,
                                        keys_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
