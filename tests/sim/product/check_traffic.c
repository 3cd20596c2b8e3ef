/* check_traffic.c - the traffic of a run with an operator, as its members would see it:
 *   traffic  each member with a live registration has a key to send on, and the others have it too;
 *   nonce    no two senders count under one key and sender id;
 *   policy   all servers show the policy that was decided last.
 * What is not asked for is a named time here, with its reason. */
#include "tests/sim/product/check_traffic.h"

#include <string.h>
#include <sys/param.h>

#include "tests/sim/product/operator.h"
#include "tests/sim/product/thief.h"

enum {
    /* Whose keys have ended while it had no network comes back with the patience that it had by then: retry_max_s, and
     * request_timeout_s for each server. */
    BACK_MS = 100000,
    DELETED_MS = 30000,  /* until all have heard that the keys before are deleted */
    CAUGHT_UP_MS = 1500, /* from a late rekey to the first packet under its key */
    SHOWN_MS = 1500,     /* until every server has applied what was decided */
};

/* ---- who can be asked ---- */

/* All copies of the rekey that a key's turn waits for were lost on the way to the member. */
static bool has_missed(const struct sim_member *m, const struct sim_push *push)
{
    return push->lost[m->index] && !push->came[m->index] && m->sim->now_ms >= push->at_ms + push->awaited_ms;
}

/* It has missed a rekey, and no registration has told it since. */
static bool is_behind(const struct sim_member *m)
{
    const struct sim *sim = m->sim;
    for (size_t i = sim->push_count; i-- > 0 && sim->pushes[i].seq > m->told_seq;)
        if (has_missed(m, &sim->pushes[i]))
            return true;
    return false;
}

/* A G-IKEv2 rekey has arrived once all of its fragments have. */
static void gikev2_fate(struct sim *sim, int member, struct bytes datagram, bool came)
{
    const struct sim_datagram *d = gikev2_find(sim, datagram);
    for (size_t i = 0; d != NULL && d->push_hash != 0 && i < sim->push_count; i++) {
        struct sim_push *push = &sim->pushes[i];
        if (push->hash != d->push_hash)
            continue;
        push->lost[member] |= !came;
        push->fragments[member] |= (uint64_t)came << (d->fragment - 1);
        push->came[member] = push->fragments[member] == ((uint64_t)1 << d->fragments) - 1;
    }
}

void traffic_fate(struct sim *sim, int member, struct bytes datagram, bool came)
{
    if (is_behind(&sim->members[member]))
        sim->members[member].behind_ms = sim->now_ms;
    if (sim->members[member].config.gikev2) {
        gikev2_fate(sim, member, datagram, came);
        return;
    }
    if (datagram.len < ISAKMP_HEADER_LEN || datagram.data[18] != EXCHANGE_PUSH)
        return;
    uint64_t hash = sim_hash(datagram.data, datagram.len, 1);
    for (size_t i = sim->push_count; i-- > 0;)
        if (sim->pushes[i].hash == hash) {
            *(came ? &sim->pushes[i].came[member] : &sim->pushes[i].lost[member]) = true;
            return;
        }
}

/* It was told the keys of a moment: of a rekey since then it hears by the copies that come now, and by no earlier one. */
void traffic_registered(struct sim_member *m)
{
    struct sim *sim = m->sim;
    m->told_seq = m->config.gikev2 ? agent_last_seq(&m->agent) : member_listen(m)->member.last_seq;
    for (size_t i = sim->push_count; i-- > 0 && sim->pushes[i].seq > m->told_seq;) {
        sim->pushes[i].came[m->index] = sim->pushes[i].lost[m->index] = false;
        sim->pushes[i].fragments[m->index] = 0;
    }
}

/* A server that was cut off gave it keys of before. It is asked again if a new beginning calls who holds that KEK, once it had time to
 * hear that; else rekeys cannot reach it before it registers. */
static bool is_outdated(const struct sim_member *m)
{
    const struct sim_server *s = operator_primary(m->sim);
    const struct rekey_listen *listen = member_listen(m);
    const struct ks_group *group =
        s != NULL ? ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP) : NULL;
    if (m->outdated && m->sim->now_ms < m->outdated_ms + DELETED_MS)
        return true;
    if (m->config.gikev2 && m->up && agent_is_in_band(&m->agent))
        return false; /* In-band rekeys do not depend on a KEK. */
    for (size_t i = 0; m->outdated && listen != NULL && group != NULL && i < group->keys.notice_count; i++)
        if (memcmp(group->keys.notices[i].kek_spi, listen->member.kek.spi, KEK_SPI_LEN) == 0)
            return false;
    return m->outdated;
}

/* "Offline branches" in docs/security/model.md: an eviction may skip a member that is offline for much of its wait. This
 * excuses nothing here, but identifies an entry of known-failures.toml. */
static bool is_returning_to_reset(const struct sim_member *m)
{
    enum { TOLERATED_MS = 5000, REGISTER_MS = 3000 };
    const struct sim *sim = m->sim;
    for (size_t i = sim->push_count; i-- > 0 && sim->pushes[i].seq > m->told_seq;)
        if (sim->pushes[i].calls && m->away_until_ms > sim->pushes[i].at_ms + TOLERATED_MS)
            return m->router == NULL && sim->now_ms < MAX(m->away_until_ms, m->behind_ms) + REGISTER_MS;
    return false;
}

/* It has had keys since its last start, its line is up, and it has heard what was said. */
static bool is_asked(struct sim_member *m, const struct sim_keys *keys)
{
    uint64_t now_ms = m->sim->now_ms, back_ms = m->away_until_ms;
    m->live = m->up && (m->live || keys->has_out);
    if (back_ms != 0 && now_ms < back_ms + (keys->has_out ? 0 : BACK_MS))
        return false;
    return m->live && m->thief == NULL && !m->unsure && !is_behind(m) && !is_outdated(m) &&
           now_ms >= m->sim->op->gap_until_ms;
}

static bool reads(const struct sim_keys *keys, uint32_t spi)
{
    for (size_t i = 0; i < keys->in_count; i++)
        if (keys->in[i] == spi)
            return true;
    return false;
}

/* ---- Revoked members ---- */

/* The times in "Revocation deadlines" of docs/security/model.md. A simulated group is too small to add any by its size. */
enum {
    REVOCATION_MS = 120000,
    TEMPORARY_KEY_MS = 31000,
    TEMPORARY_KEY_TIMERS_MS = 45000,
    DEFAULT_ACTIVATION_S = 21,
    RETRANSMISSION_MS = 21000,
};

/* Returns when the latest group reset began, or 0. */
static uint64_t last_reset_ms(const struct sim *sim)
{
    for (size_t i = sim->push_count; i-- > 0;)
        if (sim->pushes[i].calls)
            return sim->pushes[i].at_ms;
    return 0;
}

uint64_t traffic_revocation_deadline_ms(const struct sim *sim)
{
    const struct sim_push *rekey = &sim->pushes[sim->push_count - 1];
    uint64_t start_ms = sim->now_ms, reset_ms = last_reset_ms(sim);
    bool has_router = false, has_offline = false;
    for (const struct sim_member *m = sim->members; m < sim->members + sim->member_count; m++) {
        has_router |= m->router != NULL;
        has_offline |= !m->up || sim->now_ms < m->away_until_ms;
    }
    if (reset_ms != 0) /* A reset in progress ends by its own deadline. */
        start_ms = MAX(start_ms, reset_ms + REVOCATION_MS);
    if (has_router && sim->now_ms < rekey->at_ms + rekey->repeats_ms)
        start_ms += RETRANSMISSION_MS;
    if (sim->op->policy.sid_bits != 0 && sim->op->power_cut_ms > reset_ms)
        start_ms += TEMPORARY_KEY_MS + (has_offline || has_router ? TEMPORARY_KEY_TIMERS_MS : 0) +
                    2000 * (uint64_t)MAX(sim->op->policy.activation_s - DEFAULT_ACTIVATION_S, 0);
    return start_ms + REVOCATION_MS;
}

/* docs/security/model.md: who goes on with a deleted key. A member that a server served while it was cut off; and a router that has lost
 * every copy of the deletion, where a gm-agent sees the gap. No new beginning is missed like that: it calls until all have come. */
static bool is_unaware(const struct sim_member *m)
{
    const struct sim *sim = m->sim;
    if (is_outdated(m))
        return true;
    for (size_t i = sim->push_count; i-- > 0 && sim->pushes[i].seq > m->told_seq;)
        if (!sim->pushes[i].calls && has_missed(m, &sim->pushes[i]))
            return m->router != NULL;
    return false;
}

static void check_out(struct sim_member *thief, const struct sim_keys keys[SIM_MEMBER_MAX])
{
    struct sim *sim = thief->sim;
    thief_looks(thief);
    for (unsigned i = 0; i < sim->member_count; i++)
        SIM_CHECK(sim, "out",
                  sim->members[i].thief != NULL || !keys[i].has_out || is_unaware(&sim->members[i]) ||
                      sim->now_ms < thief->deadline_ms || !thief_reads(thief, keys[i].out),
                  "revoked member %d, whose deadline was %llu ms, reads what member %u sends on %08x",
                  thief->index, (unsigned long long)thief->deadline_ms, i, keys[i].out);
}

/* ---- nonces ---- */

static void check_nonce(const struct sim_member *m, const struct sim_keys *keys)
{
    struct sim *sim = m->sim;
    uint32_t who = (uint32_t)m->index << 16 | keys->counter;
    if (!keys->has_out || !keys->counts)
        return;
    for (size_t i = 0; i < sim->use_count; i++) {
        const struct sim_use *u = &sim->uses[i];
        if (u->spi != keys->out || u->sid != keys->sid)
            continue;
        SIM_CHECK(sim, "nonce", u->who == who, "members %u and %d count under SPI %08x and sender id %u",
                  u->who >> 16, m->index, keys->out, keys->sid);
        return;
    }
    SIM_CHECK(sim, "nonce", sim->use_count < SIM_USE_MAX, "more senders than a run can hold");
    sim->uses[sim->use_count++] = (struct sim_use){keys->out, keys->sid, who};
}

/* ---- policy ---- */

static void check_policy(struct sim *sim)
{
    struct sim_operator *op = sim->op;
    const struct sim_server *ready = operator_primary(sim);
    if (ready == NULL) /* whoever leads next tells the others what is committed */
        op->decided_ms = sim->now_ms;
    if (op->unsure && ready != NULL && op->asking == 0 && sim->now_ms >= op->decided_ms + SHOWN_MS) {
        op->policy = ks_state_group_by_name(cluster_state(ready->cluster), SIM_GROUP)->record.config;
        op->unsure = false;
    }
    if (op->unsure || op->asking != 0 || sim->now_ms < op->decided_ms + SHOWN_MS)
        return;
    for (unsigned i = 0; i < sim->server_count; i++) {
        const struct sim_server *s = &sim->servers[i];
        if (!s->up || !s->ready || s->dying || s->stopping || operator_is_cut_off(sim, s))
            continue;
        const struct ks_group *group = ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP);
        SIM_CHECK(sim, "policy", group != NULL && group_config_equal(&group->record.config, &op->policy),
                  "server %u shows another policy than was decided %llu ms ago", i,
                  (unsigned long long)(sim->now_ms - op->decided_ms));
    }
}

/* A router changes to another key before its time only when the one that it sends on is deleted. If it misses the
 * first copy of that, or is just registering, it is unread until it hears the next, or is called to a new beginning;
 * gm-agents have changed before. */
static bool is_late(const struct sim_member *m)
{
    const struct sim *sim = m->sim;
    if (m->router == NULL)
        return false;
    for (size_t i = sim->push_count; i-- > 0 && sim->pushes[i].seq > router_seq(m->router);)
        if (sim->now_ms < sim->pushes[i].at_ms + sim->pushes[i].repeats_ms)
            return true;
    return false;
}

/* A router sends at once with a TEK that expires before the older ones ("Timing" in docs/protocols/gdoi.md). A member that has lost
 * that rekey cannot read the router until a retransmission arrives. */
static bool is_early(const struct sim_member *from, const struct sim_member *to, uint32_t spi)
{
    const struct sim *sim = from->sim;
    if (from->router == NULL)
        return false;
    for (const struct sim_push *push = sim->pushes; push < sim->pushes + sim->push_count; push++)
        if (push->tek_spi == spi && push->expires_early && !push->calls)
            return !push->came[to->index] && sim->now_ms < push->at_ms + push->awaited_ms;
    return false;
}

/* A G-IKEv2 member that closed its IKE SA while it was offline cannot read the remaining retransmissions of an in-band rekey. It gets
 * that TEK by registering, which can take the timeouts of two dead servers. */
static bool is_reconnecting(const struct sim_member *m, uint32_t spi)
{
    enum { RECONNECT_MS = 30000 };
    const struct sim *sim = m->sim;
    if (!m->config.gikev2 || m->agent.keys.transport != REKEY_TRANSPORT_UNICAST ||
        agent_is_in_band(&m->agent))
        return false;
    for (const struct sim_push *push = sim->pushes; push < sim->pushes + sim->push_count; push++)
        if (push->tek_spi == spi && push->lost[m->index])
            return push->at_ms < m->away_until_ms && sim->now_ms < m->away_until_ms + RECONNECT_MS;
    return false;
}

static void show(struct sim_member *m, const struct sim_keys *keys)
{
    char text[SIM_KEY_MAX * 12] = "";
    size_t len = 0;
    uint64_t now = sim_hash(keys, sizeof(*keys), 1);
    if (!m->sim->trace || m->shown == now)
        return;
    m->shown = now;
    for (size_t i = 0; i < keys->in_count; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, " %08x", keys->in[i]);
    sim_trace(m->sim, "    member %d (%s) sends on %08x, reads%s", m->index, member_kind(m),
              keys->has_out ? keys->out : 0, text);
}

static bool check_pair(struct sim *sim, unsigned a, unsigned b, const struct sim_keys *keys, bool sure)
{
    const struct sim_member *from = &sim->members[a], *to = &sim->members[b];
    if (reads(&keys[b], keys[a].out) || is_late(from) || is_early(from, to, keys[a].out) ||
        is_reconnecting(to, keys[a].out))
        return true;
    /* The outage of a member that has missed an activation ends with the first packet after the rekey. */
    if (!sure && to->behind_ms != 0 && sim->now_ms < to->behind_ms + CAUGHT_UP_MS)
        member_unknown_spi(&sim->members[b], keys[a].out);
    SIM_CHECK(sim, "traffic", !sure, "member %u (%s) sends on %08x, which member %u (%s) has not", a,
              member_kind(from), keys[a].out, b, member_kind(to));
    return false;
}

bool traffic_look(struct sim *sim, bool sure)
{
    struct sim_keys keys[SIM_MEMBER_MAX];
    bool asked[SIM_MEMBER_MAX], good = true;
    for (unsigned i = 0; i < sim->member_count; i++) {
        struct sim_member *m = &sim->members[i];
        member_keys(m, &keys[i]);
        asked[i] = is_asked(m, &keys[i]);
        if (sure && is_returning_to_reset(m))
            settings_note("branch", "offline-during-a-reset");
        show(m, &keys[i]);
        check_nonce(m, &keys[i]);
        gikev2_check_failover(m);
        SIM_CHECK(sim, "traffic", !sure || !asked[i] || keys[i].has_out,
                  "member %u (%s) has no key to send on", i, member_kind(m));
        good &= !asked[i] || keys[i].has_out;
    }
    for (unsigned a = 0; a < sim->member_count; a++)
        for (unsigned b = 0; b < sim->member_count; b++)
            if (a != b && asked[a] && asked[b] && keys[a].has_out)
                good &= check_pair(sim, a, b, keys, sure);
    for (unsigned i = 0; i < sim->member_count; i++)
        if (sim->members[i].thief != NULL && !sim->members[i].unsure)
            check_out(&sim->members[i], keys);
    sim->counts.pairs += sim->member_count * (sim->member_count - 1);
    check_policy(sim);
    return good;
}

void traffic_end(struct sim *sim)
{
    for (unsigned i = 0; i < sim->member_count; i++)
        SIM_CHECK(sim, "traffic",
                  sim->members[i].live || sim->members[i].thief != NULL || sim->members[i].unsure ||
                      sim->members[i].lacks_ppk,
                  "member %u has no keys in the end", i);
}
