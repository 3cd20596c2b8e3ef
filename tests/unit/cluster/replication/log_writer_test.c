/* A Raft message leaves only when the term and vote that it depends on are on disk. The test runs the log writer
 * and the term gate through every order of a few events, and stands in for the worker, the disk and the peers. */
#define cluster_loop_is_busy fake_is_busy
#define cluster_loop_run fake_run
#define disk_latency_begin fake_latency_begin
#define disk_latency_end fake_latency_end
#define fatal_stop fake_fatal_stop
#define node_mono_ms fake_mono_ms
#define peers_send fake_send
#define raft_node_saving_term fake_saving_term
#define wal_meta_write fake_meta_write
#include "cluster/replication/log_writer.c" /* NOLINT(bugprone-suspicious-include) */
#include "cluster/replication/term_gate.c"  /* NOLINT(bugprone-suspicious-include) */
#include "tests/lib/test.h"

enum { PEER = 2, STEPS = 7 };
enum step { NEW_TERM, VOTE, WRITER_STEP, WORKER_STEP, DISK_FAILURE, STEP_KINDS };

static struct cluster server;
static struct replication replication;
static struct world {
    char steps[STEPS + 1]; /* the values of enum step so far, as digits */
    struct wal_meta current, on_disk;
    cluster_loop_fn work, done;
    err_t disk_error;
    unsigned produced, sent;
    bool election_timer_paused;
} world;

bool fake_is_busy(UNUSED const struct cluster_loop *loop, UNUSED enum cluster_worker worker)
{
    return world.done != NULL;
}

void fake_run(UNUSED struct cluster_loop *loop, UNUSED enum cluster_worker worker, cluster_loop_fn work,
              cluster_loop_fn done)
{
    assert_true(world.done == NULL);
    world.work = work;
    world.done = done;
}

void fake_latency_begin(UNUSED struct cluster *c, UNUSED unsigned syncs)
{
}

void fake_latency_end(UNUSED struct cluster *c, UNUSED uint64_t finished_ms)
{
}

void fake_fatal_stop(struct cluster *c, err_t err, const char *reason)
{
    assert_int_equal(err, E_IO);
    c->failure = reason;
}

uint64_t fake_mono_ms(UNUSED const struct cluster *c)
{
    return 1;
}

void fake_saving_term(UNUSED struct raft_node *node, UNUSED uint64_t now_ms, bool saving)
{
    world.election_timer_paused = saving;
}

err_t fake_meta_write(UNUSED const char *dir, UNUSED const struct disk *disk,
                      UNUSED const uint8_t node_id[NODE_ID_LEN], const struct wal_meta *meta)
{
    if (world.disk_error == E_OK)
        world.on_disk = *meta;
    return world.disk_error;
}

void fake_send(UNUSED struct cluster *c, UNUSED const uint8_t id[NODE_ID_LEN], UNUSED enum peer_message kind,
               struct bytes body)
{
    const unsigned number = body.data[0], term = body.data[1], vote = body.data[2];
    if (world.on_disk.term < term || (world.on_disk.term == term && vote != 0 && world.on_disk.vote != vote))
        fail_msg("steps %s: term %u and vote %u were sent before they were saved", world.steps, term, vote);
    assert_int_equal(number, world.sent++);
}

static void produce_message(uint64_t term, uint64_t vote)
{
    const uint8_t body[] = {(uint8_t)world.produced++, (uint8_t)term, (uint8_t)vote};
    const struct raft_node_message message = {.to = PEER, .body = BYTES_OF(body)};
    const struct raft_node_update update = {.term_changed =
                                                term != world.current.term || vote != world.current.vote,
                                            .term = term,
                                            .vote = vote,
                                            .messages = &message,
                                            .message_count = 1};
    world.current = (struct wal_meta){.term = term, .vote = vote};
    term_gate_on_update(&server, &update);
}

/* Runs the job, or its completion callback if the job has run. */
static void step_worker(void)
{
    cluster_loop_fn *slot = world.work != NULL ? &world.work : &world.done;
    cluster_loop_fn next = *slot;
    *slot = NULL;
    if (next != NULL)
        next(&server);
}

/* The digits of order, in base STEP_KINDS, are the steps. */
static void run_steps(unsigned order)
{
    for (size_t i = 0; i < STEPS; i++, order /= STEP_KINDS) {
        const enum step step = (enum step)(order % STEP_KINDS);
        world.steps[i] = (char)('0' + step);
        if (step == NEW_TERM)
            produce_message(world.current.term + 1, 0);
        else if (step == VOTE)
            produce_message(world.current.term, PEER);
        else if (step == WRITER_STEP)
            log_writer_step(&server);
        else if (step == WORKER_STEP)
            step_worker();
        else
            world.disk_error = E_IO;
    }
}

static void messages_wait_for_their_term_and_vote_in_every_order_of_events(UNUSED void **state)
{
    unsigned orders = 1;
    for (size_t i = 0; i < STEPS; i++)
        orders *= STEP_KINDS;
    server.replication = &replication;
    server.transport = (struct raft_transport *)&world; /* It is only compared with NULL. */
    server.peers.list[server.peers.count++] = (struct peer){.raft_id = PEER, .connected = true};
    for (unsigned order = 0; order < orders; order++) {
        world = (struct world){0};
        replication.meta = (struct wal_meta){0};
        replication.term = (struct term_gate){0};
        server.failure = NULL;
        run_steps(order);
        for (int job = 0; job < 2; job++) { /* Finish the job in progress, and one for later changes. */
            log_writer_step(&server);
            step_worker();
            step_worker();
        }
        if (server.failure == NULL) {
            assert_int_equal(world.sent, world.produced);
            assert_false(world.election_timer_paused);
        }
        term_gate_discard(&server);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_wait_for_their_term_and_vote_in_every_order_of_events)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
