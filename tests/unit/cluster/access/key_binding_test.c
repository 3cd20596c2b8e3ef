/* An enrolled key joins only its own groups, and the keys of one router are removed together.
 * Router n has the address 10.2.2.n. */
#include "cluster/access/access.h"
#include "cluster/access/removals.h"
#include "cluster/state/ks_psk.h"
#include "storage/record_branch.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { BLUE = 1, RED, GREEN };

static struct prefix host(uint8_t n)
{
    return (struct prefix){addr_v4(10, 2, 2, n), 32};
}

static const struct psk_record *key_of(const struct ks *ks, uint8_t n)
{
    const struct prefix peer = host(n);
    return ks_psk_enrolled(&ks->state, &peer.addr);
}

static void issue_token(struct ks *ks, uint8_t n, uint32_t group_id)
{
    static uint8_t serial;
    struct command c = {.type = CMD_ENROL_SET};
    c.u.enrol_set = (struct cmd_enrol_set){.peer = host(n),
                                           .enrolment = {.is_set = true,
                                                         .group_id = group_id,
                                                         .id = {++serial},
                                                         .key.len = 40,
                                                         .expires_ms = ks->now_ms + 1000}};
    assert_ok(apply(ks, &c));
}

/* The router has proved that it also has the key of router 'sibling', unless that is 0. */
static void use_token(struct ks *ks, uint8_t n, uint8_t sibling)
{
    const uint8_t id = key_of(ks, n)->enrolment.id[0];
    struct command c = {.type = CMD_ENROL_USED};
    c.u.enrol_used =
        (struct cmd_enrol_used){.peer = host(n), .token_id = {id}, .psk = {.len = 40, .data = {id}}};
    if (sibling != 0)
        c.u.enrol_used.sibling = host(sibling).addr;
    assert_ok(apply(ks, &c));
}

static void enrol(struct ks *ks, uint8_t n, uint32_t group_id, uint8_t sibling)
{
    issue_token(ks, n, group_id);
    use_token(ks, n, sibling);
}

static enum denial decide(const struct ks *ks, uint8_t n, uint32_t group_id)
{
    const struct prefix peer = host(n);
    const struct identity identity = member_id(n);
    const struct access_view view = access_view_of(&ks->state, group_of(ks, group_id));
    const struct ks_claim claim = {&identity, &peer.addr, PROOF_PSK,
                                   .tag = ks_claim_tag(&ks->state, PROOF_PSK, &peer.addr)};
    return access_decide(&view, &claim, ACCESS_REGISTER);
}

static void join(struct ks *ks, uint8_t n, uint32_t group_id)
{
    const struct prefix peer = host(n);
    const struct group_record *group = &group_of(ks, group_id)->record;
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = group_id,
                                                    .identity = member_id(n),
                                                    .endpoint = {peer.addr, 848},
                                                    .key_server = {1, 2, 3},
                                                    .offered_generation = group->generation,
                                                    .offered_seq = group->seq},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &peer.addr)};
    assert_ok(apply(ks, &c));
}

static void edit_branch(struct ks *ks, const struct branch_edit *edit)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    branch_edit_encode(&w, edit);
    assert_ok(
        apply(ks, &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
}

static void add_group(struct ks *ks, const char *name, uint32_t number)
{
    const struct group_config config = test_config(name, number);
    assert_ok(set_group(ks, &config));
}

static int setup_level_7(void **state)
{
    assert_int_equal(ks_setup_group(state), 0);
    add_group(*state, "red", 4444);
    add_group(*state, "green", 5555);
    assert_ok(rekey(*state, RED, REKEY_INITIAL));
    assert_ok(rekey(*state, GREEN, REKEY_INITIAL));
    assert_ok(ks_raise_level(*state, BOUND_KEYS_LEVEL - 1));
    return 0;
}

static void a_key_joins_only_the_group_of_the_token_that_was_used(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    enrol(ks, 1, BLUE, 0);
    join(ks, 1, BLUE);
    assert_int_equal(decide(ks, 1, RED), DENIAL_OTHER_GROUP);
    issue_token(ks, 1, RED);
    assert_int_equal(decide(ks, 1, RED), DENIAL_OTHER_GROUP);
    assert_int_equal(decide(ks, 1, BLUE), DENIAL_NONE);
    use_token(ks, 1, 0);
    assert_int_equal(decide(ks, 1, RED), DENIAL_NONE);
    assert_int_equal(decide(ks, 1, BLUE), DENIAL_OTHER_GROUP);
    assert_null(member_of(ks, BLUE, 1));
    assert_true(ks->result.replaces_keys);
}

static void a_member_list_restricts_a_key_and_a_branch_record_extends_it(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 3333);
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    enrol(ks, 1, BLUE, 0);
    blue.rules[blue.rule_count++] = (struct member_rule){.is_prefix = true, .prefix = host(2)};
    assert_ok(set_group(ks, &blue));
    assert_int_equal(decide(ks, 1, BLUE), DENIAL_ADDRESS);
    edit_branch(ks, &(struct branch_edit){
                        .branch = {member_id(1), BRANCH_ENROLMENT, .group_count = 2, .groups = {BLUE, RED}}});
    assert_int_equal(decide(ks, 1, RED), DENIAL_NONE);
    assert_int_equal(decide(ks, 1, GREEN), DENIAL_BRANCH);
}

static void enrolled_only_evicts_shared_keys_but_not_branches(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 3333);
    struct command shared = {.type = CMD_PSK_SET,
                             .u.psk_set.psk = {.peer = {addr_v4(10, 2, 2, 0), 24}, .psk.len = 40}};
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    assert_ok(apply(ks, &shared));
    enrol(ks, 1, BLUE, 0);
    edit_branch(
        ks, &(struct branch_edit){.branch = {member_id(2), BRANCH_PSK, .group_count = 1, .groups = {BLUE}}});
    issue_token(ks, 3, BLUE); /* A token does not authorize the shared key. */
    for (uint8_t n = 1; n <= 3; n++)
        join(ks, n, BLUE);
    blue.enrolled_only = true;
    assert_ok(set_group(ks, &blue));
    assert_non_null(member_of(ks, BLUE, 1));
    assert_non_null(member_of(ks, BLUE, 2));
    assert_null(member_of(ks, BLUE, 3));
    assert_int_equal(decide(ks, 3, BLUE), DENIAL_NOT_ENROLLED);
}

static void the_upgrade_binds_each_key_without_evicting_it(void **state)
{
    enum : uint8_t { UNUSED_KEY = 1, AT_HOME, MOVED, IN_BOTH, ENROLLED_AGAIN };
    static const unsigned expected[] = {[UNUSED_KEY] = 1 << BLUE,
                                        [AT_HOME] = 1 << BLUE,
                                        [MOVED] = 1 << RED,
                                        [IN_BOTH] = 1 << BLUE | 1 << RED,
                                        [ENROLLED_AGAIN] = 1 << RED};
    struct ks *ks = *state;
    for (uint8_t n = UNUSED_KEY; n <= ENROLLED_AGAIN; n++)
        enrol(ks, n, BLUE, 0);
    join(ks, AT_HOME, BLUE);
    join(ks, MOVED, RED);
    join(ks, IN_BOTH, BLUE);
    join(ks, IN_BOTH, RED);
    join(ks, ENROLLED_AGAIN, BLUE);
    enrol(ks, ENROLLED_AGAIN, RED, 0);
    assert_int_equal(decide(ks, AT_HOME, GREEN), DENIAL_NONE); /* An older server would admit it too. */
    ks->removed = 0;
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    assert_int_equal(ks->removed, 0);
    assert_false(ks->result.replaces_keys);
    for (uint8_t n = UNUSED_KEY; n <= ENROLLED_AGAIN; n++) {
        for (uint32_t group = BLUE; group <= GREEN; group++)
            assert_int_equal(decide(ks, n, group),
                             (expected[n] >> group & 1) ? DENIAL_NONE : DENIAL_OTHER_GROUP);
        assert_int_equal(key_of(ks, n)->binding.token_group, n == MOVED || n == IN_BOTH ? BLUE : 0);
    }
}

static void a_key_follows_its_group_to_a_new_number(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    enrol(ks, 1, RED, 0);
    assert_ok(apply(ks, &(struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "red"}));
    add_group(ks, "yellow", 6666);
    add_group(ks, "red", 7777);
    assert_int_equal(decide(ks, 1, ks_state_group_by_name(&ks->state, "yellow")->record.id),
                     DENIAL_OTHER_GROUP);
    assert_int_equal(decide(ks, 1, ks_state_group_by_name(&ks->state, "red")->record.id), DENIAL_NONE);
}

static void a_removal_covers_every_instance_of_the_router_and_no_other(void **state)
{
    enum : uint8_t { FIRST = 1, SECOND, THIRD, RENUMBERED, REPLACED, OTHER };
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, BOUND_KEYS_LEVEL));
    enrol(ks, FIRST, BLUE, 0);
    enrol(ks, SECOND, RED, FIRST);
    enrol(ks, REPLACED, GREEN, FIRST);
    enrol(ks, REPLACED, GREEN, 0); /* Another router now has this address. */
    enrol(ks, RENUMBERED, GREEN, FIRST);
    enrol(ks, THIRD, GREEN, FIRST); /* The same agent has moved here. */
    enrol(ks, OTHER, BLUE, 0);
    join(ks, FIRST, BLUE);
    edit_branch(ks, &(struct branch_edit){.branch.identity = member_id(SECOND), .remove = true});
    assert_null(member_of(ks, BLUE, FIRST));
    for (uint8_t n = FIRST; n <= OTHER; n++) {
        const struct identity identity = member_id(n);
        assert_int_equal(removals_cover(&ks->state, &identity), n <= THIRD);
        assert_int_equal(key_of(ks, n) == nullptr, n <= THIRD);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_level_7, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_key_joins_only_the_group_of_the_token_that_was_used),
        TEST(a_member_list_restricts_a_key_and_a_branch_record_extends_it),
        TEST(enrolled_only_evicts_shared_keys_but_not_branches),
        TEST(the_upgrade_binds_each_key_without_evicting_it),
        TEST(a_key_follows_its_group_to_a_new_number),
        TEST(a_removal_covers_every_instance_of_the_router_and_no_other),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
