/* saved_text.h - the text that was meant by a file, whatever editor, Windows or office program saved it. Pure.
 *
 * Pre-shared keys are not normalized, because doing so on only one side would lock out a working member.
 * They lose only their trailing line endings, and suspicious bytes are reported as CONFIG_ODD. */
#ifndef BASE_CONF_SAVED_TEXT_H
#define BASE_CONF_SAVED_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include "base/wire.h"

enum { SAVED_ODD_MAX = 120 }; /* bytes with NUL of what saved_key_odd says */

/* Octets that saved_text may need for a file of that length. */
size_t saved_text_room(size_t len);
/* The same text in UTF-8 without a byte-order mark, if it came as UTF-16 or with one, and with line feeds where there were carriage
 * returns alone. Everything else stays as it is. Returns its length. */
size_t saved_text(struct bytes file, uint8_t *out);
/* What a file is that holds no plain text, by its first octets, as "an office document"; NULL: it may be text. */
const char *saved_kind(struct bytes file);
/* Without blanks, no-break spaces and line ends around it: what a file with one word in it means. Borrows. */
struct bytes saved_word(struct bytes text);
/* Of a secret whose octets all count, whatever they are: what a person would not expect among them, and where, never what the secret
 * is. NULL: nothing. */
const char *saved_key_odd(struct bytes key, char out[SAVED_ODD_MAX]);

#endif
