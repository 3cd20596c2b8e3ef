/* link.c - raft_transport.h between simulated servers: one connection per pair, whole messages in order or
 * not at all, none kept for who is not connected. What raft_transport_hub does with sockets and TLS is not
 * here: it has tests of its own. */
#include <stdlib.h>
#include <string.h>

#include "cluster/services/services.h"
#include "tests/sim/product/sim.h"

enum { LINK_HEALTHS = 4, LINK_LOOK_MS = 100, LINK_HEAD_OF_LINE_MS = 10, REFUSAL_GAP_MS = 1500, SEGMENT_MAX = 1400, TCP_OVERHEAD = 52 };

struct raft_transport {
    struct sim_server *server;
    struct transport_tls *tls;
    struct transport_handler handler;
    struct transport_peer peers[KS_NODE_MAX];
    size_t peer_count;
    bool stopped;
};

static struct sim_link *link_of(struct sim *sim, int a, int b)
{
    return a < b ? &sim->links[a][b] : &sim->links[b][a];
}

static struct sim_pipe *pipe_from(struct sim *sim, int from, int to)
{
    return &link_of(sim, from, to)->pipe[from < to ? 0 : 1];
}

static void message_free(struct sim_message *m)
{
    free(m->body);
    free(m->stream);
    free(m);
}

static void pipe_clear(struct sim_pipe *pipe)
{
    while (pipe->head != NULL) {
        struct sim_message *m = pipe->head;
        pipe->head = m->next;
        message_free(m);
    }
    pipe->tail = NULL;
    pipe->octets = 0;
    if (pipe->snapshot != NULL)
        message_free(pipe->snapshot);
    pipe->snapshot = NULL;
    pipe->snapshot_received = pipe->snapshot_total = 0;
    pipe->transmitting = pipe->partial = false;
}

static bool knows(const struct raft_transport *t, const struct sim_server *other)
{
    for (size_t i = 0; i < t->peer_count; i++)
        if (memcmp(t->peers[i].id, other->node_id, NODE_ID_LEN) == 0)
            return true;
    return false;
}

/* Whether dialing the host that t lists for the other server's node ID reaches that very machine. */
static bool is_at_listed_host(const struct raft_transport *t, const struct sim_server *other)
{
    char text[ADDR_TEXT_MAX];
    bool owns_name = other->advertised.family == 0 || addr_equal(&other->advertised, &other->addr);
    for (size_t i = 0; i < t->peer_count; i++)
        if (memcmp(t->peers[i].id, other->node_id, NODE_ID_LEN) == 0)
            return strcmp(t->peers[i].host, addr_format(&other->addr, text)) == 0 ||
                   (owns_name && strcmp(t->peers[i].host, other->name) == 0);
    return false;
}

/* Of the machines with that node ID, returns the one that is connected to self, or else the first, or -1. */
static int server_by_id(struct sim *sim, int self, const uint8_t *id)
{
    int found = -1;
    for (int i = (int)sim->server_count - 1; i >= 0; i--) {
        if (i == self || memcmp(sim->servers[i].node_id, id, NODE_ID_LEN) != 0)
            continue;
        if (link_of(sim, self, i)->up || pipe_from(sim, self, i)->told)
            return i;
        found = i;
    }
    return found;
}

/* A server has one connection for each node ID. Returns the machine that holds y's at x, or -1. */
static int twin_at(struct sim *sim, int x, int y)
{
    int other = server_by_id(sim, x, sim->servers[y].node_id);
    return other >= 0 && other != y && (link_of(sim, x, other)->up || pipe_from(sim, x, other)->told) ? other
                                                                                                      : -1;
}

/* What x thinks of the certificate that y shows now. */
static enum peer_trust belief(const struct sim_server *x, const struct sim_server *y)
{
    const struct transport_handler *h = &x->transport->handler;
    const struct cluster *other = y->transport->handler.context;
    return h->believes(h->context, y->node_id, other->services->cert.presented.fingerprint);
}

static bool may_connect(struct sim *sim, int a, int b)
{
    struct sim_server *x = &sim->servers[a], *y = &sim->servers[b];
    return x->up && y->up && x->transport != NULL && y->transport != NULL && !x->transport->stopped &&
           !y->transport->stopped && x->paused_until_ms <= sim->now_ms && y->paused_until_ms <= sim->now_ms &&
           knows(x->transport, y) && knows(y->transport, x) && belief(x, y) != PEER_UNTRUSTED &&
           belief(y, x) != PEER_UNTRUSTED;
}

/* ---- up and down ---- */

struct tell {
    struct sim_server *to;
    int about;
    uint32_t conn;
    bool up;
};

static void on_tell(struct sim *sim, void *arg, bool live)
{
    struct tell *t = arg;
    struct sim_link *link = link_of(sim, t->to->index, t->about);
    struct sim_pipe *pipe = pipe_from(sim, t->to->index, t->about);
    struct sim_server *about = &sim->servers[t->about];
    /* The end of an older connection, told late to a server that was paused, says nothing about this one:
     * nobody dials before both ends know of the end. */
    bool current = link->conn == t->conn;
    bool now = t->up && link->up;
    if (live && current && t->to->transport != NULL && pipe->told != now && (now || !t->up || !link->up)) {
        struct transport_handler *h = &t->to->transport->handler;
        pipe->told = now;
        sim_trace(sim, "server %d: connection to %d %s", t->to->index, t->about, now ? "up" : "down");
        if (now)
            h->on_up(h->context, about->node_id);
        else
            h->on_down(h->context, about->node_id, pipe->dismissed ? REASON_REMOVED : REASON_NETWORK);
        pipe->dismissed = false;
        shell_turn_soon(t->to);
    }
    free(t);
}

static void tell(struct sim *sim, int to, int about, bool up, uint64_t at_ms)
{
    struct tell *t = sim_alloc(sizeof(*t));
    *t = (struct tell){&sim->servers[to], about, link_of(sim, to, about)->conn, up};
    sim_at(sim, at_ms, to, on_tell, t);
}

static void link_break(struct sim *sim, int a, int b, uint64_t told_after_ms)
{
    struct sim_link *link = link_of(sim, a, b);
    if (!link->up)
        return;
    link->up = false;
    pipe_clear(&link->pipe[0]);
    pipe_clear(&link->pipe[1]);
    tell(sim, a, b, false, sim->now_ms + told_after_ms);
    tell(sim, b, a, false, sim->now_ms + told_after_ms + sim_below(sim, 5));
    link->next_dial_ms = sim->now_ms + told_after_ms + 50 + sim_below(sim, 300);
}

static bool is_cut(struct sim *sim, int a, int b)
{
    return net_is_cut(sim, a, b) || net_is_cut(sim, b, a) || sim->servers[a].paused_until_ms > sim->now_ms ||
           sim->servers[b].paused_until_ms > sim->now_ms;
}

uint64_t link_whole_ms(struct sim *sim, int a, int b)
{
    const struct sim_link *link = link_of(sim, a, b);
    return link->cut_since_ms != 0 || is_cut(sim, a, b) ? 0 : sim->now_ms - link->whole_since_ms;
}

/* Whether x can accept y now. A twin that gives way is disconnected, and y succeeds with a later attempt. */
static bool has_room(struct sim *sim, int x, int y)
{
    const struct transport_handler *h = &sim->servers[x].transport->handler;
    int twin = twin_at(sim, x, y);
    if (twin >= 0 && h->gives_way(h->context, sim->servers[y].node_id))
        link_break(sim, x, twin, 1);
    return twin < 0;
}

/* If y does not list x, it closes their connection or rejects x's attempt. That is how x learns of its removal. */
static void reject_unlisted(struct sim *sim, struct sim_server *x, const struct sim_server *y)
{
    struct sim_link *link = link_of(sim, x->index, y->index);
    if (!x->up || !y->up || x->transport == NULL || y->transport == NULL || x->transport->stopped ||
        y->transport->stopped || !knows(x->transport, y) || knows(y->transport, x))
        return;
    if (link->up) {
        pipe_from(sim, x->index, y->index)->dismissed = true;
        link_break(sim, x->index, y->index, 1);
    } else if (sim->now_ms >= link->next_dial_ms) {
        const struct transport_handler *h = &x->transport->handler;
        link->next_dial_ms = sim->now_ms + sim_below(sim, REFUSAL_GAP_MS);
        h->on_refused(h->context, y->node_id, REASON_UNKNOWN_NODE);
        shell_turn_soon(x);
    }
}

static void look_at(struct sim *sim, int a, int b)
{
    struct sim_link *link = link_of(sim, a, b);
    bool cut = is_cut(sim, a, b);
    if (cut && link->cut_since_ms == 0)
        link->cut_since_ms = sim->now_ms;
    if (!cut && link->cut_since_ms != 0) {
        link->cut_since_ms = 0;
        link->whole_since_ms = sim->now_ms;
    }
    if (link->up && cut && sim->now_ms - link->cut_since_ms >= SIM_LINK_SILENT_MS)
        link_break(sim, a, b, 1);
    if (!cut && sim->one_cluster != NULL) { /* Only these runs keep a removed server running. */
        reject_unlisted(sim, &sim->servers[a], &sim->servers[b]);
        reject_unlisted(sim, &sim->servers[b], &sim->servers[a]);
    }
    if (link->up || cut || sim->now_ms < link->next_dial_ms || !may_connect(sim, a, b) ||
        link->pipe[0].told || link->pipe[1].told || !has_room(sim, a, b) || !has_room(sim, b, a))
        return;
    link->up = true;
    link->conn++;
    pipe_from(sim, a, b)->for_now = belief(&sim->servers[a], &sim->servers[b]) == PEER_PROVISIONAL;
    pipe_from(sim, b, a)->for_now = belief(&sim->servers[b], &sim->servers[a]) == PEER_PROVISIONAL;
    tell(sim, a, b, true, sim->now_ms + 1 + sim_below(sim, 5));
    tell(sim, b, a, true, sim->now_ms + 1 + sim_below(sim, 5));
}

static void on_look(struct sim *sim, void *arg, bool live)
{
    (void)arg;
    if (!live)
        return;
    if (sim->now_ms < sim->frozen_until_ms) {
        sim_at(sim, sim->frozen_until_ms, -1, on_look, NULL);
        return;
    }
    for (int a = 0; a < (int)sim->server_count; a++)
        for (int b = a + 1; b < (int)sim->server_count; b++)
            look_at(sim, a, b);
    sim_at(sim, sim->now_ms + LINK_LOOK_MS, -1, on_look, NULL);
}

void link_init(struct sim *sim)
{
    sim_at(sim, sim->now_ms, -1, on_look, NULL);
}

void link_server_died(struct sim *sim, int server)
{
    for (int other = 0; other < (int)sim->server_count; other++) {
        if (other == server)
            continue;
        bool cut = net_is_cut(sim, server, other);
        pipe_from(sim, server, other)->told = false;
        link_break(sim, server, other, cut ? SIM_LINK_SILENT_MS : 1 + sim_below(sim, 5));
    }
}

void link_close_all(struct sim *sim)
{
    for (int a = 0; a < SIM_SERVER_MAX; a++)
        for (int b = a + 1; b < SIM_SERVER_MAX; b++) {
            pipe_clear(&sim->links[a][b].pipe[0]);
            pipe_clear(&sim->links[a][b].pipe[1]);
        }
}

/* ---- messages ---- */

struct pump {
    struct sim_server *from, *to;
    uint32_t conn;
};

static void deliver(struct sim *sim, struct sim_server *from, struct sim_server *to, struct sim_message *m)
{
    struct transport_handler *h = &to->transport->handler;
    const uint8_t *id = from->node_id;
    struct bytes body = {m->body, m->len};
    struct sim_pipe *pipe = pipe_from(sim, from->index, to->index);
    pipe->partial = false;
    if (m->chunk != 0) {
        pipe->snapshot_received += m->chunk;
        pipe->snapshot_total = m->stream_len;
        return;
    }
    /* A peer whose frame is cut short: refused, and Raft goes on without this one. */
    if (!sim->calm && m->kind != MSG_FORWARD && body.len > 0 && sim_chance(sim, 1)) {
        sim->counts.mangled++;
        body.len = sim_below(sim, (uint32_t)body.len);
        uint8_t *exact = sim_copy(body);
        free(m->body);
        m->body = exact;
        body.data = exact;
    }
    if (m->snapshot) {
        sim->counts.snapshots++;
        pipe->snapshot_received = pipe->snapshot_total = 0;
        h->on_snapshot(h->context, id, m->index, body, (struct bytes){m->stream, m->stream_len});
    } else {
        h->on_message(h->context, id, m->kind, body);
    }
    shell_turn_soon(to);
}

static void on_pump(struct sim *sim, void *arg, bool live)
{
    struct pump *p = arg;
    struct sim_link *link = link_of(sim, p->from->index, p->to->index);
    struct sim_pipe *pipe = pipe_from(sim, p->from->index, p->to->index);
    bool blocked = live && link->up && link->conn == p->conn && net_is_cut(sim, p->from->index, p->to->index);
    if (blocked) { /* TCP sends again until the path is back, or the silence too long */
        sim_at(sim, sim->now_ms + LINK_HEAD_OF_LINE_MS, p->to->index, on_pump, p);
        return;
    }
    while (live && link->up && link->conn == p->conn && pipe->head != NULL &&
           pipe->head->due_ms <= sim->now_ms && p->to->up && p->to->transport != NULL) {
        struct sim_message *m = pipe->head;
        pipe->head = m->next;
        if (pipe->head == NULL)
            pipe->tail = NULL;
        pipe->octets -= m->len;
        deliver(sim, p->from, p->to, m);
        message_free(m);
    }
    free(p);
}

static void call_at(struct sim *sim, struct pump pump, uint64_t at_ms, const struct sim_server *on, sim_fn fn)
{
    struct pump *p = sim_alloc(sizeof(*p));
    *p = pump;
    sim_at(sim, at_ms, on->index, fn, p);
}

static bool is_current(struct sim *sim, const struct pump *p)
{
    const struct sim_link *link = link_of(sim, p->from->index, p->to->index);
    return link->up && link->conn == p->conn;
}

static void append(struct sim *sim, struct sim_pipe *pipe, struct sim_message *m)
{
    m->due_ms = UINT64_MAX;
    m->unsent = FRAME_HEAD + m->len + m->chunk;
    if (pipe->tail != NULL)
        pipe->tail->next = m;
    else
        pipe->head = m;
    pipe->tail = m;
    pipe->octets += m->len;
    pipe->sent_bytes += m->unsent;
    SIM_CHECK(sim, "I5", pipe->octets <= TRANSPORT_QUEUE_MAX, "%zu bytes wait for a server", pipe->octets);
}

/* The oldest message that is not on the wire yet, or else the next piece of the snapshot. */
static struct sim_message *next_unsent(struct sim *sim, struct sim_pipe *pipe)
{
    struct sim_message *m = pipe->head, *snapshot = pipe->snapshot;
    while (m != NULL && m->unsent == 0)
        m = m->next;
    if (m != NULL || snapshot == NULL)
        return m;
    if (snapshot->unsent == 0) {
        m = snapshot;
        pipe->snapshot = NULL;
    } else {
        m = sim_alloc(sizeof(*m));
        m->chunk = snapshot->unsent < TRANSPORT_CHUNK ? snapshot->unsent : TRANSPORT_CHUNK;
        m->stream_len = snapshot->stream_len;
        snapshot->unsent -= m->chunk;
    }
    append(sim, pipe, m);
    return m;
}

static void on_segment(struct sim *sim, void *arg, bool live)
{
    struct pump *p = arg;
    if (live && is_current(sim, p) && !net_is_cut(sim, p->from->index, p->to->index)) {
        struct sim_pipe *pipe = pipe_from(sim, p->from->index, p->to->index);
        pipe->heard_ms = sim->now_ms;
        pipe->partial = true;
        shell_turn_soon(p->to);
    }
    free(p);
}

static void on_room(struct sim *sim, void *arg, bool live);

/* TCP is idealized: it fills half of the uplink's queue and never overflows it. */
static void transmit(struct sim *sim, struct pump p)
{
    struct sim_pipe *pipe = pipe_from(sim, p.from->index, p.to->index);
    struct sim_uplink *uplink = &sim->uplinks[p.from->index];
    const struct transport_handler *h = &p.from->transport->handler;
    struct sim_message *m;
    while (!pipe->transmitting && (m = next_unsent(sim, pipe)) != NULL) {
        size_t len = uplink->kbit_s == 0 || m->unsent < SEGMENT_MAX ? m->unsent : SEGMENT_MAX;
        unsigned room_ms = m->len + m->chunk < SEGMENT_MAX ? uplink->queue_ms : uplink->queue_ms / 2;
        if (uplink->kbit_s != 0 && uplink_backlog_ms(uplink, sim->now_ms) > room_ms) {
            pipe->transmitting = true;
            call_at(sim, p, sim->now_ms + 1 + sim_below(sim, 5), p.from, on_room);
            return;
        }
        uint64_t arrival_ms = uplink_send(uplink, sim->now_ms, len + TCP_OVERHEAD);
        m->unsent -= len;
        if (m->unsent > 0) {
            call_at(sim, p, arrival_ms, p.to, on_segment);
            continue;
        }
        m->due_ms = arrival_ms + 1 + sim_below(sim, sim->calm ? 3 : sim->delay_ms);
        call_at(sim, p, m->due_ms, p.to, on_pump);
        if (m->snapshot)
            h->on_snapshot_sent(h->context, p.to->node_id, m->index, E_OK);
    }
}

static void on_room(struct sim *sim, void *arg, bool live)
{
    struct pump *p = arg;
    if (live && is_current(sim, p)) {
        pipe_from(sim, p->from->index, p->to->index)->transmitting = false;
        transmit(sim, *p);
    }
    free(p);
}

static struct pump pump_to(struct sim_server *from, int to)
{
    return (struct pump){from, &from->sim->servers[to], link_of(from->sim, from->index, to)->conn};
}

static void enqueue(struct sim_server *from, int to, uint8_t kind, struct bytes body)
{
    struct sim_message *m = sim_alloc(sizeof(*m));
    *m = (struct sim_message){.kind = kind, .len = body.len, .body = sim_copy(body)};
    append(from->sim, pipe_from(from->sim, from->index, to), m);
    transmit(from->sim, pump_to(from, to));
}

uint64_t link_sent_bytes(struct sim *sim, int from, int to)
{
    return pipe_from(sim, from, to)->sent_bytes;
}

static void check_vote_is_durable(struct sim_server *s, struct bytes message)
{
    struct promise promise;
    struct wal_meta disk;
    raft_node_promised_by(s->cluster->raft, message, &promise);
    if (!promise.voted)
        return;
    bool durable = wal_meta_read(s->cluster->wal_dir, s->node_id, &disk) == E_OK &&
                   (disk.term > promise.term || (disk.term == promise.term && disk.vote != 0));
    SIM_CHECK(s->sim, "durable vote", durable, "server %d sends a vote that is not on its disk", s->index);
}

static err_t connected(const struct raft_transport *t, const uint8_t *id, int *to)
{
    struct sim *sim = t->server->sim;
    *to = server_by_id(sim, t->server->index, id);
    if (*to < 0 || *to == t->server->index || t->stopped)
        return E_AGAIN;
    bool up = link_of(sim, t->server->index, *to)->up && pipe_from(sim, t->server->index, *to)->told;
    return up ? E_OK : E_AGAIN;
}

err_t raft_transport_send(struct raft_transport *t, const uint8_t id[NODE_ID_LEN], uint8_t kind,
                          struct bytes body)
{
    struct sim *sim = t->server->sim;
    int to;
    err_t err = connected(t, id, &to);
    if (err != E_OK)
        return err;
    if (body.len > FRAME_BODY_MAX)
        return E_LIMIT;
    sim_trace_output(sim, body);
    if (!sim->calm && sim_chance(sim, 5))
        return E_OK; /* the queue was full: the oldest went */
    if (sim->op != NULL && kind == MSG_HEARTBEAT &&
        pipe_from(sim, t->server->index, to)->healths++ % LINK_HEALTHS != 0)
        return E_OK; /* server.c: lazy */
    if (kind == MSG_RAFT)
        check_vote_is_durable(t->server, body);
    const struct sim_message *oldest = pipe_from(sim, t->server->index, to)->head;
    if (sim->plant == PLANT_RESEND && kind == MSG_RAFT && oldest != NULL && oldest->unsent > 0 && oldest->kind == kind)
        enqueue(t->server, to, kind, (struct bytes){oldest->body, oldest->len});
    enqueue(t->server, to, kind, body);
    return E_OK;
}

err_t raft_transport_send_snapshot(struct raft_transport *t, const uint8_t id[NODE_ID_LEN], uint64_t index,
                                   struct bytes message, const struct snapshot_source *source)
{
    struct sim *sim = t->server->sim;
    int to;
    err_t err = connected(t, id, &to);
    if (err != E_OK)
        return err;
    struct sim_pipe *pipe = pipe_from(sim, t->server->index, to);
    if (pipe->snapshot != NULL && pipe->snapshot->index >= index)
        return E_EXISTS;
    struct sim_message *m = sim_alloc(sizeof(*m));
    *m = (struct sim_message){.snapshot = true,
                              .index = index,
                              .len = message.len,
                              .body = sim_copy(message),
                              .stream_len = source->total};
    m->stream = sim_alloc(source->total + 1);
    err = source->read(source->context, 0, m->stream, source->total);
    if (err != E_OK) {
        message_free(m);
        return err;
    }
    if (source->close != NULL)
        source->close(source->context);
    if (pipe->snapshot != NULL)
        message_free(pipe->snapshot);
    pipe->snapshot = m;
    m->unsent = m->stream_len;
    call_at(sim, pump_to(t->server, to), sim->now_ms, t->server, on_room);
    return E_OK;
}

/* ---- the rest of raft_transport.h ---- */

err_t raft_transport_open(struct raft_transport **out, const struct raft_transport_options *options)
{
    struct sim_server *s = (struct sim_server *)(void *)options->loop;
    *out = s->transport = sim_alloc(sizeof(**out));
    **out = (struct raft_transport){.server = s, .tls = options->tls, .handler = options->handler};
    return E_OK;
}

struct stopping {
    void (*done)(void *context);
    void *context;
};

static void on_stopped(struct sim *sim, void *arg, bool live)
{
    struct stopping *s = arg;
    (void)sim;
    if (live)
        s->done(s->context);
    free(s);
}

void raft_transport_stop(struct raft_transport *t, void (*done)(void *context), void *context)
{
    struct stopping *s = sim_alloc(sizeof(*s));
    *s = (struct stopping){done, context};
    t->stopped = true;
    link_server_died(t->server->sim, t->server->index);
    sim_at(t->server->sim, t->server->sim->now_ms + 2, t->server->index, on_stopped, s);
}

void raft_transport_free(struct raft_transport *t)
{
    if (t == NULL)
        return;
    t->server->transport = NULL;
    transport_tls_free(t->tls);
    free(t);
}

err_t raft_transport_set_peers(struct raft_transport *t, const struct transport_peer *peers, size_t count)
{
    SIM_CHECK(t->server->sim, "I5", count <= KS_NODE_MAX, "%zu peers", count);
    t->peer_count = 0;
    for (size_t i = 0; i < count; i++)
        t->peers[t->peer_count++] = peers[i];
    return E_OK;
}

err_t raft_transport_peer_at(const struct raft_transport *t, const uint8_t id[NODE_ID_LEN], struct addr *out)
{
    (void)t;
    (void)id;
    (void)out;
    return E_NOT_FOUND; /* asked for a server whose disk went back: here is none */
}

err_t raft_transport_peer_stats(const struct raft_transport *t, const uint8_t id[NODE_ID_LEN],
                                struct transport_peer_stats *out)
{
    int from = server_by_id(t->server->sim, t->server->index, id);
    if (from < 0)
        return E_NOT_FOUND;
    const struct sim_pipe *pipe = pipe_from(t->server->sim, from, t->server->index);
    *out =
        (struct transport_peer_stats){.at_listed_host = is_at_listed_host(t, &t->server->sim->servers[from]),
                                      .heard_ms = pipe->heard_ms,
                                      .receiving = pipe->partial,
                                      .snapshot_received = pipe->snapshot_received,
                                      .snapshot_total = pipe->snapshot_total};
    return E_OK;
}

void raft_transport_recheck_peers(struct raft_transport *t)
{
    struct sim *sim = t->server->sim;
    int self = t->server->index;
    for (int other = 0; other < (int)sim->server_count; other++) {
        const struct sim_server *s = &sim->servers[other];
        if (other == self || !link_of(sim, self, other)->up || s->transport == NULL)
            continue;
        struct sim_pipe *pipe = pipe_from(sim, self, other);
        if (pipe->for_now && belief(t->server, s) == PEER_UNTRUSTED)
            link_break(sim, self, other, 1);
        pipe->for_now = false;
    }
}

/* Without NAT, a callback reaches only a peer that at_listed_host has already verified. */
void raft_transport_call_back(struct raft_transport *t, const uint8_t id[NODE_ID_LEN])
{
    (void)t;
    (void)id;
}

void raft_transport_leave(struct raft_transport *t)
{
    t->stopped = true;
    link_server_died(t->server->sim, t->server->index);
}

err_t raft_transport_renew(struct raft_transport *t, struct transport_tls *tls)
{
    transport_tls_free(t->tls);
    t->tls = tls;
    return E_OK;
}
