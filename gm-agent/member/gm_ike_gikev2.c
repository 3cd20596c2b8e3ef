/* gm_ike_gikev2.c - the G-IKEv2 adapter (RFC 9838). A session outlives its registration: it carries in-band
 * rekeys and reports, and its liveness checks reveal a dead key server. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "gm-agent/member/gm_ike.h"
#include "proto/group/cluster_refusal.h"
#include "proto/group/quarantine.h"
#include "proto/group/rekey_bundle.h"
#include "proto/group/report_request.h"
#include "proto/ike/informational.h"

enum {
    LIVENESS_MS = 45000, /* of silence before a check, plus up to 20% of jitter */
    KEEPALIVE_MS = 20000,
    SA_REKEY_PERCENT = 80, /* of ike.lifetime_s, minus up to 10 percentage points of jitter */
    SA_REKEY_RETRY_MS = 30000,
    SA_REKEY_POSTPONE_MS = 1000,
    NOTIFY_BODY_MAX = 32 + REPORT_LEN_MAX + QUARANTINE_LEN_MAX,
};

/* Storage for the arguments and results of one call to ike2_session.h. */
struct call {
    struct ike2_context context;
    struct member_terms settings;
    uint8_t request[GSA_REQUEST_MAX];
    struct ike2_effects effects;
};

/* Sender IDs are requested before the ACL arrives. Without a stored ACL, IPv4 and IPv6 both need them. */
static uint16_t sender_ids_needed(const struct learned *learned, const struct member_terms *settings)
{
    bool families[2] = {learned->acl_count == 0, learned->acl_count == 0};
    for (size_t i = 0; i < learned->acl_count; i++)
        families[learned->acl[i].src.addr.family == AF_INET6] |= !learned->acl[i].deny;
    return settings->sender_ids * (settings->ids_per_family && families[0] && families[1] ? 2 : 1);
}

static const struct ike2_context *prepare_context(struct call *call, struct gm_ike *ike,
                                                  const struct gm_session *s)
{
    const struct gm_env *env = ike->env;
    struct member_terms *settings = &call->settings;
    struct writer w = writer_over(call->request, sizeof(call->request));
    *settings = gm_env_terms(env, &s->server);
    uint16_t sender_ids = sender_ids_needed(env->learned, settings);
    gsa_request_encode(&w, &(struct gsa_request){.group = settings->group, .sender_ids = sender_ids});
    call->context = (struct ike2_context){.now_ms = env->now_ms,
                                          .now_s = learned_time_s(env->learned, env->config, env->wall_s),
                                          .rng = env->rng,
                                          .scratch = ike->scratch,
                                          .policy = settings->ike,
                                          .auth_exchange = IKE2_GSA_AUTH,
                                          .datagram_max = IKE2_DATAGRAM_DEFAULT,
                                          .message_max = IKE2_MESSAGE_MAX + X509_CHAIN_OCTETS_MAX,
                                          .rto_ms = settings->retransmit_ms,
                                          .timeout_ms = 1000 * settings->request_timeout_s,
                                          .local = env->addresses->local,
                                          .peer = s->server,
                                          .psk = settings->psk,
                                          .own = settings->own,
                                          .trust = settings->trust,
                                          .self = &settings->self,
                                          .expected = &settings->server,
                                          .router_certificates = settings->router_certificates,
                                          .ppks = &env->config->ppk,
                                          .ppk_count = env->config->ppk.secret.len != 0,
                                          .auth_body = writer_bytes(&w)};
    return &call->context;
}

static struct endpoint destination(const struct gm_session *s)
{
    return (struct endpoint){s->server.addr, s->ike.behind_nat ? IKE2_NAT_PORT : s->server.port};
}

static void transmit(const struct gm_session *s, struct bytes datagrams, struct agent_effects *out)
{
    while (datagrams.len != 0 && out->send_count < AGENT_SEND_MAX) {
        struct agent_send *send = &out->sends[out->send_count++];
        struct writer w = writer_over(send->data, sizeof(send->data));
        send->to = destination(s);
        write_zeros(&w, send->to.port == IKE2_NAT_PORT ? NON_ESP_MARKER_LEN : 0);
        write_bytes(&w, rekey_bundle_next(&datagrams));
        send->len = w.len;
    }
}

void gm_ike_limit_timeout(struct gm_ike *ike)
{
    struct ike2_session *s = &ike->gikev2_session.ike;
    if (ike->reports->unknown_spi == GM_REPORT_URGENT_SPI)
        s->deadline_ms = MIN(s->deadline_ms, ike->env->now_ms + gm_ike_urgent_timeout_ms(s->rto_ms));
}

/* Sends an INFORMATIONAL request with one notification, or a liveness check if type is 0. Only one request may be
 * outstanding, so the last one also deletes the IKE SA. */
static void send_request(struct gm_ike *ike, struct gm_session *s, uint16_t type, struct bytes data,
                         bool is_last)
{
    uint8_t body[NOTIFY_BODY_MAX];
    struct writer w = writer_over(body, sizeof(body));
    struct payload_chain chain = ike2_body_begin(&w);
    struct call call;
    struct bytes send;
    if (type != 0)
        ike2_notify_put(&chain, type, data);
    if (is_last)
        ike2_delete_put(&chain, IKE2_PROTO_IKE, (struct bytes){0});
    const struct ike2_context *context = prepare_context(&call, ike, s);
    if (ike2_session_request(&s->ike, context, IKE2_INFORMATIONAL, writer_bytes(&w), &send) != E_OK)
        return;
    if (s == &ike->gikev2_session)
        gm_ike_limit_timeout(ike);
    transmit(s, send, ike->env->out);
}

static void notify(struct gm_ike *ike, enum gm_notice notice, struct bytes data)
{
    const bool is_last = notice == GM_NOTICE_LAST_REPORT;
    bool in_attempt = !is_last && ike->gikev2_attempt.ike.state == IKE2_ESTABLISHED;
    uint16_t type = gm_notice_is_report(notice) ? IKE2_N_MEMBER_REPORT : IKE2_N_POLICY_REFUSED;
    if (notice == GM_NOTICE_CLUSTER_REFUSED)
        type = IKE2_N_CLUSTER_REFUSED;
    send_request(ike, in_attempt ? &ike->gikev2_attempt : &ike->gikev2_session, type, data, is_last);
}

void gm_ike_reply(struct gm_ike *ike, const char *refusal)
{
    uint8_t body[NOTIFY_BODY_MAX], notice[QUARANTINE_LEN_MAX];
    struct writer w = writer_over(body, sizeof(body)), notice_writer = writer_over(notice, sizeof(notice));
    struct payload_chain chain = ike2_body_begin(&w);
    struct gm_session *s = &ike->gikev2_session;
    struct call call;
    if (refusal != NULL) {
        quarantine_encode(&notice_writer, &ike->env->config->group, refusal);
        ike2_notify_put(&chain, IKE2_N_NO_PROPOSAL_CHOSEN, (struct bytes){0});
        ike2_notify_put(&chain, IKE2_N_POLICY_REFUSED, writer_bytes(&notice_writer));
    }
    if (ike2_session_reply(&s->ike, prepare_context(&call, ike, s), writer_bytes(&w), &call.effects.send) ==
        E_OK)
        transmit(s, call.effects.send, ike->env->out);
    push_received_close(&ike->gikev2_content);
}

static void delete_sa(struct gm_ike *ike)
{
    struct gm_session *s = &ike->gikev2_session;
    struct call call;
    if (ike2_session_delete(&s->ike, prepare_context(&call, ike, s), 0, &call.effects.send) == E_OK)
        transmit(s, call.effects.send, ike->env->out);
    ike2_session_close(&s->ike);
}

static void plan_liveness_check(struct gm_session *s, const struct gm_env *env)
{
    s->liveness_ms = env->now_ms + LIVENESS_MS + gm_env_random(env, LIVENESS_MS / 5);
}

static void plan_sa_rekey(struct gm_session *s, const struct gm_env *env)
{
    uint64_t percent_ms = 10 * (uint64_t)env->config->ike.lifetime_s;
    s->rekey_ms = env->now_ms + SA_REKEY_PERCENT * percent_ms - gm_env_random(env, 10 * percent_ms + 1);
}

static void adopt_sa(struct gm_ike *ike)
{
    struct gm_session *s = &ike->gikev2_session;
    delete_sa(ike);
    *s = ike->gikev2_attempt;
    secret_wipe(&ike->gikev2_attempt, sizeof(ike->gikev2_attempt));
    plan_liveness_check(s, ike->env);
    plan_sa_rekey(s, ike->env);
    s->keepalive_ms = s->ike.behind_nat ? ike->env->now_ms + KEEPALIVE_MS : TIME_NEVER;
    ike->server = s->server;
    ike->server_level = s->build.level;
    ike->rto_ms = s->ike.rto_ms;
}

static struct gm_outcome describe_failure(const struct gm_ike *ike, const struct ike2_effects *effects)
{
    const struct gm_config *config = ike->env->config;
    bool initializing = ike->gikev2_attempt.ike.state == IKE2_INITIALIZING;
    struct gm_outcome failure = {GM_OUTCOME_FAILED, .err = effects->reason, .stuck = STUCK_PHASE1};
    const char *why = effects->notify != 0 ? ike2_notify_name(effects->notify) : ike2_reason_text(effects);
    const char *advice = "";
    failure.distrusted = effects->notify == 0 && err_is_certificate(effects->reason);
    if (effects->notify == IKE2_N_AUTHENTICATION_FAILED && initializing) {
        advice = " (the key server has no key for this address)";
    } else if (effects->notify == IKE2_N_AUTHENTICATION_FAILED) {
        advice = " (wrong key, certificate or PPK)";
        failure.stuck = config->own == NULL && config->ppk.secret.len == 0 ? STUCK_SECRET : STUCK_PHASE1;
    } else if (effects->notify == 0 && effects->reason == E_TIMEOUT) {
        why = initializing ? "no response to IKE_SA_INIT (is G-IKEv2 enabled?)" : "no response to GSA_AUTH";
        failure.stuck = initializing ? STUCK_SILENT : STUCK_LOST;
        failure.server_down = initializing;
    } else if (effects->reason == E_UNSUPPORTED) {
        failure.err = E_AUTH; /* A signature is unsupported, not the group's policy. */
    }
    snprintf(failure.why, sizeof(failure.why), "%.*s%s", (int)(sizeof(failure.why) - 1 - strlen(advice)), why,
             advice);
    return failure;
}

static struct gm_outcome on_authenticated(struct gm_ike *ike, const struct ike2_effects *effects)
{
    char server[ADDR_TEXT_MAX], suite[IKE_SUITE_TEXT_MAX];
    struct gm_session *s = &ike->gikev2_attempt;
    struct push_received *content = &ike->gikev2_content;
    const char *method = effects->peer.by_certificate ? "certificate" : "pre-shared key";
    s->build = gsa_build_of(&effects->message.payloads);
    s->by_certificate = effects->peer.by_certificate;
    event(IKEV2_SA_UP, addr_format(&s->server.addr, server), ike2_suite_format(&s->ike.sa.suite, suite),
          method, s->ike.has_ppk ? " and PPK" : "");
    trail(ISAKMP, EVENT, "SA_UP", &s->server.addr, NULL, "IKEv2 %s, by %s", suite, method);
    uint16_t error = ike2_error_find(&effects->message.payloads);
    err_t err = error == 0 ? gsa_content_receive(content, &s->ike.sa, &effects->message) : E_REFUSED;
    uint32_t seq = content->seq != 0 ? content->seq : content->policy.kek.gsa.next_message_id;
    if (err == E_OK)
        return (struct gm_outcome){GM_OUTCOME_OFFER, .policy = &content->policy, .seq = seq,
                                   .incomplete = s->build.level >= PEER_OLDEST ? &content->policy : NULL};
    struct gm_outcome failure = {GM_OUTCOME_FAILED, .err = err,
                                 .stuck = error != 0 ? STUCK_REFUSED : STUCK_POLICY};
    if (error == IKE2_N_REGISTRATION_FAILED)
        failure.stuck = STUCK_UNABLE;
    if (!ike2_notify_find(&effects->message.payloads, IKE2_N_VALID_TEKS, &failure.data))
        failure.data = (struct bytes){0};
    const char *why = content->refusal[0] != '\0' ? content->refusal : err_text(err);
    if (error != 0)
        snprintf(failure.why, sizeof(failure.why), "refused by the key server: %s", ike2_notify_name(error));
    else
        snprintf(failure.why, sizeof(failure.why), "unsupported policy: %s", why);
    return failure;
}

static struct gm_outcome describe_session_end(const struct ike2_effects *effects)
{
    bool deleted = effects->event == IKE2_DELETED;
    if (deleted && ike2_notify_find(&effects->message.payloads, IKE2_N_SHUTTING_DOWN, NULL))
        return (struct gm_outcome){GM_OUTCOME_SESSION_DELETED, .server_down = true,
                                   .why = "is shutting down"};
    if (deleted)
        return (struct gm_outcome){GM_OUTCOME_SESSION_DELETED, .why = "deleted the IKE SA"};
    if (effects->notify == IKE2_N_INVALID_IKE_SPI)
        return (struct gm_outcome){GM_OUTCOME_SESSION_FAILED, .why = "has lost the IKE SA"};
    return (struct gm_outcome){GM_OUTCOME_SESSION_FAILED, .server_down = true, .why = "does not respond"};
}

static struct gm_outcome on_session_event(struct gm_ike *ike, const struct ike2_effects *effects)
{
    struct gm_session *s = &ike->gikev2_session;
    struct gm_outcome outcome = {0};
    if (effects->fresh)
        plan_liveness_check(s, ike->env);
    if (effects->event == IKE2_REQUEST && effects->message.header.exchange == IKE2_GSA_INBAND_REKEY) {
        outcome = (struct gm_outcome){GM_OUTCOME_IN_BAND_REKEY, .rekey = &ike->gikev2_content};
        outcome.err = gsa_content_receive(outcome.rekey, &s->ike.sa, &effects->message);
    } else if (effects->event == IKE2_REQUEST) {
        if (ike2_notify_find(&effects->message.payloads, IKE2_N_REPORT_REQUEST, NULL))
            outcome.kind = GM_OUTCOME_REPORT_REQUEST;
        gm_ike_reply(ike, NULL);
    } else if (effects->event == IKE2_RESPONSE &&
               ike2_notify_find(&effects->message.payloads, IKE2_N_REPORT_ANSWER, &outcome.data)) {
        outcome.kind = GM_OUTCOME_ANSWER;
    } else if (effects->event == IKE2_REKEYED && effects->reason == E_OK) {
        plan_sa_rekey(s, ike->env);
    } else if (effects->event == IKE2_DELETED || effects->event == IKE2_FAILED) {
        outcome = describe_session_end(effects);
        ike2_session_close(&s->ike);
    }
    return outcome;
}

static struct gm_outcome apply_effects(struct gm_ike *ike, struct gm_session *s, struct ike2_effects *effects)
{
    struct agent_effects *out = ike->env->out;
    transmit(s, effects->send, out);
    if (effects->task != NULL) {
        out->compute = true;
        out->job = (struct mm_job){.task = effects->task};
        out->job_id = s->job_id = ++ike->job_id;
    }
    ike->env->stats->strays += effects->event == IKE2_NOTHING && effects->reason != E_OK;
    if (s == &ike->gikev2_session)
        return on_session_event(ike, effects);
    if (effects->event == IKE2_AUTHENTICATED)
        return on_authenticated(ike, effects);
    return effects->event == IKE2_FAILED ? describe_failure(ike, effects) : (struct gm_outcome){0};
}

static struct gm_outcome start(struct gm_ike *ike, const struct endpoint *server)
{
    struct gm_session *s = &ike->gikev2_attempt;
    struct call call;
    s->server = *server;
    s->ike.rto_ms = ike->rto_ms;
    ike2_session_start(&s->ike, prepare_context(&call, ike, s), &call.effects);
    return apply_effects(ike, s, &call.effects);
}

static struct gm_outcome on_datagram(struct gm_ike *ike, const struct agent_event *event,
                                     struct bytes datagram)
{
    struct isakmp_header header;
    struct call call;
    if (!ike2_is_version(datagram) && event->group.family != 0)
        return (struct gm_outcome){0}; /* This is the GDOI form of a multicast rekey. */
    bool valid = ike2_header_decode(&header, datagram) == E_OK;
    if (valid && header.exchange == IKE2_GSA_REKEY)
        return (struct gm_outcome){GM_OUTCOME_REKEY, .data = datagram};
    if (bytes_equal(datagram, rekey_liveness_hint()))
        return (struct gm_outcome){.kind = GM_OUTCOME_LIVENESS_HINT};
    bool in_attempt = valid && ike2_session_owns(&ike->gikev2_attempt.ike, &header);
    struct gm_session *s = in_attempt ? &ike->gikev2_attempt : &ike->gikev2_session;
    if (!valid || !ike2_session_owns(&s->ike, &header)) {
        /* Responses are not counted, because the member does not wait for the response to a Delete. */
        ike->env->stats->strays += !valid || (header.flags & IKE2_FLAG_RESPONSE) == 0;
        return (struct gm_outcome){0};
    }
    ike2_session_receive(&s->ike, prepare_context(&call, ike, s), datagram, &call.effects);
    return apply_effects(ike, s, &call.effects);
}

static struct gm_outcome on_job_done(struct gm_ike *ike, struct mm_job *job, uint64_t job_id)
{
    struct gm_session *s = job_id == ike->gikev2_attempt.job_id ? &ike->gikev2_attempt : &ike->gikev2_session;
    struct ike_task *task = job->task;
    struct call call;
    if (job_id != s->job_id || !s->ike.computing || task == NULL) {
        mm_job_close(job);
        return (struct gm_outcome){0};
    }
    job->task = NULL;
    ike2_session_resume(&s->ike, prepare_context(&call, ike, s), task, &call.effects);
    return apply_effects(ike, s, &call.effects);
}

static struct gm_outcome run_timer(struct gm_ike *ike, struct gm_session *s)
{
    struct call call;
    if (s->ike.state == IKE2_IDLE)
        return (struct gm_outcome){0};
    ike2_session_timer(&s->ike, prepare_context(&call, ike, s), &call.effects);
    return apply_effects(ike, s, &call.effects);
}

static struct gm_outcome on_attempt_timer(struct gm_ike *ike)
{
    return run_timer(ike, &ike->gikev2_attempt);
}

struct gm_outcome gm_ike_on_session_timer(struct gm_ike *ike)
{
    return run_timer(ike, &ike->gikev2_session);
}

/* A step starts at most one job, so the rekey of the IKE SA waits for a round to end. */
static uint64_t request_due_ms(const struct gm_ike *ike)
{
    const struct gm_session *s = &ike->gikev2_session;
    bool can_request = *ike->phase == GM_IDLE && ike2_session_can_request(&s->ike);
    return can_request ? MIN(s->liveness_ms, s->rekey_ms) : TIME_NEVER;
}

struct gm_outcome gm_ike_maintain_session(struct gm_ike *ike, bool may_compute)
{
    static const uint8_t keepalive[] = {0xff};
    const uint64_t now_ms = ike->env->now_ms;
    struct gm_session *s = &ike->gikev2_session;
    struct call call;
    if (s->ike.state == IKE2_ESTABLISHED && now_ms >= s->keepalive_ms) {
        struct endpoint to = destination(s);
        gm_env_send(ike->env, &to, BYTES_OF(keepalive));
        s->keepalive_ms = now_ms + KEEPALIVE_MS;
    }
    if (now_ms < request_due_ms(ike))
        return (struct gm_outcome){0};
    if (now_ms >= s->rekey_ms && may_compute) {
        s->rekey_ms = now_ms + SA_REKEY_RETRY_MS;
        ike2_session_rekey(&s->ike, prepare_context(&call, ike, s), &call.effects);
        return apply_effects(ike, s, &call.effects);
    }
    s->rekey_ms = MAX(s->rekey_ms, now_ms + SA_REKEY_POSTPONE_MS);
    plan_liveness_check(s, ike->env);
    send_request(ike, s, 0, (struct bytes){0}, false);
    return (struct gm_outcome){0};
}

static uint64_t wake_ms(const struct gm_ike *ike)
{
    const struct gm_session *s = &ike->gikev2_session;
    uint64_t at_ms = MIN(ike2_session_wake_ms(&ike->gikev2_attempt.ike), ike2_session_wake_ms(&s->ike));
    at_ms = MIN(at_ms, request_due_ms(ike));
    return s->ike.state == IKE2_ESTABLISHED ? MIN(at_ms, s->keepalive_ms) : at_ms;
}

const struct gm_protocol gm_ike_gikev2 = {
    start, on_datagram, on_job_done, on_attempt_timer, wake_ms, adopt_sa, delete_sa, notify,
};
