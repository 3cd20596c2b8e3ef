/* event_numbers.h - who reads events by number (GET /v1/events?after=N) misses none after a restart: a file in the data directory says how
 * far the numbers may have got. It is written ahead of them, so a killed process leaves out some and repeats none. */
#ifndef SERVER_DAEMON_EVENT_NUMBERS_H
#define SERVER_DAEMON_EVENT_NUMBERS_H

#include <stdint.h>

/* Before the first event: they go on where the last process was. */
void event_numbers_open(const char *data_dir);
/* Each second. until is the caller's, 0 at first. */
void event_numbers_keep(const char *data_dir, uint64_t *until);
/* At the end: nothing is left out. */
void event_numbers_close(const char *data_dir, uint64_t until);

#endif
