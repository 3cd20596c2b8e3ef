/* rounds.h - any show command several times, and with the time before each answer, as engineers collect them: "repeat 3 every 10 show ...";
 * "terminal exec prompt timestamp" for a whole session, by the environment. */
#ifndef BASE_TEXT_ROUNDS_H
#define BASE_TEXT_ROUNDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/err.h"

enum { ROUNDS_MAX = 10000, ROUNDS_EVERY_MAX_S = 86400 };

#define ROUNDS_VARIABLE "QUORATE_TIMESTAMP"

struct rounds {
    unsigned count;
    unsigned every_s;
    bool stamped;
};

/* Takes "repeat N every S" from the front of the words, if it stands there. E_RANGE: it is not complete. */
err_t rounds_take(struct rounds *out, char ***words, size_t *count);
/* True for "terminal exec prompt timestamp". */
bool rounds_is_terminal(char *const *words, size_t count);
/* Prints the assignment that a shell evaluates for that command. */
void rounds_print_terminal(FILE *out);
/* Before round 0, 1 ...: waits for its time, and prints "Time source is NTP, 15:55:16.117 UTC Fri Nov 6 2026". */
void rounds_begin(const struct rounds *rounds, unsigned round, FILE *out);

#endif
