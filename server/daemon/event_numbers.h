/* event_numbers.h - keeps event numbers increasing across restarts, for GET /v1/events?after=N. A file in the
 * data directory reserves numbers in advance, so a killed process skips some numbers and repeats none. */
#ifndef SERVER_DAEMON_EVENT_NUMBERS_H
#define SERVER_DAEMON_EVENT_NUMBERS_H

#include <stdint.h>

/* Continues the numbering of the previous process. Call it before the first event. */
void event_numbers_open(const char *data_dir);
/* Extends the reservation; call it each second. *until is the end of the reservation, initially 0. */
void event_numbers_keep(const char *data_dir, uint64_t *until);
/* Releases the unused numbers at shutdown. */
void event_numbers_close(const char *data_dir, uint64_t until);

#endif
