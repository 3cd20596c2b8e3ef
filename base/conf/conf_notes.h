/* conf_notes.h - what is odd in a configuration, or in a file that it names, and counts all the same: a mistake perhaps, or in use for
 * years. Told by who tests the configuration or begins with it. */
#ifndef BASE_CONF_CONF_NOTES_H
#define BASE_CONF_CONF_NOTES_H

#include "base/conf/conf.h"

enum { CONF_NOTE_MAX = 8 };

struct conf_notes {
    size_t count; /* all that there were; the first CONF_NOTE_MAX are kept */
    struct conf_error note[CONF_NOTE_MAX];
};

/* Adds a note with the file and line of the node, which may be NULL. */
void conf_notes_add(struct conf_notes *notes, const struct conf_node *node, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Of a key whose octets all count: if some of them are not what a person would expect. what: "psk.secret_file", and so on. */
void conf_notes_key(struct conf_notes *notes, const struct conf_node *node, const char *what,
                    struct bytes key);
/* Warns if src or dst of the ACL entry at this index looks like a network but has no prefix length. */
void conf_notes_acl_entry(struct conf_notes *notes, const struct conf_node *list, size_t index,
                          const char *list_name);
/* Returns NULL after the last message. If there were too many notes, the last message says so. */
const char *conf_notes_message(const struct conf_notes *notes, size_t index);
void conf_notes_tell(const struct conf_notes *notes); /* as events */

#endif
