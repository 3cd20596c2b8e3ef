/* loop_uv_self_check.c - runs the checks of "explain" periodically, and reports a lasting fault to the key server. */
#include <string.h>

#include "gm-agent/explain/explain.h"
#include "gm-agent/loop_uv_parts.h"

enum { CHECKS_PER_REPORT = 8 };

static void begin(uv_timer_t *timer);

static void schedule(struct gm_loop *loop)
{
    uv_timer_start(&loop->self_check.timer, begin,
                   gm_reports_interval_ms(&loop->agent.reports) / CHECKS_PER_REPORT, 0);
}

/* A result counts when two consecutive checks agree. Its text is then kept, although the numbers in it change. */
static void evaluate(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    struct loop_self_check *check = &loop->self_check;
    struct status_view status;
    struct explain explain;
    loop_status_look(loop, &status);
    explain_member(&(struct explain_view){.status = &status,
                                          .before = check->before,
                                          .drops = loop->datapath.drops,
                                          .drops_before = check->drops_before},
                   &explain);
    const struct explain_step *last = &explain.steps[explain.count - 1];
    size_t failed_step = explain_fails(&explain) ? explain.count : 0;
    const char *fault = failed_step != 0 ? last->found : loop->router.count > 0 ? loop->router.lines[0] : "";
    size_t result = failed_step != 0 || fault[0] == '\0' ? failed_step : EXPLAIN_STEP_MAX + 1;
    if (result == check->last_result && result != check->reported_result) {
        check->reported_result = result;
        if (snprintf(loop->agent.datapath.fault, REPORT_TEXT_MAX, "%s", fault) >= REPORT_TEXT_MAX)
            memcpy(loop->agent.datapath.fault + REPORT_TEXT_MAX - sizeof("..."), "...", sizeof("..."));
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    }
    check->last_result = result;
    schedule(loop);
}

static void begin(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    memcpy(loop->self_check.before, loop_counters(loop), sizeof(loop->self_check.before));
    loop->self_check.drops_before = loop->datapath.drops;
    uv_timer_start(timer, evaluate, EXPLAIN_WATCH_MS, 0);
}

void loop_self_check_open(struct gm_loop *loop)
{
    uv_timer_init(&loop->uv, &loop->self_check.timer);
    loop->self_check.timer.data = loop;
    schedule(loop);
}
