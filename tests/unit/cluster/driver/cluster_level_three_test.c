/* Servers of different releases share a cluster, whose level rises once all of them support it.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. ks_open(ks, via, token) starts ks, which joins through via if it
 * has no data. retry_until_ok() declares the variable completion, and repeats a call through elections.
 * row_of(a, b) is b's row in a's node table. level_own describes this build, which a server runs if its
 * build field is NULL. */
#include "cluster/driver/heartbeat.h"
#include "cluster/services/services.h"
#include "tests/unit/cluster/node/three_fixture.h"

enum { OWN_LEVEL = CLUSTER_LEVEL, NEXT_LEVEL };

static const struct peer *peer_of(const struct ks *observer, const struct ks *subject)
{
    return peers_find(observer->cluster, subject->cluster->node_id);
}

/* Describes a release that supports cluster levels up to the given one. CMD_NODE_PRIORITY serves as an
 * example of a command that requires the next level. The result is static, because the servers use it until the
 * teardown. */
static const struct level_build *build_of(uint32_t level)
{
    static struct level_build builds[NEXT_LEVEL + 1];
    builds[level] = level_own;
    builds[level].level = level;
    builds[level].of_command[CMD_NODE_PRIORITY] = NEXT_LEVEL;
    return &builds[level];
}

static void each_server_reports_the_level_of_its_build(void **state)
{
    struct lab *lab = *state;
    struct cluster_peer_status peers[KS_NODE_MAX];
    lab->ks[1].build = build_of(NEXT_LEVEL);
    lab_form_cluster(lab);
    wait_until(lab, peer_of(&lab->ks[0], &lab->ks[1])->level == NEXT_LEVEL &&
                        peer_of(&lab->ks[0], &lab->ks[2])->level == OWN_LEVEL);
    assert_int_equal(cluster_peers(lab->ks[0].cluster, peers), 3);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(peers[i].level,
                         memcmp(peers[i].node.id, lab->ks[1].cluster->node_id, NODE_ID_LEN) == 0 ? NEXT_LEVEL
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

/* Release 0.1.0 sent shorter heartbeats. */
static void a_heartbeat_of_an_old_version_is_ignored_and_logged_once(void **state)
{
    struct lab *lab = *state;
    uint8_t heartbeat[2 + 8 + 8 + 8 + 32] = {1, 0,
                                             0xff}; /* the version, the flags and a huge applied index */
    lab_form_cluster(lab);
    struct cluster *c = lab->ks[0].cluster;
    struct peer *peer = peers_find(c, lab->ks[1].cluster->node_id);
    const uint64_t applied = peer->applied_index, logged = event_count(EV_SERVER_TOO_OLD);
    heartbeat_on_message(c, peer, BYTES_OF(heartbeat));
    heartbeat_on_message(c, peer, BYTES_OF(heartbeat));
    assert_int_equal(peer->applied_index, applied);
    assert_int_equal(event_count(EV_SERVER_TOO_OLD), logged + 1);
}

static void a_build_below_the_service_level_is_ignored_and_logged(void **state)
{
    static struct level_build announced;
    struct lab *lab = *state;
    announced = level_own;
    lab->ks[1].build = &announced;
    lab_form_cluster(lab);
    ks_close(&lab->ks[2]);
    ks_close(&lab->ks[0]);
    const uint64_t logged = event_count(EV_SERVER_TOO_OLD);
    announced.level = SERVICE_LEVEL - 1; /* Its heartbeats carry this level. */
    ks_start(&lab->ks[0]);
    wait_until(lab, event_count(EV_SERVER_TOO_OLD) == logged + 1);
    assert_false(peer_of(&lab->ks[0], &lab->ks[1])->has_heartbeat);
    wait_until(lab, lab->ks[1].fatal == E_OLD_BUILD); /* It still hears the cluster level. */
    assert_false(lab->ks[0].ready);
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

static void assert_new_command_refused(struct ks *via)
{
    struct completion completion;
    struct cluster_status status;
    wait_until(via->lab, via->ready);
    assert_err(set_priority(via, via, &completion), E_UNSUPPORTED);
    cluster_status(via->cluster, &status);
    assert_int_equal(status.level, OWN_LEVEL);
    assert_int_equal(status.level_refused, NEXT_LEVEL);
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

/* The first policy file would otherwise be checked against the previous release's level. */
static void a_new_cluster_has_its_level_before_its_first_primary(void **state)
{
    struct lab *lab = *state;
    ks_start(&lab->ks[0]);
    wait_until(lab, node_knows_primary(lab->ks[0].cluster));
    assert_int_equal(cluster_state(lab->ks[0].cluster)->level, OWN_LEVEL);
}

static void the_level_rises_when_the_last_server_is_upgraded(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(OWN_LEVEL), *new_build = build_of(NEXT_LEVEL);
    form_with_build(lab, old_build);
    assert_new_command_refused(&lab->ks[0]);
    upgrade(&lab->ks[2], new_build);
    upgrade(&lab->ks[1], new_build);
    assert_new_command_refused(wait_for_leader(lab));
    assert_new_command_refused(&lab->ks[1]);
    assert_true(all_at_level(lab, OWN_LEVEL));
    uint64_t logged = event_count(EV_CLUSTER_LEVEL);
    upgrade(&lab->ks[0], new_build);
    wait_until(lab, all_at_level(lab, NEXT_LEVEL));
    assert_true(event_count(EV_CLUSTER_LEVEL) > logged);
    wait_until(lab, states_agree(lab));
    for (size_t i = 0; i < SERVERS; i++)
        retry_until_ok(&lab->ks[i], set_priority(&lab->ks[i], &lab->ks[i], &completion));
    wait_until(lab, row_of(&lab->ks[0], &lab->ks[2])->priority == 70);
    /* The level is in the store, so it survives a restart. */
    upgrade(&lab->ks[1], new_build);
    assert_int_equal(cluster_state(lab->ks[1].cluster)->level, NEXT_LEVEL);
    wait_until(lab, states_agree(lab));
}

/* The leader cannot know which build an absent server runs. */
static void the_level_waits_for_a_server_that_is_down(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(OWN_LEVEL), *new_build = build_of(NEXT_LEVEL);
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
    assert_int_equal(cluster_state(lab->ks[0].cluster)->level, OWN_LEVEL);
    lab->ks[2].build = new_build;
    ks_start(&lab->ks[2]);
    wait_until(lab, all_at_level(lab, NEXT_LEVEL));
}

static void a_build_below_the_level_does_not_start(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(OWN_LEVEL), *new_build = build_of(NEXT_LEVEL);
    form_with_build(lab, new_build);
    wait_until(lab, all_at_level(lab, NEXT_LEVEL));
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
    const struct level_build *old_build = build_of(OWN_LEVEL), *new_build = build_of(NEXT_LEVEL);
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = NEXT_LEVEL};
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
    wait_until(lab, all_at_level(lab, NEXT_LEVEL) && states_agree(lab));
    retry_until_ok(&lab->ks[0], set_priority(&lab->ks[0], &lab->ks[0], &completion));
}

static void a_build_below_the_level_cannot_join(void **state)
{
    struct lab *lab = *state;
    const struct level_build *old_build = build_of(OWN_LEVEL), *new_build = build_of(NEXT_LEVEL);
    struct cluster_status status;
    lab->ks[0].build = new_build;
    ks_create_cluster(&lab->ks[0]);
    wait_until(lab, cluster_state(lab->ks[0].cluster)->level == NEXT_LEVEL);
    make_token(&lab->ks[0], lab->ks[1].token);
    lab->ks[1].build = old_build;
    assert_err(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token), E_OLD_BUILD);
    cluster_status(lab->ks[0].cluster, &status);
    assert_int_equal(status.join_refused, 1);
    assert_int_equal(cluster_state(lab->ks[0].cluster)->node_count, 1);
    lab->ks[1].build = new_build; /* The token is still valid. */
    assert_ok(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token));
    wait_until(lab, lab->ks[1].ready);
    assert_int_equal(cluster_state(lab->ks[1].cluster)->level, NEXT_LEVEL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(each_server_reports_the_level_of_its_build),
        LAB_TEST(a_heartbeat_of_an_old_version_is_ignored_and_logged_once),
        LAB_TEST(a_build_below_the_service_level_is_ignored_and_logged),
        LAB_TEST(a_heartbeat_of_a_later_version_is_accepted),
        LAB_TEST(a_new_cluster_has_its_level_before_its_first_primary),
        LAB_TEST(the_level_rises_when_the_last_server_is_upgraded),
        LAB_TEST(the_level_waits_for_a_server_that_is_down),
        LAB_TEST(a_build_below_the_level_does_not_start),
        LAB_TEST(a_server_below_the_new_level_stops_and_logs_the_reason),
        LAB_TEST(a_build_below_the_level_cannot_join),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
