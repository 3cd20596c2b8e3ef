/* utf8.h - validates UTF-8 (RFC 3629, section 4). */
#ifndef BASE_TEXT_UTF8_H
#define BASE_TEXT_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* Returns the length of the first character of text, which has left bytes, at least one.
 * Returns 0 if the character is malformed or is a control character. */
size_t utf8_printable_len(const uint8_t *text, size_t left);

#endif
