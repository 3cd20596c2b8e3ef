/* Servers of different releases share a cluster, whose level rises once all of them support it.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. ks_open(ks, via, token) starts ks, which joins through via if it
 * has no data. retry_until_ok() declares the variable completion, and repeats a call through elections.
 * row_of(a, b) is b's row in a's node table. level_own describes this build, which a server runs if its
 * build field is NULL. */
#include "cluster/services/services.h"
#include "tests/unit/cluster/node/three_fixture.h"

enum { OWN_LEVEL = CLUSTER_LEVEL };

static const struct peer *peer_of(const struct ks *observer, const struct ks *subject)
{
    return peers_find(observer->cluster, subject->cluster->node_id);
}

/* Describes a release that supports cluster levels up to the given one. CMD_NODE_PRIORITY serves as an
 * example of a command that requires level 2. The result is static, because the servers use it until the
 * teardown. */
static const struct level_build *build_of(uint32_t level)
{
    static struct level_build builds[OWN_LEVEL + 2];
    builds[level] = level_own;
    builds[level].level = level;
    builds[level].of_command[CMD_NODE_PRIORITY] = 2;
    return &builds[level];
}

static void each_server_reports_the_level_of_its_build(void **state)
{
    struct lab *lab = *state;
    struct cluster_peer_status peers[KS_NODE_MAX];
    lab->ks[1].build = build_of(OWN_LEVEL + 1);
    lab_form_cluster(lab);
    wait_until(lab, peer_of(&lab->ks[0], &lab->ks[1])->level == OWN_LEVEL + 1 &&
                        peer_of(&lab->ks[0], &lab->ks[2])->level == OWN_LEVEL);
    assert_int_equal(cluster_peers(lab->ks[0].cluster, peers), 3);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(peers[i].level,
                         memcmp(peers[i].node.id, lab->ks[1].cluster->node_id, NODE_ID_LEN) == 0
                             ? OWN_LEVEL + 1
                             : OWN_LEVEL);
    /* A server can return with another build, so its level is learned again. */
    ks_close(&lab->ks[1]);
    lab->ks[1].build = NULL;
    ks_start(&lab->ks[1]);
    wait_until(lab, peer_of(&lab->ks[0], &lab->ks[1])->level == OWN_LEVEL);
}

/* Returns true if server 0 has recorded the applied index of this handmade heartbeat. Otherwise sends the
 * heartbeat from server 1. The caller repeats this, because a real heartbeat can overwrite the values before
 * the test sees them. */
static bool deliver_heartbeat(const struct lab *lab, const struct writer *heartbeat, uint64_t applied)
{
    if (peer_of(&lab->ks[0], &lab->ks[1])->applied_index == applied)
        return true;
    IGNORE(raft_transport_send(lab->ks[1].cluster->transport, lab->ks[0].cluster->node_id, MSG_HEARTBEAT,
                               writer_bytes(heartbeat)));
    return false;
}

/* Heartbeat versions 1 and 2 predate cluster levels. */
static void a_heartbeat_without_a_level_means_level_1(void **state)
{
    struct lab *lab = *state;
    uint8_t buf[80];
    lab->ks[1].build = build_of(OWN_LEVEL + 1);
    lab_form_cluster(lab);
    wait_until(lab, peer_of(&lab->ks[0], &lab->ks[1])->level == OWN_LEVEL + 1);
    uint64_t applied = peer_of(&lab->ks[0], &lab->ks[1])->applied_index;
    for (uint8_t version = 1; version <= 2; version++) {
        struct writer w = writer_over(buf, sizeof(buf));
        write_u8(&w, version);
        write_u8(&w, 1);                         /* flags */
        write_u64(&w, applied + 1000 + version); /* the applied index */
        write_zeros(&w, 8 + 8 + 32);             /* the commit index and the state mark */
        if (version == 2)
            write_u64(&w, cluster_now_ms(lab->ks[1].cluster));
        wait_until(lab, deliver_heartbeat(lab, &w, applied + 1000 + version));
        assert_int_equal(peer_of(&lab->ks[0], &lab->ks[1])->level, 1);
        wait_until(lab, peer_of(&lab->ks[0], &lab->ks[1])->level == OWN_LEVEL + 1); /* the next real one */
    }
}

/* During a rolling upgrade, an older server ignores the fields that it does not know. */
static void a_heartbeat_of_a_later_version_is_accepted(void **state)
{
    struct lab *lab = *state;
    uint8_t buf[200];
    lab_form_cluster(lab);
    uint64_t applied = peer_of(&lab->ks[0], &lab->ks[1])->applied_index;
    struct writer w = writer_over(buf, sizeof(buf));
    write_u8(&w, 77);              /* the version */
    write_u8(&w, 1);               /* flags */
    write_u64(&w, applied + 1000); /* the applied index */
    write_zeros(&w, 8 + 8 + 32);   /* the commit index and the state mark */
    write_u64(&w, cluster_now_ms(lab->ks[1].cluster));
    write_u32(&w, 9); /* the build's level */
    write_u32(&w, 1); /* the cluster level */
    write_zeros(&w, 2 * (size_t)PROMISE_LEN);
    write_zeros(&w, 40); /* later fields */
    wait_until(lab, deliver_heartbeat(lab, &w, applied + 1000));
    assert_int_equal(peer_of(&lab->ks[0], &lab->ks[1])->level, 9);
}

static err_t set_priority(struct ks *via, const struct ks *subject, struct completion *completion)
{
    *completion = (struct completion){0};
    return cluster_priority(via->cluster, subject->cluster->node_id, 70, on_completion, completion);
}

static void assert_level_2_command_refused(struct ks *via)
{
    struct completion completion;
    struct cluster_status status;
    wait_until(via->lab, via->ready);
    assert_err(set_priority(via, via, &completion), E_UNSUPPORTED);
    cluster_status(via->cluster, &status);
    assert_int_equal(status.level, 1);
    assert_int_equal(status.level_refused, 2);
}

static void upgrade(struct ks *ks, const struct level_build *build)
{
    ks_close(ks);
    ks->build = build;
    ks_start(ks);
    wait_until(ks->lab, ks->ready);
}

static bool all_at_level(const struct lab *lab, uint32_t level)
{
    bool all = true;
    for (size_t i = 0; i < SERVERS; i++)
        all &= cluster_state(lab->ks[i].cluster)->level == level;
    return all;
}

static void form_with_build(struct lab *lab, const struct level_build *build)
{
    for (size_t i = 0; i < SERVERS; i++)
        lab->ks[i].build = build;
    lab_form_cluster(lab);
}

static void the_level_rises_when_the_last_server_is_upgraded(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    form_with_build(lab, old_build);
    assert_level_2_command_refused(&lab->ks[0]);
    upgrade(&lab->ks[2], new_build);
    upgrade(&lab->ks[1], new_build);
    assert_level_2_command_refused(wait_for_leader(lab));
    assert_level_2_command_refused(&lab->ks[1]);
    assert_true(all_at_level(lab, 1));
    uint64_t logged = event_count(EV_CLUSTER_LEVEL);
    upgrade(&lab->ks[0], new_build);
    wait_until(lab, all_at_level(lab, 2));
    assert_true(event_count(EV_CLUSTER_LEVEL) > logged);
    wait_until(lab, states_agree(lab));
    for (size_t i = 0; i < SERVERS; i++)
        retry_until_ok(&lab->ks[i], set_priority(&lab->ks[i], &lab->ks[i], &completion));
    wait_until(lab, row_of(&lab->ks[0], &lab->ks[2])->priority == 70);
    /* The level is in the store, so it survives a restart. */
    upgrade(&lab->ks[1], new_build);
    assert_int_equal(cluster_state(lab->ks[1].cluster)->level, 2);
    wait_until(lab, states_agree(lab));
}

/* The leader cannot know which build an absent server runs. */
static void the_level_waits_for_a_server_that_is_down(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    form_with_build(lab, old_build);
    ks_close(&lab->ks[2]);
    upgrade(&lab->ks[1], new_build);
    upgrade(&lab->ks[0], new_build);
    struct ks *leader = wait_for_leader(lab);
    /* Twenty more commits give the leader ample opportunity to raise the level. */
    uint64_t end = applied_index_of(leader) + 20;
    while (applied_index_of(leader) < end) {
        struct group_config busy = group_named("busy", 5);
        busy.tek_lifetime_s = 3600 + (uint32_t)applied_index_of(leader) % 1000;
        set_group(leader, &busy);
        leader = wait_for_leader(lab);
    }
    assert_int_equal(cluster_state(lab->ks[0].cluster)->level, 1);
    lab->ks[2].build = new_build;
    ks_start(&lab->ks[2]);
    wait_until(lab, all_at_level(lab, 2));
}

/* At level 1, a server records its certificate only after it has started to use it. The level can rise in
 * between, and the server must still be able to reconnect. */
static void a_certificate_that_was_unrecorded_when_the_level_rose_is_accepted(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    form_with_build(lab, old_build);
    wait_until(lab, lab->ks[2].ready && row_of(&lab->ks[0], &lab->ks[2])->cert.not_after_s != 0);
    struct services *services = lab->ks[2].cluster->services;
    struct node_cert first = services->cert.presented;
    services->renewal.proposed = true; /* This keeps it from recording the new certificate. */
    assert_ok(cluster_cert_renew(lab->ks[2].cluster, NULL));
    wait_until(lab,
               memcmp(services->cert.presented.fingerprint, first.fingerprint, NODE_FINGERPRINT_LEN) != 0);
    upgrade(&lab->ks[1], new_build);
    upgrade(&lab->ks[0], new_build);
    ks_close(&lab->ks[2]);
    lab->ks[2].build = new_build;
    ks_start(&lab->ks[2]);
    services = lab->ks[2].cluster->services;
    services->renewal.proposed = true;
    services->renewal.retry_ms = UINT64_MAX; /* It must not request another one either. */
    wait_until(lab, all_at_level(lab, 2));
    ks_isolate(&lab->ks[2]);
    services->renewal.proposed = false;
    ks_reconnect(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
    wait_until(lab, memcmp(row_of(&lab->ks[0], &lab->ks[2])->cert.fingerprint,
                           services->cert.presented.fingerprint, NODE_FINGERPRINT_LEN) == 0);
}

static void a_build_below_the_level_does_not_start(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    form_with_build(lab, new_build);
    wait_until(lab, all_at_level(lab, 2));
    ks_close(&lab->ks[2]);
    lab->ks[2].build = old_build;
    uint64_t logged = event_count(EV_BUILD_TOO_OLD);
    assert_err(ks_open(&lab->ks[2], NULL, NULL), E_OLD_BUILD);
    assert_int_equal(event_count(EV_BUILD_TOO_OLD), logged + 1);
    lab->ks[2].build = new_build; /* The failed start has not damaged the data. */
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
}

/* This happens if a server is downgraded just as the leader raises the level. It learns the new level from
 * the log or from a heartbeat, whichever comes first. */
static void a_server_below_the_new_level_stops_and_logs_the_reason(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    struct cmd_cluster_level_set *set = &command.u.cluster_level_set;
    form_with_build(lab, old_build);
    upgrade(&lab->ks[1], new_build);
    upgrade(&lab->ks[0], new_build);
    for (size_t i = 0; i < SERVERS; i++)
        memcpy(set->servers[set->server_count++], lab->ks[i].cluster->node_id, NODE_ID_LEN);
    uint64_t logged = event_count(EV_BUILD_TOO_OLD), failed = event_count(EV_STORAGE_FAILED);
    retry_until_ok(&lab->ks[0], (command.time_ms = cluster_now_ms(lab->ks[0].cluster),
                                 cluster_propose(lab->ks[0].cluster, &command, on_completion, &completion)));
    wait_until(lab, lab->ks[2].fatal == E_OLD_BUILD);
    assert_int_equal(event_count(EV_BUILD_TOO_OLD), logged + 1);
    assert_int_equal(event_count(EV_STORAGE_FAILED), failed);
    upgrade(&lab->ks[2], new_build);
    wait_until(lab, all_at_level(lab, 2) && states_agree(lab));
    retry_until_ok(&lab->ks[0], set_priority(&lab->ks[0], &lab->ks[0], &completion));
}

static void a_build_below_the_level_cannot_join(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(1), *new_build = build_of(2);
    struct cluster_status status;
    lab->ks[0].build = new_build;
    ks_create_cluster(&lab->ks[0]);
    wait_until(lab, cluster_state(lab->ks[0].cluster)->level == 2);
    make_token(&lab->ks[0], lab->ks[1].token);
    lab->ks[1].build = old_build;
    assert_err(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token), E_OLD_BUILD);
    cluster_status(lab->ks[0].cluster, &status);
    assert_int_equal(status.join_refused, 1);
    assert_int_equal(cluster_state(lab->ks[0].cluster)->node_count, 1);
    lab->ks[1].build = new_build; /* The token is still valid. */
    assert_ok(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token));
    wait_until(lab, lab->ks[1].ready);
    assert_int_equal(cluster_state(lab->ks[1].cluster)->level, 2);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(each_server_reports_the_level_of_its_build),
        LAB_TEST(a_heartbeat_without_a_level_means_level_1),
        LAB_TEST(a_heartbeat_of_a_later_version_is_accepted),
        LAB_TEST(the_level_rises_when_the_last_server_is_upgraded),
        LAB_TEST(the_level_waits_for_a_server_that_is_down),
        LAB_TEST(a_certificate_that_was_unrecorded_when_the_level_rose_is_accepted),
        LAB_TEST(a_build_below_the_level_does_not_start),
        LAB_TEST(a_server_below_the_new_level_stops_and_logs_the_reason),
        LAB_TEST(a_build_below_the_level_cannot_join),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
