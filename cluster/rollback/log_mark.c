#include "cluster/rollback/log_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/text/hex.h"
#include "cluster/log/disk.h"

enum { MAGIC_LEN = 8, PAGE_LEN = 4096 };
static const char magic[] = "QKSMARK1";

/* The file never leaves this machine, so it uses host byte order. */
struct log_mark {
    char magic[MAGIC_LEN]; /* written last */
    uint8_t boot[CLOCK_BOOT_LEN];
    uint8_t node_id[NODE_ID_LEN];
    _Atomic uint64_t index, term;
    /* Earlier releases leave the following unchanged, so each repeats the index to which it belongs. */
    _Atomic uint64_t checksum_index, lost_index;
    _Atomic uint32_t checksum;
};
_Static_assert(sizeof(struct log_mark) <= PAGE_LEN, "the mark fits in one page");

static err_t open_file(const char *dir, const uint8_t node_id[NODE_ID_LEN], int *fd)
{
    char path[DISK_PATH_MAX], id[2 * NODE_ID_LEN + 1];
    struct stat st;
    int len = snprintf(path, sizeof(path), "%s/quorate-%s.mark", dir, hex_text(id, node_id, NODE_ID_LEN));
    if (len < 0 || len >= (int)sizeof(path))
        return E_LIMIT;
    *fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (*fd < 0)
        return err_of_errno(errno);
    if (fstat(*fd, &st) != 0 || !S_ISREG(st.st_mode) || st.st_uid != geteuid())
        return E_PERMISSION;
    int failed = posix_fallocate(*fd, 0, PAGE_LEN); /* Otherwise a full disk would cause SIGBUS later. */
    return failed == 0 ? E_OK : err_of_errno(failed);
}

err_t log_mark_open(struct log_mark **out, const char *dir, const uint8_t node_id[NODE_ID_LEN],
                    const uint8_t boot[CLOCK_BOOT_LEN], struct log_position *marked)
{
    static const uint8_t unknown[CLOCK_BOOT_LEN];
    int fd = -1;
    *out = NULL;
    *marked = (struct log_position){0};
    if (memcmp(boot, unknown, CLOCK_BOOT_LEN) == 0)
        return E_STATE;
    err_t err = open_file(dir, node_id, &fd);
    void *page = err == E_OK ? mmap(NULL, PAGE_LEN, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    if (err == E_OK && page == MAP_FAILED)
        err = err_of_errno(errno);
    if (fd >= 0)
        close(fd);
    if (page == MAP_FAILED)
        return err;
    struct log_mark *mark = page;
    if (memcmp(mark->magic, magic, MAGIC_LEN) == 0 && memcmp(mark->boot, boot, CLOCK_BOOT_LEN) == 0 &&
        memcmp(mark->node_id, node_id, NODE_ID_LEN) == 0) {
        *marked = (struct log_position){mark->term, mark->index,
                                        mark->checksum_index == mark->index ? mark->checksum : 0};
    } else {
        memset(page, 0, PAGE_LEN);
        memcpy(mark->boot, boot, CLOCK_BOOT_LEN);
        memcpy(mark->node_id, node_id, NODE_ID_LEN);
        atomic_thread_fence(memory_order_seq_cst);
        memcpy(mark->magic, magic, MAGIC_LEN);
    }
    *out = mark;
    return E_OK;
}

/* A process that is killed in between leaves no position, never a wrong one. */
void log_mark_set(struct log_mark *mark, struct log_position position)
{
    atomic_store(&mark->term, 0);
    atomic_store(&mark->index, position.index);
    atomic_store(&mark->checksum, position.checksum);
    atomic_store(&mark->checksum_index, position.index);
    atomic_store(&mark->lost_index, 0);
    atomic_store(&mark->term, position.term);
}

void log_mark_set_lost(struct log_mark *mark)
{
    atomic_store(&mark->lost_index, mark->index);
}

bool log_mark_is_lost(const struct log_mark *mark)
{
    return mark->lost_index == mark->index;
}

void log_mark_close(struct log_mark *mark)
{
    if (mark != NULL)
        munmap(mark, PAGE_LEN);
}
