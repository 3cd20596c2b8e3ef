/* Memory that a thread has freed stops being resident, although small allocations remain between it. */
#include "base/heap.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/secret.h"
#include "tests/lib/test.h"

enum { BLOCKS = 40000, BLOCK_LEN = 100, KEPT_EVERY = 4000, PATTERN = 0x5a };
enum outcome { RELEASED, NOT_RELEASED, DAMAGED, NOTHING_TO_RELEASE, UNSUPPORTED };
enum { DONTNEED_LOCKED = 24 };

static uint8_t *blocks[BLOCKS];

static void *allocate(void *unused)
{
    for (size_t i = 0; i < BLOCKS; i++) {
        blocks[i] = malloc(BLOCK_LEN);
        if (blocks[i] == NULL)
            abort();
        memset(blocks[i], PATTERN, BLOCK_LEN);
    }
    return unused;
}

static uint8_t *page_of(uint8_t *address)
{
    return address - (uintptr_t)address % (uintptr_t)sysconf(_SC_PAGESIZE);
}

static size_t resident_blocks(void)
{
    size_t count = 0;
    for (size_t i = 0; i < BLOCKS; i++) {
        unsigned char resident;
        count += mincore(page_of(blocks[i]), 1, &resident) == 0 && (resident & 1) != 0;
    }
    return count;
}

/* Only the blocks are locked, because they fit within the default RLIMIT_MEMLOCK. */
static enum outcome free_and_release(bool locked)
{
    pthread_t thread;
    heap_init(locked);
    if (pthread_create(&thread, NULL, allocate, NULL) != 0 || pthread_join(thread, NULL) != 0)
        abort();
    for (size_t i = 0; locked && i < BLOCKS; i++)
        if (mlock(blocks[i], BLOCK_LEN) != 0 || madvise(page_of(blocks[i]), 0, DONTNEED_LOCKED) != 0)
            return UNSUPPORTED;
    for (size_t i = 0; i < BLOCKS; i++)
        if ((i + 1) % KEPT_EVERY != 0)
            free(blocks[i]);
    if (resident_blocks() < BLOCKS / 2)
        return NOTHING_TO_RELEASE;
    heap_release();
    for (size_t i = KEPT_EVERY - 1; i < BLOCKS; i += KEPT_EVERY)
        if (blocks[i][0] != PATTERN || memcmp(blocks[i], blocks[i] + 1, BLOCK_LEN - 1) != 0)
            return DAMAGED;
    return resident_blocks() < BLOCKS / 5 ? RELEASED : NOT_RELEASED;
}

/* The allocator's settings cannot be undone, so each case has its own process. */
static void assert_released(bool locked)
{
    int status = 0;
    if (QUORATE_SANITIZED || sysconf(_SC_PAGESIZE) != 4096) /* The sanitizers replace the allocator. */
        skip();
    pid_t child = fork();
    if (child == 0)
        _exit((int)free_and_release(locked));
    assert_true(child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status));
    if (WEXITSTATUS(status) == UNSUPPORTED)
        skip();
    assert_int_equal(WEXITSTATUS(status), RELEASED);
}

static void the_arena_of_a_thread_is_released(void **state)
{
    (void)state;
    assert_released(false);
}

static void locked_memory_is_released(void **state)
{
    (void)state;
    assert_released(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_arena_of_a_thread_is_released),
        cmocka_unit_test(locked_memory_is_released),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
