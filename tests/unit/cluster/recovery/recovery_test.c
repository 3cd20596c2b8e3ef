/* Recovery and fencing with real disks and connections. tests/e2e/recover.sh adds members and traffic. */
#include "cluster/recovery/recovery.h"

#include <sys/stat.h>

#include "cluster/apply/ks_restore.h"
#include "cluster/join/fence.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/services/removed.h"
#include "tests/unit/cluster/node/three_fixture.h"

static void commit_recovery(const struct ks *ks)
{
    struct restore_options options = {ks->dir, ks->key, &disk_real, &rng_system, NULL, NULL, &clock_system};
    struct recovery_summary summary;
    struct restore_report report;
    struct recovery *recovery;
    assert_ok(recovery_open(&recovery, &options, &summary));
    assert_true(summary.can_fence);
    assert_ok(recovery_commit(recovery, &report));
    recovery_free(recovery);
}

static err_t finish(const struct ks *ks)
{
    char archive[DISK_PATH_MAX];
    return data_swap_finish(ks->dir, (const char *[]){ks->key, NULL}, archive);
}

static void start(struct ks *ks)
{
    assert_ok(ks_open(ks, NULL, NULL));
    until(ks->all, ks->ready && ks->cluster->transport != NULL);
}

static void recover(struct ks *ks, struct fence_record *record)
{
    struct store_txn *txn;
    commit_recovery(ks);
    assert_ok(finish(ks));
    start(ks);
    assert_ok(store_begin_read(cluster_store(ks->cluster), &txn));
    assert_ok(fence_record_get(txn, 0, record));
    store_abort(txn);
}

static void on_reply(void *context, struct bytes reply)
{
    *(enum fence_verdict *)context = fence_reply_decode(reply).verdict;
}

static enum fence_verdict deliver(struct ks *to, const struct fence_record *record)
{
    enum fence_verdict verdict = FENCE_UNSUPPORTED;
    removed_on_fence_request(to->cluster, (struct bytes){record->notice, record->notice_len}, on_reply,
                             &verdict);
    return verdict;
}

static void a_fence_needs_a_valid_signature_and_survives_a_restart(void **state)
{
    struct three *t = *state;
    struct fence_record record, altered;
    struct ks *old = &t->ks[1];
    three_form(t);
    ks_close(&t->ks[2]);
    recover(&t->ks[2], &record);
    assert_int_equal(record.target_count, SERVERS);
    assert_int_equal(deliver(&t->ks[2], &record), FENCE_ABSENT);
    altered = record;
    altered.notice[8 + CLUSTER_ID_LEN] ^= 1;
    assert_int_equal(deliver(old, &altered), FENCE_REJECTED);
    const uint8_t *id = cluster_state(old->cluster)->cluster.cluster_id;
    assert_ok(fence_notice_make(&altered, id, id, NULL, NULL));
    assert_int_equal(deliver(old, &altered), FENCE_REJECTED);

    assert_int_equal(deliver(old, &record), FENCE_ACCEPTED);
    assert_int_equal(cluster_contact(old->cluster), CONTACT_NONE);
    until(t, !t->ks[0].ready); /* It no longer completes a quorum. */
    ks_close(old);
    assert_ok(ks_open(old, NULL, NULL));
    assert_int_equal(cluster_contact(old->cluster), CONTACT_NONE);
    assert_int_equal(old->cluster->peers.count, 0);
}

static void a_removed_server_cannot_fence_its_cluster(void **state)
{
    struct three *t = *state;
    struct fence_record record;
    uint8_t id[NODE_ID_LEN];
    three_form(t);
    memcpy(id, cluster_node_id(t->ks[2].cluster), sizeof(id));
    ks_close(&t->ks[2]);
    repeat(&t->ks[0], cluster_node_remove(t->ks[0].cluster, id, on_ending, &ending));
    recover(&t->ks[2], &record);
    assert_int_equal(deliver(&t->ks[0], &record), FENCE_REJECTED);
}

static void an_interrupted_swap_is_resumed(void **state)
{
    struct ks *ks = &((struct three *)*state)->ks[0];
    char path[DISK_PATH_MAX];
    start(ks);
    ks_close(ks);
    commit_recovery(ks);
    /* A directory in the way of one file stops the move midway. */
    assert_ok(disk_path(path, ks->dir, ".recovery-old"));
    assert_ok(disk_make_dir(path));
    assert_ok(disk_path(path, ks->dir, ".recovery-old/node.id"));
    assert_ok(disk_make_dir(path));
    assert_int_not_equal(finish(ks), E_OK);
    assert_true(data_swap_is_pending(ks->dir));
    assert_int_equal(rmdir(path), 0);
    assert_ok(finish(ks));
    assert_false(data_swap_is_pending(ks->dir));
    start(ks);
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
    assert_int_equal(second.record.seq - first.record.seq, 600);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(a_fence_needs_a_valid_signature_and_survives_a_restart),
        THREE(a_removed_server_cannot_fence_its_cluster),
        THREE(an_interrupted_swap_is_resumed),
        cmocka_unit_test(a_later_restore_of_the_same_data_uses_other_sequence_numbers),
    };
    return three_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
