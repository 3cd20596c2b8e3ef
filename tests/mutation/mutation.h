/* mutation.h - the run-time support that mutants.py adds to each instrumented file.
 *
 * QUORATE_MUTANT holds the key of the active mutant. If QUORATE_MUTANT_LOG names a file, the key of each
 * mutant that would have changed the value of its condition is appended to that file. */
#ifndef TESTS_MUTATION_MUTATION_H
#define TESTS_MUTATION_MUTATION_H

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum mutation_state { MUTATION_UNSEEN, MUTATION_INACTIVE, MUTATION_ACTIVE };

static inline enum mutation_state mutation_reach(const char *key)
{
    int saved_errno = errno;
    const char *active = getenv("QUORATE_MUTANT"), *path = getenv("QUORATE_MUTANT_LOG");
    int fd = path != NULL ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd >= 0) {
        dprintf(fd, "%s\n", key);
        close(fd);
    }
    errno = saved_errno;
    return active != NULL && strcmp(active, key) == 0 ? MUTATION_ACTIVE : MUTATION_INACTIVE;
}

static inline bool mutation_choose(enum mutation_state *state, const char *key, bool mutated, bool original)
{
    if (mutated != original && *state == MUTATION_UNSEEN)
        *state = mutation_reach(key);
    return *state == MUTATION_ACTIVE ? mutated : original;
}

#define MUTATE(key, mutated, original)                                                                       \
    ({                                                                                                       \
        static enum mutation_state state_;                                                                   \
        mutation_choose(&state_, key, mutated, original);                                                    \
    })

/* Each operand is evaluated once. Adding 0 promotes bit fields, which __auto_type rejects. */
#define MUTATE_BOUNDARY(key, moved, left, op, right)                                                         \
    ({                                                                                                       \
        __auto_type left_ = (left) + 0;                                                                      \
        __auto_type right_ = (right) + 0;                                                                    \
        MUTATE(key, left_ moved right_, left_ op right_);                                                    \
    })

#endif
