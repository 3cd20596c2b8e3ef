/* engine_three_test.c - three servers, core and cluster each, in one process: a rekey engine that is stuck costs the
 * primary its role, and the next one makes the rekeys. A server that is absent or restarts may have served
 * keys that nobody has recorded. Unchanged status reports reach every server without a commit. */
#include "api/health/health_internal.h"
#include "cluster/services/services.h"
#include "server/core/core.h"
#include "server/group/group_internal.h"
#include "tests/unit/cluster/node/three_fixture.h"

enum {
    FAST = 20, /* the cores' clocks run so much faster: a stuck engine shows within a second */
    TURN_MS = 10,
    JOBS_MAX = 64,
    REPORTERS = 30,
};

struct upper {
    struct ks *ks;
    struct core *core;
    struct clock clock;
    struct ksd_config config;
    struct group_config group;
    uv_timer_t turn;
    struct job *jobs[JOBS_MAX];
    size_t job_count;
    bool refuses; /* its pool takes nothing */
    bool hangs;   /* its pool takes, and gives nothing back */
    unsigned full_reports, batches; /* applied MEMBER_REPORT and REPORT_TIMES commands */
};

static uint64_t fast_mono(void *context)
{
    (void)context;
    return clock_mono_ms(&clock_system) * FAST;
}

static uint64_t fast_wall(void *context)
{
    (void)context;
    return clock_wall_ms(&clock_system);
}

static void port_send(void *context, const struct ike_path *path, struct bytes datagram)
{
    (void)context;
    (void)path;
    (void)datagram;
}

static size_t port_send_many(void *context, const struct addr *local, struct bytes datagram,
                             const struct endpoint *to, size_t count)
{
    (void)context;
    (void)local;
    (void)datagram;
    (void)to;
    return count;
}

static err_t port_compute(void *context, struct job *job)
{
    struct upper *u = context;
    if (u->refuses || u->job_count == JOBS_MAX)
        return E_FULL;
    u->jobs[u->job_count++] = job;
    return E_OK;
}

static err_t port_propose(void *context, const struct command *command, cluster_done_fn done, void *done_context)
{
    return cluster_propose(((struct upper *)context)->ks->cluster, command, done, done_context);
}

static const struct ks_state *port_state(void *context)
{
    return cluster_state(((struct upper *)context)->ks->cluster);
}

static const struct wrap_key *port_wrap_key(void *context)
{
    return cluster_wrap_key(((struct upper *)context)->ks->cluster);
}

static bool port_is_primary(void *context)
{
    return cluster_is_primary(((struct upper *)context)->ks->cluster);
}

static uint64_t port_now_ms(void *context)
{
    return cluster_now_ms(((struct upper *)context)->ks->cluster);
}

static bool port_unrecorded_begin(void *context)
{
    return cluster_unrecorded_begin(((struct upper *)context)->ks->cluster);
}

static void port_unrecorded_end(void *context, const char *lost)
{
    cluster_unrecorded_end(((struct upper *)context)->ks->cluster, lost);
}

static bool port_repeat_report(void *context, const struct member_status *status)
{
    return cluster_repeat_report(((struct upper *)context)->ks->cluster, status);
}

static uint64_t port_state_age_ms(void *context)
{
    return cluster_state_age_ms(((struct upper *)context)->ks->cluster);
}

static enum ks_contact port_contact(void *context)
{
    return cluster_contact(((struct upper *)context)->ks->cluster);
}

static const uint8_t *port_node_id(void *context)
{
    return cluster_node_id(((struct upper *)context)->ks->cluster);
}

static void above_ready(void *context, bool ready)
{
    core_ready(((struct upper *)context)->core, ready);
}

static void above_applied(void *context, const struct command *command, const struct apply_result *result)
{
    struct upper *u = context;
    u->full_reports += command->type == CMD_MEMBER_REPORT;
    u->batches += command->type == CMD_REPORT_TIMES;
    core_applied(u->core, command, result);
}

static bool above_healthy(void *context)
{
    return core_engine_fault(((struct upper *)context)->core) == NULL;
}

static const struct ks_hooks above = {above_ready, above_applied, above_healthy};

static void on_turn(uv_timer_t *timer)
{
    struct upper *u = timer->data;
    size_t count = u->hangs ? 0 : u->job_count;
    if (!u->ks->open)
        return;
    for (size_t i = 0; i < count; i++) {
        job_run(u->jobs[i]);
        core_job_done(u->core, u->jobs[i]);
    }
    /* What a finished job asked for stands behind it. */
    memmove(u->jobs, u->jobs + count, (u->job_count - count) * sizeof(u->jobs[0]));
    u->job_count -= count;
    if (core_wake_ms(u->core) <= fast_mono(NULL))
        core_tick(u->core);
}

/* A rekey every three seconds of cluster time. */
static void upper_configure(struct upper *u)
{
    u->config = (struct ksd_config){.path = "ksd.conf",
                                    .listen = {lab_address(), GDOI_PORT},
                                    .cluster = {lab_address(), u->ks->port},
                                    .half_open_max = 64,
                                    .rate_per_s = 20,
                                    .rate_burst = 60,
                                    .sign_alg = SIGN_ECDSA_256};
    ike_policy_default(&u->config.ike);
    u->group = group_named("G1", 3333);
    u->group.short_lifetimes = true;
    u->group.selector_count = 1;
    assert_ok(prefix_parse(&u->group.selectors[0].src, "10.0.0.0/8"));
    assert_ok(prefix_parse(&u->group.selectors[0].dst, "10.0.0.0/8"));
    u->group.kek_lifetime_s = 3600;
    u->group.tek_lifetime_s = 6;
    if (u->ks == &u->ks->lab->ks[0]) {
        u->config.groups = &u->group;
        u->config.group_count = 1;
        u->config.has_groups = true;
    }
}

static void upper_open(struct upper *u, struct ks *ks)
{
    *u = (struct upper){.ks = ks, .clock = {fast_mono, fast_wall, NULL}};
    upper_configure(u);
    struct core_options options = {.config = &u->config,
                                   .clock = &u->clock,
                                   .rng = &rng_system,
                                   .ports = {.context = u,
                                             .send = port_send,
                                             .send_many = port_send_many,
                                             .compute = port_compute,
                                             .propose = port_propose,
                                             .state = port_state,
                                             .wrap_key = port_wrap_key,
                                             .is_primary = port_is_primary,
                                             .cluster_now_ms = port_now_ms,
                                             .node_id = port_node_id,
                                             .unrecorded_begin = port_unrecorded_begin,
                                             .unrecorded_end = port_unrecorded_end,
                                             .state_age_ms = port_state_age_ms,
                                             .repeat_report = port_repeat_report,
                                             .contact = port_contact}};
    assert_ok(core_open(&u->core, &options));
    ks->hooks = &above;
    ks->hooks_context = u;
    uv_timer_init(&ks->lab->loop, &u->turn);
    u->turn.data = u;
    uv_timer_start(&u->turn, on_turn, TURN_MS, TURN_MS);
}

static void upper_close(struct upper *u)
{
    if (u->ks->open)
        ks_close(u->ks);
    for (size_t i = 0; i < u->job_count; i++)
        job_free(u->jobs[i]);
    core_free(u->core);
    uv_close((uv_handle_t *)&u->turn, NULL);
}

static uint32_t seq_at(const struct ks *ks)
{
    const struct ks_group *group = ks_state_group_by_name(cluster_state(ks->cluster), "G1");
    return group != NULL ? group->record.seq : 0;
}

static void form(struct lab *t, struct upper u[SERVERS])
{
    for (size_t i = 0; i < SERVERS; i++)
        upper_open(&u[i], &t->ks[i]);
    lab_form_cluster(t);
    wait_for_priorities(t);
    wait_until(t, cluster_is_primary(t->ks[0].cluster) && seq_at(&t->ks[0]) > 0);
    assert_int_equal(epoch_of(&t->ks[0]), 1);
}

/* The second takes over and makes rekeys; the first still serves, and has the role no more. */
static void the_second_makes_rekeys(struct lab *t)
{
    wait_until(t, cluster_is_primary(t->ks[1].cluster));
    assert_int_equal(epoch_of(&t->ks[1]), 2);
    uint32_t seq = seq_at(&t->ks[1]);
    wait_until(t, seq_at(&t->ks[1]) > seq + 1 && seq_at(&t->ks[0]) > seq + 1);
    assert_sole_primary(&t->ks[1]);
    wait_until(t, t->ks[0].ready);
}

static void a_primary_whose_rekeys_are_not_made_loses_the_role(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    form(t, u);
    u[0].refuses = true;
    wait_until(t, core_engine_fault(u[0].core) != NULL);
    the_second_makes_rekeys(t);
    u[0].refuses = false;
    wait_until(t, core_engine_fault(u[0].core) == NULL); /* it has rested; no pre-emption */
    assert_int_equal(epoch_of(&t->ks[0]), 2);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static void a_primary_whose_threads_do_not_answer_loses_the_role(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    form(t, u);
    u[0].hangs = true;
    wait_until(t, core_engine_fault(u[0].core) == engine_fault_worker);
    the_second_makes_rekeys(t);
    assert_string_equal(condition_text(readiness_of(core_conditions(u[0].core)).cause), engine_fault_worker);
    u[0].hangs = false;
    wait_until(t, core_engine_fault(u[0].core) == NULL);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static const struct ks_group *g1(const struct lab *t)
{
    return ks_state_group_by_name(cluster_state(t->ks[0].cluster), "G1");
}

/* Bars an identity that holds no keys, and returns the number of the last reset before that. */
static uint32_t withdraw(struct lab *t, uint32_t n)
{
    struct ks *by = &t->ks[0];
    uint32_t reset_seq = g1(t)->keys.reset_seq;
    struct command bar = {.type = CMD_MEMBER_BARRED,
                          .u.member_barred = {g1(t)->record.id, identity_from_number(n), ""}};
    retry_until_ok(by, (bar.time_ms = cluster_now_ms(by->cluster),
                cluster_propose(by->cluster, &bar, on_completion, &completion)));
    return reset_seq;
}

static void only_a_withdrawal_that_an_absent_server_missed_resets_the_group(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    form(t, u);
    const struct unrecorded *watch = &t->ks[0].cluster->services->unrecorded;
    uint32_t reset_seq = withdraw(t, 1);
    wait_until(t, watch->all_applied_ms > g1(t)->holders.withdrawn_ms);
    ks_close(&t->ks[2]);
    uint32_t seq = seq_at(&t->ks[0]);
    wait_until(t, watch->settled_mono_ms > clock_mono_ms(&clock_system) && seq_at(&t->ks[0]) > seq);
    assert_false(watch->reporting_withdrawal || g1(t)->holders.unknown);
    assert_int_equal(withdraw(t, 2), reset_seq);
    wait_until(t, g1(t)->keys.reset_seq > reset_seq && !g1(t)->holders.unknown);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static void removing_an_absent_server_makes_the_holders_unknown(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    uint8_t id[NODE_ID_LEN];
    form(t, u);
    memcpy(id, cluster_node_id(t->ks[2].cluster), NODE_ID_LEN);
    ks_close(&t->ks[2]);
    wait_until(t, cluster_contact(t->ks[0].cluster) == CONTACT_SPLIT);
    assert_false(g1(t)->holders.unknown);
    retry_until_ok(&t->ks[0], cluster_node_remove(t->ks[0].cluster, id, on_completion, &completion));
    assert_true(g1(t)->holders.unknown);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static void a_restart_is_reported_only_if_registrations_were_uncommitted(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    struct ks *third = &t->ks[2];
    char marker[DISK_PATH_MAX];
    form(t, u);
    assert_ok(disk_path(marker, third->dir, UNRECORDED_FILE));
    for (int restarts = 0; restarts <= 1; restarts++) {
        assert_false(g1(t)->holders.unknown);
        ks_isolate(third);
        assert_false(cluster_unrecorded_begin(third->cluster));
        wait_until(t, cluster_unrecorded_begin(third->cluster));
        assert_int_equal(access(marker, F_OK), 0);
        if (restarts) {
            ks_close(third);
            assert_ok(ks_open(third, NULL, NULL));
        } else {
            ks_reconnect(third);
        }
        wait_until(t, access(marker, F_OK) != 0);
    }
    wait_until(t, g1(t)->holders.unknown);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static struct identity reporter(size_t n)
{
    struct addr addr = addr_v4(10, 2, 2, (uint8_t)(1 + n));
    return identity_from_addr(&addr);
}

/* Returns true if the member is asked to report again soon. */
static bool send_report(struct upper *to, size_t n, uint16_t interval_s)
{
    uint8_t request[REPORT_LEN_MAX], reply[ISAKMP_MESSAGE_MAX];
    struct writer w = writer_over(request, sizeof(request)), r = writer_over(reply, sizeof(reply));
    struct identity sender = reporter(n);
    struct addr from = lab_address();
    struct report_answer answer;
    member_report_encode(&w, &(struct member_report){.number = 1,
                                                     .group = identity_from_number(3333),
                                                     .build.level = PEER_REPORTS,
                                                     .datapath = REPORT_DATAPATH_WORKS,
                                                     .terms_digest = 1,
                                                     .interval_s = interval_s});
    wait_until(to->ks->lab, to->ks->ready);
    assert_true(member_status_report(to->core, &sender, &(struct x509_path){0}, &from, writer_bytes(&w), &r));
    assert_ok(report_answer_decode(&answer, writer_bytes(&r)));
    return answer.report_soon;
}

/* Without rekeys and periodic state marks, the cluster then commits nothing on its own. */
static void form_with_reporters(struct lab *t, struct upper u[SERVERS], uint16_t interval_s)
{
    t->mark_ms = 10 * DEADLINE_MS;
    for (size_t i = 0; i < SERVERS; i++)
        upper_open(&u[i], &t->ks[i]);
    u[0].group.tek_lifetime_s = 1000;
    /* With the default anti-replay, these members would cause a rekey to a format that they support. */
    u[0].group.replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
    lab_form_cluster(t);
    wait_until(t, g1(t) != NULL && g1(t)->record.has_kek);
    for (size_t n = 0; n < REPORTERS; n++) {
        struct command c = {.type = CMD_MEMBER_REGISTERED,
                            .u.member_registered = {.group_id = g1(t)->record.id,
                                                    .identity = reporter(n),
                                                    .endpoint = {lab_address(), GDOI_PORT},
                                                    .offered_generation = g1(t)->record.generation,
                                                    .offered_seq = g1(t)->record.seq}};
        retry_until_ok(&t->ks[0], cluster_propose(t->ks[0].cluster, &c, on_completion, &completion));
    }
    for (size_t n = 0; n < REPORTERS; n++)
        send_report(&u[0], n, interval_s);
    for (size_t i = 0; i < SERVERS; i++)
        wait_until(t, u[i].full_reports == REPORTERS);
}

/* Waits until a new second has begun on every server, and returns its start. */
static uint64_t next_second_ms(struct lab *t)
{
    uint64_t at_ms = 0;
    for (size_t i = 0; i < SERVERS; i++)
        at_ms = MAX(at_ms, (cluster_calendar_ms(t->ks[i].cluster) / 1000 + 1) * 1000);
    for (size_t i = 0; i < SERVERS; i++)
        wait_until(t, cluster_calendar_ms(t->ks[i].cluster) >= at_ms);
    return at_ms;
}

static uint32_t report_time_s(void *cluster, uint32_t slot, uint32_t stored_s)
{
    return cluster_report_time_s(cluster, slot, stored_s);
}

/* Returns the earliest of the members' last reports, as this server's API sees them. */
static uint64_t oldest_report_ms(const struct ks *ks)
{
    static struct api_options options = {.report_time_s = report_time_s};
    static struct health health = {.options = &options};
    const struct ks_group *group = ks_state_group_by_name(cluster_state(ks->cluster), "G1");
    struct store_txn *txn;
    uint64_t oldest_ms = UINT64_MAX;
    options.context = ks->cluster;
    memset(&health.report_times, 0, sizeof(health.report_times));
    assert_ok(store_begin_read(cluster_store(ks->cluster), &txn));
    health_use_store(&health, txn);
    for (size_t n = 0; n < REPORTERS; n++) {
        struct identity id = reporter(n);
        oldest_ms = MIN(oldest_ms, health_last_report_ms(&health, ks_group_member(group, &id)->report));
    }
    store_abort(txn);
    return oldest_ms;
}

/* Each member reports to one server. Returns the time of that, once every server shows it. */
static uint64_t repeat_reports(struct lab *t, struct upper u[SERVERS])
{
    uint64_t at_ms = next_second_ms(t);
    for (size_t n = 0; n < REPORTERS; n++)
        assert_false(send_report(&u[n % SERVERS], n, REPORT_INTERVAL_S));
    for (size_t i = 0; i < SERVERS; i++)
        wait_until(t, oldest_report_ms(&t->ks[i]) >= at_ms);
    return at_ms;
}

static void unchanged_reports_share_one_commit_and_survive_the_leader(void **state)
{
    struct lab *t = *state;
    struct upper u[SERVERS];
    form_with_reporters(t, u, REPORT_INTERVAL_S);
    repeat_reports(t, u);
    repeat_reports(t, u);
    assert_int_equal(u[1].batches, 0);
    struct ks *leader = leader_of(t);
    uint64_t index = applied_index_of(leader);
    leader->cluster->services->state_check.due_ms = 0;
    wait_until(t, status_of(&t->ks[1]).mark.index > index);
    assert_int_equal(status_of(&t->ks[1]).mark.index, index + 1);
    assert_int_equal(u[1].batches, 1);

    uint64_t at_ms = repeat_reports(t, u);
    ks_isolate(leader); /* It can commit nothing when it stops, as in a crash. */
    ks_close(leader);
    assert_true(oldest_report_ms(wait_for_leader(t)) >= at_ms);
    ks_start(leader);
    wait_until(t, leader->ready && oldest_report_ms(leader) >= at_ms && states_agree(t));
    assert_int_equal(u[1].batches, 2);
    assert_int_equal(u[1].full_reports, REPORTERS);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

static void a_follower_commits_the_reports_that_the_leader_missed(void **state)
{
    enum { INTERVAL_S = 8 }; /* A lost report and a failover would together make the member overdue. */
    struct lab *t = *state;
    struct upper u[SERVERS];
    form_with_reporters(t, u, INTERVAL_S);
    uint64_t at_ms = next_second_ms(t);
    for (size_t n = 0; n < REPORTERS; n++)
        assert_true(send_report(&u[2], n, INTERVAL_S));
    t->ks[2].cluster->services->reports.unsent_len = 0; /* The message is lost. */
    wait_until(t, oldest_report_ms(&t->ks[0]) >= at_ms);
    assert_int_equal(u[0].batches, 1);
    for (size_t i = SERVERS; i > 0; i--)
        upper_close(&u[i - 1]);
}

int main(int argc, char **argv)
{
    if (!lab_parse_arguments(argc, argv))
        return 1;
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_primary_whose_rekeys_are_not_made_loses_the_role),
        LAB_TEST(a_primary_whose_threads_do_not_answer_loses_the_role),
        LAB_TEST(only_a_withdrawal_that_an_absent_server_missed_resets_the_group),
        LAB_TEST(removing_an_absent_server_makes_the_holders_unknown),
        LAB_TEST(a_restart_is_reported_only_if_registrations_were_uncommitted),
        LAB_TEST(unchanged_reports_share_one_commit_and_survive_the_leader),
        LAB_TEST(a_follower_commits_the_reports_that_the_leader_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
