/* The choice of the primary key server. */
#include <string.h>

#include "cluster/node/timing.h"
#include "cluster/services/coop.h"
#include "tests/lib/test.h"

enum { NODES = 3 };
struct election {
    struct ks_state state;
    struct coop_server servers[NODES];
};

/* Servers 1, 2 and 3 have the priorities 100, 75 and 50. Server 1 is primary. All were healthy at 10 s. */
static struct election make_election(void)
{
    struct election election = {.state.node_count = NODES, .state.cluster.coop_epoch = 1};
    for (int i = 0; i < NODES; i++) {
        election.state.nodes[i] = (struct node_record){.id = {(uint8_t)(i + 1)},
                                                       .role = NODE_VOTER,
                                                       .priority = (uint8_t)(100 - 25 * i),
                                                       .address = addr_v4(10, 0, 0, (uint8_t)(i + 1))};
        election.servers[i] =
            (struct coop_server){.id = {(uint8_t)(i + 1)}, .connected = true, .healthy_ms = 10000};
    }
    election.state.cluster.primary_id[0] = 1;
    return election;
}

/* Returns the number of the new primary, or 0 if there is no election. The deciding server has been the
 * Raft leader since since_ms. */
static uint8_t elected(const struct election *election, uint64_t since_ms, uint64_t now_ms)
{
    uint8_t id[NODE_ID_LEN] = {0};
    return coop_elect(&election->state, election->servers, NODES, since_ms, now_ms, COOP_DEAD_MS, id) ? id[0]
                                                                                                      : 0;
}

static void a_live_primary_stays_whatever_its_priority(void **state)
{
    (void)state;
    struct election election = make_election();
    assert_int_equal(elected(&election, 1, 10500), 0);
    election.state.nodes[0].priority = 1;
    assert_int_equal(elected(&election, 1, 10500), 0);
}

static void the_best_healthy_server_replaces_a_dead_primary(void **state)
{
    (void)state;
    struct election election = make_election();
    election.servers[1].healthy_ms = election.servers[2].healthy_ms = 11000;
    /* The primary counts as dead after COOP_DEAD_MS, which is 1 s. */
    assert_int_equal(elected(&election, 1, 10999), 0);
    assert_int_equal(elected(&election, 1, 11000), 2);
    election.servers[1].healthy_ms = 10000; /* Server 2 is silent too. */
    assert_int_equal(elected(&election, 1, 11000), 3);
}

static void between_equal_priorities_the_higher_address_wins(void **state)
{
    (void)state;
    struct election election = make_election();
    election.state.nodes[1].priority = election.state.nodes[2].priority = 60;
    election.servers[1].healthy_ms = election.servers[2].healthy_ms = 11000;
    assert_int_equal(elected(&election, 1, 11200), 3);
}

static void a_new_leader_gives_the_primary_time_to_be_heard(void **state)
{
    (void)state;
    struct election election = make_election();
    election.servers[0].healthy_ms = 0;
    election.servers[1].healthy_ms = 20500;
    assert_int_equal(elected(&election, 20000, 20999), 0);
    assert_int_equal(elected(&election, 20000, 21000), 2);
    /* If the primary was heard before this server became the leader, its silence is timed from then. */
    election.servers[0].healthy_ms = 19500;
    assert_int_equal(elected(&election, 20000, 20499), 0);
    assert_int_equal(elected(&election, 20000, 20500), 2);
    election.servers[1].connected = false;
    assert_int_equal(elected(&election, 20000, 20500), 0);
}

static void a_removed_primary_is_replaced_at_once(void **state)
{
    (void)state;
    struct election election = make_election();
    memset(election.state.cluster.primary_id, 9, NODE_ID_LEN); /* No server has this ID. */
    assert_int_equal(elected(&election, 10000, 10001), 1);
}

static void a_primary_that_closed_its_connection_is_replaced_before_the_dead_time(void **state)
{
    (void)state;
    struct election election = make_election();
    election.servers[0].closed_ms = 10010;
    assert_int_equal(elected(&election, 1, 10010 + COOP_RECONNECT_MS - 1), 0);
    assert_int_equal(elected(&election, 1, 10010 + COOP_RECONNECT_MS), 2);
    election.servers[0].closed_ms = 0; /* It has reconnected. */
    assert_int_equal(elected(&election, 1, 10010 + COOP_RECONNECT_MS), 0);
}

static void a_former_leader_has_a_shorter_dead_time(void **state)
{
    (void)state;
    struct election election = make_election();
    election.servers[0].limit_ms = 600;
    assert_int_equal(elected(&election, 1, 10599), 0);
    assert_int_equal(elected(&election, 1, 10600), 2);
}

static void a_heartbeat_after_the_clock_was_read_is_recent(void **state)
{
    (void)state;
    struct election election = make_election();
    election.servers[0].healthy_ms = 10001;
    assert_int_equal(elected(&election, 1, 10000), 0);
}

static void the_successor_is_the_best_of_the_other_servers(void **state)
{
    (void)state;
    struct election election = make_election();
    uint8_t id[NODE_ID_LEN];
    assert_true(coop_next(&election.state, election.servers, NODES, 10100, COOP_DEAD_MS,
                          election.state.nodes[0].id, id));
    assert_int_equal(id[0], 2);
    election.state.nodes[1].role = NODE_WITNESS;
    assert_true(coop_next(&election.state, election.servers, NODES, 10100, COOP_DEAD_MS,
                          election.state.nodes[0].id, id));
    assert_int_equal(id[0], 3);
    election.servers[2].connected = false;
    assert_false(coop_next(&election.state, election.servers, NODES, 10100, COOP_DEAD_MS,
                           election.state.nodes[0].id, id));
    assert_true(coop_next(&election.state, election.servers, NODES, 10100, COOP_DEAD_MS, NULL, id));
    assert_int_equal(id[0], 1);
}

static void witnesses_and_standbys_are_never_primary(void **state)
{
    (void)state;
    struct election election = make_election();
    election.state.nodes[1].role = NODE_WITNESS;
    election.state.nodes[2].role = NODE_STANDBY;
    election.servers[1].healthy_ms = election.servers[2].healthy_ms = 11000;
    assert_int_equal(elected(&election, 1, 11500), 0);
}

static void there_is_no_election_without_a_healthy_server(void **state)
{
    (void)state;
    struct election election = make_election();
    assert_int_equal(elected(&election, 1, 99999), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_live_primary_stays_whatever_its_priority),
        cmocka_unit_test(the_best_healthy_server_replaces_a_dead_primary),
        cmocka_unit_test(between_equal_priorities_the_higher_address_wins),
        cmocka_unit_test(a_new_leader_gives_the_primary_time_to_be_heard),
        cmocka_unit_test(a_removed_primary_is_replaced_at_once),
        cmocka_unit_test(a_primary_that_closed_its_connection_is_replaced_before_the_dead_time),
        cmocka_unit_test(a_former_leader_has_a_shorter_dead_time),
        cmocka_unit_test(a_heartbeat_after_the_clock_was_read_is_recent),
        cmocka_unit_test(the_successor_is_the_best_of_the_other_servers),
        cmocka_unit_test(witnesses_and_standbys_are_never_primary),
        cmocka_unit_test(there_is_no_election_without_a_healthy_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
