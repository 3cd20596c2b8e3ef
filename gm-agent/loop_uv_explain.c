/* loop_uv_explain.c - answers "gm-agent status" at once, and "gm-agent explain" after it has observed the counters
 * for a few seconds and has asked the key server whether this member is up to date. */
#include "gm-agent/explain/summary.h"
#include "gm-agent/loop_uv_parts.h"

void loop_summary(struct status_client *client)
{
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct condition_list conditions = {0};
    loop_health_conditions(loop, &status, &conditions);
    const struct explain_view view = {&status, &conditions, .networks = &loop->health.networks};
    loop_status_answer(client, client->json ? summary_json(&view, client->answer, sizeof(client->answer))
                                            : summary_text(&view, client->answer, sizeof(client->answer)));
    loop_health_check_soon(loop);
}

static void on_watched(uv_timer_t *timer)
{
    struct status_client *client = timer->data;
    struct gm_loop *loop = client->loop;
    struct status_view status;
    struct traffic_sample now;
    struct condition_list conditions = {0};
    struct explain explain;
    loop_health_sample(loop, &now);
    traffic_symptoms(&client->before, &now, agent_has_access(&loop->agent, now.at_ms), &conditions);
    loop_health_conditions(loop, &status, &conditions);
    if (loop->health.inspecting)
        condition_add(&conditions, COND_ROUTER_ADVICE, "cannot read the firewall rules in time");
    explain_member(&(struct explain_view){.status = &status,
                                          .conditions = &conditions,
                                          .networks = &loop->health.networks,
                                          .sent = traffic_moved(&client->before, &now, DP_ENCAPS),
                                          .received = traffic_moved(&client->before, &now, DP_DECAPS),
                                          .legacy_unread = loop->health.findings.legacy_unread},
                   &explain);
    loop_status_answer(client, client->json ? explain_json(&explain, client->answer, sizeof(client->answer))
                                            : explain_text(&explain, client->answer, sizeof(client->answer)));
}

void loop_explain(struct status_client *client)
{
    struct gm_loop *loop = client->loop;
    uv_read_stop((uv_stream_t *)&client->pipe);
    loop_health_sample(loop, &client->before);
    loop_router_look(loop);
    loop_health_inspect(loop);
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    uv_timer_start(&client->timer, on_watched, EXPLAIN_WATCH_MS, 0); /* It fails only while closing. */
}
