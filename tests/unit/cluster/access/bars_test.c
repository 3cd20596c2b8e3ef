/* Bars and removals last until they are lifted explicitly, whatever happens to their groups. */
#include "base/ignore.h"
#include "cluster/access/access.h"
#include "cluster/access/bars.h"
#include "cluster/state/ks_branch.h"

#include "cluster/keys/timeline.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

enum { GROUPS = 3, ROUTERS = 5, STEPS = 160, SEEDS = 6 };
/* The last router, the holder, registers with every group that admits it, and is never a branch. HOLDER is
 * its index in routers, and HOLDER_HOST is the last byte of its address. */
enum { HOLDER = ROUTERS - 1, HOLDER_HOST = 7 };

static const char *const routers[ROUTERS] = {"10.2.2.1", "2001:db8::2", "shop.example.net",
                                             "depot.example.net", "10.2.2.7"};

static struct identity identity_of(const char *text)
{
    struct identity identity;
    assert_true(branch_identity_parse(&identity, text));
    return identity;
}

static void set_groups(struct ks *ks, const struct group_config *groups, size_t count)
{
    assert_ok(
        change_policy(ks, &(struct policy_spec){.has_groups = true, .groups = groups, .group_count = count})
            .err);
}

static uint32_t id_of(const struct ks *ks, const char *group)
{
    assert_non_null(ks_state_group_by_name(&ks->state, group));
    return ks_state_group_by_name(&ks->state, group)->record.id;
}

static err_t bar(struct ks *ks, const char *group, const char *router)
{
    return apply(ks, &(struct command){.type = CMD_MEMBER_BARRED,
                                       .u.member_barred = {id_of(ks, group), identity_of(router), "anna"}});
}

static err_t readmit(struct ks *ks, const char *group, const char *router)
{
    return apply(ks, &(struct command){.type = CMD_MEMBER_READMITTED,
                                       .u.member_readmitted = {id_of(ks, group), identity_of(router)}});
}

enum action { ADD, READMIT, REMOVE };

static err_t edit_branch(struct ks *ks, const char *router, enum action action)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    struct branch_record old;
    struct branch_edit edit = {.branch = {.identity = identity_of(router), .credential = BRANCH_CERTIFICATE},
                               .remove = action == REMOVE,
                               .readmit = action == READMIT};
    if (ks_branch_find(&ks->state, &edit.branch.identity, &old))
        edit.branch.modified_ms = old.modified_ms;
    branch_edit_encode(&w, &edit);
    return apply(ks, &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)});
}

static void add_and_remove_branch(struct ks *ks, const char *router)
{
    assert_ok(edit_branch(ks, router, ADD));
    assert_ok(edit_branch(ks, router, REMOVE));
}

/* The router presents another name of its certificate, from an unrelated address. */
static bool is_excluded(const struct ks *ks, const char *group, const char *router)
{
    struct identity presented = identity_of("alias.example.net"), name = identity_of(router);
    struct addr from = addr_v4(192, 0, 2, 1);
    struct x509_path path = {0};
    x509_names_add(&path.names, &presented);
    x509_names_add(&path.names, &name);
    struct ks_claim claim = {
        .identity = &presented, .peer = &from, .proof = PROOF_CERT, .mark = 9, .cert = &path};
    return bars_match(&ks->state, group_of(ks, id_of(ks, group)), &claim);
}

/* Level 3, with the group "blue", which has keys. One pre-shared key covers 10.2.0.0/16. */
static int setup_level_3(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct group_config blue = test_config("blue", 1);
    assert_ok(ks_raise_level(*state, BRANCH_LEVEL));
    add_shared_key(*state);
    set_groups(*state, &blue, 1);
    assert_ok(commit_next_rekey(*state, 1));
    return 0;
}

static int setup(void **state)
{
    if (setup_level_3(state) != 0)
        return -1;
    assert_ok(ks_raise_level(*state, REMOVALS_LEVEL));
    return 0;
}

/* ---- Random histories ---- */

/* The expected bars and removals. A group keeps its slot through every rename, renumbering and deletion. */
struct model {
    struct slot {
        bool exists, barred[ROUTERS], admitted[ROUTERS];
        struct label {
            unsigned name, number;
        } history[STEPS + 1];
        size_t count;
    } slots[GROUPS];
    bool removed[ROUTERS];
    unsigned next_label;
    uint64_t random;
};

static unsigned draw(struct model *m, size_t bound)
{
    m->random = m->random * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)((m->random >> 33) % bound);
}

static const char *name_of(const struct slot *slot, char out[GROUP_NAME_MAX])
{
    snprintf(out, GROUP_NAME_MAX, "G%u", slot->history[slot->count - 1].name);
    return out;
}

static unsigned inherited_evictions; /* evictions caused by a bar that a group inherited */

/* change_policy() compares the evictions with those of the dry run. */
static void apply_model(struct ks *ks, const struct model *m)
{
    static struct group_config configs[GROUPS];
    char name[GROUP_NAME_MAX];
    size_t count = 0;
    for (const struct slot *slot = m->slots; slot < m->slots + GROUPS; slot++)
        if (slot->exists)
            configs[count++] = test_config(name_of(slot, name), slot->history[slot->count - 1].number);
    set_groups(ks, configs, count);
    inherited_evictions += ks->result.evictions.by_list;
}

/* Deletes the group, or renames, renumbers or rolls it back, which also brings a deleted one back. */
static void change_group(struct ks *ks, struct model *m, struct slot *slot)
{
    struct label label = slot->history[slot->count - 1];
    unsigned choice = draw(m, 4);
    if (choice == 1)
        label.name = m->next_label++;
    if (choice == 2)
        label.number = m->next_label++;
    if (choice == 3)
        label = slot->history[draw(m, slot->count)];
    slot->exists = choice != 0;
    slot->history[slot->count++] = label;
    apply_model(ks, m);
}

/* In one change, each of several groups gets the number of the next. The last gets the first's, or a new
 * one. */
static void rotate_numbers(struct ks *ks, struct model *m)
{
    static struct slot before[GROUPS];
    size_t first = draw(m, GROUPS), count = 2 + draw(m, GROUPS - 1);
    bool is_cycle = draw(m, 2) == 0;
    for (size_t i = 0; i < count; i++) {
        before[i] = m->slots[(first + i) % GROUPS];
        if (!before[i].exists)
            return;
    }
    for (size_t i = 0; i < count; i++) {
        struct slot *slot = &m->slots[(first + i) % GROUPS];
        const struct slot *next = &before[(i + 1) % count];
        bool is_new = i + 1 == count && !is_cycle;
        slot->history[0] = (struct label){slot->history[slot->count - 1].name,
                                          is_new ? m->next_label++ : next->history[next->count - 1].number};
        slot->count = 1;
        for (size_t r = 0; r < ROUTERS; r++) {
            slot->barred[r] |= !is_new && next->barred[r];
            slot->admitted[r] &= !is_new && next->admitted[r];
        }
    }
    apply_model(ks, m);
}

/* Bars or readmits router r in one group, or removes or adds it as a branch. */
static void change_router(struct ks *ks, struct model *m, struct slot *slot, unsigned r)
{
    char name[GROUP_NAME_MAX];
    unsigned choice = draw(m, r == HOLDER ? 2 : 5);
    if (choice == 0 && slot->exists) {
        assert_ok(bar(ks, name_of(slot, name), routers[r]));
        slot->barred[r] = true;
    } else if (choice == 1 && slot->exists) {
        bool was_excluded = slot->barred[r] || (m->removed[r] && !slot->admitted[r]);
        assert_err(readmit(ks, name_of(slot, name), routers[r]), was_excluded ? E_OK : E_NOT_FOUND);
        slot->barred[r] = false;
        slot->admitted[r] = true;
    } else if (choice == 2) {
        add_and_remove_branch(ks, routers[r]);
        m->removed[r] = true;
        for (size_t g = 0; g < GROUPS; g++)
            m->slots[g].admitted[r] = false;
    } else if (r != HOLDER) {
        assert_ok(edit_branch(ks, routers[r], choice == 3 ? READMIT : ADD));
        m->removed[r] &= choice != 3;
    }
}

/* The holder must have been evicted if it is barred. Otherwise it registers, so that a later bar can evict
 * it. */
static void check_holder(struct ks *ks, uint32_t group_id, bool is_barred)
{
    if (is_barred)
        assert_null(member_of(ks, group_id, HOLDER_HOST));
    else if (group_of(ks, group_id)->record.has_kek && member_of(ks, group_id, HOLDER_HOST) == NULL)
        assert_ok(register_member(ks, group_id, HOLDER_HOST));
}

static void run_history(struct ks *ks, uint64_t seed)
{
    struct model m = {.next_label = 100, .random = seed};
    char name[GROUP_NAME_MAX];
    for (unsigned g = 0; g < GROUPS; g++)
        m.slots[g] = (struct slot){.exists = true, .history = {{10 + g, 10 + g}}, .count = 1};
    apply_model(ks, &m);
    for (unsigned step = 0; step < STEPS; step++) {
        struct slot *slot = &m.slots[draw(&m, GROUPS)];
        ks->now_ms += draw(&m, 16) == 0 ? (uint64_t)40 * 86400000 : 1000;
        ks->skip_reload_check = true;
        /* This command only advances the state's time, which the next dry run reads. */
        assert_err(apply(ks, &(struct command){.type = CMD_MEMBER_READMITTED}), E_NOT_FOUND);
        ks->skip_reload_check = step % 16 != 0;
        unsigned choice = draw(&m, 10);
        if (choice == 0)
            rotate_numbers(ks, &m);
        else if (choice < 4)
            change_group(ks, &m, slot);
        else
            change_router(ks, &m, slot, choice < 6 ? HOLDER : draw(&m, HOLDER));
        for (slot = m.slots; slot < m.slots + GROUPS; slot++) {
            if (slot->exists && !ks_state_group_by_name(&ks->state, name_of(slot, name))->record.has_kek &&
                draw(&m, 4) == 0)
                assert_ok(
                    commit_next_rekey(ks, id_of(ks, name))); /* A deleted group is kept while it has keys. */
            for (unsigned r = 0; r < ROUTERS && slot->exists; r++)
                if (is_excluded(ks, name_of(slot, name), routers[r]) !=
                    (slot->barred[r] || (m.removed[r] && !slot->admitted[r])))
                    fail_msg("seed %u, step %u: %s in %s", (unsigned)seed, step, routers[r], name);
            if (slot->exists)
                check_holder(ks, id_of(ks, name), slot->barred[HOLDER]);
        }
    }
}

static void only_a_readmission_ends_a_bar_or_a_removal(void **state)
{
    uint64_t seed = 1;
    for (; seed <= SEEDS && setup(state) == 0; seed++) {
        run_history(*state, seed);
        ks_teardown(state);
    }
    assert_int_equal(seed, SEEDS + 1);
    assert_true(inherited_evictions > SEEDS);
}

/* ---- Examples ---- */

static void two_successors_of_a_group_are_readmitted_separately(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 2), test_config("green", 1), test_config("red", 3)};
    assert_ok(bar(ks, "blue", "10.2.2.1"));
    set_groups(ks, NULL, 0);
    set_groups(ks, groups, ARRAY_LEN(groups));
    assert_false(is_excluded(ks, "red", "10.2.2.1"));
    assert_true(is_excluded(ks, "blue", "10.2.2.1"));
    assert_ok(readmit(ks, "blue", "10.2.2.1"));
    assert_true(is_excluded(ks, "green", "10.2.2.1"));
}

static void a_name_keeps_its_bars_until_another_group_uses_it(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("old", 1), test_config("blue", 2)};
    assert_ok(bar(ks, "blue", "10.2.2.1"));
    set_groups(ks, groups, 1);
    set_groups(ks, groups, 2);
    assert_true(is_excluded(ks, "blue", "10.2.2.1"));
    assert_ok(readmit(ks, "blue", "10.2.2.1"));
    groups[1] = test_config("blue", 3);
    set_groups(ks, groups, 2);
    assert_false(is_excluded(ks, "blue", "10.2.2.1"));
    assert_true(is_excluded(ks, "old", "10.2.2.1"));
}

static void a_removal_covers_later_groups_and_those_with_branches_only(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("green", 2)};
    groups[0].branches_only = true;
    set_groups(ks, groups, 1);
    add_and_remove_branch(ks, "Shop.example.net");
    groups[0].branches_only = false;
    set_groups(ks, groups, 2);
    assert_true(is_excluded(ks, "blue", "shop.example.net") && is_excluded(ks, "green", "shop.example.net"));
    assert_int_equal(ks->state.barred.count, 1);
}

static void the_upgrade_changes_no_access_and_makes_old_bars_durable(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("green", 2), test_config("red", 3)};
    set_groups(ks, groups, 3);
    assert_ok(bar(ks, "red", "depot.example.net"));
    add_and_remove_branch(ks, "shop.example.net");
    assert_ok(readmit(ks, "green", "shop.example.net"));
    assert_err(edit_branch(ks, "shop.example.net", READMIT), E_RANGE);
    set_groups(ks, groups, 2);
    assert_ok(ks_raise_level(ks, REMOVALS_LEVEL));
    groups[2] = test_config("red", 4);
    set_groups(ks, groups, 3);
    assert_ok(edit_branch(ks, "shop.example.net", ADD));
    assert_true(is_excluded(ks, "blue", "shop.example.net") && is_excluded(ks, "red", "shop.example.net"));
    assert_false(is_excluded(ks, "green", "shop.example.net"));
    assert_ok(edit_branch(ks, "shop.example.net", READMIT));
    assert_false(is_excluded(ks, "blue", "shop.example.net") || is_excluded(ks, "red", "shop.example.net"));
    assert_true(is_excluded(ks, "red", "depot.example.net"));
}

static err_t issue_token(struct ks *ks, uint8_t n)
{
    return apply(ks, &(struct command){.type = CMD_ENROL_SET,
                                       .u.enrol_set = {{addr_v4(10, 2, 2, n), 32}, {.group_id = 1}, false}});
}

static void an_enrolled_router_is_removed_as_a_branch_and_readmitted_by_a_token(void **state)
{
    struct ks *ks = *state;
    struct addr router = addr_v4(10, 2, 2, 1);
    assert_ok(issue_token(ks, 1));
    assert_ok(edit_branch(ks, "10.2.2.1", REMOVE));
    struct command without_readmission = {
        .type = CMD_ENROL_SET, .u.enrol_set = {{router, 32}, {.group_id = 1}, .keeps_removal = true}};
    assert_err(apply(ks, &without_readmission), E_NOT_AUTHORIZED);
    assert_null(ks_psk_enrolled(&ks->state, &router));
    assert_true(is_excluded(ks, "blue", "10.2.2.1"));
    assert_ok(issue_token(ks, 1));
    assert_false(is_excluded(ks, "blue", "10.2.2.1"));
    struct access_view view = access_view_of(&ks->state, group_of(ks, 1));
    struct identity identity = identity_from_addr(&router);
    /* The credentials of the removed router are still rejected. */
    for (enum member_proof proof = PROOF_PSK; proof <= PROOF_CERT; proof++) {
        struct ks_claim claim = {.identity = &identity, .peer = &router, .proof = proof};
        assert_int_equal(access_decide(&view, &claim, ACCESS_REGISTER), DENIAL_BRANCH);
    }
    assert_ok(bar(ks, "blue", "10.2.2.1"));
    assert_ok(issue_token(ks, 1));
    assert_true(is_excluded(ks, "blue", "10.2.2.1"));
}

static err_t register_named(struct ks *ks, const char *name, struct addr from, enum member_proof proof)
{
    const struct group_record *group = &group_of(ks, 1)->record;
    struct cmd_member_admitted c = {.registered = {1,
                                                   identity_of(name),
                                                   {from, 848},
                                                   .offered_generation = group->generation,
                                                   .offered_seq = group->seq},
                                    .proof = proof,
                                    .proof_mark = proof == PROOF_CERT ? from.bytes[3] : 0,
                                    .proof_tag = ks_claim_tag(&ks->state, proof, &from)};
    return apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c});
}

static bool address_is_excluded(const struct ks *ks, struct addr addr)
{
    struct identity identity = identity_from_addr(&addr);
    return bars_match(&ks->state, group_of(ks, 1),
                      &(struct ks_claim){.identity = &identity, .peer = &addr, .proof = PROOF_PSK});
}

static void a_removal_covers_the_address_of_the_router_but_not_its_successor(void **state)
{
    struct ks *ks = *state;
    const struct policy_psk_spec psks[] = {
        {{addr_v4(10, 2, 2, 3), 32}, bytes_of_text("one"), "vault.example.net"},
        {{addr_v4(10, 2, 2, 4), 32}, bytes_of_text("two"), "*.example.net"}};
    assert_ok(change_policy(ks, &(struct policy_spec){.has_psks = true, .psks = psks, .psk_count = 2}).err);
    add_and_remove_branch(ks, "vault.example.net"); /* It has never registered. */
    assert_true(address_is_excluded(ks, addr_v4(10, 2, 2, 3)));
    assert_false(address_is_excluded(ks, addr_v4(10, 2, 2, 4)));

    assert_ok(issue_token(ks, 2));
    for (uint8_t n = 1; n <= 2; n++) {
        const char *name = n == 1 ? "shop.example.net" : "depot.example.net";
        assert_ok(register_named(ks, name, addr_v4(10, 2, 2, n), PROOF_CERT));
        assert_ok(edit_branch(ks, name, REMOVE));
        assert_int_equal(address_is_excluded(ks, addr_v4(10, 2, 2, n)), n == 1);
    }
}

/* Registers from one address of a pool, with the pool's key. */
static err_t register_leased(struct ks *ks, const char *name)
{
    return register_named(ks, name, addr_v4(10, 2, 2, 9), PROOF_PSK);
}

enum authorization { BY_WILDCARD, BY_LIST, BY_BRANCH };

static void authorize_pool(struct ks *ks, const char *router, enum authorization how)
{
    const struct policy_psk_spec pool = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("pool"), "*.example.net"};
    assert_ok(change_policy(ks, &(struct policy_spec){.has_psks = true, .psks = &pool, .psk_count = 1}).err);
    struct group_config blue = test_config("blue", 1);
    blue.rules[0] = (struct member_rule){.is_prefix = true, .prefix = pool.peer};
    blue.rules[1] = (struct member_rule){.identity = identity_of(router)};
    blue.rule_count = how == BY_LIST ? 2 : 1;
    set_groups(ks, &blue, 1);
    if (how != BY_BRANCH)
        return;
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    branch_edit_encode(&w, &(struct branch_edit){.branch = {.identity = identity_of(router),
                                                            .credential = BRANCH_PSK,
                                                            .group_count = 1,
                                                            .groups = {1}}});
    assert_ok(
        apply(ks, &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
}

static bool is_listed_as_evicted(const struct apply_result *result, const char *router)
{
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a failed setup ends the test. */
    for (size_t i = 0; i < result->evicted_count; i++)
        if (identity_is(&result->evicted[i].identity, router))
            return true;
    return false;
}

static void check_lease(uint32_t level, enum authorization how, bool is_removal, bool is_leased_first)
{
    static const char closed[] = "closed.example.net", shop[] = "shop.example.net";
    void *state = NULL;
    assert_int_equal(setup_level_3(&state), 0);
    struct ks *ks = state;
    assert_ok(ks_raise_level(ks, level));
    authorize_pool(ks, shop, how);
    assert_ok(register_leased(ks, closed));
    if (is_leased_first)
        assert_ok(register_leased(ks, shop));
    assert_ok(is_removal ? edit_branch(ks, closed, REMOVE) : bar(ks, "blue", closed));

    bool is_current = level >= ADDRESS_REUSE_LEVEL;
    bool is_spared = is_current && is_leased_first && how != BY_WILDCARD;
    assert_true(is_listed_as_evicted(&ks->result, closed));
    assert_int_equal(is_listed_as_evicted(&ks->result, shop), is_leased_first && !is_spared);
    assert_int_equal(register_leased(ks, shop), is_spared ? E_OK : E_BARRED);
    assert_int_equal(readmit(ks, "blue", "10.2.2.9"), is_current && !is_spared ? E_OK : E_NOT_FOUND);
    assert_int_equal(register_leased(ks, shop), is_current ? E_OK : E_BARRED);
    assert_int_equal(register_leased(ks, closed), E_BARRED);
    ks_teardown(&state);
}

static void the_next_user_of_an_address_is_spared_or_can_be_admitted(void **state)
{
    (void)state;
    for (uint32_t level = REMOVALS_LEVEL; level <= ADDRESS_REUSE_LEVEL; level++)
        for (enum authorization how = BY_WILDCARD; how <= BY_BRANCH; how++)
            for (unsigned flags = 0; flags < 4; flags++)
                check_lease(level, how, (flags & 1) != 0, (flags & 2) != 0);
}

static void after_an_upgrade_a_removal_resets_groups_that_the_branch_does_not_list(void **state)
{
    struct ks *ks = *state;
    assert_ok(edit_branch(ks, "shop.example.net", ADD));
    assert_ok(register_named(ks, "10.2.2.1", addr_v4(10, 2, 2, 1),
                             PROOF_CERT)); /* Its other names are not recorded. */
    assert_ok(ks_raise_level(ks, REMOVALS_LEVEL));
    assert_false(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
    assert_ok(edit_branch(ks, "shop.example.net", REMOVE));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

static void a_full_table_refuses_additions_but_no_removal(void **state)
{
    struct ks *ks = *state;
    ks->state.barred.max = 4;
    assert_ok(register_member(ks, 1, 1));
    assert_ok(issue_token(ks, 2));
    assert_ok(edit_branch(ks, "shop.example.net", ADD));
    assert_ok(bar(ks, "blue", "unknown.example.net"));
    assert_err(bar(ks, "blue", "another.example.net"), E_FULL);
    assert_err(register_member(ks, 1, 3), E_FULL);
    assert_int_equal(ks->result.refusal, CAPACITY_BARS_FULL);
    assert_err(issue_token(ks, 3), E_FULL);
    assert_err(edit_branch(ks, "depot.example.net", ADD), E_STALE);
    assert_ok(register_member(ks, 1, 1));
    assert_ok(bar(ks, "blue", "10.2.2.1"));
    assert_ok(edit_branch(ks, "10.2.2.2", REMOVE));
    assert_ok(edit_branch(ks, "shop.example.net", REMOVE));
    assert_int_equal(ks->state.barred.count, 4);
}

static void groups_are_refused_before_the_bars_of_a_deleted_one_are_forgotten(void **state)
{
    struct ks *ks = *state;
    struct group_config group;
    struct policy_spec wanted = {.has_groups = true, .groups = &group, .group_count = 1};
    char name[GROUP_NAME_MAX];
    uint32_t number = 1;
    ks->skip_reload_check = true;
    for (; number <= FORMER_GROUP_MAX; number++) { /* Groups without bars are forgotten. */
        group = test_config("blue", number);
        set_groups(ks, &group, 1);
    }
    struct policy_result result = {0};
    for (uint32_t barred = 0; result.err == E_OK; barred++) {
        assert_true(barred < FORMER_GROUP_MAX);
        snprintf(name, sizeof(name), "G%u", barred);
        group = test_config(name, number++);
        result = change_policy(ks, &wanted);
        if (result.err == E_OK)
            assert_ok(bar(ks, name, "10.2.2.1"));
    }
    assert_err(result.err, E_FULL);
    ks->skip_reload_check = false;
    assert_non_null(strstr(result.why, "too many deleted groups"));
    group = test_config("G0", FORMER_GROUP_MAX + 1);
    set_groups(ks, &group, 1);
    assert_true(is_excluded(ks, "G0", "10.2.2.1"));
}

static void only_a_bar_on_a_holder_replaces_the_keys(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    assert_ok(bar(ks, "blue", "10.2.2.9"));
    add_and_remove_branch(ks, "10.2.2.8");
    assert_false(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
    assert_ok(
        apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(1)}}));
    assert_ok(bar(ks, "blue", "10.2.2.1"));
    assert_true(ks->result.replaces_keys && timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

static void the_index_finds_every_row_of_a_large_table(void **state)
{
    enum { ROWS = 5000 };
    struct ks *ks = *state;
    const struct ks_apply a = {.state = &ks->state};
    uint8_t empty[32], digest[32];
    assert_ok(ks_state_digest(&ks->state, empty));
    for (uint32_t i = 1; i <= ROWS; i++)
        assert_ok(bar_table_put(&a, &(struct barred_record){1, identity_from_number(i), .proof_mark = i}));
    assert_ok(ks_state_digest(&ks->state, digest));
    assert_memory_not_equal(empty, digest, sizeof(digest));
    for (uint32_t i = 1; i <= ROWS; i++) {
        struct identity barred = identity_from_number(i), other = identity_from_number(0);
        struct ks_claim by_name = {.identity = &barred, .peer = &(struct addr){0}, .proof = PROOF_CERT};
        struct ks_claim by_mark = {.identity = &other, .peer = by_name.peer, .proof = PROOF_CERT, .mark = i};
        assert_true(bars_match(&ks->state, group_of(ks, 1), &by_name));
        assert_true(bars_match(&ks->state, group_of(ks, 1), &by_mark));
        assert_true(bar_table_delete(&a, 1, &barred));
        assert_false(bars_match(&ks->state, group_of(ks, 1), &by_mark));
    }
    assert_ok(ks_state_digest(&ks->state, digest));
    assert_memory_equal(empty, digest, sizeof(digest));
}

static void a_group_that_returns_with_its_keys_keeps_its_readmissions(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    add_and_remove_branch(ks, "shop.example.net");
    assert_ok(readmit(ks, "blue", "shop.example.net"));
    set_groups(ks, NULL, 0);
    set_groups(ks, &blue, 1);
    assert_int_equal(id_of(ks, "blue"), 1);
    assert_false(is_excluded(ks, "blue", "shop.example.net"));
}

/* Two peer key servers and two operators bar one router in random order. */
static void a_bar_belongs_to_its_first_operator_and_a_peer_lifts_only_its_own(void **state)
{
    static const char *const authors[] = {BARRED_BY_PEER "a", BARRED_BY_PEER "b", "admin", "noc"};
    enum { PEERS = 2, NOBODY = ARRAY_LEN(authors) };
    struct ks *ks = *state;
    struct model m = {.random = 1};
    for (unsigned step = 0, owner = NOBODY; step < STEPS; step++) {
        unsigned author = draw(&m, NOBODY);
        bool lifts = draw(&m, 2), is_peer = author < PEERS;
        struct cmd_member_barred c = {1, member_id(1), ""};
        struct barred_record record = {0};
        snprintf(c.by, sizeof(c.by), "%s", authors[author]);
        if (is_peer)
            /* The model checks the effect. */
            IGNORE(apply(
                ks, &(struct command){.type = CMD_PEER_BARRED, .u.peer_barred = {.bar = c, .lifts = lifts}}));
        else if (lifts)
            IGNORE(readmit(ks, "blue", "10.2.2.1")); /* It may not be barred. */
        else
            assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = c}));
        if (lifts && (!is_peer || owner == author))
            owner = NOBODY;
        else if (!lifts && (owner == NOBODY || (owner < PEERS && !is_peer)))
            owner = author;
        assert_int_equal(bar_table_get(&ks->state, 1, &c.identity, &record), owner != NOBODY);
        assert_string_equal(record.by, owner != NOBODY ? authors[owner] : "");
    }
}

static void an_empty_table_can_be_searched(void **state)
{
    struct barred_record wanted = {.group_id = 1, .identity = member_id(1)}, found;
    assert_false(bar_table_search(&((struct ks *)*state)->state,
                                  &(struct bar_search){BAR_BY_IDENTITY, &wanted, NULL}, &found));
}

static void a_bar_on_an_address_that_never_registered_is_stored_with_that_address(void **state)
{
    struct ks *ks = *state;
    const struct identity identity = member_id(9);
    const struct addr address = addr_v4(10, 2, 2, 9);
    struct barred_record record;
    assert_ok(bar(ks, "blue", "10.2.2.9"));
    assert_true(bar_table_get(&ks->state, 1, &identity, &record));
    assert_true(addr_equal(&record.addr, &address));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_readmission_ends_a_bar_or_a_removal),
        TEST(two_successors_of_a_group_are_readmitted_separately),
        TEST(a_name_keeps_its_bars_until_another_group_uses_it),
        TEST(a_removal_covers_later_groups_and_those_with_branches_only),
        cmocka_unit_test_setup_teardown(the_upgrade_changes_no_access_and_makes_old_bars_durable,
                                        setup_level_3, ks_teardown),
        TEST(an_enrolled_router_is_removed_as_a_branch_and_readmitted_by_a_token),
        TEST(a_removal_covers_the_address_of_the_router_but_not_its_successor),
        cmocka_unit_test_setup_teardown(
            after_an_upgrade_a_removal_resets_groups_that_the_branch_does_not_list, setup_level_3,
            ks_teardown),
        cmocka_unit_test(the_next_user_of_an_address_is_spared_or_can_be_admitted),
        TEST(a_full_table_refuses_additions_but_no_removal),
        TEST(groups_are_refused_before_the_bars_of_a_deleted_one_are_forgotten),
        TEST(only_a_bar_on_a_holder_replaces_the_keys),
        TEST(the_index_finds_every_row_of_a_large_table),
        TEST(a_group_that_returns_with_its_keys_keeps_its_readmissions),
        TEST(a_bar_belongs_to_its_first_operator_and_a_peer_lifts_only_its_own),
        TEST(an_empty_table_can_be_searched),
        TEST(a_bar_on_an_address_that_never_registered_is_stored_with_that_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
