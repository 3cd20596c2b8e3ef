/* gikev2.c - the IKEv2 responder: dispatches datagrams to sessions, and limits what strangers can cause. */
#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"
#include "proto/ike/informational.h"
#include "server/gikev2/gikev2_internal.h"

enum {
    COOKIE_THRESHOLD = 32,       /* half-open SAs */
    HALF_OPEN_PER_ADDRESS = 256, /* above the threshold, so that spoofed requests cannot reach it */
};

err_t gikev2_open(struct core *core)
{
    struct gikev2_server *server = core->gikev2 = calloc(1, sizeof(*server));
    if (server == NULL)
        return E_NO_MEMORY;
    map_init(&server->sessions, SESSION_MAX, core->seed);
    TAILQ_INIT(&server->waiting);
    return E_OK;
}

void gikev2_close(struct core *core)
{
    struct session *s;
    if (core->gikev2 == NULL)
        return;
    for (size_t at = 0; (s = map_next(&core->gikev2->sessions, &at)) != NULL;)
        session_free(core, s);
    map_close(&core->gikev2->sessions);
    secret_wipe(core->gikev2, sizeof(*core->gikev2));
    free(core->gikev2);
}

void gikev2_stop(struct core *core)
{
    struct session *s;
    core->gikev2->stopped = true;
    for (size_t at = 0; (s = map_next(&core->gikev2->sessions, &at)) != NULL;)
        session_delete(core, s);
}

static bool has_ppk(const struct ksd_config *config, const struct ike2_ppk *ppk)
{
    for (size_t i = 0; i < config->ppk_count; i++)
        if (strcmp(config->ppks[i].id, ppk->id) == 0)
            return secret_equal(secret_view(&config->ppks[i].secret), secret_view(&ppk->secret));
    return false;
}

void gikev2_reloaded(struct core *core, const struct ksd_config *before)
{
    for (size_t i = 0; i < before->ppk_count; i++)
        core->gikev2->ppk_version += !has_ppk(core->config, &before->ppks[i]);
}

static void rejected(struct core *core, const struct ike_path *path, err_t err)
{
    char text[ADDR_TEXT_MAX];
    const char *why = err == E_BAD_HASH ? "integrity check failed" : err_text(err);
    core_count(core, METRIC_IKEV2_REJECTED);
    limited_trail(core, ISAKMP, "BAD_MESSAGE", &path->peer.addr, NULL, "IKEv2: %s", why);
    if (err != E_BAD_MESSAGE_ID && err != E_BAD_COOKIE) /* The network causes these by delaying datagrams. */
        limited_event(core, IKMP_BAD_MESSAGE, addr_format(&path->peer.addr, text), why);
}

/* What a context points to while a session authenticates. */
struct credentials {
    struct secret psk;
    struct identity self;
};

/* The pre-shared key is that of the source address, as in IKEv1. */
static void add_credentials(struct core *core, struct ike2_context *c, struct credentials *out)
{
    out->self = identity_from_addr(&c->local.addr);
    c->self = &out->self;
    c->now_s = core_calendar_s(core);
    c->psk = core_psk(core, &c->peer.addr, &out->psk) == E_OK ? secret_view(&out->psk) : (struct bytes){0};
    c->trust = trust_find(core);
    c->own = c->trust != NULL ? core->config->own : NULL;
    c->router_certificates = trust_admits_router_certificates(core);
}

struct task_job {
    struct job job;
    struct session_ref session;
    struct ike_task *task;
};

static void handle(struct core *core, struct session *s, struct ike2_effects *effects);

static void task_run(struct job *job)
{
    struct ike_task *task = ((struct task_job *)job)->task;
    task->run(task);
}

static void task_done(struct core *core, struct job *job)
{
    struct task_job *done = (struct task_job *)job;
    struct session *s = session_find(core, &done->session);
    struct ike2_effects effects;
    if (s == NULL)
        return;
    trail_about(&s->path.peer.addr);
    struct ike2_context c = session_context(core, &s->path);
    c.trust = trust_find(core);
    c.own = c.trust != NULL ? core->config->own : NULL;
    ike2_session_resume(&s->ike, &c, done->task, &effects);
    done->task = NULL;
    handle(core, s, &effects);
}

static void task_close(struct job *job)
{
    struct ike_task *task = ((struct task_job *)job)->task;
    if (task != NULL)
        task->free(task);
}

static err_t compute(struct core *core, const struct session *s, struct ike_task *task)
{
    static const struct job_type type = {sizeof(struct task_job), task_run, task_done, task_close};
    struct task_job *job = job_new(&type);
    if (job == NULL) {
        task->free(task);
        return E_NO_MEMORY;
    }
    job->session = session_ref_of(s);
    job->task = task;
    return core_compute(core, &job->job);
}

static void authenticated(struct core *core, struct session *s, const struct ike2_effects *effects)
{
    char peer[ADDR_TEXT_MAX], suite[IKE_SUITE_TEXT_MAX];
    bool first = s->half_open; /* A deferred request is authenticated again. */
    if (session_set_peer(core, s, &effects->peer) != E_OK) {
        session_free(core, s);
        return;
    }
    s->heard_ms = core->now_ms;
    if (first) {
        const char *by = effects->peer.by_certificate ? "certificate" : "pre-shared key";
        core_count(core, METRIC_IKEV2_ESTABLISHED);
        ike2_suite_format(&s->ike.sa.suite, suite);
        event(IKEV2_SA_UP, addr_format(&s->path.peer.addr, peer), suite, by,
              s->ike.has_ppk ? " and PPK" : "");
        registration_step(core, &s->path.peer.addr, AUTHENTICATED);
        trail(ISAKMP, EVENT, "SA_UP", &s->path.peer.addr, NULL, "IKEv2 %s, by %s", suite, by);
    }
    gikev2_register(core, s, &effects->message);
}

static void failed(struct core *core, struct session *s, err_t reason, const char *why)
{
    char text[ADDR_TEXT_MAX];
    if (err_is_certificate(reason)) {
        core_count(core, METRIC_IKEV2_FAILED);
        registration_failed(core, attempts_kind_of(reason), ISAKMP, "IKEV2_FAILED", &s->path.peer.addr, NULL,
                            "%s", why);
        limited_event(core, IKMP_INVAL_CERT, addr_format(&s->path.peer.addr, text), why);
    } else {
        if (reason == E_AUTH)
            why = core->config->ppk_count > 0 ? "wrong pre-shared key or PPK" : "wrong pre-shared key";
        session_failed(core, core->config->ppk_count > 0 ? OBSERVED_PHASE1 : attempts_kind_of(reason),
                       &s->path.peer.addr, why);
    }
    session_free(core, s);
}

static void handle(struct core *core, struct session *s, struct ike2_effects *effects)
{
    session_send(core, &s->path, effects->send);
    if (effects->task != NULL && compute(core, s, effects->task) != E_OK) {
        core_count(core, METRIC_JOBS_REFUSED);
        session_free(core, s); /* The handshake went with the task, so the peer must start again. */
        return;
    }
    switch (effects->event) {
    case IKE2_NOTHING:
        if (effects->reason != E_OK)
            rejected(core, &s->path, effects->reason);
        break;
    case IKE2_AUTHENTICATED:
        authenticated(core, s, effects);
        break;
    case IKE2_REQUEST:
        gikev2_request(core, s, &effects->message);
        break;
    case IKE2_RESPONSE:
        gikev2_response(core, s, &effects->message);
        break;
    case IKE2_REKEYED:
        if (effects->reason == E_OK && s->expires_ms > core->now_ms + SESSION_SETUP_MS)
            session_renew(core, s);
        break;
    case IKE2_DELETED:
        if (effects->notify == IKE2_N_AUTHENTICATION_FAILED)
            session_failed(core, OBSERVED_SERVER_REJECTED, &s->path.peer.addr,
                           "the member rejects this server's certificate or key");
        gikev2_deleted(core, s, &effects->message);
        break;
    case IKE2_FAILED:
        failed(core, s, effects->reason, ike2_reason_text(effects));
        break;
    }
}

/* The member's port may change behind NAT. Its address may not, because its authorization depends on it. */
static void on_session(struct core *core, struct session *s, const struct ike_path *path,
                       const struct isakmp_header *header, struct bytes datagram)
{
    struct ike2_context c = session_context(core, path);
    struct credentials credentials;
    struct ike2_effects effects;
    bool is_request = (header->flags & IKE2_FLAG_RESPONSE) == 0;
    bool authenticates = s->ike.state == IKE2_AUTHENTICATING && !s->ike.sa.answering;
    if (authenticates && !group_is_serving(core)) {
        core_count(core, METRIC_NOT_READY);
        return;
    }
    if (is_request && header->exchange == IKE2_CREATE_CHILD_SA &&
        !core_rate_allow(core, RATE_VERIFIED, &path->peer.addr))
        return;
    if (authenticates) {
        add_credentials(core, &c, &credentials);
        s->psk_tag = ks_claim_tag(core_state(core), PROOF_PSK, &path->peer.addr);
        s->trust_tag = ks_claim_tag(core_state(core), PROOF_CERT, &path->peer.addr);
        s->ppk_version = core->gikev2->ppk_version;
    }
    ike2_session_receive(&s->ike, &c, datagram, &effects);
    secret_close(&credentials.psk);
    if (effects.fresh) {
        s->path = *path;
        s->heard_ms = core->now_ms;
    }
    session_send(core, path, effects.send); /* also for a retransmission from a new port (RFC 7296 2.11) */
    effects.send.len = 0;
    handle(core, s, &effects);
}

/* A request that is retransmitted gets the same tag, and so finds its session. */
static bool tag_for(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                    uint8_t out[HASH_LEN_MAX])
{
    struct gikev2_server *server = core->gikev2;
    const struct bytes parts[] = {BYTES_OF(header->cookie_i),
                                  addr_bytes(&path->peer.addr),
                                  {(const uint8_t *)&path->peer.port, sizeof(path->peer.port)}};
    server->has_secret =
        server->has_secret || rng_fill(core->rng, server->secret, sizeof(server->secret)) == E_OK;
    if (!server->has_secret ||
        prf_parts(HASH_SHA256, BYTES_OF(server->secret), parts, ARRAY_LEN(parts), out) != E_OK)
        return false;
    out[0] |= 1; /* After a rekey it could start a datagram, where zeros are a non-ESP marker. */
    return true;
}

/* Under load, or once an address has used its share, only a cookie lets a request create state. A retransmission
 * of a request that got a cookie gets one again, because the member's AUTH will cover the request with the cookie. */
static bool admits(struct core *core, const struct ike_path *path, const struct ike2_context *c,
                   const struct ike2_init *init, const uint8_t *tag)
{
    struct gikev2_server *server = core->gikev2;
    const struct addr *from = &path->peer.addr;
    char text[ADDR_TEXT_MAX];
    struct bytes demand;
    size_t threshold = core->config->half_open_max / 2 < COOKIE_THRESHOLD ? core->config->half_open_max / 2
                                                                          : COOKIE_THRESHOLD;
    if (!ike2_init_has_cookie(init, c, BYTES_OF(server->secret), &demand)) {
        uint64_t *cookie_until_ms = &server->cookie_until_ms[(tag[1] << 8 | tag[2]) % COOKIE_BUCKETS];
        if (core->now_ms >= *cookie_until_ms && server->half_open_count < threshold &&
            rate_limit_allow(&core->rate_limit, RATE_UNVERIFIED, from, core->now_ms))
            return true;
        *cookie_until_ms = core->now_ms + SESSION_SETUP_MS;
        core_count(core, METRIC_IKEV2_COOKIES);
        session_send(core, path, demand);
        return false;
    }
    if (server->half_open_count < core->config->half_open_max &&
        *session_half_open_at(core, from) < HALF_OPEN_PER_ADDRESS)
        return core_rate_allow(core, RATE_VERIFIED, from);
    core_count(core, METRIC_HALF_OPEN_REFUSED);
    limited_event(core, IKMP_HALF_OPEN_LIMIT, (unsigned)server->half_open_count, addr_format(from, text));
    return false;
}

static void begin(struct core *core, const struct ike_path *path, const uint8_t *tag, struct bytes datagram)
{
    struct ike2_context c = session_context(core, path);
    struct ike2_effects effects;
    struct ike2_init init;
    struct bytes refusal;
    err_t err = ike2_init_examine(&init, &c, datagram, &refusal);
    if (err == E_OK && ks_psk_for_peer(core_state(core), &path->peer.addr) == NULL &&
        trust_find(core) == NULL) {
        struct writer w = writer_over(c.scratch, IKE2_INIT_LEN_MAX);
        ike2_clear_response(&w, &init.header, IKE2_N_AUTHENTICATION_FAILED, (struct bytes){0});
        refusal = writer_bytes(&w);
        err = E_NO_CREDENTIAL;
        admit_log_unknown_peer(core, &path->peer.addr);
    } else if (err == E_NO_PROPOSAL) {
        session_failed(core, OBSERVED_PHASE1, &path->peer.addr,
                       "no proposal matches ike.proposals and has a key wrap algorithm");
    } else if (err != E_OK && err != E_BAD_GROUP_MODE) {
        rejected(core, path, err);
    }
    if (refusal.len != 0 && core_rate_allow(core, RATE_UNVERIFIED, &path->peer.addr))
        session_send(core, path, refusal);
    struct session *s =
        err == E_OK && admits(core, path, &c, &init, tag) ? session_new(core, tag, path) : NULL;
    if (s == NULL)
        return;
    core_count(core, METRIC_IKEV2_STARTED);
    trail(ISAKMP, DETAIL, "IKEV2_START", &path->peer.addr, NULL, "IKE_SA_INIT");
    ike2_session_accept(&s->ike, &c, &init, tag, &effects);
    handle(core, s, &effects);
}

/* The hint saves the member a timeout after our restart. It is smaller than any protected request. */
static void on_unknown_sa(struct core *core, const struct ike_path *path, const struct isakmp_header *header)
{
    struct writer w = writer_over(core->gikev2->scratch, IKE2_INIT_LEN_MAX);
    core_count(core, METRIC_NO_SUCH_SA);
    if ((header->flags & IKE2_FLAG_RESPONSE) != 0 || header->exchange == IKE2_GSA_REKEY ||
        header->next_payload != IKE2_PAYLOAD_SK || !core_rate_allow(core, RATE_UNVERIFIED, &path->peer.addr))
        return;
    ike2_clear_response(&w, header, IKE2_N_INVALID_IKE_SPI, (struct bytes){0});
    if (w.len <= header->length)
        session_send(core, path, writer_bytes(&w));
}

/* Deleted groups count too, because their members must be able to learn that their keys were withdrawn. */
static bool is_enabled(const struct ks_state *state)
{
    const struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(state, i)) != NULL; i++)
        if (group->record.config.protocol != GROUP_PROTOCOL_GDOI)
            return true;
    return false;
}

bool gikev2_datagram(struct core *core, const struct ike_path *path, struct bytes datagram)
{
    struct gikev2_server *server = core->gikev2;
    struct isakmp_header header;
    uint8_t tag[HASH_LEN_MAX];
    if (!ike2_is_version(datagram) || (server->sessions.count == 0 && !is_enabled(core_state(core))))
        return false;
    err_t err = ike2_header_decode(&header, datagram);
    if (err != E_OK) {
        rejected(core, path, err);
        return true;
    }
    bool is_init = header.exchange == IKE2_SA_INIT;
    if (server->stopped || (is_init && !tag_for(core, path, &header, tag)))
        return true;
    struct session *s =
        map_find(&server->sessions, (struct bytes){is_init ? tag : ike2_tag_of(&header), IKE2_TAG_LEN});
    if (s != NULL && addr_equal(&s->path.peer.addr, &path->peer.addr))
        on_session(core, s, path, &header, datagram);
    else if (!is_init)
        on_unknown_sa(core, path, &header);
    else if (!group_is_serving(core))
        core_count(core, METRIC_NOT_READY);
    else if (s == NULL)
        begin(core, path, tag, datagram);
    secret_wipe(server->scratch, datagram.len);
    return true;
}

void gikev2_refuse_disabled(struct core *core, const struct ike_path *path)
{
    session_failed(core, OBSERVED_PROTOCOL, &path->peer.addr, "no group allows G-IKEv2");
}
