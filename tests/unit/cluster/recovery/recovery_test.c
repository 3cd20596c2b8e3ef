/* Recovery and fencing with real disks and connections. tests/e2e/cluster/recover.sh adds members and traffic.
 *
 * Recovery makes a new cluster from one server's data. The swap replaces the old files with the new ones.
 * A fence is a signed notice that stops the old cluster's servers from serving.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * retry_until_ok() declares the variable completion, and repeats a call through elections. The epoch
 * increases with each election of a primary. */
#include "cluster/recovery/recovery.h"

#include <sys/stat.h>

#include "cluster/apply/ks_restore.h"
#include "cluster/join/fence.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/services/removed.h"
#include "tests/unit/cluster/node/three_fixture.h"

static void commit_recovery(const struct ks *ks)
{
    struct restore_options options = {.data_dir = ks->dir,
                                      .node_key_file = ks->key,
                                      .disk = &disk_real,
                                      .rng = &rng_system,
                                      .clock = &clock_system};
    struct recovery_summary summary;
    struct restore_report report;
    struct recovery *recovery;
    assert_ok(recovery_open(&recovery, &options, &summary));
    assert_true(summary.can_fence);
    assert_ok(recovery_commit(recovery, &report));
    recovery_free(recovery);
}

static err_t finish_swap(const struct ks *ks)
{
    char archive[DISK_PATH_MAX];
    return data_swap_finish(ks->dir, (const char *[]){ks->key, NULL}, archive);
}

static void start_and_wait(struct ks *ks)
{
    ks_start(ks);
    wait_until(ks->lab, ks->ready && ks->cluster->transport != NULL);
}

/* Turns a stopped server into a new cluster, starts it, and returns the record that fences the old one. */
static void recover(struct ks *ks, struct fence_record *record)
{
    struct store_txn *txn;
    commit_recovery(ks);
    assert_ok(finish_swap(ks));
    start_and_wait(ks);
    assert_ok(store_begin_read(cluster_store(ks->cluster), &txn));
    assert_ok(fence_record_get(txn, 0, record));
    store_abort(txn);
}

static void on_reply(void *context, struct bytes reply)
{
    *(enum fence_verdict *)context = fence_reply_decode(reply).verdict;
}

static enum fence_verdict deliver_fence(struct ks *to, const struct fence_record *record)
{
    enum fence_verdict verdict = FENCE_UNSUPPORTED;
    removed_on_fence_request(to->cluster, (struct bytes){record->notice, record->notice_len}, on_reply,
                             &verdict);
    return verdict;
}

static void a_fence_needs_a_valid_signature_and_survives_a_restart(void **state)
{
    struct lab *lab = *state;
    struct fence_record record, altered;
    struct ks *old = &lab->ks[1];
    lab_form_cluster(lab);
    ks_close(&lab->ks[2]);
    recover(&lab->ks[2], &record);
    assert_int_equal(record.target_count, SERVERS);
    assert_int_equal(deliver_fence(&lab->ks[2], &record), FENCE_ABSENT);
    altered = record;
    altered.notice[8 + CLUSTER_ID_LEN] ^= 1; /* the first byte of the new cluster's ID */
    assert_int_equal(deliver_fence(old, &altered), FENCE_REJECTED);
    const uint8_t *id = cluster_state(old->cluster)->cluster.cluster_id;
    assert_ok(fence_notice_make(&altered, id, id, NULL, NULL));
    assert_int_equal(deliver_fence(old, &altered), FENCE_REJECTED);

    assert_int_equal(deliver_fence(old, &record), FENCE_ACCEPTED);
    assert_int_equal(cluster_contact(old->cluster), CONTACT_NONE);
    wait_until(lab, !lab->ks[0].ready); /* The fenced server no longer counts towards a quorum. */
    ks_close(old);
    ks_start(old);
    assert_int_equal(cluster_contact(old->cluster), CONTACT_NONE);
    assert_int_equal(old->cluster->peers.count, 0);
}

static _Atomic uint64_t skipped_ms;

static uint64_t skipping_mono_ms(UNUSED void *context)
{
    return clock_mono_ms(&clock_system) + skipped_ms;
}

static uint64_t skipping_wall_ms(UNUSED void *context)
{
    return clock_wall_ms(&clock_system) + skipped_ms;
}

static void save_reply(void *context, struct bytes reply)
{
    *(struct fence_reply *)context = fence_reply_decode(reply);
}

/* Sends an unsigned notice after the clocks have skipped that much time. */
static bool reports_no_quorum_after(struct ks *ks, uint64_t ms)
{
    const uint8_t *id = cluster_state(ks->cluster)->cluster.cluster_id;
    struct fence_record record;
    struct fence_reply reply = {0};
    assert_ok(fence_notice_make(&record, id, id, NULL, NULL));
    skipped_ms += ms;
    removed_on_fence_request(ks->cluster, (struct bytes){record.notice, record.notice_len}, save_reply,
                             &reply);
    return reply.lacks_quorum;
}

static void an_old_server_reports_a_lost_quorum_but_not_an_election(void **state)
{
    static const struct clock clock = {skipping_mono_ms, skipping_wall_ms, NULL};
    struct lab *lab = *state;
    struct ks *old = &lab->ks[1];
    lab->clock = &clock;
    lab_form_cluster(lab);
    ks_isolate(old);
    assert_false(reports_no_quorum_after(old, 0));
    ks_close(&lab->ks[0]);
    ks_close(&lab->ks[2]);
    assert_true(reports_no_quorum_after(old, 10001));
}

static void a_removed_server_cannot_fence_its_cluster(void **state)
{
    struct lab *lab = *state;
    struct fence_record record;
    uint8_t id[NODE_ID_LEN];
    lab_form_cluster(lab);
    memcpy(id, cluster_node_id(lab->ks[2].cluster), sizeof(id));
    ks_close(&lab->ks[2]);
    retry_until_ok(&lab->ks[0], cluster_node_remove(lab->ks[0].cluster, id, on_completion, &completion));
    recover(&lab->ks[2], &record);
    assert_int_equal(deliver_fence(&lab->ks[0], &record), FENCE_REJECTED);
}

static void an_interrupted_swap_is_resumed(void **state)
{
    struct ks *ks = &((struct lab *)*state)->ks[0];
    char path[DISK_PATH_MAX];
    start_and_wait(ks);
    ks_close(ks);
    commit_recovery(ks);
    /* A directory in the way of one file stops the move midway. */
    assert_ok(disk_path(path, ks->dir, ".recovery-old"));
    assert_ok(disk_make_dir(path));
    assert_ok(disk_path(path, ks->dir, ".recovery-old/node.id"));
    assert_ok(disk_make_dir(path));
    assert_int_not_equal(finish_swap(ks), E_OK);
    assert_true(data_swap_is_pending(ks->dir));
    assert_int_equal(rmdir(path), 0);
    assert_ok(finish_swap(ks));
    assert_false(data_swap_is_pending(ks->dir));
    start_and_wait(ks);
    assert_true(epoch_of(ks) > RESTORE_EPOCH_JUMP);
    assert_ok(disk_path(path, ks->dir, "before-recovery-1/wal/raft.meta"));
    assert_int_equal(access(path, F_OK), 0);
}

static void a_later_restore_of_the_same_data_uses_other_sequence_numbers(void **state)
{
    static struct ks_group first, second;
    static struct ks_state restored = {.group_count = 1};
    (void)state;
    restored.groups[0] = &first;
    ks_restore_stagger(&restored, 1800000000);
    restored.groups[0] = &second;
    ks_restore_stagger(&restored, 1800000600);
    /* The restores are 600 s apart, and each second adds one sequence number. */
    assert_int_equal(second.record.seq - first.record.seq, 600);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_fence_needs_a_valid_signature_and_survives_a_restart),
        LAB_TEST(an_old_server_reports_a_lost_quorum_but_not_an_election),
        LAB_TEST(a_removed_server_cannot_fence_its_cluster),
        LAB_TEST(an_interrupted_swap_is_resumed),
        cmocka_unit_test(a_later_restore_of_the_same_data_uses_other_sequence_numbers),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
