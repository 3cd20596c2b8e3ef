#include "api/http/api_calendar.h"

static _Atomic uint64_t current_offset_ms, report_offset_ms;

void api_calendar_follow(const struct cluster_record *cluster)
{
    current_offset_ms = cluster->calendar_offset_ms;
    report_offset_ms = cluster->calendar_offset_ms + cluster->setback_ms;
}

static uint64_t shift(uint64_t ms, uint64_t by_ms)
{
    if (ms == 0 || by_ms == 0)
        return ms;
    return (int64_t)(ms + by_ms) > 0 ? ms + by_ms : 1;
}

uint64_t api_calendar_ms(uint64_t key_ms)
{
    return shift(key_ms, current_offset_ms);
}

uint64_t api_key_time_ms(uint64_t calendar_ms)
{
    return shift(calendar_ms, 0 - current_offset_ms);
}

uint64_t api_report_key_time_ms(uint64_t report_clock_ms)
{
    return shift(report_clock_ms, 0 - report_offset_ms);
}
