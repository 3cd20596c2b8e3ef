/* check_gikev2.c - decrypts each G-IKEv2 message that a server sends, and checks these invariants:
 *   I1          only committed keys are sent, and only after the registration is committed;
 *   evicted     a server that has applied an eviction sends that member no more keys;
 *   PPK         no key is sent to a member without the required PPK;
 *   message ID  a Message ID of a Rekey SA never has two contents;
 *   failover    the members of a dead server register again within 75 s. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "proto/group/rekey_bundle.h"
#include "server/gikev2/gikev2_internal.h"
#include "tests/sim/product/operator.h"
#include "tests/sim/product/thief.h"

enum { FAILOVER_MS = 75000, ACTIVATION_S_MIN = 21 };

const struct sim_datagram *gikev2_find(const struct sim *sim, struct bytes datagram)
{
    uint64_t hash = sim_hash(datagram.data, datagram.len, 1);
    for (size_t i = sim->gikev2.count; i-- > 0;)
        if (sim->gikev2.datagrams[i].hash == hash)
            return &sim->gikev2.datagrams[i];
    return NULL;
}

static const struct sim_datagram *find_named(const struct sim *sim, uint64_t name)
{
    for (size_t i = sim->gikev2.count; i-- > 0;)
        if (sim->gikev2.datagrams[i].name == name)
            return &sim->gikev2.datagrams[i];
    return NULL;
}

static void remember(struct sim *sim, const struct sim_datagram *datagram)
{
    struct sim_gikev2 *g = &sim->gikev2;
    if (g->count == g->capacity) {
        g->capacity = 2 * g->capacity + 64;
        /* NOLINTNEXTLINE(bugprone-suspicious-realloc-usage): a failure aborts. */
        g->datagrams = realloc(g->datagrams, g->capacity * sizeof(*g->datagrams));
        if (g->datagrams == NULL)
            abort();
    }
    g->datagrams[g->count++] = *datagram;
}

static struct sim_datagram describe(struct sim *sim, struct bytes datagram, struct isakmp_header *header)
{
    struct sim_datagram d = {
        .hash = sim_hash(datagram.data, datagram.len, 1), .epoch = sim->epoch, .fragment = 1, .fragments = 1};
    SIM_CHECK(sim, "wire", ike2_header_decode(header, datagram) == E_OK, "a malformed IKEv2 header");
    if (header->next_payload == IKE2_PAYLOAD_SKF) {
        struct reader r = reader_over(datagram);
        read_skip(&r, ISAKMP_HEADER_LEN + PAYLOAD_HEADER_LEN);
        d.fragment = read_u16(&r);
        d.fragments = read_u16(&r);
    }
    return d;
}

/* ---- Multicast rekeys ---- */

static struct sim_datagram check_message_id(struct sim *sim, struct bytes datagram)
{
    struct isakmp_header header;
    struct sim_datagram d = describe(sim, datagram, &header);
    d.name = sim_hash(datagram.data, IKE2_SPIS_LEN, (uint64_t)header.message_id << 16 | d.fragment);
    const struct sim_datagram *known = find_named(sim, d.name);
    SIM_CHECK(sim, "message ID", known == NULL || known->hash == d.hash,
              "Message ID %u of a Rekey SA has two contents", header.message_id);
    return d;
}

static void commit_bundle(struct sim *sim, struct bytes bundle)
{
    if (bundle.len == 0)
        return;
    struct bytes gdoi = rekey_bundle_next(&bundle);
    while (bundle.len != 0) {
        struct sim_datagram d = check_message_id(sim, rekey_bundle_next(&bundle));
        d.push_hash = sim_hash(gdoi.data, gdoi.len, 1);
        remember(sim, &d);
    }
}

static void set_evicted(struct sim *sim, const struct identity *identity, uint64_t index)
{
    int member = check_member_by_identity(sim, identity);
    if (member >= 0)
        sim->gikev2.evicted_index[member] = index;
}

void gikev2_committed(struct sim_server *s, const struct command *c)
{
    if (c->type == CMD_REKEY)
        commit_bundle(s->sim, c->u.rekey.push);
    if (c->type == CMD_KEYS_MADE)
        commit_bundle(s->sim, c->u.keys_made.rekey.push);
    if (c->type == CMD_KEYS_MADE && c->u.keys_made.is_reset)
        commit_bundle(s->sim, c->u.keys_made.final_message);
    if (c->type == CMD_MEMBER_BARRED)
        set_evicted(s->sim, &c->u.member_barred.identity, s->at_index);
    if (c->type == CMD_MEMBER_READMITTED)
        set_evicted(s->sim, &c->u.member_readmitted.identity, 0);
}

static void check_multicast(struct sim_server *s, int to, struct bytes datagram)
{
    struct sim *sim = s->sim;
    check_message_id(sim, datagram);
    const struct sim_datagram *d = gikev2_find(sim, datagram);
    SIM_CHECK(sim, "I1", d != NULL, "server %d sends an uncommitted GSA_REKEY", s->index);
    sim->counts.gsa_rekeys++;
    if (sim->op != NULL)
        thief_records(sim, s->index, datagram);
    check_push(s, to, d->push_hash, d->fragment == 1 && sim->members[to - SIM_SERVER_MAX].config.gikev2);
}

/* ---- Messages under an IKE SA ---- */

static const struct ike2_sa *find_sa(const struct sim_server *s, const struct isakmp_header *header,
                                     const struct session **owner)
{
    for (size_t at = 0; (*owner = map_next(&s->core->gikev2->sessions, &at)) != NULL;) {
        const struct ike2_sa *sas[] = {&(*owner)->ike.sa, (*owner)->ike.replaced};
        for (size_t i = 0; i < ARRAY_LEN(sas); i++)
            if (sas[i] != NULL && memcmp(sas[i]->spis, header->cookie_i, IKE2_SPI_LEN) == 0 &&
                memcmp(sas[i]->spis + IKE2_SPI_LEN, header->cookie_r, IKE2_SPI_LEN) == 0)
                return sas[i];
    }
    return NULL;
}

static void check_recipient(struct sim_server *s, int member, const struct session *session)
{
    struct sim *sim = s->sim;
    uint64_t evicted_index = sim->gikev2.evicted_index[member];
    SIM_CHECK(sim, "evicted", evicted_index == 0 || s->cluster->applied_index < evicted_index,
              "server %d sends keys to member %d after applying its eviction", s->index, member);
    SIM_CHECK(sim, "PPK",
              !sim->gikev2.requires_ppk || (session->ike.has_ppk && !sim->members[member].lacks_ppk),
              "server %d sends keys to member %d without a PPK", s->index, member);
}

/* Returns the hash of the rekey that brought the key, or 0. */
static uint64_t check_in_band(struct sim_server *s, int member, const struct push_received *message)
{
    struct sim *sim = s->sim;
    uint64_t push_hash = 0;
    sim->counts.in_band++;
    check_keys_committed(s, member, &message->policy, message->seq);
    for (size_t i = 0; i < sim->push_count; i++)
        if (sim->pushes[i].tek_spi == message->policy.teks[0].spi)
            push_hash = sim->pushes[i].hash;
    sim_trace(sim, "server %d: in-band rekey %u for member %d, SPI %08x in %u s", s->index, message->seq,
              member, message->policy.teks[0].spi, message->policy.activation_s);
    return push_hash;
}

/* Retransmissions repeat the same bytes, so only the first transmission is checked. */
static void check_protected(struct sim_server *s, int member, struct bytes datagram)
{
    struct sim *sim = s->sim;
    struct isakmp_header header;
    struct push_received message = {0};
    const struct session *session;
    struct sim_datagram d = describe(sim, datagram, &header);
    bool in_band = header.exchange == IKE2_GSA_INBAND_REKEY;
    if ((!in_band && header.exchange != IKE2_GSA_AUTH && header.exchange != IKE2_GSA_REGISTRATION) ||
        header.next_payload == IKE2_PAYLOAD_NOTIFY || gikev2_find(sim, datagram) != NULL)
        return;
    const struct ike2_sa *sa = find_sa(s, &header, &session);
    SIM_CHECK(sim, "wire", sa != NULL, "server %d sends under an IKE SA that it does not have", s->index);
    err_t err = gikev2_open_sent(sa, &sim->gikev2.reassembly, datagram, &message);
    SIM_CHECK(sim, "wire", err == E_OK || err == E_AGAIN, "server %d sends an undecodable exchange %u: %s",
              s->index, header.exchange, err_text(err));
    uint64_t name = sim_hash(session->ike.tag, IKE2_TAG_LEN, session->id);
    if (message.has_policy)
        check_recipient(s, member, session);
    if (message.has_policy && in_band) {
        SIM_CHECK(sim, "I1", find_named(sim, name) != NULL,
                  "server %d rekeys member %d without a registration", s->index, member);
        d.push_hash = check_in_band(s, member, &message);
    } else if (message.has_policy) {
        d.name = name;
        sim->counts.gsa_auths++;
        minority_offered(s, &message.policy);
        time_offered(s, &message.policy.time);
        check_keys_committed(s, member, &message.policy, message.seq);
        check_registration_committed(s, member, &message.policy, message.seq);
    }
    remember(sim, &d);
    for (size_t i = 1; i < d.fragments && err == E_OK; i++)
        sim->gikev2.datagrams[sim->gikev2.count - 1 - i].push_hash = d.push_hash;
    push_received_close(&message);
}

void gikev2_sent(struct sim_server *s, int to, struct bytes datagram)
{
    if (bytes_equal(datagram, rekey_liveness_hint()))
        return;
    if (gikev2_is_rekey(datagram))
        check_multicast(s, to, datagram);
    else
        check_protected(s, to - SIM_SERVER_MAX, datagram);
}

/* ---- Failover ---- */

void gikev2_registered(struct sim_member *m)
{
    m->sim->counts.failovers += m->orphaned_ms != 0;
    m->holder = &m->sim->servers[net_end_of(m->sim, &m->agent.keys.registered_with.addr)];
    m->holder_lifetime = m->holder->lifetime;
    m->orphaned_ms = 0;
}

/* A power cut uses up 8-bit sender IDs, so a member without keys must wait for the temporary AES-CBC key. That
 * key can follow a pending TEK, which makes two activation delays. Returns when they end, or 0. */
static uint64_t sender_id_wait_ms(const struct sim_member *m)
{
    const struct sim_operator *op = m->sim->op;
    if (m->live || op->policy.sid_bits != 8 || op->power_back_ms == 0)
        return 0;
    return op->power_back_ms + 2 * UINT64_C(1000) * MAX(op->policy.activation_s, ACTIVATION_S_MIN);
}

/* The time limit assumes a single failure, so a further one restarts it. */
void gikev2_check_failover(struct sim_member *m)
{
    struct sim *sim = m->sim;
    if (!m->up || m->holder == NULL || m->holder->lifetime == m->holder_lifetime)
        return;
    if (m->orphaned_ms == 0 || m->thief != NULL || m->unsure)
        m->orphaned_ms = sim->now_ms;
    uint64_t since_ms =
        MAX(MAX(m->orphaned_ms, sim->gikev2.death_ms), MAX(m->away_until_ms, sim->split_until_ms));
    SIM_CHECK(sim, "failover", sim->now_ms <= MAX(since_ms, sender_id_wait_ms(m)) + FAILOVER_MS,
              "member %d has not registered since server %d died at %llu ms", m->index, m->holder->index,
              (unsigned long long)m->orphaned_ms);
}
