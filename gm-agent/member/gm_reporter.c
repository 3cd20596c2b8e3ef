/* agent_ask.c - reports to the key server. Each is a question too: is this member up to date? So a rekey that was lost, with
 * the network or without it, is found out within seconds or minutes, and not when the keys end. What anybody can forge, a rekey
 * or a packet under an unknown key, leads to such a question, which costs nothing; a key server that knows none gets a
 * registration instead, rarely. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"

void agent_note_failure(struct agent *agent, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(agent->failure, sizeof(agent->failure), format, args);
    va_end(args);
}

enum report_datapath agent_datapath_report(const struct agent *agent, const char **why)
{
    struct datapath_state state;
    *why = "";
    if (agent->config->datapath.backend == GM_BACKEND_NONE)
        return REPORT_DATAPATH_NONE;
    if (agent->apply_failed || agent->obstacle != NULL) {
        *why = agent->apply_failed ? agent->apply_why : agent->obstacle;
        return REPORT_DATAPATH_FAILED;
    }
    agent_datapath_state(agent, &state);
    if (state.closed || state.selector_count == 0) {
        *why = agent->registered ? "no policy" : "not registered";
        return state.closed ? REPORT_DATAPATH_CLOSED : REPORT_DATAPATH_OPEN;
    }
    if (state.out == NULL || agent_lacks_sid(agent)) {
        *why = state.out == NULL ? "no outbound key" : "no sender ID";
        return REPORT_DATAPATH_CLOSED;
    }
    return REPORT_DATAPATH_WORKS;
}

uint64_t agent_report_gap_ms(const struct agent *agent)
{
    uint64_t interval_s = agent->config->report_interval_s;
    return interval_s != 0 ? 1000 * interval_s : AGENT_ASK_GAP_MS;
}

void agent_ask_at(struct agent *agent, uint64_t at_ms)
{
    struct agent_ask *ask = &agent->ask;
    if (ask->sent_ms != 0 && at_ms < ask->sent_ms + AGENT_ASK_REST_MS)
        at_ms = ask->sent_ms + AGENT_ASK_REST_MS;
    if (ask->able && at_ms < ask->at_ms)
        ask->at_ms = at_ms;
}

void agent_report_change(struct agent *agent, uint64_t now_ms)
{
    agent->ask.is_outdated = true;
    agent_ask_at(agent, now_ms);
}

/* Packets may have come under a key just before it was here. */
static uint32_t lacked_now(const struct agent *agent)
{
    for (size_t i = 0; i < agent->teks.count; i++)
        if (agent->teks.entries[i].tek.spi == agent->ask.lacks_spi)
            return 0;
    return agent->ask.lacks_spi;
}

static void send_report(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    static const char *const backends[] = {
        [GM_BACKEND_USER] = "user", [GM_BACKEND_NONE] = "none", [GM_BACKEND_XFRM] = "xfrm"};
    struct agent_ask *ask = &agent->ask;
    const char *why;
    struct member_report report = {.number = agent_random_id(agent),
                                   .group = agent->config->group,
                                   .build = vendor_build_read(vendor_id_bytes(VENDOR_QUORATE_BUILD)),
                                   .datapath = agent_datapath_report(agent, &why),
                                   .lacks_spi = lacked_now(agent),
                                   .wall_s = agent->wall_s};
    report.interval_s = (uint16_t)(agent_report_gap_ms(agent) / 1000);
    report.mode = agent_mode(agent);
    report.terms_digest = policy_terms_digest(agent->selectors, agent->selector_count, agent->group_mode);
    report.seq = agent_last_seq(agent);
    report.keys = agent_key_status(agent, !out->apply && !agent->apply_failed, now_ms);
    report.time = agent_time_report(agent, now_ms);
    if (why[0] == '\0' && report.time.needs_key)
        why = "its pseudotime is ahead of the key servers' until the group's TEK is replaced";
    if (agent->listen.active)
        memcpy(report.kek_spi, agent->listen.member.kek.spi, KEK_SPI_LEN);
    snprintf(report.backend, sizeof(report.backend), "%s", backends[agent->config->datapath.backend]);
    snprintf(report.why, sizeof(report.why), "%s", why[0] != '\0' ? why : agent->fault);
    snprintf(report.failure, sizeof(report.failure), "%s", agent->failure);
    uint8_t body[REPORT_LEN_MAX];
    struct writer w = writer_over(body, sizeof(body));
    member_report_encode(&w, &report);
    if (writer_end(&w) == E_OK)
        agent_protocol(agent)->notify(agent, NOTICE_REPORT, writer_bytes(&w), now_ms, out);
    ask->number = report.number;
    ask->sent_ms = now_ms;
    ask->is_outdated = false;
}

void agent_ask_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_ask *ask = &agent->ask;
    if (now_ms < ask->at_ms)
        return;
    bool has_session = agent->session.ike.state == IKE2_ESTABLISHED,
         has_sa = has_session || agent->idle_sa.established;
    if (has_session && !ike2_session_can_request(&agent->session.ike)) {
        ask->at_ms = now_ms + AGENT_ASK_WAIT_MS; /* The session retransmits its own request. */
        return;
    }
    if (has_sa && ask->tries < AGENT_ASK_TRIES) {
        send_report(agent, now_ms, out);
        uint64_t wait_ms = agent->rto_ms > AGENT_ASK_WAIT_MS ? agent->rto_ms : AGENT_ASK_WAIT_MS;
        ask->at_ms = now_ms + (wait_ms << ask->tries++);
        return;
    }
    /* The key server has forgotten the SA, or is gone, or the network is. */
    if (has_sa)
        agent_note_quiet(agent, &agent->idle_peer, now_ms);
    ask->at_ms = agent_greet(agent, now_ms, out) ? TIME_NEVER : now_ms + AGENT_ASK_REST_MS;
}

void agent_ask_greeted(struct agent *agent, uint64_t now_ms)
{
    struct agent_ask *ask = &agent->ask;
    ask->able = agent_protocol(agent)->server_level(agent) >= PEER_REPORTS;
    ask->tries = ask->rounds = 0;
    ask->number = 0;
    ask->at_ms = ask->able ? now_ms + agent_random(agent, AGENT_ASK_WAIT_MS) : TIME_NEVER;
    /* A data path blocks the Raft traffic of servers behind it until the first answer has listed them. */
    if (ask->able && agent->config->datapath.wan[0] != '\0' && agent->learned.clusters[0].count == 0)
        ask->at_ms = now_ms;
}

void agent_ask_unheard(struct agent *agent, uint64_t now_ms)
{
    struct agent_ask *ask = &agent->ask;
    uint64_t wait_ms = 1000u * (uint64_t)agent->config->retry_first_s << ask->rounds;
    if (wait_ms > 1000u * (uint64_t)agent->config->retry_max_s)
        wait_ms = 1000u * (uint64_t)agent->config->retry_max_s;
    if (ask->rounds < AGENT_BACKOFF_DOUBLINGS_MAX)
        ask->rounds++;
    ask->at_ms = now_ms + wait_ms / 2 + agent_random(agent, wait_ms / 2 + 1);
}

static bool lacks(const struct agent *agent, const struct report_answer *answer)
{
    const struct rekey_listen *listen = &agent->listen;
    if (agent_is_in_band(agent)) /* The server that answers also delivers whatever is missing. */
        return answer->register_again;
    return answer->register_again || !listen->active || answer->seq > listen->member.last_seq ||
           (answer->seq == listen->member.last_seq &&
            memcmp(answer->kek_spi, listen->member.kek.spi, KEK_SPI_LEN) != 0);
}

static void learn(struct agent *agent, const struct report_answer *answer, struct agent_effects *out)
{
    char ks[ADDR_TEXT_MAX];
    struct learned *learned = &agent->learned;
    if (agent->config->own != NULL && answer->wall_s != 0 &&
        answer->wall_s / LEARNED_TIME_STEP_S != learned->server_time_s / LEARNED_TIME_STEP_S)
        learned->server_time_s = answer->wall_s;
    if (!learned_set_cluster(learned, agent->config, &answer->cluster))
        return;
    event(GM_SERVER_LIST, agent->config->group_name, addr_format(&agent->idle_peer.addr, ks),
          answer->cluster.count);
    out->apply = true;
}

void agent_ask_answer(struct agent *agent, struct bytes data, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_ask *ask = &agent->ask;
    struct report_answer answer;
    if (report_answer_decode(&answer, data) != E_OK || ask->number == 0 || answer.number != ask->number) {
        agent->stats.strays++;
        return;
    }
    learn(agent, &answer, out);
    agent->clock_known = answer.wall_s != 0 && agent->wall_s != 0;
    agent->ahead_s = agent->clock_known ? (int64_t)(agent->wall_s - answer.wall_s) : 0;
    ask->number = 0;
    ask->tries = 0;
    ask->lacks_spi = 0;
    uint64_t gap_ms = agent_report_gap_ms(agent);
    if (answer.report_soon && gap_ms > AGENT_ASK_SOON_MS)
        gap_ms = AGENT_ASK_SOON_MS;
    ask->at_ms = now_ms + gap_ms / 2 + agent_random(agent, gap_ms);
    if (ask->is_outdated)
        agent_ask_at(agent, now_ms);
    agent_time_answer(agent, &answer, now_ms, out);
    agent_follow_directive(agent, &answer.keys, now_ms, out);
    agent_note_quorum(agent, !answer.no_quorum, now_ms, out);
    if (!lacks(agent, &answer))
        return;
    if (!answer.no_quorum)
        agent_note_request(agent);
    if (agent_owes(agent))
        return;
    uint32_t ours = agent_is_in_band(agent) ? answer.seq : agent_last_seq(agent);
    const struct addr group = agent_rekey_group(agent).addr;
    char text[ADDR_TEXT_MAX];
    if (answer.seq > ours) {
        if (answer.seq != agent->stats.unheard_seq)
            agent->stats.unheard_again = agent->stats.unheard_ms != 0;
        agent->stats.unheard_seq = answer.seq;
        agent->stats.unheard_ms = now_ms;
    }
    if (answer.register_again)
        agent_owe(agent, 0, AGENT_ASK_WAIT_MS, now_ms, "requested by the key server");
    else
        agent_owe(agent, answer.seq > ours ? answer.seq : 0, AGENT_ASK_WAIT_MS, now_ms,
                  "the group's newest rekey is %u, ours %u%s%s", answer.seq, ours,
                  group.family != 0 ? ": not received on " : "",
                  group.family != 0 ? addr_format(&group, text) : "");
}

bool agent_misses_rekeys(const struct agent *agent, uint64_t now_ms)
{
    const struct agent_stats *stats = &agent->stats;
    return stats->unheard_ms != 0 &&
           (stats->unheard_again || now_ms - stats->unheard_ms < AGENT_LOSS_SHOWN_MS);
}

void agent_hint(struct agent *agent, uint32_t lacks_spi, uint64_t now_ms, const char *what)
{
    struct agent_ask *ask = &agent->ask;
    if (!agent->registered || agent_owes(agent))
        return;
    agent_suspect_successor(agent, now_ms);
    if (ask->able) {
        if (ask->hint_ms != 0 && now_ms - ask->hint_ms < AGENT_HINT_ASK_MS)
            return;
        ask->lacks_spi = lacks_spi;
        agent_ask_at(agent, now_ms + agent_random(agent, AGENT_ASK_WAIT_MS));
    } else {
        /* What was under way when we registered is of before. */
        if ((ask->hint_ms != 0 && now_ms - ask->hint_ms < AGENT_HINT_REGISTER_MS) ||
            now_ms - agent->registered_ms < AGENT_HINT_GRACE_MS)
            return;
        agent_owe(agent, 0, AGENT_DELETE_JITTER_MS, now_ms, "%s", what);
    }
    ask->hint_ms = now_ms;
}

/* The reserved SPI stands for a key that we lack. A server without quorum cannot rule that out, and says nothing. */
void agent_ask_prompted(struct agent *agent, uint64_t now_ms)
{
    if (!agent->ask.able || agent->session.ike.state != IKE2_ESTABLISHED)
        return;
    agent->ask.lacks_spi = AGENT_PROMPTED_SPI;
    agent_ask_at(agent, now_ms);
}

void agent_network(struct agent *agent, uint64_t now_ms)
{
    uint64_t soon_ms = now_ms + AGENT_NETWORK_WAIT_MS + agent_random(agent, AGENT_NETWORK_WAIT_MS);
    registration_hurry(&agent->reg, soon_ms);
    if (soon_ms < agent->pending.ike.resend_ms)
        agent->pending.ike.resend_ms = soon_ms;
    memset(agent->quiet_ms, 0, sizeof(agent->quiet_ms)); /* it may have been the network */
    if (agent->failed_rounds != 0 && agent->next_round_ms > soon_ms && !agent->refused_policy)
        agent_round_at(agent, soon_ms, now_ms);
    agent_ask_at(agent, soon_ms);
}
