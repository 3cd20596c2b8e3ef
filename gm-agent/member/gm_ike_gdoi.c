/* agent_gdoi.c - the member's GDOI exchanges. The phase 1 SA of a registration is kept for reports, but rekeys
 * do not depend on it. */
#include <string.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"
#include "proto/group/quarantine.h"

enum { INFORMATIONAL_OVERHEAD = ISAKMP_HEADER_LEN + 256 }; /* header, hash, payload headers and padding */

static bool is_past_phase1(const struct registration *reg)
{
    return reg->mm.state == MM_ESTABLISHED || reg->sa.established;
}

static enum agent_stuck stuck_of(const struct registration *reg, const struct registration_effects *effects)
{
    if (effects->dead)
        return STUCK_SILENT;
    if (effects->reason == E_UNSUPPORTED)
        return STUCK_POLICY;
    if (!is_past_phase1(reg))
        return reg->mm.state == MM_I_AWAIT_6 && reg->hint == 0 &&
                       !ike_auth_is_signature(reg->mm.sa.suite.auth)
                   ? STUCK_SECRET
                   : STUCK_PHASE1;
    return effects->reason == E_TIMEOUT ? STUCK_LOST : STUCK_REFUSED;
}

/* Carries out the effects of a step of the registration. */
static void apply_effects(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    trail_step();
    struct registration_effects *effects = &agent->reg_effects;
    if (effects->phase1_up) {
        char ks[ADDR_TEXT_MAX], suite[IKE_SUITE_TEXT_MAX];
        event(IKMP_SA_UP, addr_format(&agent->reg.server.addr, ks),
              ike_suite_format(&agent->reg.sa.suite, suite), ike_auth_name(agent->reg.sa.suite.auth));
        trail(ISAKMP, EVENT, "SA_UP", &agent->reg.server.addr, NULL, "%s, by %s", suite,
              ike_auth_name(agent->reg.sa.suite.auth));
    }
    /* Before message 3, so that the replaced cluster does not list this member as its own. */
    if (agent->reg.pull.state == PULL_M_AWAIT_4 &&
        agent_refuse_replaced(agent, &agent->reg.pull.policy, now_ms, out))
        return;
    if (effects->send)
        agent_send(out, &agent->reg.server, effects->datagram);
    if (effects->compute) {
        out->compute = true;
        out->job = effects->job;
        out->job_id = agent->job_id;
        memset(&effects->job, 0, sizeof(effects->job));
    }
    if (effects->done && agent->reg.greets) {
        agent_take_sa(agent, 0, now_ms, out);
        agent_attempt_close(agent);
    } else if (effects->done) {
        agent_attempt_done(agent, &agent->reg.pull.policy, agent->reg.pull.seq, now_ms, out);
    } else if (effects->failed) {
        struct attempt_failure failed = {.reason = effects->reason,
                                         .dead = effects->dead,
                                         .stuck = stuck_of(&agent->reg, effects),
                                         .in_main_mode = !is_past_phase1(&agent->reg)};
        agent_attempt_failed(agent, &failed, now_ms, out);
    }
}

static void start(struct agent *agent, const struct endpoint *server, uint64_t now_ms,
                  struct agent_effects *out)
{
    struct member_terms terms = gm_config_terms(agent->config, server);
    terms.rto_ms = agent->rto_ms;
    if (agent->greets)
        registration_greet(&agent->reg, &terms, agent->rng, server, now_ms, &agent->reg_effects);
    else
        registration_start(&agent->reg, &terms, agent->rng, server, now_ms, &agent->reg_effects);
    apply_effects(agent, now_ms, out);
}

static void hang_up(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    uint8_t data[INFORMATIONAL_OVERHEAD];
    struct writer w = writer_over(data, sizeof(data));
    (void)now_ms;
    if (!agent->idle_sa.established)
        return;
    if (informational_delete_sa(&agent->idle_sa, agent_random_id(agent), &w) == E_OK)
        agent_send(out, &agent->idle_peer, writer_bytes(&w));
    isakmp_sa_close(&agent->idle_sa);
}

static void adopt(struct agent *agent, uint32_t seq, uint64_t now_ms, struct agent_effects *out)
{
    (void)seq;
    hang_up(agent, now_ms, out);
    agent->rto_ms = agent->reg.rto_ms;
    agent->idle_sa = agent->reg.sa;
    agent->idle_peer = agent->reg.server;
    agent->idle_until_ms = now_ms + 1000u * (uint64_t)agent->idle_sa.lifetime_s;
}

static void notify(struct agent *agent, enum agent_notice notice, struct bytes data, uint64_t now_ms,
                   struct agent_effects *out)
{
    bool registering = notice == NOTICE_REGISTRATION_REFUSED;
    const struct isakmp_sa *sa = registering ? &agent->reg.sa : &agent->idle_sa;
    uint16_t type = notice == NOTICE_REPORT ? NOTIFY_MEMBER_REPORT : NOTIFY_POLICY_REFUSED;
    uint32_t message_id = agent_random_id(agent);
    uint8_t message[INFORMATIONAL_OVERHEAD + REPORT_LEN_MAX + QUARANTINE_LEN_MAX];
    struct writer w = writer_over(message, sizeof(message));
    (void)now_ms;
    if (sa->established && informational_notify(sa, message_id, type, data, &w) == E_OK)
        agent_send(out, registering ? &agent->reg.server : &agent->idle_peer, writer_bytes(&w));
}

/* Handles an informational message under the SA of the latest registration. */
static void on_idle_sa(struct agent *agent, const struct isakmp_header *header, struct bytes body,
                       uint64_t now_ms, struct agent_effects *out)
{
    struct informational info = {0};
    if (header->exchange != EXCHANGE_INFORMATIONAL ||
        informational_open(&agent->idle_sa, header, body, agent->plain, &info) != E_OK) {
        agent->stats.strays++;
        return;
    }
    if (info.kind == INFO_DELETE_SA) {
        isakmp_sa_close(&agent->idle_sa);
    } else if (info.kind == INFO_NOTIFY && info.notify_type == NOTIFY_REPORT_ANSWER) {
        agent_ask_answer(agent, info.data, now_ms, out);
    } else if (info.kind == INFO_DPD_REQUEST) {
        uint8_t reply[INFORMATIONAL_OVERHEAD];
        struct writer w = writer_over(reply, sizeof(reply));
        if (informational_dpd(&agent->idle_sa, agent_random_id(agent), true, info.dpd_seq, &w) == E_OK)
            agent_send(out, &agent->idle_peer, writer_bytes(&w));
    }
}

static bool idle_sa_owns(const struct agent *agent, const struct isakmp_header *header)
{
    const struct isakmp_sa *sa = &agent->idle_sa;
    return sa->established && memcmp(header->cookie_i, sa->cookie_i, COOKIE_LEN) == 0 &&
           memcmp(header->cookie_r, sa->cookie_r, COOKIE_LEN) == 0;
}

static void on_datagram(struct agent *agent, const struct agent_event *event, struct bytes datagram,
                        uint64_t now_ms, struct agent_effects *out)
{
    struct isakmp_header header;
    struct bytes body;
    if (datagram.len > ISAKMP_MESSAGE_MAX || isakmp_header_decode(&header, &body, datagram) != E_OK) {
        /* A multicast GSA_REKEY is meant for the group's G-IKEv2 members. */
        agent->stats.strays += event->group.family == 0 || !ike2_is_version(datagram);
    } else if (header.exchange == EXCHANGE_PUSH) {
        agent_on_push(agent, event, datagram, now_ms, out);
    } else if (registration_owns(&agent->reg, &header)) {
        uint64_t now_s = learned_time_s(&agent->learned, agent->config, event->now_s);
        registration_receive(&agent->reg, datagram, agent->plain, now_s, now_ms, &agent->reg_effects);
        apply_effects(agent, now_ms, out);
    } else if (idle_sa_owns(agent, &header)) {
        on_idle_sa(agent, &header, body, now_ms, out);
    } else {
        agent->stats.strays++;
    }
}

static void on_job_done(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                        struct agent_effects *out)
{
    if (event->job_id != agent->job_id) { /* Its attempt has ended. */
        mm_job_close(event->job);
        return;
    }
    registration_job_done(&agent->reg, event->job, now_ms, &agent->reg_effects);
    apply_effects(agent, now_ms, out);
}

static bool on_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    if (!agent_is_registering(agent))
        return false;
    registration_timer(&agent->reg, now_ms, &agent->reg_effects);
    apply_effects(agent, now_ms, out);
    return true;
}

static uint64_t wake_ms(const struct agent *agent)
{
    return registration_wake_ms(&agent->reg);
}

static enum rekey_verdict open_rekey(struct agent *agent, struct bytes datagram, uint64_t now_ms,
                                     struct push_received *message, err_t *why)
{
    (void)now_ms;
    return rekey_listen_look(&agent->listen, datagram, message, why);
}

static uint8_t server_level(const struct agent *agent)
{
    return isakmp_sa_peer_level(&agent->idle_sa);
}

const struct agent_protocol agent_gdoi = {
    .start = start,
    .adopt = adopt,
    .hang_up = hang_up,
    .notify = notify,
    .on_datagram = on_datagram,
    .on_job_done = on_job_done,
    .on_timer = on_timer,
    .wake_ms = wake_ms,
    .open_rekey = open_rekey,
    .server_level = server_level,
};
