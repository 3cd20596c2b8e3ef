/* gm_reporter.c - status reports, which tell a member whether it has missed a rekey.
 *
 * Neither RFC 6407 nor dead peer detection can ask that. Registering on suspicion would consume sender IDs
 * and could be provoked by forged packets, so an unauthenticated hint causes only a report. */
#include "gm-agent/member/gm_reporter.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "gm-agent/member/gm_round.h"
#include "proto/group/rekey_bundle.h"

_Static_assert((int)TEK_TABLE_MAX <= (int)KEY_STATUS_SPI_MAX, "a status lists every TEK");

enum { CONFIRM_LIST_MS = 200 };
enum { TIME_STEP_US_MAX = 10000000 }; /* A larger forward step of the pseudotime causes a registration. */

static void describe_keys(const struct agent *agent, struct member_report *report)
{
    const struct gm_keys *keys = &agent->keys;
    report->seq = agent_last_seq(agent);
    report->mode = gm_keys_mode(keys);
    report->terms_digest = policy_terms_digest(keys->selectors, keys->selector_count, keys->group_mode);
    if (keys->listen.active)
        memcpy(report->kek_spi, keys->listen.member.kek.spi, KEK_SPI_LEN);
    report->lacks_spi = agent->reports.unknown_spi;
    report->keys.out = gm_keys_lack_sid(keys) ? 0 : keys->teks.out_spi;
    for (size_t i = 0; i < keys->teks.count; i++) {
        report->keys.in[report->keys.in_count++] = keys->teks.entries[i].tek.spi;
        if (keys->teks.entries[i].tek.spi == report->lacks_spi) /* The key arrived just after its packets. */
            report->lacks_spi = 0;
    }
    /* Proof that the member has the newest TEK confirms the keys, so it waits for the data path. */
    bool installed = !agent->env.out->apply && !agent->datapath.failed && !agent->time.withholds_key;
    const struct tek_entry *newest = tek_table_longest(&keys->teks, agent->env.now_ms);
    if (installed && newest != NULL && key_status_prove(&report->keys, &newest->tek) != E_OK)
        report->keys.proven_spi = 0;
}

/* A data path that does not work has its own explanation, which only a refused cluster overrides. */
static void describe_problem(struct agent *agent, struct member_report *report)
{
    const char *why;
    const struct held_condition worst = agent_reportable_condition(agent);
    report->datapath = agent_datapath_report(agent, &why);
    if (worst.id != AGENT_CONDITION_COUNT)
        report->problem = agent_condition_table[worst.id].problem;
    if (why[0] == '\0' || worst.id == COND_REPLACED)
        why = worst.reason;
    /* A finding about the router ends with a command, which would do harm if it were truncated. */
    const bool is_unlisted =
        why == worst.reason && (worst.id == COND_UNLISTED || worst.id == COND_DROPS_UNLISTED);
    const bool is_finding =
        is_unlisted ||
        (why == worst.reason &&
         (worst.id == COND_ROUTER_BLOCKS || worst.id == COND_ROUTER_RISK || worst.id == COND_NAMES_SWAPPED));
    const char *command = is_finding && strlen(why) >= sizeof(report->why) ? strstr(why, ": ") : NULL;
    const int len = command != NULL ? (int)(command - why) : (int)strlen(why);
    const char *advice =
        is_unlisted && command != NULL ? ": list it with gm-agent interface lan|wan NAME" : "";
    if (snprintf(report->why, sizeof(report->why), "%.*s%s", len, why, advice) >= (int)sizeof(report->why))
        memcpy(report->why + sizeof(report->why) - sizeof("..."), "...", sizeof("..."));
    agent->health.reported = worst.id;
}

static struct member_report make_report(struct agent *agent)
{
    const struct gm_reports *reports = &agent->reports;
    struct member_report report = {.number = gm_env_random_id(&agent->env),
                                   .group = agent->config->group,
                                   .build = vendor_build_read(vendor_id_bytes(VENDOR_QUORATE_BUILD)),
                                   .interval_s = (uint16_t)(gm_reports_interval_ms(reports) / 1000),
                                   .time = gm_time_for_report(&agent->time),
                                   .replay_formats = gm_keys_replay_formats(&agent->keys),
                                   .is_routine = agent->env.now_ms >= reports->hinted_until_ms &&
                                                 !agent->config->gikev2,
                                   .servers = learned_server_tags(&agent->learned, &agent->addresses),
                                   .covered = agent->health.covered,
                                   .wall_s = agent->env.wall_s};
    describe_keys(agent, &report);
    describe_problem(agent, &report);
    gm_paths_describe(&agent->paths, &report);
    snprintf(report.backend, sizeof(report.backend), "%s",
             backend_traits(gm_env_backend(&agent->env).backend)->name);
    snprintf(report.failure, sizeof(report.failure), "%s", agent->stats.failure);
    return report;
}

static void transmit(struct agent *agent, enum gm_notice notice, const struct member_report *report)
{
    uint8_t body[REPORT_LEN_MAX];
    struct writer w = writer_over(body, sizeof(body));
    member_report_encode(&w, report);
    if (writer_end(&w) == E_OK)
        agent->ike.protocol->notify(&agent->ike, notice, writer_bytes(&w));
}

static void send_report(struct agent *agent)
{
    struct gm_reports *reports = &agent->reports;
    const uint64_t wait_ms = MAX(agent->ike.rto_ms, GM_REPORT_WAIT_MS);
    const struct member_report report = make_report(agent);
    transmit(agent, GM_NOTICE_REPORT, &report);
    reports->awaited = report.number;
    reports->status_changed = reports->is_urgent = false;
    reports->sent_ms = agent->env.now_ms;
    reports->due_ms = reports->sent_ms + (wait_ms << reports->tries++);
}

void gm_reporter_on_unusable_offer(struct agent *agent, const char *why)
{
    struct member_report report = make_report(agent);
    /* A server that may be outdated must draw no conclusions about the group's keys. */
    report.seq = report.lacks_spi = 0;
    report.keys = (struct key_status){0};
    report.time = (struct report_time){0};
    snprintf(report.why, sizeof(report.why), "%.*s", (int)sizeof(report.why) - 1, why);
    transmit(agent, GM_NOTICE_OFFER_REPORT, &report);
}

void gm_reporter_on_stop(struct agent *agent)
{
    if (!agent->reports.supported || !gm_ike_has_sa(&agent->ike) ||
        agent->config->datapath.backend == GM_BACKEND_NONE)
        return;
    struct member_report report = make_report(agent);
    report.problem = REPORT_PROBLEM_STOPPED;
    snprintf(report.why, sizeof(report.why), "its agent was stopped");
    transmit(agent, GM_NOTICE_LAST_REPORT, &report);
}

/* The IKE SA has ended, or its server has lost it or is unreachable. Reports resume with a new one. */
static void reconnect(struct agent *agent)
{
    if (gm_ike_has_sa(&agent->ike))
        gm_servers_note_silent(&agent->servers, &agent->ike.server);
    bool can_connect = agent->phase == GM_IDLE && gm_servers_best(&agent->servers, 0) != GM_NO_SERVER;
    if (can_connect && agent->config->gikev2)
        gm_schedule_request(&agent->schedule, GM_REASON_NO_ANSWER,
                            "no key server confirms that the keys are current");
    else if (can_connect)
        gm_round_connect(agent, 0);
    agent->reports.due_ms = can_connect ? TIME_NEVER : agent->env.now_ms + GM_REPORT_GAP_MS;
}

void gm_reporter_on_timer(struct agent *agent)
{
    if (agent->env.now_ms < agent->reports.due_ms)
        return;
    if (gm_ike_is_busy(&agent->ike)) /* The session retransmits its own request. */
        agent->reports.due_ms = agent->env.now_ms + GM_REPORT_WAIT_MS;
    else if (gm_ike_has_sa(&agent->ike) && agent->reports.tries < GM_REPORT_TRIES)
        send_report(agent);
    else
        reconnect(agent);
}

/* An eviction skips the member unless a report shows that it is reachable. That report therefore waits neither for a
 * registration to end, nor for the last retry with a silent server. */
void gm_reporter_on_hint(struct agent *agent, const struct endpoint *from)
{
    struct gm_reports *reports = &agent->reports;
    const size_t sender = gm_servers_find(&agent->servers, from);
    const bool is_unanswered = agent->phase == GM_IDLE && reports->tries > 1 && reports->failed_rounds == 0;
    reports->hinted_until_ms = agent->env.now_ms + REPORT_HINT_FRESH_MS;
    if (is_unanswered && sender != GM_NO_SERVER && !endpoint_equal(from, &agent->ike.server)) {
        gm_servers_note_hint(&agent->servers, sender);
        reports->is_checking = true;
        reconnect(agent);
    } else if (agent->phase != GM_REGISTERING || agent->config->gikev2) {
        gm_reports_on_hint(reports);
    } else if (reports->supported && gm_ike_has_sa(&agent->ike) && reports->tries < GM_REPORT_TRIES &&
               agent->env.now_ms >= reports->sent_ms + GM_REPORT_RUSH_MS) {
        send_report(agent);
    }
}

/* The current IKE SA would outlast a change of the credentials or proposals, so only a new one proves that the member
 * could register. In G-IKEv2, that would itself be a registration. */
void gm_reporter_on_contact_check(struct agent *agent)
{
    struct gm_reports *reports = &agent->reports;
    if (agent_clear_risk(agent, TIME_NEVER) != CLEAR_NO_ANSWER)
        return;
    reports->is_checking = !agent->config->gikev2;
    if (agent->config->gikev2 && reports->awaited == 0)
        gm_reports_expedite(reports, agent->env.now_ms);
    else if (!agent->config->gikev2 && agent->phase == GM_IDLE &&
             gm_servers_best(&agent->servers, 0) != GM_NO_SERVER)
        gm_round_connect(agent, 0);
}

/* A new IKE SA starts with a report. A change opens one if the last has ended, but must not shorten a back-off. */
static bool can_report(const struct agent *agent)
{
    const bool can_connect =
        agent->phase == GM_IDLE && agent->keys.registered && agent->schedule.failed_rounds == 0;
    return agent->reports.supported && agent->reports.failed_rounds == 0 &&
           (gm_ike_has_sa(&agent->ike) || can_connect);
}

void gm_reporter_watch_conditions(struct agent *agent)
{
    struct agent_health *health = &agent->health;
    if (!can_report(agent) || agent->reports.status_changed ||
        agent_reportable_condition(agent).id == health->reported) {
        health->report_ms = TIME_NEVER;
    } else if (health->report_ms == TIME_NEVER) {
        health->report_ms = agent->env.now_ms + AGENT_SETTLE_MS;
    } else if (agent->env.now_ms >= health->report_ms) {
        health->report_ms = TIME_NEVER;
        gm_reports_on_status_change(&agent->reports);
    }
}

void gm_reporter_on_host_condition(struct agent *agent, const struct held_condition *condition,
                                   const struct covered_session *covered)
{
    agent->health.covered = *covered;
    agent->health.host =
        condition != NULL ? *condition : (struct held_condition){.id = AGENT_CONDITION_COUNT};
    if (can_report(agent))
        gm_reports_on_status_change(&agent->reports);
}

static void learn_time_and_servers(struct agent *agent, const struct report_answer *answer)
{
    char server[ADDR_TEXT_MAX];
    if (agent->config->own != NULL && answer->wall_s != 0 &&
        answer->wall_s / LEARNED_TIME_STEP_S != agent->learned.server_time_s / LEARNED_TIME_STEP_S)
        agent->learned.server_time_s = answer->wall_s;
    struct server_tags before = learned_server_tags(&agent->learned, &agent->addresses);
    struct server_list list = answer->cluster;
    if (answer->no_quorum)
        learned_complete_list(&agent->learned, &agent->addresses, &list);
    if (!learned_set_cluster(&agent->learned, &agent->addresses, &list))
        return;
    struct server_tags after = learned_server_tags(&agent->learned, &agent->addresses);
    if (!answer->no_quorum && !server_tags_equal(&before, &after)) /* The next report confirms the change. */
        gm_reports_expedite(&agent->reports, agent->env.now_ms + CONFIRM_LIST_MS);
    event(GM_SERVER_LIST, agent->config->group_name, addr_format(&agent->ike.server.addr, server),
          answer->cluster.count);
    agent->env.out->apply = true;
}

static bool is_behind(const struct agent *agent, const struct report_answer *answer)
{
    const struct push_member *held = &agent->keys.listen.member;
    if (agent_is_in_band(agent)) /* The server that answers also delivers whatever is missing. */
        return false;
    return !agent->keys.listen.active || answer->seq > held->last_seq ||
           (answer->seq == held->last_seq && memcmp(answer->kek_spi, held->kek.spi, KEK_SPI_LEN) != 0);
}

static void request_registration(struct agent *agent, const struct report_answer *answer)
{
    char why[2 * AGENT_WHY_MAX], address[ADDR_TEXT_MAX];
    if (!answer->no_quorum)
        gm_servers_prefer(&agent->servers, &agent->ike.server);
    gm_schedule_check_awaited_rekey(&agent->schedule);
    if (agent->schedule.required_ms != 0)
        return;
    bool missed = !agent_is_in_band(agent) && answer->seq > agent_last_seq(agent);
    /* Servers skip sequence numbers after an outage or a restore, without sending a rekey. */
    if (missed && answer->seq - agent_last_seq(agent) < LINEAGE_SEQ_SKIP_MIN) {
        if (answer->seq != agent->stats.missed_seq)
            agent->stats.missed_again = agent->stats.missed_ms != 0;
        agent->stats.missed_seq = answer->seq;
        agent->stats.missed_ms = agent->env.now_ms;
    }
    if (answer->register_again) {
        gm_schedule_request(&agent->schedule, GM_REASON_SERVER_REQUEST, "requested by the key server");
        return;
    }
    const struct addr group = agent_rekey_group(agent).addr;
    snprintf(why, sizeof(why), "the group's newest rekey is %u, ours %u%s%s", answer->seq,
             agent_last_seq(agent), group.family != 0 ? ": not received on " : "",
             group.family != 0 ? addr_format(&group, address) : "");
    gm_schedule_await_rekey(&agent->schedule, missed ? answer->seq : 0, why);
}

void gm_reporter_on_answer(struct agent *agent, struct bytes data)
{
    const uint32_t awaited = agent->reports.awaited;
    struct report_answer answer;
    if (report_answer_decode(&answer, data) != E_OK || awaited == 0 || answer.number != awaited) {
        agent->stats.strays++;
        return;
    }
    gm_reports_on_answer(&agent->reports, &answer);
    learn_time_and_servers(agent, &answer);
    if (gm_time_on_answer(&agent->time, &answer) > TIME_STEP_US_MAX) {
        gm_schedule_check_awaited_rekey(&agent->schedule);
        gm_schedule_request(&agent->schedule, GM_REASON_TIME_BEHIND, "the pseudotime was behind");
    }
    gm_keys_follow_directive(&agent->keys, &answer.keys);
    gm_paths_on_answer(&agent->paths, &answer);
    if (!answer.no_quorum)
        gm_servers_end_search(&agent->servers, 0);
    else if (agent->phase == GM_IDLE && gm_servers_note_no_quorum(&agent->servers, &agent->ike.server))
        gm_round_connect(agent, agent->servers.without_quorum);
    if (answer.register_again || is_behind(agent, &answer))
        request_registration(agent, &answer);
}

void gm_reporter_on_unknown_key(struct agent *agent, uint32_t spi, const char *why)
{
    struct gm_reports *reports = &agent->reports;
    gm_schedule_check_awaited_rekey(&agent->schedule);
    if (!agent->keys.registered || agent->schedule.required_ms != 0)
        return;
    gm_succession_on_unknown_key(&agent->succession);
    uint64_t gap_ms = reports->supported ? GM_UNKNOWN_KEY_REPORT_GAP_MS : GM_UNKNOWN_KEY_REGISTER_GAP_MS;
    if ((reports->unknown_key_ms != 0 && agent->env.now_ms - reports->unknown_key_ms < gap_ms) ||
        (!reports->supported && agent->env.now_ms - agent->keys.registered_ms < GM_UNKNOWN_KEY_GRACE_MS))
        return;
    reports->unknown_key_ms = agent->env.now_ms;
    if (reports->supported) {
        reports->unknown_spi = spi;
        gm_reports_request(reports, agent->env.now_ms + gm_env_random(&agent->env, GM_REPORT_SPREAD_MS));
    } else {
        gm_schedule_request(&agent->schedule, GM_REASON_UNKNOWN_KEY, why);
    }
}

bool gm_reporter_suspects_new_server(const struct agent *agent, struct cleartext_watch *watch, uint64_t count,
                                     uint64_t now_ms)
{
    if (agent->learned.clusters[0].count == 0 || now_ms < watch->next_ms || count == watch->count)
        return false;
    *watch = (struct cleartext_watch){count, now_ms + GM_UNKNOWN_KEY_REPORT_GAP_MS};
    return true;
}
