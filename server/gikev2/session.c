/* session.c - the table of IKEv2 sessions: their lifetime, retransmissions and expiry. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/state/ks_claim.h"
#include "proto/group/rekey_bundle.h"
#include "server/gikev2/gikev2_internal.h"

enum {
    REQUEST_TIMEOUT_MS = 30000,
    IDLE_CHECK_MS = 600000,         /* A member that has been silent this long gets a liveness check. */
    SESSION_LIFETIME_S = 8 * 86400, /* unless the member rekeys it */
    TIMER_GAP_MS = 20,
    RESENDS_PER_TIMER = 32,
    SWEEP_GAP_MS = 250,
    SWEEP_SESSIONS = 1024,
};

uint16_t *session_half_open_at(const struct core *core, const struct addr *addr)
{
    return &core->gikev2->half_open_by_address[map_hash(core->seed, addr_bytes(addr)) % ADDRESS_BUCKETS];
}

struct session *session_new(struct core *core, const uint8_t tag[IKE2_TAG_LEN], const struct ike_path *path)
{
    struct gikev2_server *server = core->gikev2;
    struct session *s = calloc(1, sizeof(*s));
    if (s == NULL)
        return NULL;
    memcpy(s->ike.tag, tag, IKE2_TAG_LEN);
    if (map_insert(&server->sessions, BYTES_OF(s->ike.tag), s) != E_OK) {
        free(s);
        return NULL;
    }
    s->id = ++server->last_id;
    s->path = *path;
    s->expires_ms = core->now_ms + SESSION_SETUP_MS;
    s->half_open = true;
    LIST_INSERT_HEAD(&server->half_open, s, half_link);
    server->half_open_count++;
    ++*session_half_open_at(core, &path->peer.addr);
    return s;
}

static void end_half_open(struct core *core, struct session *s)
{
    if (!s->half_open)
        return;
    s->half_open = false;
    LIST_REMOVE(s, half_link);
    core->gikev2->half_open_count--;
    --*session_half_open_at(core, &s->path.peer.addr);
}

static void set_waiting(struct gikev2_server *server, struct session *s, bool waiting)
{
    if (s->waiting)
        TAILQ_REMOVE(&server->waiting, s, wait_link);
    if (waiting)
        TAILQ_INSERT_TAIL(&server->waiting, s, wait_link);
    server->waiting_count += (size_t)waiting - (size_t)s->waiting;
    s->waiting = waiting;
}

static void close_channels(struct session *s)
{
    for (size_t i = 0; i < SESSION_GROUP_MAX; i++)
        channel_close(s->channels[i]);
    memset(s->channels, 0, sizeof(s->channels));
    s->updating = NULL;
}

static void free_peer(struct session *s)
{
    if (s->peer != NULL)
        free(s->peer->certificate);
    free(s->peer);
    s->peer = NULL;
}

void session_free(struct core *core, struct session *s)
{
    map_remove(&core->gikev2->sessions, BYTES_OF(s->ike.tag));
    end_half_open(core, s);
    set_waiting(core->gikev2, s, false);
    close_channels(s);
    free_peer(s);
    ike2_session_close(&s->ike);
    free(s);
}

struct session_ref session_ref_of(const struct session *s)
{
    struct session_ref ref = {.id = s->id};
    memcpy(ref.tag, s->ike.tag, IKE2_TAG_LEN);
    return ref;
}

struct session *session_find(const struct core *core, const struct session_ref *ref)
{
    struct session *s = map_find(&core->gikev2->sessions, BYTES_OF(ref->tag));
    return s != NULL && s->id == ref->id ? s : NULL;
}

err_t session_set_peer(struct core *core, struct session *s, const struct ike2_peer *peer)
{
    free_peer(s);
    s->peer = calloc(1, sizeof(*s->peer) + peer->identity.len);
    if (s->peer == NULL)
        return E_NO_MEMORY;
    s->peer->proof_tag = peer->by_certificate ? s->trust_tag : s->psk_tag;
    s->peer->id_type = peer->identity.type;
    s->peer->id_len = peer->identity.len;
    memcpy(s->peer->id, peer->identity.data, peer->identity.len);
    end_half_open(core, s);
    if (!peer->by_certificate)
        return E_OK;
    s->peer->certificate = malloc(x509_seen_size(&peer->certificate));
    if (s->peer->certificate == NULL)
        return E_NO_MEMORY;
    memcpy(s->peer->certificate, &peer->certificate, x509_seen_size(&peer->certificate));
    return E_OK;
}

void session_get_peer(const struct core *core, const struct session *s, struct group_peer *out)
{
    const struct session_peer *peer = s->peer;
    *out = (struct group_peer){.claimed = {.type = peer->id_type, .len = peer->id_len},
                               .endpoint = s->path.peer,
                               .proof = peer->certificate != NULL ? PROOF_CERT : PROOF_PSK,
                               .proof_tag = peer->proof_tag,
                               .level = peer->level,
                               .protocol = {.gikev2 = true, .has_ppk = s->ike.has_ppk}};
    memcpy(out->claimed.data, peer->id, peer->id_len);
    if (peer->certificate != NULL)
        memcpy(&out->certificate, peer->certificate, x509_seen_size(peer->certificate));
    out->identity = ks_claim_identity(core_state(core), out->proof, &s->path.peer.addr, &out->claimed);
}

struct ike2_context session_context(struct core *core, const struct ike_path *path)
{
    const struct ksd_config *config = core->config;
    uint16_t port = path->nat_port ? IKE2_NAT_PORT : config->listen.port;
    return (struct ike2_context){.now_ms = core->now_ms,
                                 .rng = core->rng,
                                 .scratch = core->gikev2->scratch,
                                 .policy = &config->ike,
                                 .auth_exchange = IKE2_GSA_AUTH,
                                 .datagram_max = IKE2_DATAGRAM_DEFAULT,
                                 .message_max = IKE2_REQUEST_MAX,
                                 .rto_ms = CHANNEL_RTO_MS,
                                 .timeout_ms = REQUEST_TIMEOUT_MS,
                                 .local = {path->local.family != 0 ? path->local : config->listen.addr,
                                           config->nat_traversal ? port : 0},
                                 .peer = path->peer,
                                 .ppks = config->ppks,
                                 .ppk_count = config->ppk_count};
}

void session_send(struct core *core, const struct ike_path *path, struct bytes datagrams)
{
    while (datagrams.len != 0) {
        core_count(core, METRIC_DATAGRAMS_OUT);
        core->ports.send(core->ports.context, path, rekey_bundle_next(&datagrams));
    }
}

void session_send_request(struct core *core, struct session *s, struct bytes datagrams)
{
    struct gikev2_server *server = core->gikev2;
    session_send(core, &s->path, datagrams);
    set_waiting(server, s, true);
    server->timer_ms = MIN(server->timer_ms, ike2_session_wake_ms(&s->ike));
    core_wake_at(core, server->timer_ms);
}

/* Such a server delivers no more rekeys, so its members must move to another one at once. */
static bool is_out_of_service(const struct core *core)
{
    return core->gikev2->stopped ||
           (core->ports.is_excluded != NULL && core->ports.is_excluded(core->ports.context));
}

/* With a request outstanding there is no room for a Delete. The member's liveness check finds out then. */
void session_delete(struct core *core, struct session *s)
{
    struct ike2_context c = session_context(core, &s->path);
    struct bytes send;
    close_channels(s);
    s->deleting = true;
    if (ike2_session_delete(&s->ike, &c, is_out_of_service(core) ? IKE2_N_SHUTTING_DOWN : 0, &send) == E_OK)
        session_send_request(core, s, send);
    else
        session_free(core, s);
}

void session_failed(struct core *core, enum observation_kind kind, const struct addr *peer,
                    const char *reason)
{
    char text[ADDR_TEXT_MAX];
    core_count(core, METRIC_IKEV2_FAILED);
    registration_failed(core, kind, ISAKMP, "IKEV2_FAILED", peer, NULL, "%s", reason);
    limited_event(core, IKEV2_SA_FAILED, addr_format(peer, text), reason);
}

/* Returns false if the session is gone. */
static bool run_timer(struct core *core, struct session *s)
{
    struct ike2_context c = session_context(core, &s->path);
    struct ike2_effects effects;
    ike2_session_timer(&s->ike, &c, &effects);
    session_send(core, &s->path, effects.send);
    if (effects.send.len != 0 && s->updating != NULL)
        channel_retransmitted(core, s->updating);
    if (effects.event != IKE2_FAILED)
        return true;
    if (!s->deleting) { /* This is not a failed negotiation, so it has its own name in the traces. */
        char text[ADDR_TEXT_MAX];
        core_count(core, METRIC_IKEV2_FAILED);
        limited_trail(core, ISAKMP, "IKEV2_LOST", &s->path.peer.addr, NULL, "the member does not respond");
        limited_event(core, IKEV2_SA_FAILED, addr_format(&s->path.peer.addr, text),
                      "the member does not respond");
    }
    session_free(core, s);
    return false;
}

/* Sessions move to the end of the queue, so that the limit on retransmissions starves none. */
static void retransmit(struct core *core)
{
    struct gikev2_server *server = core->gikev2;
    size_t resends = 0, left = server->waiting_count;
    uint64_t next_ms = UINT64_MAX;
    for (; left > 0 && resends < RESENDS_PER_TIMER; left--) {
        struct session *s = TAILQ_FIRST(&server->waiting);
        bool due = ike2_session_wake_ms(&s->ike) <= core->now_ms;
        resends += due;
        if (due && !run_timer(core, s))
            continue;
        set_waiting(server, s, ike2_session_wake_ms(&s->ike) != UINT64_MAX);
        next_ms = MIN(next_ms, ike2_session_wake_ms(&s->ike));
    }
    server->timer_ms = MAX(left > 0 ? 0 : next_ms, core->now_ms + TIMER_GAP_MS);
}

bool session_may_get_keys(const struct core *core, const struct session *s)
{
    const struct x509_seen *certificate = s->peer != NULL ? s->peer->certificate : NULL;
    if (certificate != NULL && certificate->path.until_s != 0 &&
        certificate->path.until_s < core_calendar_s(core))
        return false;
    return !s->deleting && (!s->ike.has_ppk || s->ppk_version == core->gikev2->ppk_version);
}

static void maintain(struct core *core, struct session *s)
{
    struct ike2_context c = session_context(core, &s->path);
    struct bytes send;
    if (s->waiting || s->half_open || !run_timer(core, s))
        return;
    if (core->now_ms >= s->expires_ms || !session_may_get_keys(core, s) || is_out_of_service(core))
        session_delete(core, s);
    else if (core->now_ms - s->heard_ms >= IDLE_CHECK_MS &&
             ike2_session_request(&s->ike, &c, IKE2_INFORMATIONAL, (struct bytes){0}, &send) == E_OK)
        session_send_request(core, s, send);
}

void session_renew(struct core *core, struct session *s)
{
    s->expires_ms = core->now_ms + 1000 * (uint64_t)SESSION_LIFETIME_S;
}

static void sweep(struct core *core)
{
    struct gikev2_server *server = core->gikev2;
    for (struct session *s = LIST_FIRST(&server->half_open), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, half_link);
        if (core->now_ms < s->expires_ms)
            continue;
        session_failed(core, OBSERVED_HALF_OPEN, &s->path.peer.addr,
                       "the peer did not authenticate in time; it may require a PPK");
        session_free(core, s);
    }
    for (size_t i = 0; i < SWEEP_SESSIONS; i++) {
        struct session *s = map_next(&server->sessions, &server->sweep_at);
        if (s == NULL) {
            server->sweep_at = 0;
            return;
        }
        maintain(core, s);
    }
}

void gikev2_tick(struct core *core, uint64_t *next_ms)
{
    struct gikev2_server *server = core->gikev2;
    if (server->sessions.count == 0)
        return;
    if (core->now_ms >= server->sweep_ms) {
        sweep(core);
        server->sweep_ms = core->now_ms + (server->sweep_at != 0 ? SWEEP_GAP_MS : 4 * SWEEP_GAP_MS);
    }
    if (core->now_ms >= server->timer_ms)
        retransmit(core);
    *next_ms = MIN(*next_ms, MIN(server->timer_ms, server->sweep_ms));
}
