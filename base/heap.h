/* heap.h - returns freed memory to the kernel. On its own, glibc releases only the end of a heap, so one small
 * allocation can keep all the memory of a large request resident.
 *
 * A single arena is used only with locked memory, because it lets low-priority threads delay the event
 * loop. */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <stdbool.h>

/* Must be called before the first thread starts. is_locked says whether mlockall is in effect. */
void heap_init(bool is_locked);
/* Releases the free pages of all threads. This can take milliseconds, so it belongs on a worker thread. */
void heap_release(void);

#endif
