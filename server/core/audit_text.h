/* audit_text.h - composes the text of audit records, and repeats them in this server's log. */
#ifndef SERVER_CORE_AUDIT_TEXT_H
#define SERVER_CORE_AUDIT_TEXT_H

#include "storage/record_access.h"

enum { AUDIT_DELAY_NOTE_MAX = 48 }; /* bytes left free for the time at which a delayed record occurred */

/* Appends a line to the record's text. Returns false if it needs a new record. An empty record accepts any
 * line, truncated if necessary. */
bool audit_text_append(struct audit_record *record, const char *label, const char *line);
/* request is the number of the request that the record belongs to, or 0. */
void audit_text_log(const struct audit_record *record, uint64_t request);

#endif
