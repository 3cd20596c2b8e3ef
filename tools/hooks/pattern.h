/* pattern.h - finds hook patterns that may stop matching after an upgrade. Log mnemonics and IOS-compatible
 * texts are stable; all other wording may change. */
#ifndef HOOKS_PATTERN_H
#define HOOKS_PATTERN_H

#include <stdbool.h>

#include "base/conf/conf.h"

/* Copies the first literal phrase of a regular expression that occurs in no mnemonic and no stable text.
 * Returns false, with out empty, if there is none. This is a heuristic: words that contain a digit are assumed
 * to be values (G1, 10.1.13.2), but a purely alphabetic name cannot be distinguished from wording. */
bool pattern_find_unstable(const char *pattern, char out[CONF_TEXT_MAX]);

#endif
