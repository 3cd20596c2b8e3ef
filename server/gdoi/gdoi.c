/* gdoi.c - dispatches ISAKMP messages by exchange type, and provides what the exchanges share. */
#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_claim.h"
#include "proto/ike/packet_trail.h"
#include "server/gdoi/gdoi_internal.h"
#include "server/group/delivery.h"

enum { UNFRAGMENTED_LEN_MAX = 1232 }; /* The UDP payload that fits the minimum MTU of IPv6. */

err_t gdoi_open(struct core *core, const uint64_t seed[2], gdoi_peer_fn on_peer)
{
    core->gdoi = calloc(1, sizeof(*core->gdoi));
    if (core->gdoi == NULL)
        return E_NO_MEMORY;
    core->gdoi->on_peer = on_peer;
    ike_table_init(&core->gdoi->table, seed);
    return E_OK;
}

void gdoi_close(struct core *core)
{
    if (core->gdoi == NULL)
        return;
    ike_table_close(&core->gdoi->table);
    secret_wipe(core->gdoi, sizeof(*core->gdoi));
    free(core->gdoi);
}

void gdoi_send(struct core *core, const struct ike_path *path, struct bytes datagram)
{
    packet_trail_sent(datagram);
    core_count(core, METRIC_DATAGRAMS_OUT);
    core->ports.send(core->ports.context, path, datagram);
}

err_t gdoi_message_id(const struct core *core, uint32_t *out)
{
    uint8_t raw[4];
    for (int i = 0; i < 8; i++) {
        err_t err = rng_fill(core->rng, raw, sizeof(raw));
        if (err != E_OK)
            return err;
        struct reader r = reader_over(BYTES_OF(raw));
        *out = read_u32(&r);
        if (*out != 0)
            return E_OK;
    }
    return E_CRYPTO; /* eight zeros in a row: no randomness */
}

void gdoi_reply(struct core *core, struct ike_work *work, const struct ike_path *path, struct bytes request,
                struct bytes reply)
{
    if (answer_cache_put(&work->cache, request, reply) != E_OK)
        answer_cache_forget(&work->cache, request);
    gdoi_send(core, path, reply);
}

bool gdoi_is_retransmission(struct core *core, struct ike_work *work, const struct ike_path *path,
                            struct bytes datagram)
{
    struct bytes reply;
    switch (answer_cache_look(&work->cache, datagram, &reply)) {
    case ANSWER_NEW:
        return false;
    case ANSWER_RESEND:
        core_count(core, METRIC_ANSWERS_REPEATED);
        registration_step(core, &path->peer.addr, RETRANSMITTED);
        if (reply.len > UNFRAGMENTED_LEN_MAX)
            registration_step(core, &path->peer.addr, LARGE_REPLY);
        if (rate_window_allow(&core->rate_limit.traces, TRACES_PER_S, core->now_ms))
            trail(ISAKMP, EVENT, "REPLY_REPEATED", &path->peer.addr, NULL,
                  "the peer retransmitted its request");
        gdoi_send(core, path, reply);
        return true;
    default:
        core_count(core, METRIC_REQUESTS_DROPPED);
        return true;
    }
}

void gdoi_malformed(struct core *core, const struct ike_path *path, err_t err)
{
    char text[ADDR_TEXT_MAX];
    core_count(core, METRIC_MALFORMED);
    limited_event(core, IKMP_BAD_MESSAGE, addr_format(&path->peer.addr, text), err_text(err));
}

void gdoi_sa_open(const struct core *core, const struct ike_sa *sa, const struct ike_path *path,
                  struct isakmp_sa *out, struct group_peer *peer)
{
    ike_sa_open(sa, out);
    *peer = (struct group_peer){.claimed = out->peer_id,
                                .endpoint = path->peer,
                                .proof = out->suite.auth == IKE_AUTH_PSK ? PROOF_PSK : PROOF_CERT,
                                .proof_tag = sa->proof_tag,
                                .certificate = out->peer_seen,
                                .level = isakmp_sa_peer_level(out)};
    out->peer_id = peer->identity =
        ks_claim_identity(core_state(core), peer->proof, &sa->peer, &peer->claimed);
}

static void ike_job_run(struct job *job)
{
    mm_job_run(&((struct ike_job *)job)->work);
}

static void ike_job_done(struct core *core, struct job *job)
{
    struct ike_job *ike = (struct ike_job *)job;
    ike->done(core, ike->id, &ike->work);
}

static void ike_job_close(struct job *job)
{
    mm_job_close(&((struct ike_job *)job)->work);
}

err_t gdoi_compute(struct core *core, uint64_t id, struct mm_job *work, gdoi_computed_fn done)
{
    static const struct job_type type = {sizeof(struct ike_job), ike_job_run, ike_job_done, ike_job_close};
    struct ike_job *job = job_new(&type);
    if (job == NULL) {
        mm_job_close(work);
        return E_NO_MEMORY;
    }
    *job = (struct ike_job){job->job, id, *work, done};
    return core_compute(core, &job->job);
}

err_t gdoi_ack(struct delivery *run, struct push_ack_key *key, const struct endpoint *from,
               const struct push_ack *ack, struct bytes datagram, uint64_t now_ms)
{
    struct delivery_target *target = delivery_sender(run, from, &ack->member);
    if (target == NULL || target->acked)
        return target == NULL ? E_NOT_FOUND : E_DUPLICATE;
    const bool has_key = memcmp(key->spi, run->kek_spi, KEK_SPI_LEN) == 0 && key->mode == run->kek.ack;
    err_t err = has_key ? E_OK : push_ack_key_derive(key, &run->kek);
    if (err == E_OK)
        err = push_ack_verify(key, datagram);
    if (err == E_OK)
        delivery_acked(run, target, now_ms);
    return err;
}

/* Returns the counter to increment. Bad acknowledgements are not logged, because anyone can send them. */
static enum metric on_ack(struct core *core, const struct ike_path *path, struct bytes datagram)
{
    struct push_ack ack;
    if (push_ack_decode(&ack, datagram) != E_OK)
        return METRIC_ACKS_BAD;
    struct delivery *run = delivery_find(core, ack.spi);
    if (run == NULL || ack.seq != run->seq)
        return run == NULL || ack.seq < run->seq ? METRIC_ACKS_LATE : METRIC_ACKS_BAD;
    err_t err = gdoi_ack(run, &core->gdoi->ack_key, &path->peer, &ack, datagram, core->now_ms);
    trail(REKEY, DETAIL, "ACK_RCVD", &path->peer.addr, NULL, "seq no %u: %s", (unsigned)ack.seq,
          err == E_OK ? "good" : err_text(err));
    if (err != E_OK)
        return err == E_DUPLICATE ? METRIC_ACKS_DUPLICATE : METRIC_ACKS_BAD;
    core_wake_at(core, run->phase == PUSH_OVER ? 0 : run->next_ms);
    return delivery_is_committed(core, run) ? METRIC_ACKS_LATE : METRIC_ACKS;
}

static bool has_kek(const struct ks_group *group, const uint8_t spi[KEK_SPI_LEN])
{
    const struct group_record *r = &group->record;
    bool found = (r->has_kek && memcmp(r->kek.spi, spi, KEK_SPI_LEN) == 0) ||
                 (r->has_previous_kek && memcmp(r->previous_kek.spi, spi, KEK_SPI_LEN) == 0);
    for (size_t i = 0; i < group->keys.notice_count && !found; i++)
        found = memcmp(group->keys.notices[i].kek_spi, spi, KEK_SPI_LEN) == 0;
    return found;
}

/* Routers answer every rekey in a proprietary format, so a reply or a log line for each would be a flood. */
bool gdoi_count_unreadable_ack(struct core *core, struct bytes datagram)
{
    const struct ks_state *state = core_state(core);
    for (size_t i = 0; i < state->group_count && datagram.len >= KEK_SPI_LEN; i++) {
        if (has_kek(state->groups[i], datagram.data)) {
            core_count(core, METRIC_ACKS_UNREADABLE);
            return true;
        }
    }
    return false;
}

/* Aggressive mode is refused because it reveals a hash of the pre-shared key to any initiator. */
static void refuse_exchange(struct core *core, const struct ike_path *path,
                            const struct isakmp_header *header)
{
    char text[ADDR_TEXT_MAX];
    bool aggressive = header->exchange == EXCHANGE_AGGRESSIVE;
    core_count(core, METRIC_EXCHANGE_REFUSED);
    if (!core_rate_allow(core, RATE_UNVERIFIED, &path->peer.addr))
        return;
    limited_event(core, IKMP_MODE_FAILURE, aggressive ? "Aggressive" : exchange_name(header->exchange),
                  addr_format(&path->peer.addr, text), err_text(aggressive ? E_AGGRESSIVE : E_BAD_EXCHANGE));
    gdoi_notify_clear(core, path, header, notify_for_error(aggressive ? E_AGGRESSIVE : E_BAD_EXCHANGE));
}

void gdoi_refuse_disabled(struct core *core, const struct ike_path *path, const struct isakmp_header *header)
{
    char text[ADDR_TEXT_MAX];
    core_count(core, METRIC_EXCHANGE_REFUSED);
    if (header->exchange != EXCHANGE_MAIN || !core_rate_allow(core, RATE_UNVERIFIED, &path->peer.addr))
        return;
    registration_failed(core, OBSERVED_PHASE1, ISAKMP, "MM_FAILED", &path->peer.addr, NULL,
                        "IKEv1 is disabled (ike.ikev1)");
    limited_event(core, IKMP_MODE_FAILURE, "Main", addr_format(&path->peer.addr, text),
                  "IKEv1 is disabled (ike.ikev1)");
    gdoi_notify_clear(core, path, header, notify_for_error(E_BAD_VERSION));
}

void gdoi_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                   struct bytes datagram)
{
    struct bytes body = bytes_slice(datagram, ISAKMP_HEADER_LEN, datagram.len - ISAKMP_HEADER_LEN);
    if (header->exchange != EXCHANGE_PUSH_ACK && gdoi_count_unreadable_ack(core, datagram))
        return;
    if (header->exchange == EXCHANGE_MAIN)
        phase1_datagram(core, path, header, datagram);
    else if (header->exchange == EXCHANGE_PULL)
        gdoi_pull_datagram(core, path, header, datagram);
    else if (header->exchange == EXCHANGE_INFORMATIONAL)
        gdoi_informational_datagram(core, path, header, body);
    else if (header->exchange == EXCHANGE_PUSH_ACK)
        core_count(core, on_ack(core, path, datagram));
    else
        refuse_exchange(core, path, header);
}
