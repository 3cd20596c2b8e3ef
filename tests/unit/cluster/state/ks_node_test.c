/* The table of key servers, and join tokens.
 * Revoked means out: removing a server also revokes the unused tokens. */
#include "cluster/state/ks_node.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static struct node_record node(uint8_t number, uint8_t priority)
{
    return (struct node_record){.id = {number, 1, 1, 1, 1, 1, 1, 1},
                                .role = NODE_VOTER,
                                .priority = priority,
                                .cluster = {addr_v4(10, 1, 21, number), 8848},
                                .address = addr_v4(10, 1, 21, number)};
}

static err_t set_node(struct ks *ks, struct node_record record)
{
    struct command c = {.type = CMD_NODE_SET, .u.node_set.node = record};
    return apply(ks, &c);
}

static err_t remove_node(struct ks *ks, struct node_record record)
{
    struct command c = {.type = CMD_NODE_REMOVE};
    memcpy(c.u.node_remove.id, record.id, NODE_ID_LEN);
    return apply(ks, &c);
}

static void nodes_are_sorted_by_id(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_node(ks, node(3, 10)));
    assert_ok(set_node(ks, node(1, 20)));
    assert_ok(set_node(ks, node(2, 30)));
    assert_ok(set_node(ks, node(1, 99)));
    assert_int_equal(ks->state.node_count, 3);
    for (uint8_t i = 0; i < 3; i++)
        assert_int_equal(ks->state.nodes[i].id[0], i + 1);
    assert_int_equal(ks->state.nodes[0].priority, 99);
    assert_int_equal(ks->state.nodes[0].changed_ms, ks->now_ms);
    assert_err(set_node(ks, node(4, 0)), E_RANGE);
    struct node_record same_raft_id = node(3, 1);
    same_raft_id.id[NODE_ID_LEN - 1] =
        1; /* Its Raft ID, which is the leading eight bytes, is that of node 3. */
    assert_err(set_node(ks, same_raft_id), E_EXISTS);
    assert_ok(remove_node(ks, node(2, 1)));
    assert_err(remove_node(ks, node(2, 1)), E_NOT_FOUND);
    assert_null(ks_state_node(&ks->state, node(2, 1).id));
    assert_non_null(ks_state_node(&ks->state, node(3, 1).id));
}

static void an_operators_priority_overrides_the_configured_one(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_NODE_PRIORITY};
    assert_ok(set_node(ks, node(1, 20)));
    memcpy(c.u.node_priority.id, node(1, 0).id, NODE_ID_LEN);
    c.u.node_priority.priority = 77;
    assert_ok(apply(ks, &c));
    assert_ok(set_node(ks, node(1, 30))); /* The server reports its configured priority. */
    assert_int_equal(ks->state.nodes[0].priority, 77);
    c.u.node_priority.priority = 0;
    assert_ok(apply(ks, &c));
    assert_ok(set_node(ks, node(1, 30)));
    assert_int_equal(ks->state.nodes[0].priority, 30);
    c.u.node_priority.id[0] = 9;
    assert_err(apply(ks, &c), E_NOT_FOUND);
}

static void a_nodes_certificate_stays_when_its_row_changes(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_NODE_CERT};
    assert_ok(set_node(ks, node(1, 20)));
    memcpy(c.u.node_cert.id, node(1, 0).id, NODE_ID_LEN);
    c.u.node_cert.cert = (struct node_cert){.serial = {7}, .not_after_s = 1000};
    assert_ok(apply(ks, &c));
    assert_ok(set_node(ks, node(1, 30)));
    assert_int_equal(ks->state.nodes[0].cert.not_after_s, 1000);
    assert_int_equal(ks->state.nodes[0].cert.serial[0], 7);
    c.u.node_cert.id[0] = 9;
    assert_err(apply(ks, &c), E_NOT_FOUND);
}

static void a_witness_is_never_elected(void **state)
{
    struct ks *ks = *state;
    struct node_record witness = node(5, 200);
    struct command c = {.type = CMD_ELECT};
    witness.role = NODE_WITNESS;
    assert_ok(set_node(ks, witness));
    memcpy(c.u.elect.primary_id, witness.id, NODE_ID_LEN);
    c.u.elect.epoch = ks->state.cluster.coop_epoch + 1;
    assert_err(apply(ks, &c), E_STATE);
}

static void the_primary_is_not_removed(void **state)
{
    struct ks *ks = *state;
    struct node_record self = node(1, 1);
    memcpy(self.id, this_node, NODE_ID_LEN);
    assert_ok(set_node(ks, self));
    assert_err(remove_node(ks, self), E_STATE);
}

static bool accept_request(struct ks *ks, uint64_t request)
{
    struct store_txn *txn;
    assert_ok(store_begin_write(ks->store, &txn));
    bool accepted = ks_node_accept_request(&ks->state, txn, node(1, 1).id, request);
    assert_ok(store_commit(txn));
    return accepted;
}

static void a_forwarded_command_is_accepted_once(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_node(ks, node(1, 1)));
    assert_true(accept_request(ks, 7));
    assert_false(accept_request(ks, 7));
    assert_false(accept_request(ks, 6));
    assert_true(accept_request(ks, 9));
    assert_ok(set_node(ks, node(1, 2))); /* Updating the node keeps its last request number. */
    assert_false(accept_request(ks, 9));
}

static void raise_to_membership_level(struct ks *ks)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = MEMBERSHIP_LEVEL};
    for (size_t i = 0; i < ks->state.node_count; i++)
        memcpy(c.u.cluster_level_set.servers[c.u.cluster_level_set.server_count++], ks->state.nodes[i].id,
               NODE_ID_LEN);
    assert_ok(apply(ks, &c));
}

/* Otherwise a NODE_SET that the removed server had forwarded would add that server again. */
static void a_command_that_a_removed_server_forwarded_is_ignored(void **state)
{
    struct ks *ks = *state;
    assert_ok(set_node(ks, node(1, 1)));
    assert_ok(set_node(ks, node(2, 1)));
    assert_ok(remove_node(ks, node(1, 1)));
    assert_true(accept_request(ks, 7)); /* Older levels allow this. */
    raise_to_membership_level(ks);
    assert_false(accept_request(ks, 8));
}

/* The fixture's primary has no row, as after the election of a server that has just been removed. */
static void the_last_server_that_can_become_primary_is_not_removed(void **state)
{
    struct ks *ks = *state;
    struct node_record witness = node(2, 1);
    witness.role = NODE_WITNESS;
    assert_ok(set_node(ks, witness));
    assert_ok(set_node(ks, node(1, 1)));
    assert_ok(remove_node(ks, node(1, 1))); /* Older levels allow this. */
    assert_ok(set_node(ks, node(1, 1)));
    raise_to_membership_level(ks);
    assert_err(remove_node(ks, node(1, 1)), E_MISSING);
    assert_ok(remove_node(ks, witness));
}

static err_t use_token(struct ks *ks, uint8_t token, uint8_t mac, struct node_record record)
{
    struct command c = {.type = CMD_JOIN_TOKEN_USED,
                        .u.join_token_used = {.token_id = {token}, .request_mac = {mac}, .node = record}};
    return apply(ks, &c);
}

static void a_join_token_admits_one_node(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_JOIN_TOKEN_SET};
    c.u.join_token_set.token =
        (struct join_record){.id = {5}, .role = JOIN_VOTER, .expires_ms = ks->now_ms + 1000};
    assert_ok(apply(ks, &c));
    assert_err(apply(ks, &c), E_EXISTS);
    assert_err(use_token(ks, 6, 1, node(1, 1)), E_AUTH);
    assert_ok(use_token(ks, 5, 1, node(1, 1)));
    assert_ok(use_token(ks, 5, 1, node(1, 1))); /* The request is repeated, as after a lost response. */
    assert_err(use_token(ks, 5, 2, node(2, 1)), E_REPLAY);
    assert_int_equal(ks->state.node_count, 1);
    c.u.join_token_set.token.id[0] = 4;
    assert_ok(apply(ks, &c));
    ks->now_ms += 1000;
    assert_err(use_token(ks, 4, 3, node(3, 1)), E_EXPIRED);
    assert_int_equal(ks->state.node_count, 1);
}

/* The reservation must expire, because a server can fail while it joins. */
static void the_address_of_a_joining_node_is_reserved_for_30_seconds(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_JOIN_TOKEN_SET};
    struct node_record second = node(2, 1);
    second.cluster = node(1, 1).cluster;
    assert_ok(ks_raise_level(ks, 2));
    for (uint8_t i = 1; i <= 2; i++) {
        c.u.join_token_set.token =
            (struct join_record){.id = {i}, .role = JOIN_VOTER, .expires_ms = ks->now_ms + 100000};
        assert_ok(apply(ks, &c));
    }
    assert_ok(use_token(ks, 1, 1, node(1, 1)));
    assert_err(use_token(ks, 2, 2, second), E_DUPLICATE);
    ks->now_ms += 29999;
    assert_err(use_token(ks, 2, 2, second), E_DUPLICATE);
    ks->now_ms += 1;
    assert_ok(use_token(ks, 2, 2, second));
}

static void expired_tokens_make_room(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_JOIN_TOKEN_SET};
    c.u.join_token_set.token = (struct join_record){.role = JOIN_VOTER, .expires_ms = ks->now_ms + 1000};
    for (unsigned i = 0; i < JOIN_TOKEN_MAX; i++) {
        c.u.join_token_set.token.id[0] = (uint8_t)(200 - i);
        assert_ok(apply(ks, &c));
    }
    c.u.join_token_set.token.id[0] = 1;
    assert_err(apply(ks, &c), E_FULL);
    ks->now_ms += 1000;
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.token_count, 1);
}

/* The removed server knows the secrets of those tokens. */
static void removing_a_node_withdraws_unused_tokens(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_JOIN_TOKEN_SET};
    assert_ok(ks_raise_level(ks, 2));
    c.u.join_token_set.token =
        (struct join_record){.id = {5}, .role = JOIN_VOTER, .expires_ms = ks->now_ms + 1000};
    assert_ok(apply(ks, &c));
    assert_ok(use_token(ks, 5, 1, node(1, 1)));
    c.u.join_token_set.token.id[0] = 6;
    assert_ok(apply(ks, &c));
    assert_ok(remove_node(ks, node(1, 1)));
    assert_err(use_token(ks, 6, 2, node(2, 1)), E_AUTH);
    c.u.join_token_set.token.id[0] = 7; /* A token that is issued after the removal is valid. */
    assert_ok(apply(ks, &c));
    assert_ok(use_token(ks, 7, 3, node(2, 1)));
}

static void an_issued_certificate_stays_pending_until_it_is_presented(void **state)
{
    struct ks *ks = *state;
    struct command issued = {.type = CMD_NODE_CERT_ISSUED}, presented = {.type = CMD_NODE_CERT};
    assert_ok(ks_raise_level(ks, 2));
    assert_err(apply(ks, &issued), E_NOT_FOUND);
    assert_ok(set_node(ks, node(1, 20)));
    memcpy(issued.u.node_cert_issued.id, node(1, 0).id, NODE_ID_LEN);
    memcpy(presented.u.node_cert.id, node(1, 0).id, NODE_ID_LEN);
    issued.u.node_cert_issued.fingerprint[0] = 3;
    assert_ok(apply(ks, &issued));
    assert_ok(set_node(ks, node(1, 30)));
    assert_int_equal(ks->state.nodes[0].next_cert[0], 3);
    presented.u.node_cert.cert = (struct node_cert){.fingerprint = {2}, .not_after_s = 1000};
    assert_ok(apply(ks, &presented)); /* The server still presents its previous certificate. */
    assert_int_equal(ks->state.nodes[0].next_cert[0], 3);
    presented.u.node_cert.cert.fingerprint[0] = 3;
    assert_ok(apply(ks, &presented));
    assert_int_equal(ks->state.nodes[0].next_cert[0], 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_ready, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(nodes_are_sorted_by_id),
        TEST(an_operators_priority_overrides_the_configured_one),
        TEST(a_nodes_certificate_stays_when_its_row_changes),
        TEST(a_witness_is_never_elected),
        TEST(the_primary_is_not_removed),
        TEST(a_forwarded_command_is_accepted_once),
        TEST(a_command_that_a_removed_server_forwarded_is_ignored),
        TEST(the_last_server_that_can_become_primary_is_not_removed),
        TEST(a_join_token_admits_one_node),
        TEST(the_address_of_a_joining_node_is_reserved_for_30_seconds),
        TEST(expired_tokens_make_room),
        TEST(removing_a_node_withdraws_unused_tokens),
        TEST(an_issued_certificate_stays_pending_until_it_is_presented),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
