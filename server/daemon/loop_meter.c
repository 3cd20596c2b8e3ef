#include "server/daemon/loop_meter.h"

static void record(struct api_loop *totals, uint64_t busy_ns, uint64_t cpu_ns)
{
    for (size_t i = 0; i < API_LOOP_BUCKETS; i++)
        totals->within[i] += busy_ns <= (uint64_t)api_loop_bounds_ms[i] * 1000000;
    totals->turns++;
    totals->busy_ns += busy_ns;
    if (cpu_ns > totals->cpu_max_ns)
        totals->cpu_max_ns = cpu_ns;
}

void loop_meter_turn(struct loop_meter *meter, uint64_t busy_ns, uint64_t cpu_ns)
{
    if (meter->busy_ns != 0 && busy_ns >= meter->busy_ns)
        record(&meter->totals, busy_ns - meter->busy_ns, cpu_ns - meter->cpu_ns);
    meter->busy_ns = busy_ns;
    meter->cpu_ns = cpu_ns;
}
