/* words.h - a cursor over command-line arguments. Each function consumes one argument. Pure. */
#ifndef GM_AGENT_SHOW_WORDS_H
#define GM_AGENT_SHOW_WORDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/addr.h"

struct words {
    char **word; /* borrowed */
    size_t count, next;
};

const char *words_next(struct words *w); /* Returns "" after the last argument. */
bool words_decimal(struct words *w, size_t digits_max, uint32_t min, uint32_t max, uint32_t *out);
bool words_addr(struct words *w, struct addr *out);
bool words_protocol(struct words *w, uint8_t *out); /* Accepts a name or a number (ip_protocol.h). */

#endif
