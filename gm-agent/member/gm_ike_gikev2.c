/* agent_gikev2.c - the member's IKEv2 sessions (RFC 9838). A session outlives its registration: it carries in-band
 * rekeys and reports, and its liveness checks reveal a dead key server. Losing it means registering again. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/event.h"
#include "gm-agent/member/agent_parts.h"
#include "proto/group/quarantine.h"
#include "proto/group/rekey_bundle.h"

enum {
    LIVENESS_MS = 45000, /* of silence before a check, plus up to a fifth */
    PROMPTED_TIMEOUT_MS = 4000,
    KEEPALIVE_MS = 20000,
    REKEY_PERCENT = 80, /* of ike.lifetime_s */
    REKEY_RETRY_MS = 30000,
    NOTIFY_BODY_MAX = 32 + REPORT_LEN_MAX + QUARANTINE_LEN_MAX,
};

/* A context and what it points to. */
struct call {
    struct ike2_context context;
    struct member_terms terms;
    uint8_t request[GSA_REQUEST_MAX];
    struct ike2_effects effects;
};

/* The request precedes the ACL, so an unknown ACL counts as protecting both families. */
static uint16_t sender_ids(const struct agent *agent, const struct member_terms *terms)
{
    bool families[2] = {agent->learned.acl_count == 0, agent->learned.acl_count == 0};
    for (size_t i = 0; i < agent->learned.acl_count; i++)
        families[agent->learned.acl[i].src.addr.family == AF_INET6] |= !agent->learned.acl[i].deny;
    return terms->sender_ids * (terms->ids_per_family && families[0] && families[1] ? 2 : 1);
}

static const struct ike2_context *prepare(struct call *call, struct agent *agent,
                                          const struct agent_session *s, uint64_t now_ms)
{
    const struct gm_config *config = agent->config;
    struct member_terms *terms = &call->terms;
    struct writer w = writer_over(call->request, sizeof(call->request));
    *terms = gm_config_terms(config, &s->server);
    gsa_request_encode(&w,
                       &(struct gsa_request){.group = terms->group, .sender_ids = sender_ids(agent, terms)});
    call->context = (struct ike2_context){.now_ms = now_ms,
                                          .now_s = learned_time_s(&agent->learned, config, agent->wall_s),
                                          .rng = agent->rng,
                                          .scratch = agent->plain,
                                          .policy = terms->ike,
                                          .auth_exchange = IKE2_GSA_AUTH,
                                          .datagram_max = IKE2_DATAGRAM_DEFAULT,
                                          .message_max = IKE2_MESSAGE_MAX + X509_CHAIN_OCTETS_MAX,
                                          .rto_ms = terms->retransmit_ms,
                                          .timeout_ms = 1000 * terms->request_timeout_s,
                                          .local = config->local,
                                          .peer = s->server,
                                          .psk = terms->psk,
                                          .own = terms->own,
                                          .trust = terms->trust,
                                          .self = &terms->self,
                                          .expected = &terms->server,
                                          .router_certificates = terms->router_certificates,
                                          .ppks = &config->ppk,
                                          .ppk_count = config->ppk.secret.len != 0,
                                          .auth_body = writer_bytes(&w)};
    return &call->context;
}

static struct endpoint destination(const struct agent_session *s)
{
    return (struct endpoint){s->server.addr, s->ike.behind_nat ? IKE2_NAT_PORT : s->server.port};
}

static void transmit(const struct agent_session *s, struct bytes datagrams, struct agent_effects *out)
{
    struct endpoint to = destination(s);
    while (datagrams.len != 0 && out->send_count < AGENT_SEND_MAX) {
        struct agent_send *send = &out->sends[out->send_count++];
        struct writer w = writer_over(send->data, sizeof(send->data));
        write_zeros(&w, to.port == IKE2_NAT_PORT ? NON_ESP_MARKER_LEN : 0);
        write_bytes(&w, rekey_bundle_next(&datagrams));
        send->to = to;
        send->len = w.len;
    }
}

/* After a liveness hint, there is only the new key's activation delay in which to find another server. */
static void hurry(const struct agent *agent, struct agent_session *s, uint64_t now_ms)
{
    if (agent->ask.lacks_spi == AGENT_PROMPTED_SPI && s == &agent->session)
        s->ike.deadline_ms = MIN(s->ike.deadline_ms, now_ms + MAX(PROMPTED_TIMEOUT_MS, 4 * s->ike.rto_ms));
}

static void request(struct agent *agent, struct agent_session *s, uint16_t type, struct bytes data,
                    uint64_t now_ms, struct agent_effects *out)
{
    uint8_t body[NOTIFY_BODY_MAX];
    struct writer w = writer_over(body, sizeof(body));
    struct payload_chain chain = ike2_body_begin(&w);
    struct call call;
    struct bytes send;
    if (type != 0)
        ike2_notify_put(&chain, type, data);
    if (ike2_session_request(&s->ike, prepare(&call, agent, s, now_ms), IKE2_INFORMATIONAL, writer_bytes(&w),
                             &send) != E_OK)
        return;
    hurry(agent, s, now_ms);
    transmit(s, send, out);
}

static void notify(struct agent *agent, enum agent_notice notice, struct bytes data, uint64_t now_ms,
                   struct agent_effects *out)
{
    struct agent_session *s =
        agent->pending.ike.state == IKE2_ESTABLISHED ? &agent->pending : &agent->session;
    request(agent, s, notice == NOTICE_REPORT ? IKE2_N_MEMBER_REPORT : IKE2_N_POLICY_REFUSED, data, now_ms,
            out);
}

static void hang_up(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_session *s = &agent->session;
    struct call call;
    struct bytes send;
    if (ike2_session_delete(&s->ike, prepare(&call, agent, s, now_ms), 0, &send) == E_OK)
        transmit(s, send, out);
    ike2_session_close(&s->ike);
}

static void note_alive(const struct agent *agent, struct agent_session *s, uint64_t now_ms)
{
    s->liveness_ms = now_ms + LIVENESS_MS + agent_random(agent, LIVENESS_MS / 5);
}

static void plan_rekey(const struct agent *agent, struct agent_session *s, uint64_t now_ms)
{
    uint64_t percent_ms = 10 * (uint64_t)agent->config->ike.lifetime_s;
    s->rekey_ms = now_ms + REKEY_PERCENT * percent_ms - agent_random(agent, 10 * percent_ms + 1);
}

static void adopt(struct agent *agent, uint32_t seq, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_session *s = &agent->session;
    hang_up(agent, now_ms, out);
    memcpy(s, &agent->pending, sizeof(*s));
    secret_wipe(&agent->pending, sizeof(agent->pending));
    note_alive(agent, s, now_ms);
    plan_rekey(agent, s, now_ms);
    s->keepalive_ms = s->ike.behind_nat ? now_ms + KEEPALIVE_MS : TIME_NEVER;
    agent->in_band_seq = seq;
    agent->idle_peer = s->server;
    agent->rto_ms = s->ike.rto_ms;
}

/* ---- Registration ---- */

static void attempt_failed(struct agent *agent, const struct ike2_effects *effects, uint64_t now_ms,
                           struct agent_effects *out)
{
    struct registration *reg = &agent->reg;
    bool initializing = agent->pending.ike.state == IKE2_INITIALIZING;
    struct attempt_failure failure = {.reason = effects->reason, .stuck = STUCK_PHASE1};
    const char *why = effects->notify != 0 ? ike2_notify_name(effects->notify) : err_text(effects->reason),
               *hint = "";
    if (effects->notify == IKE2_N_AUTHENTICATION_FAILED && initializing) {
        hint = " (the key server has no key for this address)";
    } else if (effects->notify == IKE2_N_AUTHENTICATION_FAILED) {
        hint = " (wrong key, certificate or PPK)";
        failure.stuck =
            agent->config->own == NULL && agent->config->ppk.secret.len == 0 ? STUCK_SECRET : STUCK_PHASE1;
    } else if (effects->notify == 0 && effects->reason == E_TIMEOUT) {
        why = initializing ? "no response to IKE_SA_INIT" : "no response to GSA_AUTH";
        hint = initializing ? " (is G-IKEv2 enabled?)" : "";
        failure.dead = initializing;
        failure.stuck = initializing ? STUCK_SILENT : STUCK_LOST;
    } else if (effects->reason == E_UNSUPPORTED) {
        failure.reason = E_AUTH; /* of a signature, not of the group's policy */
    }
    snprintf(reg->why, sizeof(reg->why), "%s%s", why, hint);
    agent_attempt_failed(agent, &failure, now_ms, out);
}

static void on_authenticated(struct agent *agent, const struct ike2_effects *effects, uint64_t now_ms,
                             struct agent_effects *out)
{
    char ks[ADDR_TEXT_MAX], suite[IKE_SUITE_TEXT_MAX];
    struct agent_session *s = &agent->pending;
    struct push_received content = {0};
    const char *by = effects->peer.by_certificate ? "certificate" : "pre-shared key";
    uint16_t error = ike2_error_find(&effects->message.payloads);
    s->build = gsa_build_of(&effects->message.payloads);
    s->by_certificate = effects->peer.by_certificate;
    event(IKEV2_SA_UP, addr_format(&s->server.addr, ks), ike2_suite_format(&s->ike.sa.suite, suite), by,
          s->ike.has_ppk ? " and PPK" : "");
    trail(ISAKMP, EVENT, "SA_UP", &s->server.addr, NULL, "IKEv2 %s, by %s", suite, by);
    err_t err = error == 0 ? gsa_content_receive(&content, &s->ike.sa, &effects->message) : E_REFUSED;
    if (err == E_OK) {
        uint32_t seq = content.seq != 0 ? content.seq : content.policy.kek.gsa.next_message_id;
        agent_attempt_done(agent, &content.policy, seq, now_ms, out);
    } else {
        const char *why = content.refusal[0] != '\0' ? content.refusal : err_text(err);
        snprintf(agent->reg.why, sizeof(agent->reg.why), "%s: %s",
                 error != 0 ? "refused by the key server" : "unsupported policy",
                 error != 0 ? ike2_notify_name(error) : why);
        agent_attempt_failed(
            agent,
            &(struct attempt_failure){.reason = err, .stuck = error != 0 ? STUCK_REFUSED : STUCK_POLICY},
            now_ms, out);
    }
    push_received_close(&content);
}

/* ---- The established session ---- */

static void on_request(struct agent *agent, struct call *call, uint64_t now_ms, struct agent_effects *out)
{
    uint8_t body[NOTIFY_BODY_MAX], notice[QUARANTINE_LEN_MAX];
    struct writer w = writer_over(body, sizeof(body)), n = writer_over(notice, sizeof(notice));
    struct payload_chain chain = ike2_body_begin(&w);
    struct agent_session *s = &agent->session;
    struct push_received content = {0};
    struct bytes send;
    const char *why = NULL;
    if (call->effects.message.header.exchange == IKE2_GSA_INBAND_REKEY) {
        err_t err = gsa_content_receive(&content, &s->ike.sa, &call->effects.message);
        why = err == E_OK ? NULL : content.refusal[0] != '\0' ? content.refusal : err_text(err);
        why = agent_on_in_band(agent, &content, why, now_ms, out);
    }
    if (why != NULL) {
        quarantine_encode(&n, &agent->config->group, why);
        ike2_notify_put(&chain, IKE2_N_NO_PROPOSAL_CHOSEN, (struct bytes){0});
        ike2_notify_put(&chain, IKE2_N_POLICY_REFUSED, writer_bytes(&n));
    }
    if (ike2_session_reply(&s->ike, &call->context, writer_bytes(&w), &send) == E_OK)
        transmit(s, send, out);
    push_received_close(&content);
}

/* The keys stay in use. A registration that is in progress replaces the session anyway. */
static void on_lost(struct agent *agent, const struct ike2_effects *effects, uint64_t now_ms)
{
    char ks[ADDR_TEXT_MAX];
    struct agent_session *s = &agent->session;
    bool deleted = effects->event == IKE2_DELETED, forgotten = effects->notify == IKE2_N_INVALID_IKE_SPI;
    bool stopping = deleted && ike2_notify_find(&effects->message.payloads, IKE2_N_SHUTTING_DOWN, NULL);
    if (stopping || (!deleted && !forgotten))
        agent_note_quiet(agent, &s->server, now_ms);
    ike2_session_close(&s->ike);
    if (agent_is_registering(agent))
        return;
    uint64_t spread_ms =
        MIN(agent_spread_ms(agent, false, now_ms), deleted ? AGENT_DELETE_JITTER_MS : AGENT_ASK_WAIT_MS);
    if (agent_owes(agent))
        agent_owe_soon(agent, spread_ms, now_ms);
    agent_owe(agent, 0, spread_ms, now_ms, "key server %s %s", addr_format(&s->server.addr, ks),
              stopping    ? "is shutting down"
              : deleted   ? "deleted the IKE SA"
              : forgotten ? "has lost the IKE SA"
                          : "does not respond");
}

static void on_session_event(struct agent *agent, struct call *call, uint64_t now_ms,
                             struct agent_effects *out)
{
    struct agent_session *s = &agent->session;
    const struct ike2_effects *effects = &call->effects;
    struct bytes answer;
    if (effects->fresh)
        note_alive(agent, s, now_ms);
    if (effects->event == IKE2_REQUEST)
        on_request(agent, call, now_ms, out);
    else if (effects->event == IKE2_RESPONSE &&
             ike2_notify_find(&effects->message.payloads, IKE2_N_REPORT_ANSWER, &answer))
        agent_ask_answer(agent, answer, now_ms, out);
    else if (effects->event == IKE2_REKEYED && effects->reason == E_OK)
        plan_rekey(agent, s, now_ms);
    else if (effects->event == IKE2_DELETED || effects->event == IKE2_FAILED)
        on_lost(agent, effects, now_ms);
}

static void handle(struct agent *agent, struct agent_session *s, struct call *call, uint64_t now_ms,
                   struct agent_effects *out)
{
    struct ike2_effects *effects = &call->effects;
    transmit(s, effects->send, out);
    if (effects->task != NULL) {
        out->compute = true;
        out->job = (struct mm_job){.task = effects->task};
        out->job_id = s->job_id = ++agent->job_id;
    }
    agent->stats.strays += effects->event == IKE2_NOTHING && effects->reason != E_OK;
    if (s == &agent->session)
        on_session_event(agent, call, now_ms, out);
    else if (effects->event == IKE2_AUTHENTICATED)
        on_authenticated(agent, effects, now_ms, out);
    else if (effects->event == IKE2_FAILED)
        attempt_failed(agent, effects, now_ms, out);
}

static void start(struct agent *agent, const struct endpoint *server, uint64_t now_ms,
                  struct agent_effects *out)
{
    struct agent_session *s = &agent->pending;
    struct call call;
    s->server = agent->reg.server = *server;
    s->ike.rto_ms = agent->rto_ms;
    agent->reg.started_ms = now_ms;
    ike2_session_start(&s->ike, prepare(&call, agent, s, now_ms), &call.effects);
    handle(agent, s, &call, now_ms, out);
}

static void on_datagram(struct agent *agent, const struct agent_event *event, struct bytes datagram,
                        uint64_t now_ms, struct agent_effects *out)
{
    struct isakmp_header header;
    struct call call;
    if (!ike2_is_version(datagram) && event->group.family != 0)
        return; /* the GDOI form of a multicast rekey */
    bool valid = ike2_header_decode(&header, datagram) == E_OK;
    struct agent_session *s =
        valid && ike2_session_owns(&agent->pending.ike, &header) ? &agent->pending : &agent->session;
    if (valid && header.exchange == IKE2_GSA_REKEY) {
        agent_on_push(agent, event, datagram, now_ms, out);
    } else if (bytes_equal(datagram, rekey_liveness_hint())) {
        agent_note_prompt(agent, &event->from.addr, now_ms);
        agent_ask_prompted(agent, now_ms);
        hurry(agent, &agent->session, now_ms);
    } else if (valid && ike2_session_owns(&s->ike, &header)) {
        ike2_session_receive(&s->ike, prepare(&call, agent, s, now_ms), datagram, &call.effects);
        handle(agent, s, &call, now_ms, out);
    } else {
        agent->stats.strays += !valid || (header.flags & IKE2_FLAG_RESPONSE) ==
                                             0; /* We do not await the response to a Delete. */
    }
}

static void on_job_done(struct agent *agent, const struct agent_event *event, uint64_t now_ms,
                        struct agent_effects *out)
{
    struct agent_session *s = event->job_id == agent->pending.job_id ? &agent->pending : &agent->session;
    struct ike_task *task = event->job->task;
    struct call call;
    if (event->job_id != s->job_id || !s->ike.computing || task == NULL) {
        mm_job_close(event->job);
        return;
    }
    event->job->task = NULL;
    ike2_session_resume(&s->ike, prepare(&call, agent, s, now_ms), task, &call.effects);
    handle(agent, s, &call, now_ms, out);
}

/* A step starts at most one computation, so the rekey of the IKE SA waits for a registration to end. */
static uint64_t request_due_ms(const struct agent *agent)
{
    const struct agent_session *s = &agent->session;
    if (!ike2_session_can_request(&s->ike) || agent_is_registering(agent) || agent->away)
        return TIME_NEVER;
    return MIN(s->liveness_ms, s->rekey_ms);
}

static void run_timer(struct agent *agent, struct agent_session *s, uint64_t now_ms,
                      struct agent_effects *out)
{
    struct call call;
    if (s->ike.state == IKE2_IDLE)
        return;
    ike2_session_timer(&s->ike, prepare(&call, agent, s, now_ms), &call.effects);
    handle(agent, s, &call, now_ms, out);
}

/* Sends the keepalive, liveness check or IKE SA rekey that is due. */
static void maintain_session(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    static const uint8_t keepalive[] = {0xff};
    struct agent_session *s = &agent->session;
    struct call call;
    if (s->ike.state == IKE2_ESTABLISHED && now_ms >= s->keepalive_ms) {
        struct endpoint to = destination(s);
        agent_send(out, &to, BYTES_OF(keepalive));
        s->keepalive_ms = now_ms + KEEPALIVE_MS;
    }
    if (now_ms < request_due_ms(agent))
        return;
    if (now_ms >= s->rekey_ms && now_ms < MIN(agent->next_round_ms, agent->reregister_ms) &&
        now_ms < agent->ask.at_ms) {
        s->rekey_ms = now_ms + REKEY_RETRY_MS;
        ike2_session_rekey(&s->ike, prepare(&call, agent, s, now_ms), &call.effects);
        handle(agent, s, &call, now_ms, out);
    } else {
        s->rekey_ms = MAX(s->rekey_ms, now_ms + AGENT_ASK_WAIT_MS);
        note_alive(agent, s, now_ms);
        request(agent, s, 0, (struct bytes){0}, now_ms, out);
    }
}

static bool on_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    run_timer(agent, &agent->session, now_ms, out);
    run_timer(agent, &agent->pending, now_ms, out);
    maintain_session(agent, now_ms, out);
    return agent_is_registering(agent);
}

static uint64_t wake_ms(const struct agent *agent)
{
    const struct agent_session *s = &agent->session;
    uint64_t at_ms = MIN(ike2_session_wake_ms(&agent->pending.ike), ike2_session_wake_ms(&s->ike));
    at_ms = MIN(at_ms, request_due_ms(agent));
    return s->ike.state == IKE2_ESTABLISHED ? MIN(at_ms, s->keepalive_ms) : at_ms;
}

static enum rekey_verdict open_rekey(struct agent *agent, struct bytes datagram, uint64_t now_ms,
                                     struct push_received *message, err_t *why)
{
    return gsa_rekey_look(&agent->gsa, &agent->listen, datagram, now_ms, message, why);
}

static uint8_t server_level(const struct agent *agent)
{
    return agent->session.build.level;
}

const struct agent_protocol agent_gikev2 = {
    .sa_is_registration = true,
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
