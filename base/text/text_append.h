/* text_append.h - builds a string in a buffer of fixed size. */
#ifndef BASE_TEXT_TEXT_APPEND_H
#define BASE_TEXT_TEXT_APPEND_H

#include <stddef.h>

/* Appends to the string in text, a buffer of size bytes. No argument may point into that buffer.
 * Returns false if the result was truncated; the string then fills the buffer and is still terminated. */
[[gnu::format(printf, 3, 4)]] bool text_append(char *text, size_t size, const char *format, ...);

#endif
