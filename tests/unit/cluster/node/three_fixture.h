/* three_fixture.h - a lab of three key servers with real disks and TLS, which share one event loop.
 *
 * Servers 0, 1 and 2 have the priorities 100, 90 and 80. They make progress only while a test runs the loop,
 * usually in wait_until. Programs named *_three_test take longest, so CTest starts them first. */
#ifndef TESTS_UNIT_CLUSTER_NODE_THREE_FIXTURE_H
#define TESTS_UNIT_CLUSTER_NODE_THREE_FIXTURE_H

#include <arpa/inet.h>
#include <sys/socket.h>

#include "base/event.h"
#include "base/ignore.h"
#include "cluster/link/raft_transport_uv.h"
#include "cluster/node/node.h"
#include "cluster/services/leadership.h"
#include "tests/lib/join.h"
#include "tests/unit/cluster/node/node_fixture.h"

enum { SERVERS = 3, PORT_FIRST = 21000, PORT_STEP = 2, DEADLINE_MS = 120000 };
/* These timeouts are long, so that a busy machine does not look like a failed server. */
enum { LAB_ELECTION_MS = 1000, LAB_DEAD_MS = 3000 };

/* Joining blocks, so a server is opened on a thread while the loop answers its request. */
struct opening {
    struct cluster_options options;
    struct test_join join;
    struct cluster *cluster;
    uv_thread_t thread;
    err_t err;
    bool running, done;
    uv_async_t async;
};

/* One key server of the lab. */
struct ks {
    struct lab *lab;
    struct opening opening;
    struct cluster *cluster;
    char dir[80], key[96]; /* the paths of its data directory and node key file */
    const char *mark_dir;  /* NULL disables the check of the history. */
    uint16_t port;
    struct addr nat_address; /* If set, it listens here but advertises its usual address, as if behind NAT. */
    bool ready, stopped, open;
    bool unhealthy; /* It reports that it is unfit to be the primary. */
    const struct disk *disk;
    const struct level_build *build;       /* NULL selects level_own. */
    const struct secret *bootstrap_secret; /* If set, it joins with this secret instead of a token. */
    err_t fatal;                           /* as reported to on_fatal */
    char token[JOIN_TOKEN_TEXT_MAX];
    const struct ks_hooks *hooks; /* may be NULL */
    void *hooks_context;
};

/* Callbacks with which a test stands in for the layers above the cluster. */
struct ks_hooks {
    void (*ready)(void *context, bool ready);
    void (*applied)(void *context, const struct command *command, const struct apply_result *result);
    bool (*healthy)(void *context);
};

struct lab {
    uv_loop_t loop;
    uv_timer_t deadline;
    bool timed_out; /* DEADLINE_MS has passed. */
    char dir[64];
    const struct clock *clock; /* NULL selects the system clock. */
    uint64_t snapshot_entries;
    /* These are copied to cluster_options; mark_ms is its state_mark_ms. */
    unsigned election_ms, dead_ms, mark_ms, disk_slow_ms, cert_life_s; /* 0 selects the default. */
    struct ks ks[SERVERS];
};

static inline void ks_on_ready(void *context, bool ready, const char *reason)
{
    struct ks *ks = context;
    (void)reason;
    ks->ready = ready;
    if (ks->hooks != NULL)
        ks->hooks->ready(ks->hooks_context, ready);
}

static inline void ks_on_applied(void *context, const struct command *command,
                                 const struct apply_result *result)
{
    struct ks *ks = context;
    if (ks->hooks != NULL)
        ks->hooks->applied(ks->hooks_context, command, result);
}

static inline bool ks_is_healthy(void *context)
{
    struct ks *ks = context;
    return !ks->unhealthy && (ks->hooks == NULL || ks->hooks->healthy(ks->hooks_context));
}

static inline void ks_on_fatal(void *context, err_t err, const char *reason)
{
    (void)reason;
    ((struct ks *)context)->fatal = err;
}

static inline void ks_on_stopped(void *context)
{
    ((struct ks *)context)->stopped = true;
}

static inline void lab_on_deadline(uv_timer_t *timer)
{
    ((struct lab *)timer->data)->timed_out = true;
}

/* Returns a loopback address unique to this process, so that parallel tests do not compete for ports. */
static inline struct addr lab_address(void)
{
    unsigned pid = (unsigned)getpid();
    return addr_v4(127, (uint8_t)(1 + (pid >> 16) % 254), (uint8_t)(pid >> 8), (uint8_t)pid);
}

/* Finds consecutive peer and join ports for all servers. Those of earlier tests may be in TIME_WAIT. */
static inline uint16_t find_free_ports(void)
{
    struct addr host = lab_address();
    for (uint16_t port = PORT_FIRST; port < 65000; port = (uint16_t)(port + SERVERS * PORT_STEP)) {
        bool is_free = true;
        for (uint16_t i = 0; i < SERVERS * PORT_STEP && is_free; i++) {
            struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)(port + i))};
            memcpy(&at.sin_addr, host.bytes, sizeof(at.sin_addr));
            int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
            is_free = bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0;
            close(fd);
        }
        if (is_free)
            return port;
    }
    return 0;
}

static inline void opening_run(void *context)
{
    struct opening *opening = context;
    opening->err = test_open_or_join(&opening->cluster, &opening->options, opening->join);
    uv_async_send(&opening->async);
}

static inline void opening_done(uv_async_t *async)
{
    ((struct opening *)async->data)->done = true;
}

static inline struct cluster_status status_of(const struct ks *ks)
{
    struct cluster_status status;
    cluster_status(ks->cluster, &status);
    return status;
}

/* Helps to diagnose a test that has timed out. */
static inline void lab_print_status(const struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++) {
        const struct ks *ks = &lab->ks[i];
        struct cluster_peer_status peers[KS_NODE_MAX];
        struct cluster_status status;
        if (!ks->open)
            continue;
        cluster_status(ks->cluster, &status);
        fprintf(stderr, "server %zu at %u: %s, %s, %s, epoch %u, applied %llu, hears", i, ks->port,
                ks->ready ? "ready" : "not ready", status.role,
                cluster_is_primary(ks->cluster) ? "primary" : "secondary",
                cluster_state(ks->cluster)->cluster.coop_epoch, (unsigned long long)status.applied_index);
        for (size_t j = 0, count = cluster_peers(ks->cluster, peers); j < count; j++) {
            struct transport_peer_stats link = {0};
            IGNORE(raft_transport_peer_stats(ks->cluster->transport, peers[j].node.id, &link));
            fprintf(stderr, " %s%u (%llu dials failed, the last: %s)", peers[j].connected ? "" : "not ",
                    peers[j].node.cluster.port, (unsigned long long)link.dial_failures,
                    transport_reason_text(link.last));
        }
        fprintf(stderr, "\n");
    }
}

/* Runs the event loop until the condition holds, and fails the test at the deadline. */
#define wait_until(lab, condition)                                                                           \
    do {                                                                                                     \
        while (!(condition) && !(lab)->timed_out)                                                            \
            uv_run(&(lab)->loop, UV_RUN_ONCE);                                                               \
        if ((lab)->timed_out)                                                                                \
            lab_print_status(lab);                                                                           \
        assert_true(condition);                                                                              \
    } while (0)

/* Waits for the thread, which the join's own timeout bounds. */
static inline void opening_end(struct ks *ks)
{
    if (!ks->opening.running)
        return;
    uv_thread_join(&ks->opening.thread);
    uv_close((uv_handle_t *)&ks->opening.async, NULL);
    ks->opening.running = false;
    ks->cluster = ks->opening.cluster;
}

/* Opens and starts a server. Without data, it joins through via, or creates a cluster if via is NULL. */
static inline err_t ks_open(struct ks *ks, const struct ks *via, const char *token)
{
    struct opening *opening = &ks->opening;
    *opening = (struct opening){
        .options = {
            .data_dir = ks->dir,
            .node_key_file = ks->key,
            .mark_dir = ks->mark_dir,
            .clock = ks->lab->clock != NULL ? ks->lab->clock : &clock_system,
            .rng = &rng_system,
            .loop = &ks->lab->loop,
            .listen = {lab_address(), ks->port},
            .priority = (uint8_t)(100 - (ks - ks->lab->ks) * 10),
            .snapshot_entries = ks->lab->snapshot_entries,
            .context = ks,
            .on_ready = ks_on_ready,
            .on_applied = ks_on_applied,
            .on_fatal = ks_on_fatal,
            .is_healthy = ks_is_healthy,
            .disk = ks->disk,
            .build = ks->build,
            .election_ms = ks->lab->election_ms != 0 ? ks->lab->election_ms : LAB_ELECTION_MS,
            .dead_ms = ks->lab->dead_ms != 0 ? ks->lab->dead_ms : LAB_DEAD_MS,
            .state_mark_ms = ks->lab->mark_ms,
            .disk_slow_ms = ks->lab->disk_slow_ms,
            .cert_life_s = ks->lab->cert_life_s,
            .create = via == NULL,
            .bootstrap_secret = ks->bootstrap_secret,
        }};
    if (ks->nat_address.family != 0) {
        opening->options.advertise = lab_address();
        opening->options.listen.addr = ks->nat_address;
    }
    opening->join = (struct test_join){.token = token, .reserved = ks->bootstrap_secret != NULL};
    if (via != NULL)
        opening->join.at = (struct endpoint){lab_address(), (uint16_t)(via->port + 1)};
    ks->ready = ks->stopped = false;
    ks->fatal = E_OK;
    uv_async_init(&ks->lab->loop, &opening->async, opening_done);
    opening->async.data = opening;
    assert_int_equal(uv_thread_create(&opening->thread, opening_run, opening), 0);
    opening->running = true;
    wait_until(ks->lab, opening->done);
    opening_end(ks);
    uv_run(&ks->lab->loop, UV_RUN_NOWAIT);
    err_t err = opening->err == E_OK ? cluster_start(ks->cluster) : opening->err;
    ks->open = err == E_OK;
    return err;
}

static inline void ks_start(struct ks *ks)
{
    err_t err = ks_open(ks, NULL, NULL);
    assert_ok(err);
}

/* Starts the first node, and waits until it has its row in the node table. */
static inline void ks_create_cluster(struct ks *ks)
{
    ks_start(ks);
    wait_until(ks->lab, ks->ready && cluster_state(ks->cluster)->node_count == 1);
}

static inline void ks_close(struct ks *ks)
{
    cluster_stop(ks->cluster, ks_on_stopped, ks);
    wait_until(ks->lab, ks->stopped);
    cluster_free(ks->cluster);
    ks->cluster = NULL;
    ks->open = false;
}

/* The result of an asynchronous call. Pass it as the context of on_completion. */
struct completion {
    bool done;
    err_t err;
};

static inline void on_completion(void *context, const struct apply_result *result)
{
    *(struct completion *)context = (struct completion){true, result->err};
}

/* Retries a call through elections, as a client would, and asserts that it succeeds. The call must pass
 * on_completion and &completion, which this macro declares. */
#define retry_until_ok(ks, call)                                                                             \
    do {                                                                                                     \
        struct completion completion = {.err = E_STATE};                                                     \
        while (completion.err == E_STATE || completion.err == E_NO_QUORUM || completion.err == E_FULL) {     \
            wait_until((ks)->lab, (ks)->ready);                                                              \
            completion.done = false;                                                                         \
            completion.err = (call);                                                                         \
            if (completion.err == E_OK)                                                                      \
                wait_until((ks)->lab, completion.done);                                                      \
            assert_false((ks)->lab->timed_out);                                                              \
            uv_run(&(ks)->lab->loop, UV_RUN_NOWAIT);                                                         \
        }                                                                                                    \
        assert_ok(completion.err);                                                                           \
    } while (0)

/* Cuts all connections of a running server until ks_reconnect, as a network partition would. */
static inline void ks_isolate(struct ks *ks)
{
    hub_stop(ks->cluster->transport->hub, uv_now(&ks->lab->loop));
    wait_until(ks->lab, !ks->ready);
}

static inline void ks_reconnect(struct ks *ks)
{
    ks->cluster->transport->hub->stopping = false;
}

static inline unsigned voter_count(const struct ks *ks)
{
    return status_of(ks).voters;
}

static inline uint64_t applied_index_of(const struct ks *ks)
{
    return status_of(ks).applied_index;
}

static inline bool is_suspended(const struct ks *ks)
{
    return status_of(ks).raft_suspended;
}

/* True if all running servers have the same state hash. */
static inline bool states_agree(const struct lab *lab)
{
    uint8_t first[32], other[32];
    bool has_first = false;
    for (size_t i = 0; i < SERVERS; i++) {
        if (!lab->ks[i].open)
            continue;
        assert_ok(ks_state_hash(cluster_state(lab->ks[i].cluster), has_first ? other : first));
        if (has_first && memcmp(first, other, sizeof(first)) != 0)
            return false;
        has_first = true;
    }
    return true;
}

static inline void make_token_for(struct ks *via, enum join_role role, char out[JOIN_TOKEN_TEXT_MAX])
{
    retry_until_ok(via, cluster_token_make(via->cluster, role, out, on_completion, &completion));
}

static inline void make_token(struct ks *via, char out[JOIN_TOKEN_TEXT_MAX])
{
    make_token_for(via, JOIN_VOTER, out);
}

static inline void set_group(struct ks *via, const struct group_config *config)
{
    struct command command = {.type = CMD_GROUP_SET};
    command.u.group_set.config = config;
    retry_until_ok(via, (command.time_ms = cluster_now_ms(via->cluster),
                         cluster_propose(via->cluster, &command, on_completion, &completion)));
}

static inline void set_named_group(struct ks *via, const char *name, uint32_t number)
{
    struct group_config config = group_named(name, number);
    set_group(via, &config);
}

static inline struct ks *leader_of(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++)
        if (lab->ks[i].open && strcmp(status_of(&lab->ks[i]).role, "leader") == 0)
            return &lab->ks[i];
    return NULL;
}

static inline unsigned primary_count(struct lab *lab)
{
    unsigned count = 0;
    for (size_t i = 0; i < SERVERS; i++)
        count += lab->ks[i].open && cluster_is_primary(lab->ks[i].cluster);
    return count;
}

/* Returns the leader, once there is one and it is ready. */
static inline struct ks *wait_for_leader(struct lab *lab)
{
    wait_until(lab, leader_of(lab) != NULL && leader_of(lab)->ready);
    return leader_of(lab);
}

/* Asserts that ks is the elected primary, and that it alone acts as such. The second part needs a wait: no
 * server acts as the primary while Raft leadership moves, which it can do a second after any election. */
static inline void assert_sole_primary(struct ks *ks)
{
    assert_memory_equal(cluster_state(ks->cluster)->cluster.primary_id, cluster_node_id(ks->cluster),
                        NODE_ID_LEN);
    wait_until(ks->lab, cluster_is_primary(ks->cluster));
    assert_int_equal(primary_count(ks->lab), 1);
}

/* Returns the number of the latest election of a primary that this server has applied. */
static inline uint32_t epoch_of(const struct ks *ks)
{
    return cluster_state(ks->cluster)->cluster.coop_epoch;
}

/* Returns the subject's row in the observer's node table, or NULL. */
static inline const struct node_record *row_of(const struct ks *observer, const struct ks *subject)
{
    return ks_state_node(cluster_state(observer->cluster), cluster_node_id(subject->cluster));
}

static inline void ks_join(struct ks *ks, struct ks *via)
{
    make_token(via, ks->token);
    assert_ok(ks_open(ks, via, ks->token));
    wait_until(ks->lab, ks->ready);
}

/* Forms a cluster of three voters, in which server 0 is the first node. */
static inline void lab_form_cluster(struct lab *lab)
{
    ks_create_cluster(&lab->ks[0]);
    ks_join(&lab->ks[1], &lab->ks[0]);
    ks_join(&lab->ks[2], &lab->ks[1]); /* through a follower */
    wait_until(lab, voter_count(&lab->ks[0]) == 3 && voter_count(&lab->ks[1]) == 3 &&
                        voter_count(&lab->ks[2]) == 3);
}

/* An election chooses among the servers that have recently reported that they are healthy. */
static inline bool all_report_healthy(const struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++) {
        const struct cluster *c = lab->ks[i].cluster;
        const uint64_t now_ms = node_mono_ms(c);
        struct coop_server servers[KS_NODE_MAX + 1];
        if (leadership_candidates(c, now_ms, servers) != SERVERS)
            return false;
        for (size_t j = 0; j < SERVERS; j++)
            if (!servers[j].connected || servers[j].healthy_ms == 0 ||
                now_ms - servers[j].healthy_ms > timing_dead_ms(c) / 2)
                return false;
    }
    return true;
}

/* Waits until the configured priorities would decide an election. A server joins with priority 1 and commits
 * its own later, and two followers may not have connected to each other yet. */
static inline void wait_for_priorities(struct lab *lab)
{
    for (size_t index = 0; index < SERVERS; index++)
        wait_until(lab, row_of(&lab->ks[0], &lab->ks[index])->priority == 100 - index * 10);
    wait_until(lab, all_report_healthy(lab));
}

static inline int lab_setup(void **state)
{
    struct lab *lab = calloc(1, sizeof(*lab));
    if (test_make_lab_dir(lab->dir, sizeof(lab->dir), "three-test") != 0)
        return -1;
    uv_loop_init(&lab->loop);
    uv_timer_init(&lab->loop, &lab->deadline);
    lab->deadline.data = lab;
    uv_timer_start(&lab->deadline, lab_on_deadline, DEADLINE_MS, 0);
    uint16_t port = find_free_ports();
    for (size_t i = 0; i < SERVERS; i++) {
        struct ks *ks = &lab->ks[i];
        ks->lab = lab;
        ks->port = (uint16_t)(port + i * PORT_STEP);
        snprintf(ks->dir, sizeof(ks->dir), "%s/%zu", lab->dir, i);
        snprintf(ks->key, sizeof(ks->key), "%s/node.key", ks->dir);
    }
    *state = lab;
    return 0;
}

static inline int lab_teardown(void **state)
{
    struct lab *lab = *state;
    lab->timed_out = false; /* The cleanup gets a deadline of its own. */
    uv_timer_start(&lab->deadline, lab_on_deadline, DEADLINE_MS, 0);
    for (size_t i = 0; i < SERVERS; i++) {
        opening_end(&lab->ks[i]); /* The test may have failed while it was opening. */
        if (lab->ks[i].cluster != NULL)
            ks_close(&lab->ks[i]);
    }
    uv_close((uv_handle_t *)&lab->deadline, NULL);
    uv_run(&lab->loop, UV_RUN_DEFAULT);
    uv_loop_close(&lab->loop);
    test_remove_tree(lab->dir);
    free(lab);
    return 0;
}

#define LAB_TEST(test) cmocka_unit_test_setup_teardown(test, lab_setup, lab_teardown)

/* Parses [-v] [PATTERN]. -v logs the servers' events to stderr, and PATTERN selects tests by name. */
static inline bool lab_parse_arguments(int argc, char **argv)
{
    bool verbose = argc > 1 && strcmp(argv[1], "-v") == 0;
    if (verbose && event_add_sink(event_sink_stderr, NULL) != E_OK)
        return false;
    if (argc > 1 + verbose)
        cmocka_set_test_filter(argv[1 + verbose]);
    return true;
}

#endif
