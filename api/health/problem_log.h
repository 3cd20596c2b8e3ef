/* problem_log.h - logs each problem of the health report when it appears and when it clears.
 *
 * The primary logs new problems, and the server that has logged one also logs its end. Nothing is replicated, so a new
 * primary logs the open problems too. The number of messages is bounded: a problem must last, a subject that fails
 * repeatedly must recover for longer each time, and subjects beyond a budget are only counted.
 *
 * One thread at a time may use a log. */
#ifndef API_HEALTH_PROBLEM_LOG_H
#define API_HEALTH_PROBLEM_LOG_H

#include "api/health/health.h"

struct problem_log;

struct problem_log *problem_log_open(void); /* NULL if there is no memory. */
void problem_log_free(struct problem_log *log);

/* Starts an evaluation. Returns false if this server has nothing to log, and need not build a report. */
bool problem_log_begin(struct problem_log *log, const struct api_health *server, uint64_t now_ms);
/* The report calls this with each problem, and with each member that has none. group is empty if there is none. */
void problem_log_add(struct problem_log *log, const struct health *health, const char *group,
                     const struct health_subject *subject, const struct health_verdict *verdict);
/* Ends the evaluation. An incomplete report clears no problem. */
void problem_log_end(struct problem_log *log, const struct health *health, bool is_complete);
/* Before a shutdown, logs the end of the problems that were only waiting for their delay. Accepts NULL. */
void problem_log_finish(struct problem_log *log);

#endif
