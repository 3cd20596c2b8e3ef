/* Electing the cluster's primary and raising its level. */
#include "tests/unit/cluster/apply/ks_fixture.h"

/* Returns a build of that level, in which NODE_PRIORITY stands for a command that level 2 introduced. */
static const struct level_build *build_of(uint32_t level)
{
    static struct level_build builds[4];
    builds[level] = level_own;
    builds[level].level = level;
    builds[level].of_command[CMD_NODE_PRIORITY] = 2;
    return &builds[level];
}

static struct node_record node(uint8_t number)
{
    return (struct node_record){.id = {number, 1, 1, 1, 1, 1, 1, 1},
                                .role = NODE_VOTER,
                                .priority = 10,
                                .cluster = {addr_v4(10, 1, 21, number), 8848},
                                .address = addr_v4(10, 1, 21, number)};
}

static void set_node(struct ks *ks, uint8_t number)
{
    struct command c = {.type = CMD_NODE_SET, .u.node_set.node = node(number)};
    assert_ok(apply(ks, &c));
}

/* The command states that nodes 1 to server_count support the level. */
static struct command level_set(uint32_t level, uint8_t server_count)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set = {.level = level}};
    for (uint8_t i = 0; i < server_count; i++)
        memcpy(c.u.cluster_level_set.servers[i], node((uint8_t)(i + 1)).id, NODE_ID_LEN);
    c.u.cluster_level_set.server_count = server_count;
    return c;
}

static err_t raise_level(struct ks *ks, uint32_t level, uint8_t server_count)
{
    struct command c = level_set(level, server_count);
    return apply(ks, &c);
}

static bool has_level_row(struct ks *ks)
{
    struct row_key key = level_row_key();
    struct store_txn *txn;
    struct bytes row;
    assert_ok(store_begin_read(ks->store, &txn));
    err_t err = store_get(txn, TABLE_META, row_key_bytes(&key), &row);
    store_abort(txn);
    return err == E_OK;
}

static void level_1_has_no_row(void **state)
{
    struct ks *ks = *state;
    assert_int_equal(ks->state.level, 1);
    assert_false(has_level_row(ks)); /* The state therefore hashes as it did before levels existed. */
}

static void the_level_only_increases(void **state)
{
    struct ks *ks = *state;
    uint8_t before[32], after[32];
    ks->state.build = build_of(3);
    set_node(ks, 1);
    set_node(ks, 2);
    assert_ok(ks_state_hash(&ks->state, before));
    assert_err(raise_level(ks, 1, 2), E_STALE);
    assert_ok(raise_level(ks, 2, 2));
    assert_true(has_level_row(ks));
    assert_ok(ks_state_hash(&ks->state, after));
    assert_memory_not_equal(before, after, sizeof(after));
    assert_err(raise_level(ks, 2, 2), E_STALE);
    assert_ok(raise_level(ks, 3, 2));
    assert_err(raise_level(ks, 2, 2), E_STALE);
    assert_int_equal(ks->state.level, 3);
}

static void raising_the_level_must_list_every_server(void **state)
{
    struct ks *ks = *state;
    ks->state.build = build_of(2);
    set_node(ks, 1);
    set_node(ks, 2);
    assert_err(raise_level(ks, 2, 1), E_STALE);
    assert_err(raise_level(ks, 2, 0), E_STALE);
    assert_int_equal(ks->state.level, 1);
    assert_ok(raise_level(ks, 2, 3)); /* Listing a server that has been removed since is harmless. */
}

static void assert_priority_is_unsupported(struct ks *ks, const struct level_build *build)
{
    uint8_t before[32], after[32];
    struct command c = {.type = CMD_NODE_PRIORITY};
    memcpy(c.u.node_priority.id, node(1).id, NODE_ID_LEN);
    c.u.node_priority.priority = 77;
    ks->state.build = build;
    ks->now_ms += 5000;
    assert_ok(ks_state_hash(&ks->state, before));
    assert_err(apply(ks, &c), E_UNSUPPORTED);
    assert_ok(ks_state_hash(&ks->state, after));
    assert_memory_equal(before, after, sizeof(after)); /* Even the cluster time is unchanged. */
}

static void a_command_above_the_level_changes_nothing(void **state)
{
    struct ks *ks = *state;
    set_node(ks, 1);
    assert_priority_is_unsupported(ks, build_of(1)); /* This build does not know the command. */
    assert_priority_is_unsupported(ks, build_of(2)); /* This one does. */
    assert_ok(raise_level(ks, 2, 1));
    struct command c = {.type = CMD_NODE_PRIORITY};
    memcpy(c.u.node_priority.id, node(1).id, NODE_ID_LEN);
    c.u.node_priority.priority = 77;
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.nodes[0].priority, 77);
}

/* A server of the first release would consider the row corrupt. */
static void a_long_member_list_needs_level_2(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    struct command c = {.type = CMD_GROUP_SET, .u.group_set.config = &config};
    set_node(ks, 1);
    for (config.rule_count = 0; config.rule_count <= GROUP_RULE_FIRST; config.rule_count++)
        config.rules[config.rule_count] = (struct member_rule){
            .is_prefix = true, .prefix = {addr_v4(10, 1, (uint8_t)config.rule_count, 0), 24}};
    assert_err(apply(ks, &c), E_UNSUPPORTED);
    config.rule_count--;
    assert_ok(apply(ks, &c));
    assert_ok(raise_level(ks, 2, 1));
    config.rule_count++;
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.groups[0]->record.config.rule_count, GROUP_RULE_FIRST + 1);
}

static void an_older_build_can_neither_apply_nor_load_a_higher_level(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    struct ks_state loaded;
    struct command c = level_set(3, 0);
    c.time_ms = ks->now_ms;
    ks->state.build = build_of(2);
    assert_ok(store_begin_write(ks->store, &txn));
    assert_err(ks_apply_command(&ks->state, &c, txn, &ks->result, NULL, NULL), E_OLD_BUILD);
    assert_int_equal(ks->state.level, 3); /* The error message can name the level. */
    assert_ok(store_commit(txn));
    ks_state_init(&loaded, (const uint64_t[2]){1, 2});
    loaded.build = build_of(2);
    assert_ok(store_begin_read(ks->store, &txn));
    assert_err(ks_load_state(&loaded, txn), E_OLD_BUILD);
    assert_int_equal(loaded.level, 3);
    ks_state_close(&loaded);
    ks_state_init(&loaded, (const uint64_t[2]){1, 2});
    loaded.build = build_of(3);
    assert_ok(ks_load_state(&loaded, txn));
    store_abort(txn);
    ks_state_close(&loaded);
}

static void an_election_needs_the_next_epoch(void **state)
{
    struct ks *ks = *state;
    assert_err(elect(ks, 1), E_STALE);
    assert_err(elect(ks, 3), E_STALE);
    assert_ok(elect(ks, 2));
    assert_int_equal(ks->state.cluster.coop_epoch, 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_ready, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(level_1_has_no_row),
        TEST(the_level_only_increases),
        TEST(raising_the_level_must_list_every_server),
        TEST(a_command_above_the_level_changes_nothing),
        TEST(a_long_member_list_needs_level_2),
        TEST(an_older_build_can_neither_apply_nor_load_a_higher_level),
        TEST(an_election_needs_the_next_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
