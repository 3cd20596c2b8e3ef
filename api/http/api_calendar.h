/* api_calendar.h - converts between key time, calendar time and the report clock on any thread. A process serves
 * one cluster, so the offsets are process-wide, like a time zone. */
#ifndef API_HTTP_API_CALENDAR_H
#define API_HTTP_API_CALENDAR_H

#include "storage/record.h"

void api_calendar_follow(const struct cluster_record *cluster);
/* These keep 0, which means "never", and return 1 for a time before the start of the other scale. */
uint64_t api_calendar_ms(uint64_t key_ms);
uint64_t api_key_time_ms(uint64_t calendar_ms);
uint64_t api_report_key_time_ms(uint64_t report_clock_ms);

#endif
