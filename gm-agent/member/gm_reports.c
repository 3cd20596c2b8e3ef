#include "gm-agent/member/gm_reports.h"

#include <sys/param.h>

uint64_t gm_reports_interval_ms(const struct gm_reports *reports)
{
    uint64_t interval_s = reports->env->config->report_interval_s;
    return 1000 * (interval_s != 0 ? interval_s : REPORT_INTERVAL_S);
}

void gm_reports_request(struct gm_reports *reports, uint64_t at_ms)
{
    if (reports->sent_ms != 0)
        at_ms = MAX(at_ms, reports->sent_ms + GM_REPORT_GAP_MS);
    if (reports->supported)
        gm_reports_expedite(reports, at_ms);
}

void gm_reports_expedite(struct gm_reports *reports, uint64_t at_ms)
{
    reports->due_ms = MIN(reports->due_ms, at_ms);
}

void gm_reports_on_status_change(struct gm_reports *reports)
{
    reports->status_changed = true;
    gm_reports_request(reports, reports->env->now_ms);
}

void gm_reports_on_urgent_change(struct gm_reports *reports)
{
    reports->status_changed = reports->is_urgent = true;
    gm_reports_on_server_request(reports);
}

/* Under IKEv1 the request can be replayed, so it has the limits of a hint, apart from a shorter gap. */
void gm_reports_on_server_request(struct gm_reports *reports)
{
    if (reports->supported && reports->awaited == 0 && reports->failed_rounds == 0)
        gm_reports_expedite(reports, MAX(reports->env->now_ms, reports->sent_ms + GM_REPORT_RUSH_MS));
}

/* Anybody can forge a hint, so it shortens neither the wait for an answer nor a back-off. */
void gm_reports_on_hint(struct gm_reports *reports)
{
    if (reports->awaited == 0 && reports->failed_rounds == 0)
        gm_reports_request(reports, reports->env->now_ms);
}

void gm_reports_on_new_sa(struct gm_reports *reports, uint8_t server_level)
{
    const struct gm_env *env = reports->env;
    reports->supported = server_level >= PEER_OLDEST;
    reports->awaited = reports->tries = reports->failed_rounds = 0;
    reports->due_ms = reports->supported ? env->now_ms + gm_env_random(env, GM_REPORT_SPREAD_MS) : TIME_NEVER;
    /* A data path blocks the Raft traffic of servers behind it until the first answer has listed them. */
    const bool needs_list = env->config->datapath.wan[0] != '\0' && env->learned->clusters[0].count == 0;
    if (reports->supported && (needs_list || reports->is_checking))
        reports->due_ms = env->now_ms;
    reports->is_checking = false;
    reports->sa_ms = env->now_ms;
}

void gm_reports_on_answer(struct gm_reports *reports, const struct report_answer *answer)
{
    const struct gm_env *env = reports->env;
    reports->clock_known = answer->wall_s != 0 && env->wall_s != 0;
    reports->ahead_s = reports->clock_known ? (int64_t)(env->wall_s - answer->wall_s) : 0;
    reports->answered_ms = env->now_ms;
    reports->lacks_quorum = answer->no_quorum;
    if (!answer->no_quorum) /* The IKE SA has outlasted the rounds that tried to replace it. */
        reports->failed_rounds = 0;
    reports->awaited = reports->tries = reports->unknown_spi = 0;
    uint64_t interval_ms = gm_reports_interval_ms(reports);
    if (answer->report_soon)
        interval_ms = MIN(interval_ms, GM_REPORT_SOON_MS);
    reports->due_ms = env->now_ms + interval_ms / 2 + gm_env_random(env, interval_ms);
    if (reports->status_changed)
        gm_reports_request(reports, env->now_ms);
    if (reports->is_urgent)
        gm_reports_on_server_request(reports);
}
