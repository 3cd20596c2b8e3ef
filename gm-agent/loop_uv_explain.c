/* loop_uv_explain.c - "gm-agent explain": counters that move say more than values, so it watches them for some seconds, and asks the key
 * server meanwhile whether this member is up to date. */
#include <stdlib.h>
#include <string.h>

#include "base/text/ip_traffic.h"
#include "gm-agent/explain/explain.h"
#include "gm-agent/loop_uv_parts.h"

/* The firewall is interpreted in the thread pool, on copies of the loop's state. */
struct inspection {
    uv_work_t work;
    struct router_check check;
    struct gm_datapath_config config;
    struct topology topology;
    struct selector acl[POLICY_SELECTOR_MAX];
    struct router_report report;
};

static void inspect(uv_work_t *work)
{
    router_inspect(((struct inspection *)work)->check);
}

static void on_inspected(uv_work_t *work, int status)
{
    struct gm_loop *loop = work->data;
    (void)status;
    loop->inspected = ((struct inspection *)work)->report;
    loop->inspecting = false;
    free(work);
}

/* Concurrent clients share one inspection. */
static void start_inspection(struct gm_loop *loop)
{
    if (loop->inspecting || loop->config->datapath.backend == GM_BACKEND_NONE)
        return;
    loop->inspected = loop->router;
    router_say(&loop->inspected, "cannot read the firewall rules in time");
    struct inspection *job = calloc(1, sizeof(*job));
    if (job == NULL)
        return;
    job->work.data = loop;
    job->check = loop_router_check(loop, &job->report);
    job->check.config = memcpy(&job->config, job->check.config, sizeof(job->config));
    job->check.topology = memcpy(&job->topology, job->check.topology, sizeof(job->topology));
    job->check.acl = memcpy(job->acl, job->check.acl, job->check.acl_count * sizeof(job->acl[0]));
    loop->inspecting = true;
    uv_queue_work(&loop->uv, &job->work, inspect, on_inspected); /* It fails only without a callback. */
}

/* Of this machine; 0: not known. */
static uint64_t fragments_lost(void)
{
    struct ip_traffic traffic;
    return ip_traffic_read(&traffic) == E_OK ? traffic.reassembly_failures : 0;
}

static void on_watched(uv_timer_t *timer)
{
    struct status_client *client = timer->data;
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct explain explain;
    loop_status_look(loop, &status);
    struct explain_view view = {.status = &status,
                                .finding = loop->inspected.count != 0 ? loop->inspected.lines[0] : NULL,
                                .legacy_unread = loop->inspected.legacy_unread,
                                .before = client->before,
                                .drops = loop->datapath.drops,
                                .drops_before = client->drops_before,
                                .fragments_lost = fragments_lost() - client->lost_before};
    explain_member(&view, &explain);
    loop_status_answer(client, client->json ? explain_json(&explain, client->answer, sizeof(client->answer))
                                            : explain_text(&explain, client->answer, sizeof(client->answer)));
}

void loop_explain(struct status_client *client)
{
    struct gm_loop *loop = client->loop;
    uv_read_stop((uv_stream_t *)&client->pipe);
    memcpy(client->before, loop_counters(loop), sizeof(client->before));
    client->drops_before = loop->datapath.drops;
    client->lost_before = fragments_lost();
    loop_router_look(loop);
    start_inspection(loop);
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    uv_timer_start(&client->timer, on_watched, EXPLAIN_WATCH_MS, 0); /* fails only where it is closing */
}
