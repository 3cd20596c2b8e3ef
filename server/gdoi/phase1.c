/* phase1.c - the IKEv1 main mode responder (RFC 2409 5), with its limits on half-open SAs. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/ignore.h"
#include "cluster/access/access.h"
#include "cluster/state/ks_claim.h"
#include "server/gdoi/gdoi_internal.h"

enum { SWEEP_GAP_MS = 250, RETIRED_SA_MS = 30000 };

static void failed(struct core *core, enum observation_kind kind, const struct addr *peer, const char *reason)
{
    char text[ADDR_TEXT_MAX];
    core_count(core, METRIC_PHASE1_FAILED);
    registration_failed(core, kind, ISAKMP, "MM_FAILED", peer, NULL, "%s", reason);
    limited_event(core, IKMP_MODE_FAILURE, "Main", addr_format(peer, text), reason);
}

/* A wrong pre-shared key shows only as a message that decrypts to noise. */
static err_t reason_of(const struct ike_half *half, err_t err)
{
    bool sealed = half->mm.state == MM_R_AWAIT_5;
    return sealed && (err == E_BAD_PADDING || err == E_BAD_HASH) ? E_AUTH : err;
}

/* Once per negotiation, so that forged repeats of message 5 fill no log. */
static void report(struct core *core, struct ike_sa *sa, err_t err, const char *details)
{
    sa->half->last_error = reason_of(sa->half, err);
    core_count(core, METRIC_MALFORMED);
    if (sa->half->reported)
        return;
    sa->half->reported = true;
    char text[ADDR_TEXT_MAX], why[IKE_REFUSAL_MAX];
    bool hint = (err == E_CERT_ID || err == E_CERT_USE) && !sa->half->mm.router_certificates;
    snprintf(why, sizeof(why), "%s%s", details[0] != '\0' ? details : err_text(sa->half->last_error),
             hint ? "; for a third-party router, see the group setting router_certificates" : "");
    enum observation_kind kind = attempts_kind_of(sa->half->last_error);
    if (kind == OBSERVED_WRONG_KEY && sa->half->mm.sa.suite.auth != IKE_AUTH_PSK)
        kind = OBSERVED_CERTIFICATE;
    const bool is_wrong_key = kind == OBSERVED_WRONG_KEY;
    registration_failed(core, kind, ISAKMP, is_wrong_key ? "MM_WRONG_KEY" : "MM_FAILED", &sa->peer, NULL,
                        "%s%s", is_wrong_key ? "the pre-shared keys differ: " : "", why);
    addr_format(&sa->peer, text);
    if (err_is_certificate(err))
        limited_event(core, IKMP_INVAL_CERT, text, why);
    else
        limited_event(core, IKMP_MODE_FAILURE, "Main", text, why);
}

/* An authenticated INITIAL-CONTACT means that the peer has lost its other SAs (RFC 2407 4.6.3.3). */
static void delete_older_sas(struct core *core, const struct ike_sa *newest, const struct identity *identity)
{
    struct ike_sa *at = ike_table_of_peer(&core->gdoi->table, &newest->peer);
    while (at != NULL) {
        struct ike_sa *next = at->peer_next;
        if (at != newest && ike_sa_peer_is(at, identity))
            ike_table_remove(&core->gdoi->table, at);
        at = next;
    }
}

/* Records both credential versions, because the authentication method is not known yet. */
static void record_credentials(struct core *core, struct ike_sa *sa)
{
    sa->half->psk_tag = ks_claim_tag(core_state(core), PROOF_PSK, &sa->peer);
    sa->half->trust_tag = ks_claim_tag(core_state(core), PROOF_CERT, &sa->peer);
}

/* An SA must not outlive the certificate that authenticated it. */
static void end_with_certificate(const struct core *core, struct ike_sa *sa, uint64_t until_s)
{
    uint64_t now_s = core_calendar_s(core);
    uint64_t left_s = until_s > now_s ? until_s - now_s : 0;
    if (until_s != 0 && left_s < (sa->expires_ms - core->now_ms) / 1000)
        sa->expires_ms = core->now_ms + left_s * 1000;
}

static void established(struct core *core, struct ike_sa *sa)
{
    char peer[ADDR_TEXT_MAX];
    char suite[IKE_SUITE_TEXT_MAX];
    struct identity identity = sa->half->mm.sa.peer_id;
    bool alone = sa->half->mm.peer_initial_contact;
    uint64_t until_s = sa->half->mm.sa.peer_seen.path.until_s;
    addr_format(&sa->peer, peer);
    ike_suite_format(&sa->half->mm.sa.suite, suite);
    const char *by = ike_auth_name(sa->half->mm.sa.suite.auth);
    sa->proof_tag = sa->half->mm.sa.suite.auth == IKE_AUTH_PSK ? sa->half->psk_tag : sa->half->trust_tag;
    if (ike_table_establish(&core->gdoi->table, sa, core->now_ms) != E_OK)
        return; /* Out of memory; the peer will start again. */
    end_with_certificate(core, sa, until_s);
    core_count(core, METRIC_PHASE1_ESTABLISHED);
    if (alone)
        delete_older_sas(core, sa, &identity);
    event(IKMP_SA_UP, peer, suite, by);
    registration_step(core, &sa->peer, AUTHENTICATED);
    trail(ISAKMP, EVENT, "SA_UP", &sa->peer, NULL, "%s, by %s", suite, by);
}

/* Undoes a step whose computation could not start, so that a retransmission is accepted. */
static void roll_back(struct ike_sa *sa, struct bytes request, err_t why)
{
    struct mm_job none = {.group = sa->half->mm.sa.suite.group, .err = why};
    struct mm_event event = {.kind = MM_EVENT_JOB_DONE, .job = &none};
    struct mm_effects effects;
    uint8_t unused[1];
    struct writer w = writer_over(unused, sizeof(unused));
    IGNORE(main_mode_step(&sa->half->mm, &event, &w, &effects)); /* returns why */
    answer_cache_forget(&sa->work->cache, request);
    ike_request_close(&sa->half->request);
}

static void on_computed(struct core *core, uint64_t id, struct mm_job *work)
{
    struct ike_sa *sa = ike_table_by_id(&core->gdoi->table, id);
    if (sa == NULL || sa->half == NULL)
        return; /* given up meanwhile */
    struct mm_event event = {.kind = MM_EVENT_JOB_DONE, .job = work};
    struct mm_effects effects;
    struct writer w = writer_over(core->gdoi->reply, sizeof(core->gdoi->reply));
    struct ike_request *request = &sa->half->request;
    trail_step();
    trail_about(&sa->peer);
    err_t err = main_mode_step(&sa->half->mm, &event, &w, &effects);
    if (err == E_OK && effects.send) {
        gdoi_reply(core, sa->work, &request->path, ike_request_view(request), writer_bytes(&w));
    } else if (err != E_OK) {
        report(core, sa, err, effects.refusal);
        answer_cache_forget(&sa->work->cache, ike_request_view(request));
        if (effects.send) /* an unencrypted error notification */
            gdoi_send(core, &request->path, writer_bytes(&w));
    }
    ike_request_close(request);
    if (effects.established)
        established(core, sa);
}

/* A proposal mismatch is reported as a missing pre-shared key if that is the cause. */
static void refused(struct core *core, const struct ike_sa *sa, err_t err, const struct mm_effects *effects)
{
    char text[ADDR_TEXT_MAX];
    if (err != E_NO_PROPOSAL || sa->half->mm.psk.len != 0 || effects->offers_signature) {
        failed(core, OBSERVED_PHASE1, &sa->peer, err == E_NO_PROPOSAL ? effects->refusal : err_text(err));
        return;
    }
    core_count(core, METRIC_PHASE1_UNAUTHORIZED);
    registration_failed(core, OBSERVED_UNKNOWN_PEER, ISAKMP, "MM_NO_KEY", &sa->peer, NULL,
                        "no pre-shared key for this address");
    limited_event(core, IKMP_MODE_FAILURE, "Main", addr_format(&sa->peer, text),
                  "no pre-shared key for this address, and no matching certificate proposal");
}

/* Processes a message of an existing negotiation. */
static void advance(struct core *core, struct ike_sa *sa, const struct ike_path *path, struct bytes datagram)
{
    trail_step();
    struct mm_event event = {.kind = MM_EVENT_DATAGRAM, .datagram = datagram, .now_s = core_calendar_s(core)};
    struct mm_effects effects;
    struct writer w = writer_over(core->gdoi->reply, sizeof(core->gdoi->reply));
    sa->half->mm.router_certificates = trust_admits_router_certificates(core);
    err_t err = main_mode_step(&sa->half->mm, &event, &w, &effects);
    if (err != E_OK) {
        if (effects.failed) {
            if (effects.send)
                gdoi_send(core, path, writer_bytes(&w));
            refused(core, sa, err, &effects);
            ike_table_remove(&core->gdoi->table, sa);
        } else if (sa->half->mm.state == MM_R_AWAIT_1) {
            failed(core, OBSERVED_PHASE1, &sa->peer, err_text(err));
            ike_table_remove(&core->gdoi->table, sa); /* nothing was begun */
        } else {
            report(core, sa, err, "");
        }
        return;
    }
    if (effects.send)
        gdoi_reply(core, sa->work, path, datagram, writer_bytes(&w));
    if (effects.compute) {
        answer_cache_begin(&sa->work->cache, datagram);
        err = ike_request_set(&sa->half->request, path, datagram);
        if (err == E_OK)
            err = gdoi_compute(core, sa->id, &effects.job, on_computed);
        else
            mm_job_close(&effects.job);
        if (err != E_OK) {
            core_count(core, METRIC_JOBS_REFUSED);
            roll_back(sa, datagram, err);
        }
    }
    if (effects.established)
        established(core, sa);
}

/* The server identifies itself by the address that the peer contacted. */
static struct identity local_identity(const struct core *core, const struct ike_path *path)
{
    return identity_from_addr(path->local.family != 0 ? &path->local : &core->config->listen.addr);
}

/* Returns the oldest negotiation that is still at message 1, which is as far as a spoofed one gets. */
static struct ike_sa *oldest_waiting(const struct core *core)
{
    struct ike_sa *at = core->gdoi->table.half.first;
    for (int i = 0; i < HALF_OPEN_LOOK_MAX && at != NULL && at->half->crowd == NULL; i++)
        at = at->next;
    return at != NULL && at->half->crowd != NULL ? at : NULL;
}

static bool has_used_share(const struct core *core, const struct ike_crowd *crowd)
{
    return crowd != NULL && crowd->count >= core->config->half_open_max / HALF_OPEN_SHARES;
}

static bool has_had_time(const struct core *core, const struct ike_sa *sa)
{
    return sa != NULL && core->now_ms >= sa->half->begun_ms + HALF_OPEN_YOUNG_MS;
}

static bool refuse_half_open(struct core *core, const struct addr *peer)
{
    char text[ADDR_TEXT_MAX];
    core_count(core, METRIC_HALF_OPEN_REFUSED);
    limited_event(core, IKMP_HALF_OPEN_LIMIT, (unsigned)core->gdoi->table.half_count,
                  addr_format(peer, text));
    return false;
}

/* An unverified address that has used its share replaces its own oldest negotiation. In a full table, the oldest
 * unverified negotiation is replaced once it has had time to answer. Unverified long offers go first, at any age. */
static bool has_room(struct core *core, const struct addr *peer)
{
    struct ike_table *table = &core->gdoi->table;
    const struct ike_crowd *crowd = ike_table_crowd(table, peer);
    if (has_used_share(core, crowd)) {
        struct ike_sa *own_long = ike_table_unverified_long_offer(table, peer);
        core_count(core, METRIC_HALF_OPEN_REPLACED);
        ike_table_remove(table, own_long != NULL ? own_long : crowd->first);
        return true;
    }
    if (table->half_count < core->config->half_open_max)
        return true;
    struct ike_sa *replaced = ike_table_unverified_long_offer(table, NULL);
    if (replaced == NULL) {
        replaced = oldest_waiting(core);
        if (!has_had_time(core, replaced))
            return refuse_half_open(core, peer);
    }
    ike_table_remove(table, replaced);
    return true;
}

/* The same rules apply to the memory for long offers, but a long offer replaces only other long offers. */
static bool has_room_for_long_offer(struct core *core, const struct addr *peer, size_t len)
{
    struct ike_table *table = &core->gdoi->table;
    for (;;) { /* Each pass removes one of the long offers. */
        bool is_over_share =
            has_used_share(core, ike_table_crowd(table, peer)) ||
            ike_table_unverified_long_bytes(table, peer) + len > LONG_OFFER_BYTES_MAX / HALF_OPEN_SHARES;
        if (!is_over_share && table->half_count < core->config->half_open_max &&
            table->long_offer_bytes + len <= LONG_OFFER_BYTES_MAX)
            return true;
        struct ike_sa *replaced = ike_table_unverified_long_offer(table, is_over_share ? peer : NULL);
        if (replaced == NULL || (!is_over_share && !has_had_time(core, replaced)))
            return refuse_half_open(core, peer);
        if (is_over_share)
            core_count(core, METRIC_HALF_OPEN_REPLACED);
        ike_table_remove(table, replaced);
    }
}

static bool admits_offer(struct core *core, const struct addr *peer, size_t long_len)
{
    _Static_assert(LONG_SA_BODY_MAX == 16384, "the message names the limit");
    if (long_len <= LONG_SA_BODY_MAX)
        return long_len == 0 ? has_room(core, peer) : has_room_for_long_offer(core, peer, long_len);
    failed(core, OBSERVED_PHASE1, peer,
           "its offer exceeds 16384 bytes; configure fewer proposals on the peer");
    return false;
}

/* With trust anchors any address may negotiate, so one peer could otherwise fill the table and the pool. */
static bool exceeds_peer_limit(struct core *core, const struct ike_sa *sa, const struct ike_path *path)
{
    char text[ADDR_TEXT_MAX];
    unsigned count = 0;
    if (sa->half->mm.psk.len != 0)
        return false;
    for (const struct ike_sa *at = core->gdoi->table.half.first; at != NULL; at = at->next)
        count += at->half->crowd == NULL && addr_equal(&at->peer, &path->peer.addr);
    if (count < HALF_OPEN_UNKEYED_MAX)
        return false;
    core_count(core, METRIC_HALF_OPEN_REFUSED);
    limited_event(core, IKMP_HALF_OPEN_LIMIT, count, addr_format(&path->peer.addr, text));
    return true;
}

/* Message 3 echoes our cookie, which verifies the source address. Its rate limit applies from here. */
static bool may_continue(struct core *core, struct ike_sa *sa, const struct ike_path *path)
{
    if (sa->half->mm.state != MM_R_AWAIT_3)
        return true;
    if (!core_rate_allow(core, RATE_VERIFIED, &path->peer.addr) ||
        (sa->half->crowd != NULL && exceeds_peer_limit(core, sa, path)))
        return false;
    ike_table_proven(&core->gdoi->table, sa);
    return true;
}

static bool is_still_trusted(const struct core *core, const struct ike_sa *sa)
{
    struct isakmp_sa full;
    ike_sa_open(sa, &full);
    const bool is_trusted = access_trusts_certificate(core_state(core), &full.peer_seen);
    isakmp_sa_close(&full);
    return is_trusted;
}

/* The change may have started an eviction, which skips a slow member unless it can report (silent_members.c). */
static void retire_signed(struct core *core, struct ike_sa *at)
{
    for (struct ike_sa *next; at != NULL; at = next) {
        next = at->next;
        if (!ike_sa_is_signed(at))
            continue;
        if (at->half != NULL || !is_still_trusted(core, at)) {
            ike_table_remove(&core->gdoi->table, at);
            continue;
        }
        at->is_retired = true;
        at->expires_ms = MIN(at->expires_ms, core->now_ms + RETIRED_SA_MS);
    }
}

/* After an anchor or CRL changes, peers with certificates must authenticate again before they register. */
static void check_trust(struct core *core)
{
    struct gdoi_server *gdoi = core->gdoi;
    if (gdoi->trust_version == trust_version(core))
        return;
    gdoi->trust_version = trust_version(core);
    retire_signed(core, gdoi->table.half.first);
    retire_signed(core, gdoi->table.established.first);
}

static void begin(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                  struct bytes datagram)
{
    trail_step();
    struct secret psk = {0};
    struct ike_sa *sa = NULL;
    if (cookie_is_zero(header->cookie_i))
        return;
    struct x509_trust *trust = trust_find(core);
    check_trust(core);
    err_t err = core_psk(core, &path->peer.addr, &psk);
    if (err == E_NOT_FOUND && trust == NULL) {
        /* Every peer without credentials gets the same reply, and no state is kept. */
        if (core_rate_allow(core, RATE_UNVERIFIED, &path->peer.addr)) {
            admit_log_unknown_peer(core, &path->peer.addr);
            gdoi_notify_clear(core, path, header, notify_for_error(E_NOT_AUTHORIZED));
        }
        return;
    }
    if (err == E_NOT_FOUND)
        err = E_OK; /* by certificate, then */
    size_t long_len = main_mode_long_offer_len(datagram);
    if (err == E_OK && admits_offer(core, &path->peer.addr, long_len)) {
        struct mm_params params = {.policy = &core->gdoi->proposals,
                                   .psk = secret_view(&psk),
                                   .own = trust != NULL ? core->config->own : NULL,
                                   .trust = trust,
                                   .local_id = local_identity(core, path),
                                   .rng = core->rng};
        err = ike_table_begin(&core->gdoi->table, header->cookie_i, &path->peer, &params, core->now_ms, &sa);
    }
    secret_close(&psk);
    if (err != E_OK)
        failed(core, OBSERVED_PHASE1, &path->peer.addr, err_text(err));
    if (sa == NULL)
        return;
    if (long_len != 0)
        ike_table_add_long_offer(&core->gdoi->table, sa, long_len);
    record_credentials(core, sa);
    core_count(core, METRIC_PHASE1_STARTED);
    trail(ISAKMP, DETAIL, "MM_START", &path->peer.addr, NULL, "main mode started");
    advance(core, sa, path, datagram);
}

void phase1_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                     struct bytes datagram)
{
    struct ike_sa *sa;
    trail_step();
    if (!group_is_serving(core)) {
        core_count(core, METRIC_NOT_READY);
        return;
    }
    bool first = cookie_is_zero(header->cookie_r);
    if (first)
        sa = ike_table_find_start(&core->gdoi->table, header->cookie_i, &path->peer);
    else
        sa = ike_table_find(&core->gdoi->table, header->cookie_i, header->cookie_r);
    if (sa == NULL && first) {
        begin(core, path, header, datagram);
        return;
    }
    if (sa == NULL || !addr_equal(&sa->peer, &path->peer.addr)) {
        core_count(core, METRIC_NO_SUCH_SA);
        return;
    }
    if (sa->work != NULL && gdoi_is_retransmission(core, sa->work, path, datagram))
        return;
    if (sa->half == NULL)
        core_count(core, METRIC_REQUESTS_DROPPED); /* phase 1 is over */
    else if (may_continue(core, sa, path))
        advance(core, sa, path, datagram);
}

void gdoi_tick(struct core *core)
{
    struct ike_sa *sa;
    check_trust(core);
    while ((sa = ike_table_overdue(&core->gdoi->table, core->now_ms)) != NULL) {
        if (!sa->half->reported)
            failed(core, OBSERVED_HALF_OPEN, &sa->peer, err_text(E_TIMEOUT));
        else
            core_count(core, METRIC_PHASE1_FAILED);
        ike_table_remove(&core->gdoi->table, sa);
    }
    if (core->now_ms < core->gdoi->sweep_ms)
        return;
    core->gdoi->sweep_ms = core->now_ms + SWEEP_GAP_MS;
    ike_table_sweep(&core->gdoi->table, core->now_ms);
}
