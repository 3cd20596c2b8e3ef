/* The leader's membership decisions in random clusters of up to five servers, compared with membership.h.
 *
 * The Raft cores are real (raft/raft_trio.h), and server 0 leads. The test takes the place of the driver, so it
 * controls what happens between two steps. The linker redirects the leader's I/O to the __wrap_ functions. */
#define RAFT_TRIO_SERVERS 5

#include "cluster/replication/proposals.h"
#include "cluster/replication/raft_update.h"
#include "cluster/rollback/rollback.h"
#include "cluster/services/services.h"
#include "tests/lib/seeded.h"
#include "tests/unit/cluster/raft/raft_trio.h"

enum { ROUNDS = 1500, DEAD_MS = 1000, LAG_MAX = 64 };

enum health {
    HEALTHY,
    UNVERIFIED,    /* The leader cannot verify its address. */
    DOUBTS_LEADER, /* It cannot verify the leader's address. */
    ROLLED_BACK,
    JUST_FAILED, /* It stores no more entries, but its last heartbeat is recent. */
    DOWN,
    HEALTH_COUNT
};

static struct server {
    enum raft_member member;
    enum node_role role;
    enum health health;
} servers[SERVERS];
static struct trio *trio;
static struct cluster leader;
static struct observed {
    err_t result; /* of the operator's request; E_AGAIN while there is none */
    unsigned proposals, messages;
    uint8_t refusal;      /* in the last message */
    cluster_done_fn done; /* of the last proposal */
} seen;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
__typeof__(raft_update_process) __wrap_raft_update_process;
__typeof__(proposals_queue) __wrap_proposals_queue;
__typeof__(proposals_flush) __wrap_proposals_flush;
__typeof__(raft_transport_send) __wrap_raft_transport_send;

void __wrap_raft_update_process(UNUSED struct cluster *c, const struct raft_node_update *update)
{
    struct raft_node_update copy = *update;
    carry_out(trio, 0, &copy);
}

/* A row may be removed only after a configuration without the server has been committed. */
err_t __wrap_proposals_queue(struct cluster *c, const struct command *command, cluster_done_fn done,
                             UNUSED void *context)
{
    assert_int_equal(command->type, CMD_NODE_REMOVE);
    assert_int_equal(raft_node_member(c->raft, node_raft_id(command->u.node_remove.id)), MEMBER_NONE);
    assert_false(raft_node_is_changing(c->raft));
    seen.proposals++;
    seen.done = done;
    return E_OK;
}

void __wrap_proposals_flush(UNUSED struct cluster *c)
{
}

err_t __wrap_raft_transport_send(UNUSED struct raft_transport *transport,
                                 UNUSED const uint8_t id[NODE_ID_LEN], uint8_t kind, struct bytes body)
{
    assert_int_equal(kind, MSG_REMOVAL);
    seen.messages++;
    seen.refusal = body.data[1];
    return E_OK;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- The cluster ---- */

static uint64_t get_time(UNUSED void *context)
{
    return trio->now_ms;
}

static const uint8_t *id_of(size_t i)
{
    return leader.state.nodes[i].id;
}

static struct peer *peer_of(size_t i)
{
    return &leader.peers.list[i - 1];
}

static enum raft_member member_of(size_t i)
{
    return raft_node_member(leader.raft, trio->ids[i]);
}

static void set_health(size_t i, enum health health)
{
    trio->cut[i] = health >= JUST_FAILED;
    *peer_of(i) = (struct peer){
        .raft_id = trio->ids[i],
        .connected = health != DOWN,
        .has_heartbeat = health != DOWN,
        .heard_ms = trio->now_ms,
        .level = CLUSTER_LEVEL,
        .rolled_back = health == ROLLED_BACK,
        .location = {.unverified = health == UNVERIFIED, .self_unverified_ms = health == DOUBTS_LEADER}};
    memcpy(peer_of(i)->id, id_of(i), NODE_ID_LEN);
}

static int close_cluster(UNUSED void **state)
{
    void *opened = trio;
    trio = NULL;
    return opened != NULL ? teardown(&opened) : 0;
}

/* Creates the cluster that servers describes. No peer has reported an applied index yet. */
static void open_cluster(unsigned entries)
{
    static const struct clock clock = {get_time, get_time, NULL};
    static struct services services;
    static struct rollback rollback;
    void *opened = NULL;
    close_cluster(NULL);
    if (setup(&opened) != 0)
        abort();
    trio = opened;
    make_leader(trio, 0);
    while (entries-- > 0) {
        submit(trio, 0, 0);
        deliver_all(trio);
    }
    memset(&services, 0, sizeof(services));
    memset(&rollback, 0, sizeof(rollback));
    seen = (struct observed){.result = E_AGAIN};
    leader = (struct cluster){.options = {.clock = &clock, .dead_ms = DEAD_MS},
                              .raft = trio->nodes[0],
                              .raft_id = trio->ids[0],
                              .phase = NODE_RUNNING,
                              .state = {.level = CLUSTER_LEVEL, .node_count = SERVERS},
                              .peers.count = SERVERS - 1,
                              .services = &services,
                              .rollback = &rollback};
    for (size_t i = 0; i < SERVERS; i++) {
        struct raft_node_update update;
        struct writer w = writer_over(leader.state.nodes[i].id, NODE_ID_LEN);
        write_u64(&w, trio->ids[i]);
        leader.state.nodes[i].role = servers[i].role;
        if (servers[i].member == MEMBER_VOTER)
            continue;
        assert_ok(raft_node_change(leader.raft, trio->now_ms, trio->ids[i], servers[i].member, &update));
        carry_out(trio, 0, &update);
        deliver_all(trio);
    }
    memcpy(leader.node_id, id_of(0), NODE_ID_LEN);
    for (size_t i = 1; i < SERVERS; i++)
        set_health(i, servers[i].health);
}

static void open_healthy_cluster(size_t voters)
{
    for (size_t i = 0; i < SERVERS; i++)
        servers[i] = (struct server){i < voters ? MEMBER_VOTER : MEMBER_STANDBY, NODE_VOTER, HEALTHY};
    open_cluster(1);
}

/* Runs beyond the deadline of a probe. The leader takes several steps while its messages are in flight. */
static void run(void)
{
    for (unsigned step = 1; step <= 24; step++) {
        trio->now_ms += DEAD_MS / 20;
        for (size_t i = 1; i < SERVERS; i++)
            peer_of(i)->heard_ms = trio->now_ms;
        removal_request_step(&leader);
        membership_step(&leader);
        if (step % 4 == 0)
            deliver_all(trio);
    }
    assert_null(leader.failure);
}

static void on_result(UNUSED void *context, const struct apply_result *result)
{
    seen.result = result->err;
}

static err_t request_removal(size_t target)
{
    seen.result = E_AGAIN;
    return cluster_node_remove(&leader, id_of(target), on_result, NULL);
}

/* ---- The model ---- */

static void draw_servers(void)
{
    for (size_t i = 0; i < SERVERS; i++)
        servers[i] = (struct server){i == 0 || seeded_below(3) ? MEMBER_VOTER : MEMBER_STANDBY,
                                     seeded_below(2) ? NODE_VOTER : NODE_WITNESS,
                                     i == 0 || seeded_below(3) == 0 ? HEALTHY : seeded_below(HEALTH_COUNT)};
}

/* A set of servers has one bit for each. */
static unsigned with_health(enum health first, enum health last)
{
    unsigned set = 0;
    for (size_t i = 0; i < SERVERS; i++)
        set |= (unsigned)(servers[i].health >= first && servers[i].health <= last) << i;
    return set;
}

static unsigned voters(void)
{
    unsigned set = 0;
    for (size_t i = 0; i < SERVERS; i++)
        set |= (unsigned)(servers[i].member == MEMBER_VOTER) << i;
    return set;
}

static bool is_majority(unsigned set, unsigned of)
{
    return __builtin_popcount(of & set) > __builtin_popcount(of & ~set);
}

static bool can_commit(void)
{
    return is_majority(with_health(HEALTHY, ROLLED_BACK), voters());
}

/* Whether the resulting voters have a quorum, either in fact or judging by heartbeats. */
static bool has_quorum(unsigned resulting, bool by_heartbeats)
{
    unsigned alive =
        with_health(HEALTHY, DOUBTS_LEADER) | (by_heartbeats ? with_health(JUST_FAILED, JUST_FAILED) : 0);
    unsigned unverified =
        with_health(UNVERIFIED, UNVERIFIED) | ((with_health(DOUBTS_LEADER, DOUBTS_LEADER) & resulting) != 0);
    return is_majority(__builtin_popcount(resulting | voters()) > 2 ? alive & ~unverified : alive, resulting);
}

static err_t expected_removal(size_t target)
{
    if (!can_commit())
        return E_AGAIN;
    if (!has_quorum(voters() & ~(1U << target), false))
        return E_NO_QUORUM;
    for (size_t i = 0; i < SERVERS; i++)
        if (i != target && servers[i].role == NODE_VOTER && servers[i].health <= DOUBTS_LEADER)
            return E_OK;
    return servers[target].role == NODE_VOTER ? E_MISSING : E_OK;
}

/* ---- Changes ---- */

static void a_removal_proceeds_exactly_if_the_remaining_servers_work(UNUSED void **state)
{
    unsigned found_by_probe = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        size_t target = 1 + seeded_below(SERVERS - 1);
        draw_servers();
        open_cluster(1);
        assert_int_equal(membership_keeps_quorum(&leader, leader.raft_id, MEMBER_NONE),
                         has_quorum(voters() & ~1U, true));
        if (!has_quorum(voters() & ~(1U << target), true)) {
            assert_err(request_removal(target), E_NO_QUORUM);
            continue;
        }
        err_t expected = expected_removal(target);
        for (unsigned attempt = 0; attempt < 2 && seen.proposals == 0; attempt++) {
            assert_ok(request_removal(target));
            run();
            seeded_check((seen.proposals == 1 ? E_OK : seen.result) == expected, "round %u", round);
            assert_int_equal(member_of(target), expected == E_OK ? MEMBER_NONE : servers[target].member);
        }
        found_by_probe += expected == E_NO_QUORUM;
    }
    assert_true(found_by_probe > ROUNDS / 50);
}

static void a_standby_votes_exactly_if_it_has_caught_up_and_a_quorum_results(UNUSED void **state)
{
    unsigned promotions = 0;
    for (unsigned round = 0; round < ROUNDS / 3; round++) {
        size_t target = 1 + seeded_below(SERVERS - 1), lag = seeded_below(4) ? 0 : LAG_MAX + seeded_below(2);
        draw_servers();
        struct server *standby = &servers[target];
        standby->member = MEMBER_STANDBY;
        standby->role = seeded_below(5) ? standby->role : NODE_STANDBY;
        open_cluster(1 + (unsigned)lag);
        uint64_t last = raft_node_last(leader.raft);
        peer_of(target)->applied_index = last - lag;
        run();
        unsigned resulting = voters() | 1U << target;
        bool is_probed = standby->role != NODE_STANDBY && lag <= LAG_MAX && standby->health != DOWN &&
                         standby->health != ROLLED_BACK && has_quorum(resulting, true);
        bool votes =
            is_probed && standby->health != JUST_FAILED && can_commit() && has_quorum(resulting, false);
        seeded_check((raft_node_last(leader.raft) > last) == is_probed, "round %u", round);
        seeded_check(member_of(target) == (votes ? MEMBER_VOTER : MEMBER_STANDBY), "round %u", round);
        promotions += votes;
    }
    assert_true(promotions > ROUNDS / 20);
}

/* Every server stores the probe for the promotion of server 3, and then fails. */
static void a_probe_is_valid_for_one_change_only(UNUSED void **state)
{
    for (size_t target = 3; target <= 4; target++) {
        open_healthy_cluster(3);
        peer_of(3)->applied_index = 1;
        membership_step(&leader);
        deliver_all(trio);
        for (size_t i = 1; i < SERVERS; i++)
            set_health(i, i == 3 ? DOWN : JUST_FAILED);
        peer_of(4)->applied_index = 1;
        if (target == 3)
            assert_ok(request_removal(3));
        run();
        assert_int_equal(member_of(target), MEMBER_STANDBY);
    }
}

static void a_slow_voter_has_until_the_deadline(UNUSED void **state)
{
    open_healthy_cluster(3);
    trio->slow_disk[1] = true;
    assert_ok(request_removal(2));
    removal_request_step(&leader);
    membership_step(&leader);
    deliver_all(trio);
    trio->now_ms += membership_probe_ms(&leader) - 1;
    membership_step(&leader);
    trio->slow_disk[1] = false;
    carry_out(trio, 1, &(struct raft_node_update){0});
    deliver_all(trio);
    run();
    assert_int_equal(seen.proposals, 1);
}

static void a_removal_waits_during_a_handover_and_times_out(UNUSED void **state)
{
    struct raft_node_update update;
    open_healthy_cluster(3);
    assert_ok(
        raft_node_transfer(leader.raft, trio->now_ms, trio->ids[1], &update)); /* Its message is lost. */
    assert_ok(request_removal(2));
    run();
    assert_err(seen.result, E_AGAIN);
    trio->now_ms += FORWARD_LIMIT_MS;
    run();
    assert_err(seen.result, E_TIMEOUT);
    assert_int_equal(member_of(2), MEMBER_VOTER);
}

static void a_rolled_back_server_is_removed_once_another_answers_at_its_address(UNUSED void **state)
{
    for (unsigned unmet = 0; unmet <= 5; unmet++) { /* Each round but the last lacks one precondition. */
        open_healthy_cluster(4);
        struct promises *promises = &leader.rollback->promises;
        promises->count = 1;
        memcpy(promises->list[0].id, id_of(3), NODE_ID_LEN);
        promises->list[0].rolled_back = unmet != 0;
        peer_of(3)->connected = unmet == 1;
        peer_of(4)->connected = unmet != 2;
        peer_of(3)->endpoint.port = 1;
        peer_of(4)->endpoint.port = unmet == 3 ? 2 : 1;
        memcpy(leader.state.cluster.primary_id, id_of(unmet == 4 ? 3 : 0), NODE_ID_LEN);
        run();
        assert_int_equal(seen.proposals, unmet == 5);
    }
}

/* ---- Requests ---- */

static void impossible_requests_are_refused_at_once(UNUSED void **state)
{
    open_healthy_cluster(3);
    memcpy(leader.state.cluster.primary_id, id_of(1), NODE_ID_LEN);
    assert_err(request_removal(0), E_STATE);
    assert_err(request_removal(1), E_STATE);
    assert_err(request_removal(SERVERS), E_NOT_FOUND);
    for (size_t i = 0; i <= REMOVAL_REQUEST_MAX; i++)
        assert_err(request_removal(2), i < REMOVAL_REQUEST_MAX ? E_OK : E_AGAIN);
    leader.phase = NODE_STOPPING;
    assert_err(request_removal(2), E_STATE);
    leader.phase = NODE_RUNNING;
    leader.conditions = CONDITION_BIT(NO_QUORUM);
    assert_err(request_removal(2), E_STATE);
}

/* A MSG_REMOVAL. The version and the term are offsets from the correct values. */
struct message {
    uint8_t from, target, number, refusal, version, term;
};

static void receive(struct message m)
{
    uint8_t buffer[2 + 8 + 8 + NODE_ID_LEN];
    struct writer w = writer_over(buffer, sizeof(buffer));
    write_u8(&w, 1 + m.version);
    write_u8(&w, m.refusal);
    write_u64(&w, raft_node_term(leader.raft) - m.term);
    write_u64(&w, m.number);
    write_bytes(&w, (struct bytes){id_of(m.target), NODE_ID_LEN});
    membership_on_message(&leader, peer_of(m.from), writer_bytes(&w));
}

/* The requests are for the removal of the leader, so each one that is queued gets a refusal. */
static void each_valid_request_is_answered_once(UNUSED void **state)
{
    for (unsigned round = 0; round < ROUNDS / 30; round++) {
        uint64_t distinct = 0;
        open_healthy_cluster(3);
        peer_of(4)->id[NODE_ID_LEN - 1] = 1; /* This server has no row. */
        for (size_t left = seeded_below(200); left > 0; left--) {
            struct message m = {.from = 1 + seeded_below(4),
                                .number = seeded_below(16),
                                .refusal = !seeded_below(8),
                                .version = !seeded_below(8),
                                .term = !seeded_below(8)};
            receive(m);
            if (m.from != 4 && m.refusal + m.version + m.term == 0)
                distinct |= (uint64_t)1 << (16 * m.from + m.number);
        }
        run();
        run();
        assert_int_equal(seen.messages, MIN(__builtin_popcountll(distinct), REMOVAL_QUEUE_MAX));
        assert_int_equal(seen.refusal, distinct != 0);
    }
}

static void a_follower_accepts_only_the_leaders_refusal_of_its_request(UNUSED void **state)
{
    open_healthy_cluster(3);
    make_leader(trio, 1);
    leader.services->removal_number = 6;
    assert_ok(request_removal(2));
    removal_request_step(&leader);
    removal_request_step(&leader);
    assert_int_equal(seen.messages, 1);
    receive((struct message){.from = 2, .target = 2, .number = 7, .refusal = 2});
    receive((struct message){.from = 1, .target = 2, .number = 6, .refusal = 2});
    receive((struct message){.from = 1, .target = 2, .number = 7, .refusal = 0});
    receive((struct message){.from = 1, .target = 2, .number = 7, .refusal = 4});
    removal_request_on_dropped(&leader); /* This completes only a server's removal of itself. */
    removal_request_step(&leader);
    assert_err(seen.result, E_AGAIN);
    receive((struct message){.from = 1, .target = 2, .number = 7, .refusal = 2});
    assert_err(seen.result, E_NO_QUORUM);
}

static void a_forwarded_command_neither_removes_a_server_nor_restores_its_row(UNUSED void **state)
{
    const struct command set = {.type = CMD_NODE_SET};
    open_healthy_cluster(3);
    assert_true(membership_intercept(&leader, id_of(1), &(struct command){.type = CMD_NODE_REMOVE}));
    assert_false(membership_intercept(&leader, id_of(1), &(struct command){.type = CMD_NODE_PRIORITY}));
    assert_false(membership_intercept(&leader, id_of(2), &set));
    assert_ok(membership_submit_removal(&leader, id_of(2), 1));
    assert_true(membership_intercept(&leader, id_of(2), &set));
    assert_false(membership_intercept(&leader, id_of(1), &set));
    run();
    seen.done(&leader, &(struct apply_result){});
    assert_false(membership_intercept(&leader, id_of(2), &set));
    set_health(2, DOWN);
    assert_true(membership_intercept(&leader, id_of(2), &set));
    leader.term_start_index = leader.applied_index + 1; /* The log may hold a removal of an earlier term. */
    assert_true(membership_intercept(&leader, id_of(1), &set));
}

/* Release 0.1.0 removed the row first, and may have been stopped before the second step. */
static void a_server_without_a_row_is_dropped_from_raft(UNUSED void **state)
{
    open_healthy_cluster(SERVERS);
    leader.state.node_count--;
    run();
    assert_int_equal(member_of(SERVERS - 1), MEMBER_NONE);
    assert_int_equal(member_of(SERVERS - 2), MEMBER_VOTER);
}

static void a_leader_that_cannot_append_the_probe_stops(UNUSED void **state)
{
    open_healthy_cluster(3);
    peer_of(3)->applied_index = 1;
    heap_fault_after(0);
    membership_step(&leader);
    heap_fault_after(-1);
    assert_non_null(leader.failure);
}

/* Servers 1 and 2 have a quorum without the leader's disk, but server 1 alone would not. */
static void a_leader_whose_disk_has_stalled_does_not_count_itself(UNUSED void **state)
{
    open_healthy_cluster(3);
    trio->slow_disk[0] = true;
    assert_ok(request_removal(2));
    run();
    assert_err(seen.result, E_NO_QUORUM);
    assert_int_equal(member_of(2), MEMBER_VOTER);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, seeded_setup, close_cluster)
    const struct CMUnitTest tests[] = {
        TEST(a_removal_proceeds_exactly_if_the_remaining_servers_work),
        TEST(a_standby_votes_exactly_if_it_has_caught_up_and_a_quorum_results),
        TEST(a_probe_is_valid_for_one_change_only),
        TEST(a_slow_voter_has_until_the_deadline),
        TEST(a_removal_waits_during_a_handover_and_times_out),
        TEST(a_rolled_back_server_is_removed_once_another_answers_at_its_address),
        TEST(impossible_requests_are_refused_at_once),
        TEST(each_valid_request_is_answered_once),
        TEST(a_follower_accepts_only_the_leaders_refusal_of_its_request),
        TEST(a_forwarded_command_neither_removes_a_server_nor_restores_its_row),
        TEST(a_server_without_a_row_is_dropped_from_raft),
        TEST(a_leader_that_cannot_append_the_probe_stops),
        TEST(a_leader_whose_disk_has_stalled_does_not_count_itself),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
