/* A server whose disk fails or stalls gives up its roles, and the rest of the cluster continues.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>

#include "tests/unit/cluster/node/three_fixture.h"

enum { SLOW_LIMIT_MS = 300 };

/* The faulty disk blocks in sync while a test holds this lock. */
static pthread_mutex_t sync_lock = PTHREAD_MUTEX_INITIALIZER;

struct faulty_disk {
    struct disk disk;
    atomic_int errnum; /* If not 0, writes fail with this errno. */
};

static ssize_t faulty_pwrite(void *context, int fd, const void *data, size_t len, off_t at)
{
    struct faulty_disk *faulty = context;
    errno = atomic_load(&faulty->errnum);
    return errno != 0 ? -1 : pwrite(fd, data, len, at);
}

static int faulty_sync(void *context, int fd)
{
    (void)context;
    pthread_mutex_lock(&sync_lock);
    pthread_mutex_unlock(&sync_lock);
    return fdatasync(fd);
}

static struct faulty_disk faulty;

/* Server 0 has the faulty disk, and is both the leader and the primary. */
static void form_with_faulty_disk(struct lab *lab)
{
    faulty = (struct faulty_disk){.disk = {faulty_pwrite, faulty_sync, &faulty, NULL}};
    lab->ks[0].disk = &faulty.disk;
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    wait_until(lab, leader_of(lab) == &lab->ks[0] && cluster_is_primary(lab->ks[0].cluster));
}

/* The result is ignored, because an earlier write may already have stopped the server. */
static void trigger_write(struct lab *lab)
{
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(lab->ks[0].cluster)};
    static struct completion completion;
    command.u.group_set.config = (struct group_config[]){group_named("poke", 4)};
    IGNORE(cluster_propose(lab->ks[0].cluster, &command, on_completion, &completion));
}

static void assert_only_first_server_stops(struct lab *lab, err_t expected)
{
    struct group_config after = group_named("after", 7);
    trigger_write(lab);
    wait_until(lab, lab->ks[0].fatal != E_OK);
    assert_err(lab->ks[0].fatal, expected);
    assert_false(lab->ks[0].ready);
    ks_close(&lab->ks[0]); /* ksd exits after a fatal error. */
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    set_group(&lab->ks[2], &after);
    wait_until(lab, states_agree(lab));
    assert_sole_primary(&lab->ks[1]);
    /* Once its disk is repaired, the server catches up. */
    atomic_store(&faulty.errnum, 0);
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready && states_agree(lab));
    assert_sole_primary(&lab->ks[1]);
}

static void a_full_disk_stops_only_that_server(void **state)
{
    form_with_faulty_disk(*state);
    atomic_store(&faulty.errnum, ENOSPC);
    assert_only_first_server_stops(*state, E_FULL);
}

static void an_io_error_stops_only_that_server(void **state)
{
    form_with_faulty_disk(*state);
    atomic_store(&faulty.errnum, EIO);
    assert_only_first_server_stops(*state, E_IO);
}

static void a_read_only_disk_stops_only_that_server(void **state)
{
    form_with_faulty_disk(*state);
    atomic_store(&faulty.errnum, EROFS);
    assert_only_first_server_stops(*state, E_READ_ONLY);
}

static void a_server_with_a_stalled_disk_loses_its_roles_and_recovers(void **state)
{
    struct lab *lab = *state;
    struct group_config after = group_named("after", 7);
    lab->disk_slow_ms = SLOW_LIMIT_MS;
    form_with_faulty_disk(lab);
    pthread_mutex_lock(&sync_lock);
    trigger_write(lab);
    wait_until(lab, status_of(&lab->ks[0]).disk_slow);
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster) && leader_of(lab) != &lab->ks[0] &&
                        leader_of(lab) != NULL);
    set_group(&lab->ks[2], &after);
    pthread_mutex_unlock(&sync_lock);
    wait_until(lab, !status_of(&lab->ks[0]).disk_slow);
    wait_until(lab, lab->ks[0].ready && states_agree(lab));
    assert_ok(lab->ks[0].fatal);
    assert_sole_primary(&lab->ks[1]); /* The role does not return to server 0. */
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_full_disk_stops_only_that_server),
        LAB_TEST(an_io_error_stops_only_that_server),
        LAB_TEST(a_read_only_disk_stops_only_that_server),
        LAB_TEST(a_server_with_a_stalled_disk_loses_its_roles_and_recovers),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
