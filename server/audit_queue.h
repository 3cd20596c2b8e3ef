/* audit_queue.h - audit records that wait to be committed: denied requests, changes local to this server, and
 * outcomes whose first proposal failed. Thread-safe. */
#ifndef SERVER_AUDIT_QUEUE_H
#define SERVER_AUDIT_QUEUE_H

#include "storage/record_access.h"

/* Changes have separate room, so that denials cannot crowd them out. One bulk request can fill thousands of records. */
enum { AUDIT_QUEUE_CHANGES_MAX = 65536, AUDIT_QUEUE_MAX = 4096 };

struct audit_queue;

err_t audit_queue_open(struct audit_queue **out);
void audit_queue_free(struct audit_queue *queue); /* NULL is allowed */
/* Copies the record. E_FULL, E_NO_MEMORY. */
err_t audit_queue_push(struct audit_queue *queue, const struct audit_record *record);
/* Removes the oldest change or, if there is none, the oldest other record. False if the queue is empty. */
bool audit_queue_pop(struct audit_queue *queue, struct audit_record *out);

/* Move the records to a file in dir at shutdown, and back at startup. Both block. */
err_t audit_queue_save(struct audit_queue *queue, const char *dir);
err_t audit_queue_load(struct audit_queue *queue, const char *dir);

extern const char audit_queue_file[]; /* in the data directory */

#endif
