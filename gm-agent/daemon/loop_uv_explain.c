/* loop_uv_explain.c - answers "gm-agent status" at once, and "gm-agent explain" after it has observed the counters
 * for a few seconds and has asked the key server whether this member is up to date. */
#include "gm-agent/explain/summary.h"
#include "gm-agent/daemon/loop_uv_parts.h"

void loop_summary(struct status_client *client)
{
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct host_sample sample;
    struct condition_list conditions;
    loop_health_sample(loop, &status, &sample);
    host_health_conditions(&loop->health.core, &sample, &conditions);
    const struct explain_view view = {&status, &conditions, .networks = &sample.networks};
    loop_status_answer(client, client->json ? summary_json(&view, client->answer, sizeof(client->answer))
                                            : summary_text(&view, client->answer, sizeof(client->answer)));
}

static void on_watched(uv_timer_t *timer)
{
    struct status_client *client = timer->data;
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct host_sample sample;
    struct condition_list conditions, symptoms;
    struct explain explain;
    loop_health_sample(loop, &status, &sample);
    host_health_conditions(&loop->health.core, &sample, &conditions);
    host_health_symptoms(&loop->health.core, &client->before, &sample, &symptoms);
    explain_member(
        &(struct explain_view){.status = &status,
                               .conditions = &conditions,
                               .symptoms = &symptoms,
                               .networks = &sample.networks,
                               .sent = traffic_moved(&client->before, &sample.traffic, DP_ENCAPS),
                               .received = traffic_moved(&client->before, &sample.traffic, DP_DECAPS),
                               .legacy_unread = loop->health.core.evidence.findings.legacy_unread},
        &explain);
    loop_status_answer(client, client->json ? explain_json(&explain, client->answer, sizeof(client->answer))
                                            : explain_text(&explain, client->answer, sizeof(client->answer)));
}

void loop_explain(struct status_client *client)
{
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct host_sample sample;
    uv_read_stop((uv_stream_t *)&client->pipe);
    loop_health_sample(loop, &status, &sample);
    client->before = sample.traffic;
    loop_router_look(loop);
    loop_health_inspect(loop);
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    uv_timer_start(&client->timer, on_watched, EXPLAIN_WATCH_MS, 0); /* It fails only while closing. */
}
