/* problem_watch.h - builds a health report for the problem log. */
#ifndef API_INVENTORY_PROBLEM_WATCH_H
#define API_INVENTORY_PROBLEM_WATCH_H

#include "api/health/problem_log.h"

/* Runs one evaluation, and returns the milliseconds until the next. It reads the whole store, so it must not run on
 * the event loop. The server must have a store. */
uint32_t problem_watch_run(struct problem_log *log, const struct api_options *server);

#endif
