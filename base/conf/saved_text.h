/* saved_text.h - the text that was meant by a file, whatever editor, Windows or office program saved it.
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
/* Copies the text to out without its byte-order mark, and converts UTF-16 with such a mark to UTF-8.
 * Carriage returns become line feeds if the text has none. Returns NULL on success. If the file cannot be
 * decoded, returns what it is, such as "damaged UTF-16 text", and sets *out_len to 0. */
[[nodiscard]] const char *saved_text(struct bytes file, uint8_t *out, size_t *out_len);
/* What a file is that holds no plain text, by its first octets, as "an office document"; NULL: it may be text. */
const char *saved_kind(struct bytes file);
/* Without blanks, no-break spaces and line ends around it: what a file with one word in it means. Borrows. */
struct bytes saved_word(struct bytes text);
/* Of a secret whose octets all count, whatever they are: what a person would not expect among them, and where, never what the secret
 * is. NULL: nothing. */
const char *saved_key_odd(struct bytes key, char out[SAVED_ODD_MAX]);

#endif
