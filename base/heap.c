#include "base/heap.h"

#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/ignore.h"

#ifndef MADV_DONTNEED_LOCKED
#define MADV_DONTNEED_LOCKED 24 /* Linux 5.18. An older kernel rejects it, and the pages stay resident. */
#endif

enum {
    MAPPED_MIN = 4 << 20,    /* A larger allocation is a mapping of its own, which free() removes. */
    FREE_END_MAX = 1 << 20,  /* This much may stay resident at the end of each arena. */
    BLOCK_LEN_MAX = 2 << 20, /* bounds the duration of one madvise call */
};

static bool locked;

void heap_init(bool is_locked)
{
    locked = is_locked;
    /* glibc would otherwise raise these thresholds to 32 and 64 MiB once a large buffer is freed. */
    mallopt(M_MMAP_THRESHOLD, MAPPED_MIN);
    mallopt(M_TRIM_THRESHOLD, FREE_END_MAX);
    /* Fast bins delay the merging of small blocks, and malloc_trim does not shrink a thread's arena after it. */
    mallopt(M_MXFAST, 0);
    if (is_locked) /* release_locked reaches only the main arena. */
        mallopt(M_ARENA_MAX, 1);
}

/* The kernel refuses glibc's MADV_DONTNEED for locked pages, and unlocking them could let keys reach swap. So
 * this allocates the free blocks, largest first, discards their pages, and frees them again. The pages are
 * locked again when they are next used. A block beyond the heap's end shows that none of its size is left. */
static void release_locked(void)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    const uintptr_t end = (uintptr_t)sbrk(0);
    size_t budget = mallinfo2().fordblks; /* also ends the loop if another allocator has replaced glibc's */
    void **claimed = NULL;                /* Each block starts with a pointer to the previous one. */
    for (size_t len = BLOCK_LEN_MAX; len >= 2 * page;) {
        void **block = len <= budget ? malloc(len) : NULL;
        if (block == NULL || (uintptr_t)block + len > end) {
            free(block);
            len /= 2;
            continue;
        }
        size_t skipped = page - (uintptr_t)block % page;
        IGNORE(madvise((char *)block + skipped, (len - skipped) / page * page, MADV_DONTNEED_LOCKED));
        *block = claimed;
        claimed = block;
        budget -= len;
    }
    while (claimed != NULL) {
        void **previous = *claimed;
        free(claimed);
        claimed = previous;
    }
}

void heap_release(void)
{
    if (locked)
        release_locked();
    else
        malloc_trim(0);
}
