/* A standalone server takes a snapshot when its log outweighs the previous one, and not before. */
#include "cluster/replication/replication.h"
#include "tests/unit/cluster/node/node_fixture.h"

enum { CHUNK_LEN = 5000 * SLOT_UPDATE_LEN, STATE_CHUNKS = 50, FLOOR_CHUNKS = (1 << 20) / CHUNK_LEN };
static const uint8_t chunk[CHUNK_LEN];

static void commit(struct node *node, struct command *command)
{
    struct outcome outcome = {0};
    command->time_ms = cluster_now_ms(node->cluster);
    assert_ok(cluster_propose(node->cluster, command, on_outcome, &outcome));
    run_until_true(node, outcome.done && !cluster_loop_is_busy(node->cluster->loop, DISK_WORKER_SNAPSHOT));
    assert_ok(outcome.result.err);
}

/* Logs chunks that leave the state as it is, until the next snapshot or the limit. Returns their number. */
static unsigned fill_log(struct node *node, unsigned limit)
{
    const struct snapshots *snapshots = &node->cluster->replication->snapshots;
    unsigned count = 0;
    for (uint64_t index = snapshots->index; snapshots->index == index && count < limit; count++)
        commit(node, &(struct command){.type = CMD_REPORT_TIMES, .u.report_times.entries = BYTES_OF(chunk)});
    return count;
}

static void the_log_between_snapshots_is_as_large_as_the_state(void **state)
{
    struct node *node = *state;
    const unsigned enough = 2 * STATE_CHUNKS;
    node_start(node);
    assert_in_range(fill_log(node, enough), FLOOR_CHUNKS, FLOOR_CHUNKS + 1);
    for (unsigned i = 0; i < STATE_CHUNKS; i++)
        commit(node, &(struct command){.type = CMD_POLICY_PART,
                                       .u.policy_part = {{1}, (uint16_t)i, BYTES_OF(chunk)}});
    fill_log(node, enough);
    assert_in_range(fill_log(node, enough), STATE_CHUNKS, STATE_CHUNKS + 1);

    unsigned before_restart = fill_log(node, STATE_CHUNKS / 2);
    node_stop(node);
    node_start(node);
    assert_in_range(before_restart + fill_log(node, enough), STATE_CHUNKS, STATE_CHUNKS + 1);
    node_stop(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {NODE_TEST(the_log_between_snapshots_is_as_large_as_the_state)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
