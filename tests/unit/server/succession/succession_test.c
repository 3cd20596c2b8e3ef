/* A restored or recovered cluster follows docs/design/decisions/restore.md. The test plays the old servers
 * and the members.
 *
 * The replaced cluster n has the ID {n} and one server, at 10.9.0.n. ks holds the replicated state of the new
 * cluster (apply/ks_fixture.h), whose time also serves as the monotonic clock. */
#include "server/succession/succession.h"

#include <sys/param.h>

#include "base/event.h"
#include "base/ignore.h"
#include "proto/wire/vendor_id.h"
#include "server/ike/ike_table.h"
#include "tests/lib/seeded.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { PEER_PORT = 7000, DAY_MS = 86400000, MEMBERS = 6, RATE_BURST = 100, ROUNDS = 400 };
enum origin { RECOVERED, RESTORED, RESTORED_WITHOUT_PERMIT, ORIGIN_COUNT };

static const char permit[] = "signed in advance", old_host[] = "10.9.0.1";
static struct ks *ks;
static struct core core;
static struct network {
    unsigned datagrams, notices[FENCE_RECORD_MAX], permits;
    err_t probe_error;
    bool is_connected;
} net;

static const struct ks_state *get_state(UNUSED void *context)
{
    return &ks->state;
}

static struct store *get_store(UNUSED void *context)
{
    return ks->store;
}

static const struct wrap_key *get_wrap_key(UNUSED void *context)
{
    return &ks->wrap;
}

static uint64_t get_time(UNUSED void *context)
{
    return ks->now_ms;
}

static bool is_connected(UNUSED void *context, UNUSED const uint8_t id[NODE_ID_LEN])
{
    return net.is_connected;
}

static void on_send(UNUSED void *context, UNUSED const struct ike_path *path, UNUSED struct bytes datagram)
{
    net.datagrams++;
}

static err_t on_probe(UNUSED void *context, size_t probe, const struct host_port *target, struct bytes notice)
{
    assert_int_equal(target->port, PEER_PORT + 1);
    if (bytes_equal(notice, bytes_of_text(permit)))
        net.permits++;
    else
        net.notices[probe]++;
    return net.probe_error;
}

static void pass(uint64_t ms)
{
    core.now_ms = ks->now_ms += ms;
    succession_load(&core);
    succession_tick(&core);
}

static void restart(void)
{
    succession_close(&core);
    core = (struct core){.ready = true,
                         .now_ms = ks->now_ms,
                         .ports = {.state = get_state,
                                   .store = get_store,
                                   .wrap_key = get_wrap_key,
                                   .cluster_now_ms = get_time,
                                   .is_connected = is_connected,
                                   .send = on_send,
                                   .probe = on_probe}};
    rate_limit_init(&core.rate_limit, 1, RATE_BURST, core.seed);
    net = (struct network){0};
    succession_load(&core);
}

/* Replaces cluster n, using a backup that is taken now, and restarts the server. */
static void replace(uint8_t n, enum origin origin)
{
    const struct node_record server = {.cluster = {addr_v4(10, 9, 0, n), PEER_PORT}};
    struct fence_record record = {.since_ms = ks->now_ms,
                                  .backup_ms = origin == RECOVERED ? 0 : ks->now_ms,
                                  .members = (uint32_t)group_of(ks, 1)->members.count};
    struct store_txn *txn;
    assert_ok(
        fence_notice_make(&record, (uint8_t[CLUSTER_ID_LEN]){n}, ks->state.cluster.cluster_id, NULL, NULL));
    fence_record_set_targets(&record, &server, 1);
    fence_record_add_service(&record, &server.cluster.addr, 0);
    if (origin == RESTORED)
        assert_ok(fence_permit_seal(&record, &ks->wrap, &ks->rng, bytes_of_text(permit)));
    assert_ok(store_begin_write(ks->store, &txn));
    fence_record_push(txn, &record, &ks->wrap, &ks->wrap, &ks->rng);
    assert_ok(store_commit(txn));
    restart();
}

static void register_members(size_t first, size_t count)
{
    core.now_ms = ++ks->now_ms;
    for (size_t n = first; n < first + count; n++)
        assert_ok(register_member(ks, 1, (uint8_t)n));
}

/* Probe 0 goes to the cluster that was replaced last. */
static void answer_probe(size_t probe, struct fence_reply reply)
{
    uint8_t buffer[FENCE_REPLY_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    fence_reply_encode(&w, &reply);
    succession_probed(&core, probe, writer_bytes(&w));
}

/* Delivers a query, or a reply if lineage is NULL. Returns true if the server answers. */
static bool deliver(enum lineage_question question, const uint8_t *cookie, const struct lineage *lineage)
{
    uint8_t buffer[LINEAGE_QUERY_LEN_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    struct isakmp_header header;
    struct bytes body;
    unsigned before = net.datagrams;
    lineage_query_encode(&w, question, cookie, lineage);
    assert_ok(isakmp_header_decode(&header, &body, writer_bytes(&w)));
    succession_query(&core, &(struct ike_path){.peer = {addr_v4(10, 9, 0, 1), GDOI_PORT}}, &header, body);
    return net.datagrams != before;
}

static void answer_ping(void)
{
    assert_false(deliver(LINEAGE_PING, ks->state.cluster.cluster_id, NULL));
}

static void the_permit_is_sent_only_after_most_members_have_moved(UNUSED void **state)
{
    unsigned permits = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        size_t listed = seeded_below(MEMBERS), moved = seeded_below(listed + 1),
               added = seeded_below(MEMBERS);
        enum origin origin = seeded_below(4) ? RESTORED : RESTORED_WITHOUT_PERMIT;
        struct fence_reply reply = {.verdict = seeded_below(2) ? FENCE_REJECTED : seeded_below(4),
                                    .members = (uint32_t)seeded_below(MEMBERS + 3)};
        for (unsigned n = 0; n < 2 * MEMBERS; n++)
            /* It may not be a member. */
            IGNORE(apply(ks, &(struct command){.type = CMD_MEMBER_REMOVED,
                                               .u.member_removed = {1, member_id((uint8_t)n)}}));
        register_members(0, listed);
        replace(1, origin);
        register_members(0, moved);
        register_members(MEMBERS, added);
        pass(0);
        size_t present = moved + added;
        bool expected = origin == RESTORED && reply.verdict == FENCE_REJECTED && 2 * present > listed &&
                        2 * present > reply.members && present >= 2 && (moved >= 2 || moved == listed);
        net.probe_error = seeded_below(4) ? E_OK : E_FULL;
        answer_probe(0, reply);
        if (expected && net.probe_error == E_OK) {
            assert_int_equal(succession_conditions(&core), 0); /* There is no alarm until the permit fails. */
            answer_probe(0, reply);
        }
        seeded_check(net.permits == expected && net.notices[0] == 1, "round %u", round);
        assert_string_equal(succession_old_server(&core), reply.verdict >= FENCE_REJECTED ? old_host : "");
        permits += expected;
    }
    assert_in_range(permits, ROUNDS / 10, ROUNDS / 2);
}

/* What the server has been told since it started. */
struct model {
    bool in_service, on_standby;
    enum fence_verdict verdicts[2];
};

static void answer_at_random(struct model *m)
{
    size_t probe = seeded_below(2);
    struct fence_reply reply = {.verdict = seeded_below(4), .members = MEMBERS};
    reply.lacks_quorum = reply.verdict == FENCE_REJECTED && seeded_below(2);
    bool is_running = reply.verdict >= FENCE_REJECTED, has_changed = reply.verdict != m->verdicts[probe];
    m->on_standby |= is_running && probe == 0 && !reply.lacks_quorum && !m->in_service;
    m->verdicts[probe] = reply.verdict;
    uint64_t warnings = event_count(EV_OLD_CLUSTER_RUNNING) + (has_changed && is_running && !m->on_standby);
    uint64_t fenced = event_count(EV_OLD_SERVER_FENCED) + (has_changed && reply.verdict == FENCE_ACCEPTED);
    answer_probe(probe, reply);
    assert_int_equal(event_count(EV_OLD_CLUSTER_RUNNING), warnings);
    assert_int_equal(event_count(EV_OLD_SERVER_FENCED), fenced);
}

static void check_answers(bool is_ready, bool is_successor)
{
    const struct lineage predecessor = {.id = {1}}, stranger = {{7}, 1, 1, {{8}}};
    struct lineage successor = {{7}, 1, 1, {{0}}};
    memcpy(successor.predecessors[0], ks->state.cluster.cluster_id, CLUSTER_ID_LEN);
    for (unsigned question = 0; question <= LINEAGE_PING + 1; question++) {
        assert_int_equal(deliver(question, stranger.id, &predecessor),
                         is_successor && question == LINEAGE_FIND_SUCCESSOR);
        assert_int_equal(deliver(question, stranger.id, &successor), is_ready && question == LINEAGE_PING);
        assert_false(deliver(question, stranger.id, &stranger));
    }
    /* Neither of these is a reply to the server's ping. */
    assert_false(deliver(LINEAGE_PING, stranger.id, NULL));
    assert_false(deliver(LINEAGE_FIND_SUCCESSOR, ks->state.cluster.cluster_id, NULL));
}

static void standby_status_and_answers_follow_the_evidence(UNUSED void **state)
{
    check_answers(true, false);
    for (unsigned round = 0; round < ROUNDS; round++) {
        enum origin origin = seeded_below(ORIGIN_COUNT);
        struct model m = {.in_service = origin == RECOVERED};
        uint64_t logged = event_count(EV_RESTORE_STANDBY);
        replace(2, RESTORED);
        replace(1, origin);
        pass(0);
        for (unsigned step = 0; step < 6; step++) {
            size_t action = seeded_below(8);
            if (action == 0 && !m.on_standby) {
                register_members(0, 1);
                m.in_service = true;
            } else if (action == 1) {
                answer_ping();
                m.on_standby |= !m.in_service;
            } else {
                answer_at_random(&m);
            }
            pass(20000);
            condition_set unfenced =
                MAX(m.verdicts[0], m.verdicts[1]) >= FENCE_REJECTED ? CONDITION_BIT(UNFENCED) : 0;
            seeded_check(succession_conditions(&core) == (m.on_standby ? CONDITION_BIT(STANDBY) : unfenced),
                         "round %u", round);
            assert_int_equal(event_count(EV_RESTORE_STANDBY), logged + m.on_standby);
            check_answers(!m.on_standby, m.in_service);
        }
    }
}

static void a_restored_cluster_waits_one_to_two_seconds(UNUSED void **state)
{
    replace(1, RESTORED);
    for (unsigned has_answer = 0; has_answer <= 1; has_answer++) {
        unsigned waited_ms = 0;
        restart();
        assert_true(core.standby);
        pass(0);
        if (has_answer)
            answer_probe(0, (struct fence_reply){.verdict = FENCE_ABSENT});
        for (core.wake_ms = UINT64_MAX; core.standby && waited_ms < 3000; waited_ms++) {
            assert_int_equal(succession_conditions(&core), CONDITION_BIT(SEEKING_OLD_CLUSTER));
            pass(1);
            assert_int_equal(core.wake_ms == 0, !core.standby);
        }
        assert_int_equal(waited_ms, has_answer ? 1000 : 2000);
        assert_int_equal(net.notices[0], 1);
        core.wake_ms = UINT64_MAX;
        pass(1);
        assert_int_not_equal(core.wake_ms, 0);
    }
}

static void probing_slows_down_and_ends(UNUSED void **state)
{
    /* The counts are for the first minute. On day -1, the clock is behind that of the restore. */
    static const struct {
        int64_t day;
        unsigned notices, pings;
    } cases[] = {{-1, 30, 16}, {0, 30, 16}, {29, 30, 16}, {30, 1, 16}, {399, 1, 16}, {400, 0, 0}};
    replace(1, RESTORED);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        ks->now_ms = start_ms + (uint64_t)(cases[i].day * DAY_MS);
        restart();
        for (unsigned ms = 0; ms < 60000; ms += 250) {
            unsigned before = net.notices[0];
            pass(250);
            if (net.notices[0] != before)
                answer_probe(0, (struct fence_reply){.verdict = FENCE_ABSENT});
        }
        assert_int_equal(net.notices[0], cases[i].notices);
        assert_int_equal(net.datagrams, cases[i].pings);
    }
}

static void an_address_that_a_connected_server_has_taken_over_is_not_probed(UNUSED void **state)
{
    replace(1, RESTORED);
    for (unsigned bits = 0; bits < 16; bits++) {
        bool same_port = bits & 1, same_address = bits & 2, same_name = bits & 4;
        struct endpoint target;
        restart();
        net.is_connected = bits & 8;
        ks->state.node_count = 1;
        ks->state.nodes[0].cluster =
            (struct endpoint){addr_v4(10, 9, !same_address, 1), PEER_PORT + !same_port};
        snprintf(ks->state.nodes[0].host, HOST_TEXT_MAX, "%s", same_name ? old_host : "");
        for (unsigned ms = 0; ms <= 1000; ms += 250)
            pass(250);
        bool is_probed = !(net.is_connected && same_port && (same_address || same_name));
        assert_int_equal(net.notices[0], is_probed);
        assert_int_equal(core.standby, is_probed);
        assert_int_equal(succession_targets(&core, &target, 1), is_probed);
    }
}

static void an_old_cluster_that_keeps_answering_pings_is_reported_once(UNUSED void **state)
{
    replace(1, RESTORED);
    register_members(0, 1);
    for (unsigned series = 0; series < 2; series++) {
        uint64_t logged = event_count(EV_OLD_CLUSTER_RUNNING);
        for (unsigned s = 0; s < 12; s++) {
            pass(1000);
            answer_ping();
            assert_string_equal(succession_old_server(&core), s >= 8 ? old_host : "");
            assert_int_equal(event_count(EV_OLD_CLUSTER_RUNNING), logged + (s >= 8));
        }
        pass(12500);
        assert_int_equal(succession_conditions(&core), CONDITION_BIT(UNFENCED));
        pass(1);
        assert_int_equal(succession_conditions(&core), 0);
    }
}

static void only_members_that_understand_a_lineage_get_one(UNUSED void **state)
{
    for (unsigned replaced = 0; replaced <= LINEAGE_DEPTH + 1; replaced++) {
        struct lineage foreign = succession_lineage(&core, PEER_FOREIGN);
        struct lineage lineage = succession_lineage(&core, PEER_LEVEL);
        assert_false(lineage_is_known(&foreign));
        assert_true(lineage_is_known(&lineage));
        assert_int_equal(lineage.predecessor_count, MIN(replaced, LINEAGE_DEPTH));
        for (size_t i = 0; i < lineage.predecessor_count; i++)
            assert_int_equal(lineage.predecessors[i][0], replaced - i);
        replace(replaced + 1, RECOVERED);
    }
}

static void answers_are_rate_limited(UNUSED void **state)
{
    const struct lineage predecessor = {.id = {1}};
    replace(1, RECOVERED);
    for (unsigned i = 0; i < 100 * RATE_BURST; i++)
        deliver(LINEAGE_FIND_SUCCESSOR, predecessor.id, &predecessor);
    assert_in_range(net.datagrams, 1, 10 * RATE_BURST);
}

static int setup(void **state)
{
    if (ks_setup_group(state) != 0)
        return -1;
    ks = *state;
    ks->skip_reload_check = true;
    restart();
    return seeded_setup(state);
}

static int teardown(void **state)
{
    succession_close(&core);
    return ks_teardown(state);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_permit_is_sent_only_after_most_members_have_moved),
        TEST(standby_status_and_answers_follow_the_evidence),
        TEST(a_restored_cluster_waits_one_to_two_seconds),
        TEST(probing_slows_down_and_ends),
        TEST(an_address_that_a_connected_server_has_taken_over_is_not_probed),
        TEST(an_old_cluster_that_keeps_answering_pings_is_reported_once),
        TEST(only_members_that_understand_a_lineage_get_one),
        TEST(answers_are_rate_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
