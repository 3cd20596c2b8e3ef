/* confirm.h - asks the operator before a command interrupts traffic. Scripts are never asked. */
#ifndef BASE_TEXT_CONFIRM_H
#define BASE_TEXT_CONFIRM_H

#include <stdbool.h>
#include <stdio.h>

/* Whether standard input and standard output are both terminals. */
bool confirm_is_interactive(void);

/* Prints "QUESTION [y/N] " and reads one line of standard input. Only "y" and "yes" confirm. */
bool confirm_ask(FILE *out, const char *question);

/* States the consequence, which has no final period. If is_asked, it does so on standard output and returns the
 * operator's answer. Otherwise, it prints a warning on standard error and returns true. */
bool confirm_interruption(const char *program, const char *consequence, bool is_asked);

#endif
