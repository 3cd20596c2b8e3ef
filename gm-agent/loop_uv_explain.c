/* loop_uv_explain.c - "gm-agent explain": counters that move say more than values, so it watches them for some seconds, and asks the key
 * server meanwhile whether this member is up to date. */
#include <string.h>

#include "base/text/ip_traffic.h"
#include "gm-agent/explain/explain.h"
#include "gm-agent/loop_uv_parts.h"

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
    loop_router_look(loop);
    status.router_count = loop->router.count;
    for (size_t i = 0; i < status.router_count; i++)
        status.router[i] = loop->router.lines[i];
    struct explain_view view = {.status = &status,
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
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_ASK});
    uv_timer_start(&client->timer, on_watched, EXPLAIN_WATCH_MS, 0); /* fails only where it is closing */
}
