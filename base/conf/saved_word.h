/* saved_word.h - a token, or whatever else is one word, from an open file: standard input, most often. Blocking. */
#ifndef BASE_CONF_SAVED_WORD_H
#define BASE_CONF_SAVED_WORD_H

#include <stddef.h>

#include "base/err.h"

enum { SAVED_WORD_FILE_MAX = 1024 }; /* octets that are read */

/* What stands there up to the end of a line, as saved_text and saved_word have it, NUL-ended. E_MISSING: nothing; E_LIMIT: more than fits; E_IO. */
err_t saved_word_read(int fd, char *out, size_t size);
/* saved_kind of an open file. */
const char *saved_kind_of(int fd);

#endif
