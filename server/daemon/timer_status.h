/* timer_status.h - the result of the last run of the CRL or backup timer. */
#ifndef SERVER_DAEMON_TIMER_STATUS_H
#define SERVER_DAEMON_TIMER_STATUS_H

#include "cluster/status/readiness.h"

struct timer_status {
    uint64_t last_s, due_s;           /* Unix time; both are 0 if the timer is not in use */
    char warning[READINESS_TEXT_MAX]; /* empty unless it is overdue */
};

/* Reads the status file of a job, "crl" or "backup". This blocks. */
void timer_status_read(const char *dir, const char *job, struct timer_status *out);

#endif
