/* router.c - see router.h. Time here is the simulation's: a router's own clock changes nothing of what it does. */
#include "tests/sim/product/router.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/check_traffic.h"

enum {
    ROUTER_KEY_MAX = SIM_KEY_MAX,
    ROUTER_CHANGE_MS = 30000, /* before its end a key is left */
    ROUTER_COMES_MS = 60000,  /* before the end of its last key it registers again */
    ROUTER_RETRY_MS = 5000,
    ROUTER_JITTER_MS = 2000, /* behind a deletion */
};

struct router_key {
    struct tek tek;
    bool receive_only; /* not listed any more */
    uint64_t ends_ms;
    unsigned counter; /* which of its counters: one that begins again is another one */
};

struct router {
    struct registration reg;
    struct registration_effects effects;
    uint64_t job_id;
    size_t server;
    uint64_t come_ms; /* to register again */
    struct rekey_listen listen;
    uint32_t seq; /* of the newest push, under any KEK */
    struct endpoint group;
    struct router_key keys[ROUTER_KEY_MAX];
    size_t count;
    unsigned counters;
    uint16_t sid_bits;
    uint32_t sids[POLICY_SID_MAX];
    size_t sid_count;
    bool registered;
};

/* ---- which key ---- */

static bool ends_later(const struct router_key *a, const struct router_key *b)
{
    return b == NULL || a->ends_ms > b->ends_ms;
}

static const struct router_key *first_to_end(const struct router *r, uint64_t at_ms)
{
    const struct router_key *first = NULL, *last = NULL;
    for (size_t i = 0; i < r->count; i++) {
        const struct router_key *key = &r->keys[i];
        if (key->ends_ms <= at_ms || key->receive_only)
            continue;
        if (ends_later(key, last))
            last = key;
        if (key->ends_ms > at_ms + ROUTER_CHANGE_MS && (first == NULL || !ends_later(key, first)))
            first = key;
    }
    return first != NULL ? first : last;
}

void router_keys(const struct sim_member *m, uint64_t at_ms, struct sim_keys *out)
{
    const struct router *r = m->router;
    const struct router_key *send = first_to_end(r, at_ms);
    *out = (struct sim_keys){0};
    for (size_t i = 0; i < r->count; i++)
        if (r->keys[i].ends_ms > at_ms)
            out->in[out->in_count++] = r->keys[i].tek.spi;
    if (send == NULL || (tek_is_counter_mode(&send->tek) && r->sid_count == 0))
        return;
    out->has_out = true;
    out->out = send->tek.spi;
    out->counts = tek_is_counter_mode(&send->tek);
    out->sid = out->counts ? r->sids[0] : 0;
    out->counter = send->counter;
}

/* ---- what it was told ---- */

static void drop(struct router *r, size_t i)
{
    secret_wipe(&r->keys[i], sizeof(r->keys[i]));
    r->keys[i] = r->keys[--r->count];
}

static struct router_key *place(struct router *r, uint32_t spi)
{
    size_t first = 0;
    for (size_t i = 0; i < r->count; i++) {
        if (r->keys[i].tek.spi == spi)
            return &r->keys[i];
        if (r->keys[i].ends_ms < r->keys[first].ends_ms)
            first = i;
    }
    if (r->count == ROUTER_KEY_MAX)
        drop(r, first);
    r->keys[r->count] = (struct router_key){0};
    return &r->keys[r->count++];
}

static void take_key(struct sim_member *m, const struct tek *tek, uint64_t now_ms, bool pushed)
{
    struct router *r = m->router;
    struct router_key *key = place(r, tek->spi);
    bool is_new = key->tek.spi == 0;
    if (is_new || pushed)
        key->counter = ++r->counters;
    key->receive_only = false;
    key->tek = *tek;
    key->ends_ms = now_ms + (uint64_t)tek->lifetime_s * 1000;
}

static void take_policy(struct sim_member *m, const struct group_policy *policy, uint64_t now_ms, bool pushed)
{
    struct router *r = m->router;
    for (size_t i = 0; i < r->count && !pushed && policy->tek_count != 0; i++)
        r->keys[i].receive_only = true;
    for (size_t i = 0; i < policy->tek_count; i++)
        take_key(m, &policy->teks[i], now_ms, pushed);
    if (policy->has_kek)
        r->group = addr_is_multicast(&policy->rekey_dst.addr) ? policy->rekey_dst : (struct endpoint){0};
}

/* When it registers again: before its last key ends, or soon, if it lacks something. */
static void plan(struct sim_member *m)
{
    struct router *r = m->router;
    uint64_t now_ms = m->sim->now_ms, at_ms = r->listen.active ? r->listen.expires_ms : now_ms;
    const struct router_key *last = NULL;
    bool lacks = !r->listen.active;
    for (size_t i = 0; i < r->count; i++) {
        if (ends_later(&r->keys[i], last))
            last = &r->keys[i];
        lacks |= !r->keys[i].receive_only && tek_is_counter_mode(&r->keys[i].tek) && r->sid_count == 0;
    }
    if (last == NULL || lacks) {
        r->come_ms = now_ms + sim_below(m->sim, ROUTER_JITTER_MS);
        return;
    }
    if (last->ends_ms < at_ms)
        at_ms = last->ends_ms;
    at_ms -= ROUTER_COMES_MS - sim_below(m->sim, ROUTER_COMES_MS / 4);
    r->come_ms = at_ms > now_ms + ROUTER_RETRY_MS ? at_ms : now_ms + ROUTER_RETRY_MS;
}

static void arm(struct sim_member *m)
{
    struct router *r = m->router;
    uint64_t at_ms = registration_wake_ms(&r->reg);
    if (!registration_active(&r->reg) && r->come_ms < at_ms)
        at_ms = r->come_ms;
    if (at_ms != TIME_NEVER)
        member_wake_at(m, at_ms);
}

/* ---- registration ---- */

static void take(struct sim_member *m);

static void registers(struct sim_member *m)
{
    struct router *r = m->router;
    const struct endpoint *server = &m->config.servers[r->server];
    r->job_id++;
    r->come_ms = UINT64_MAX;
    struct gm_addresses addresses;
    gm_addresses_init(&addresses, &m->config);
    const struct member_terms terms = gm_addresses_terms(&addresses, server);
    registration_start(&r->reg, &terms, &m->rng, server, m->sim->now_ms, &r->effects);
    take(m);
}

static void registered(struct sim_member *m)
{
    struct router *r = m->router;
    struct pull_member *pull = &r->reg.pull;
    uint64_t now_ms = m->sim->now_ms;
    bool overtaken = pull->policy.has_kek &&
                     rekey_listen_overtook(&r->listen, pull->policy.kek.spi, pull->seq, r->reg.started_ms);
    if (!overtaken) {
        if (pull->policy.has_kek &&
            rekey_listen_open(&r->listen, &pull->policy.kek, pull->seq, false, now_ms) != E_OK)
            abort();
        r->seq = pull->seq;
        r->sid_bits = pull->policy.sid_bits;
        r->sid_count = pull->policy.sid_count;
        memcpy(r->sids, pull->policy.sids, sizeof(r->sids));
        take_policy(m, &pull->policy, now_ms, false);
    }
    registration_close(&r->reg);
    r->registered = true;
    m->registrations++;
    traffic_registered(m);
    m->sim->counts.registrations++;
    sim_trace(m->sim, "member %d: registered%s", m->index, overtaken ? ", overtaken" : "");
    plan(m);
}

/* What the step of a registration asks for. */
static void take(struct sim_member *m)
{
    struct router *r = m->router;
    struct registration_effects *e = &r->effects;
    if (e->send)
        member_send(m, &r->reg.server, e->datagram);
    if (e->compute) {
        member_compute(m, &e->job, r->job_id);
        memset(&e->job, 0, sizeof(e->job));
    }
    if (e->done) {
        registered(m);
    } else if (e->failed) {
        registration_close(&r->reg);
        r->server = (r->server + 1) % m->config.server_count;
        r->come_ms = m->sim->now_ms + (r->server == 0 ? ROUTER_RETRY_MS : 1);
    }
}

/* ---- rekeys ---- */

static void delete_keys(struct router *r, const struct push_received *message)
{
    for (size_t i = r->count; i-- > 0;)
        if (push_deletes_tek(message, r->keys[i].tek.spi))
            drop(r, i);
}

static void on_push(struct sim_member *m, const struct endpoint *from, struct bytes datagram)
{
    struct router *r = m->router;
    struct push_received message = {0};
    uint64_t now_ms = m->sim->now_ms;
    err_t why;
    enum rekey_verdict verdict = rekey_listen_look(&r->listen, datagram, &message, &why);
    if (verdict == REKEY_NEW && message.seq > r->seq) {
        bool without_kek = push_deletes_kek(&message, r->listen.member.kek.spi) && !message.policy.has_kek;
        if (rekey_listen_accept(&r->listen, datagram, &message, &m->addr, now_ms) != E_OK)
            abort();
        r->seq = message.seq;
        delete_keys(r, &message);
        if (message.has_policy)
            take_policy(m, &message.policy, now_ms, true);
        if (without_kek)
            rekey_listen_delete(&r->listen);
        if (!registration_active(&r->reg))
            plan(m);
    }
    if (verdict == REKEY_SAME)
        rekey_listen_acknowledge(&r->listen, datagram, &message, &m->addr);
    if ((verdict == REKEY_NEW || verdict == REKEY_REPEATED || verdict == REKEY_SAME) &&
        r->listen.last_ack_len != 0)
        member_send(m, from, (struct bytes){r->listen.last_ack, r->listen.last_ack_len});
    push_received_close(&message);
}

void router_datagram(struct sim_member *m, const struct endpoint *from, struct bytes datagram)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct router *r = m->router;
    struct isakmp_header header;
    struct bytes body;
    if (isakmp_header_decode(&header, &body, datagram) != E_OK)
        return;
    if (header.exchange == EXCHANGE_PUSH) {
        on_push(m, from, datagram);
    } else if (registration_active(&r->reg) && registration_owns(&r->reg, &header)) {
        registration_receive(&r->reg, datagram, plain, 0, m->sim->now_ms, &r->effects);
        take(m);
    }
    arm(m);
}

/* ---- life ---- */

void router_computed(struct sim_member *m, struct mm_job *job, uint64_t job_id)
{
    struct router *r = m->router;
    if (job_id != r->job_id || !registration_active(&r->reg)) {
        mm_job_close(job);
        return;
    }
    registration_job_done(&r->reg, job, m->sim->now_ms, &r->effects);
    take(m);
    arm(m);
}

void router_wake(struct sim_member *m)
{
    struct router *r = m->router;
    uint64_t now_ms = m->sim->now_ms;
    for (size_t i = r->count; i-- > 0;)
        if (r->keys[i].ends_ms <= now_ms)
            drop(r, i);
    if (r->listen.active && r->listen.expires_ms <= now_ms)
        rekey_listen_drop(&r->listen);
    if (registration_active(&r->reg)) {
        registration_timer(&r->reg, now_ms, &r->effects);
        take(m);
    } else if (r->come_ms <= now_ms) {
        registers(m);
    }
    arm(m);
}

void router_start(struct sim_member *m)
{
    m->router = sim_alloc(sizeof(*m->router));
    registers(m);
    arm(m);
}

void router_clear(struct sim_member *m)
{
    router_close(m);
    router_start(m);
}

void router_close(struct sim_member *m)
{
    struct router *r = m->router;
    if (r == NULL)
        return;
    registration_close(&r->reg);
    rekey_listen_close(&r->listen);
    mm_job_close(&r->effects.job);
    secret_wipe(r, sizeof(*r));
    free(r);
    m->router = NULL;
}

const struct registration *router_registration(const struct router *r)
{
    return &r->reg;
}

struct endpoint router_group(const struct router *r)
{
    return r->listen.active ? r->group : (struct endpoint){0};
}

uint32_t router_seq(const struct router *r)
{
    return r->seq;
}

const struct rekey_listen *router_listen(const struct router *r)
{
    return &r->listen;
}
