/* first_word.h - the first word is the others'. A server that was just started may have an older disk than it had, and a vote that it forgot is
 * remembered by whoever counted it, who says so with his first sign of life. So it neither votes nor stands before all others have spoken.
 * Pure. docs/design/decisions/disk-rollback.md. */
#ifndef CLUSTER_RAFT_FIRST_WORD_H
#define CLUSTER_RAFT_FIRST_WORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Behind a start. A server in reach has called by then, however long this one was off: the longest pause between two calls is 2,000 ms. Who says
 * nothing for so long is dead, cut off or hangs, and stops no election. */
enum { FIRST_WORD_MS = 2500 };

struct first_word {
    uint64_t limit_ms;
    bool came; /* for good: later it promises nothing that it could have forgotten */
};

static inline void first_word_begin(struct first_word *word, uint64_t now_ms, unsigned wait_ms)
{
    *word = (struct first_word){.limit_ms = now_ms + wait_ms};
}

/* silent: the other servers of which no sign of life came since the start. */
static inline bool first_word_is_awaited(struct first_word *word, uint64_t now_ms, size_t silent)
{
    word->came |= silent == 0 || now_ms >= word->limit_ms;
    return !word->came;
}

#endif
