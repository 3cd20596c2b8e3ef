/* A sync that failed, as Linux has it: what was written stays readable until the machine stops, later syncs report success, and the same octets
 * written again in their place do not reach the disk either. */
#include "tests/unit/cluster/log/wal_fixture.h"

enum { LOST_MAX = 8 };

struct lost {
    uint64_t inode;
    off_t at;
    size_t len;
    uint8_t *old;
};

struct bad_disk {
    struct disk ops;
    bool fails; /* the next sync */
    struct lost last, lost[LOST_MAX];
    size_t count;
};

static uint64_t inode_of(int fd)
{
    struct stat st;
    assert_int_equal(fstat(fd, &st), 0);
    return (uint64_t)st.st_ino;
}

static ssize_t bad_pwrite(void *context, int fd, const void *data, size_t len, off_t at)
{
    struct bad_disk *d = context;
    free(d->last.old);
    d->last = (struct lost){inode_of(fd), at, len, calloc(1, len)};
    assert_true(pread(fd, d->last.old, len, at) >= 0);
    return pwrite(fd, data, len, at);
}

static int bad_sync(void *context, int fd)
{
    struct bad_disk *d = context;
    (void)fd;
    if (!d->fails)
        return 0;
    d->fails = false;
    assert_true(d->count < LOST_MAX);
    d->lost[d->count++] = d->last;
    d->last = (struct lost){0};
    errno = EIO;
    return -1;
}

/* The machine is started anew: what no sync has brought to the disk is as it was, if the file is still the same one. */
static void reboot(struct bad_disk *d, const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    while (d->count > 0) {
        struct lost *lost = &d->lost[--d->count];
        if (lost->inode == inode_of(fd))
            assert_int_equal(pwrite(fd, lost->old, lost->len, lost->at), lost->len);
        free(lost->old);
    }
    close(fd);
}

static void bad_disk_init(struct bad_disk *d, struct fixture *f)
{
    *d = (struct bad_disk){.ops = {bad_pwrite, bad_sync, d, NULL}};
    f->disk = &d->ops;
    assert_ok(reopen(f));
}

static void a_log_outlives_a_failed_sync_a_restart_and_a_reboot(void **state)
{
    struct fixture *f = *state;
    struct bad_disk disk;
    char path[128];
    segment_path(f, 0, path);
    bad_disk_init(&disk, f);
    append_one(f, 1, 1, 64);
    disk.fails = true;
    add(f, 2, 1, 640);
    assert_err(wal_append(f->wal, &f->batch), E_IO);
    assert_ok(reopen(f)); /* the process is started again, and counts what it reads */
    assert_int_equal(f->seen.last, 2);
    append_one(f, 3, 2, 64);
    reboot(&disk, path);
    assert_ok(reopen(f));
    assert_int_equal(f->seen.last, 3);
    assert_int_equal(f->report.cut_bytes, 0);
    free(disk.last.old);
    f->disk = &disk_real;
}

static void a_failed_sync_and_a_reboot_at_once_lose_what_was_not_acknowledged(void **state)
{
    struct fixture *f = *state;
    struct bad_disk disk;
    char path[128];
    segment_path(f, 0, path);
    bad_disk_init(&disk, f);
    append_one(f, 1, 1, 64);
    disk.fails = true;
    add(f, 2, 1, 640);
    assert_err(wal_append(f->wal, &f->batch), E_IO);
    reboot(&disk, path);
    assert_ok(reopen(f));
    assert_int_equal(f->seen.last, 1);
    free(disk.last.old);
    f->disk = &disk_real;
}

static void a_log_whose_copy_cannot_be_synced_does_not_open(void **state)
{
    struct fixture *f = *state;
    struct bad_disk disk;
    char path[128];
    segment_path(f, 0, path);
    bad_disk_init(&disk, f);
    append_one(f, 1, 1, 64);
    disk.fails = true;
    assert_err(reopen(f), E_IO);
    reboot(&disk, path);
    assert_ok(reopen(f)); /* and nothing is lost by it */
    assert_int_equal(f->seen.last, 1);
    free(disk.last.old);
    f->disk = &disk_real;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_log_outlives_a_failed_sync_a_restart_and_a_reboot, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_sync_and_a_reboot_at_once_lose_what_was_not_acknowledged,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_log_whose_copy_cannot_be_synced_does_not_open, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
