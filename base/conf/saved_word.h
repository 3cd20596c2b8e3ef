/* saved_word.h - a token, or whatever else is one word, from an open file: standard input, most often. Blocking. */
#ifndef BASE_CONF_SAVED_WORD_H
#define BASE_CONF_SAVED_WORD_H

#include <stddef.h>

#include "base/err.h"

enum { SAVED_WORD_FILE_MAX = 1024 }; /* octets that are read */
#define SAVED_WORD_UNDECODABLE "UTF-16 text that is damaged or has no byte-order mark; save it as UTF-8"

/* What stands there up to the end of a line, as saved_text and saved_word have it, NUL-ended. E_MISSING: nothing; E_LIMIT: more than fits; E_IO.
 * E_RANGE: the text cannot be decoded, which the caller reports as SAVED_WORD_UNDECODABLE. */
err_t saved_word_read(int fd, char *out, size_t size);
/* saved_kind of an open file. */
const char *saved_kind_of(int fd);

#endif
