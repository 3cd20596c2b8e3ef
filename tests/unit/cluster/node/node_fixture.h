/* node_fixture.h - a standalone key server's cluster, with a real data directory and event loop. */
#ifndef TESTS_UNIT_CLUSTER_NODE_NODE_FIXTURE_H
#define TESTS_UNIT_CLUSTER_NODE_NODE_FIXTURE_H

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "cluster/cluster.h"
#include "cluster/cluster_replication.h"
#include "cluster/log/disk.h"
#include "tests/lib/test.h"

struct node {
    uv_loop_t loop;
    uv_timer_t deadline;
    struct cluster *cluster;
    char dir[64];
    char key[96]; /* the path of the node key file */
    bool ready;
    bool timed_out;   /* The test's deadline has passed. */
    err_t fatal;      /* as reported to on_fatal */
    unsigned applied; /* commands applied since the last start, except changes of the cluster level */
    bool stopped;
    /* A test may set these options before it starts the server. */
    const struct disk *disk;
    const struct level_build *build; /* NULL selects level_own. */
    uint64_t snapshot_entries;
    uint64_t segment_len;
    const char *data_dir; /* NULL selects dir. */
    const char *mark_dir; /* NULL disables rollback detection. */

    unsigned rollbacks_suspected; /* CMD_ROLLBACK_SUSPECTED commands applied before the server was ready */
    uint32_t unknown_s;           /* the period of possibly lost history that the last such command gave */
};

static inline void on_ready(void *context, bool ready, const char *reason)
{
    struct node *node = context;
    (void)reason;
    node->ready = ready;
}

static inline void on_applied(void *context, const struct command *command, const struct apply_result *result)
{
    struct node *node = context;
    (void)result;
    node->rollbacks_suspected += command->type == CMD_ROLLBACK_SUSPECTED && !node->ready;
    if (command->type == CMD_ROLLBACK_SUSPECTED)
        node->unknown_s = command->u.rollback_suspected.unknown_s;
    node->applied += command->type != CMD_CLUSTER_LEVEL_SET;
}

static inline void on_fatal(void *context, err_t err, const char *reason)
{
    struct node *node = context;
    (void)reason;
    node->fatal = err;
}

static inline void on_stopped(void *context)
{
    struct node *node = context;
    node->stopped = true;
}

static inline void on_deadline(uv_timer_t *timer)
{
    struct node *node = timer->data;
    node->timed_out = true;
}

static inline err_t node_open(struct node *node)
{
    struct cluster_options options = {
        .data_dir = node->data_dir != NULL ? node->data_dir : node->dir,
        .mark_dir = node->mark_dir,
        .node_key_file = node->key,
        .clock = &clock_system,
        .rng = &rng_system,
        .loop = &node->loop,
        .context = node,
        .on_applied = on_applied,
        .on_ready = on_ready,
        .on_fatal = on_fatal,
        .disk = node->disk,
        .build = node->build,
        .snapshot_entries = node->snapshot_entries,
        .wal_segment_len = node->segment_len,
    };
    node->ready = node->timed_out = node->stopped = false;
    node->applied = 0;
    uv_loop_init(&node->loop);
    uv_timer_init(&node->loop, &node->deadline);
    node->deadline.data = node;
    uv_timer_start(&node->deadline, on_deadline, 120000, 0);
    return cluster_open(&node->cluster, &options);
}

static inline void run_until(struct node *node, const bool *flag)
{
    while (!*flag && !node->timed_out)
        uv_run(&node->loop, UV_RUN_ONCE);
    assert_true(*flag);
}

#define run_until_true(node, condition)                                                                      \
    do {                                                                                                     \
        while (!(condition) && !(node)->timed_out)                                                           \
            uv_run(&(node)->loop, UV_RUN_ONCE);                                                              \
        assert_true(condition);                                                                              \
    } while (0)

/* Returns when the server is ready and the cluster has reached the level of its build. */
static inline void node_start(struct node *node)
{
    assert_ok(node_open(node));
    assert_ok(cluster_start(node->cluster));
    run_until(node, &node->ready);
    run_until_true(node, cluster_state(node->cluster)->level >=
                             (node->build != NULL ? node->build : &level_own)->level);
}

static inline void node_close_loop(struct node *node)
{
    uv_close((uv_handle_t *)&node->deadline, NULL);
    uv_run(&node->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&node->loop), 0);
}

static inline void node_stop(struct node *node)
{
    cluster_stop(node->cluster, on_stopped, node);
    run_until(node, &node->stopped);
    cluster_free(node->cluster);
    node_close_loop(node);
}

static inline int node_setup(void **state)
{
    struct node *node = calloc(1, sizeof(*node));
    if (test_make_lab_dir(node->dir, sizeof(node->dir), "cluster-test") != 0)
        return -1;
    snprintf(node->key, sizeof(node->key), "%s/node.key", node->dir);
    *state = node;
    return 0;
}

static inline int node_teardown(void **state)
{
    struct node *node = *state;
    test_remove_tree(node->dir);
    free(node);
    return 0;
}

#define NODE_TEST(test) cmocka_unit_test_setup_teardown(test, node_setup, node_teardown)

static inline struct group_config group_named(const char *name, uint32_t number)
{
    struct group_config config = {
        .identity = identity_from_number(number),
        .server_addr = addr_v4(10, 1, 1, 1),
        .kek_lifetime_s = 86400,
        .tek_lifetime_s = 3600,
        .retransmit_s = 10,
        .retransmit_count = 2,
        .kek_cipher = CIPHER_AES_CBC_256,
        .sig_hash = HASH_SHA256,
        .ack = KEK_ACK_SHA256,
        .suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256},
    };
    snprintf(config.name, sizeof(config.name), "%s", name);
    return config;
}

/* The result of a command. Pass it as the context of on_outcome. */
struct outcome {
    bool done;
    struct apply_result result;
};

static inline void on_outcome(void *context, const struct apply_result *result)
{
    struct outcome *outcome = context;
    outcome->done = true;
    outcome->result = *result;
}

static inline void propose_group(struct node *node, const char *name, uint32_t number,
                                 struct outcome *outcome)
{
    *outcome = (struct outcome){0};
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(node->cluster)};
    command.u.group_set.config = (struct group_config[]){group_named(name, number)};
    assert_ok(cluster_propose(node->cluster, &command, on_outcome, outcome));
}

#endif
