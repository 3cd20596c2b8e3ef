/* server_ports.c - what the core of a simulated server has of its world: the network, a pool of threads, and
 * the cluster. */
#include <stdlib.h>
#include <string.h>

#include "cluster/services/removed.h"
#include "tests/sim/product/promise/promise.h"

enum { SIM_POOL_MAX = 2048 };

static void send_one(struct sim_server *s, int to, bool cast, struct bytes datagram)
{
    uint8_t more[2 * ISAKMP_MESSAGE_MAX];
    if (s->dying || to < 0 || plant_drops(s, to, datagram))
        return;
    if (s->sim->plant != PLANT_NONE)
        datagram = (struct bytes){more, plant_sending(s, datagram, more, sizeof(more))};
    check_sent(s, to, datagram);
    (cast ? net_cast : net_send)(s->sim, s->index, to, datagram);
    if (s->sim->plant != PLANT_NONE)
        plant_pushed(s, to, datagram);
}

static void port_send(void *context, const struct ike_path *path, struct bytes datagram)
{
    struct sim_server *s = context;
    if (s->sim->promise != NULL)
        s->sim->promise->send(s, &path->peer, datagram);
    else
        send_one(s, net_end_of(s->sim, &path->peer.addr), false, datagram);
}

/* One datagram on the wire; whoever has joined gets it. */
static size_t send_to_group(struct sim_server *s, const struct endpoint *group, struct bytes datagram)
{
    if (!s->sim->calm && sim_chance(s->sim, 50))
        return 0; /* the socket takes none now */
    s->sim->counts.casts++;
    for (unsigned i = 0; i < s->sim->member_count; i++)
        if (member_listens(&s->sim->members[i], group))
            send_one(s, sim_member_end((int)i), true, datagram);
    return 1;
}

static size_t port_send_many(void *context, const struct addr *local, struct bytes datagram,
                             const struct endpoint *to, size_t count)
{
    struct sim_server *s = context;
    size_t to_group = addr_is_multicast(&to[0].addr) ? 1 : 0; /* members may follow behind it */
    (void)local;
    if (s->sim->promise != NULL) {
        for (size_t i = 0; i < count; i++)
            s->sim->promise->send(s, &to[i], datagram);
        return count;
    }
    if (to_group != 0 && send_to_group(s, &to[0], datagram) == 0)
        return 0;
    if (count > 1 && !s->sim->calm && sim_chance(s->sim, 100))
        count = 1 + sim_below(s->sim, (uint32_t)count - 1); /* the socket takes no more now */
    for (size_t i = to_group; i < count; i++)
        send_one(s, net_end_of(s->sim, &to[i].addr), false, datagram);
    return count;
}

struct computing {
    struct sim_server *server;
    struct job *job;
};

static void on_computed(struct sim *sim, void *arg, bool live)
{
    struct computing *c = arg;
    (void)sim;
    if (live) {
        c->server->jobs--;
        plant_job(c->server, c->job, true);
        job_run(c->job);
        plant_job(c->server, c->job, false);
        core_job_done(c->server->core, c->job);
        shell_turn_soon(c->server);
    } else {
        job_free(c->job);
    }
    free(c);
}

static err_t port_compute(void *context, struct job *job)
{
    struct sim_server *s = context;
    if (s->dying || s->jobs >= SIM_POOL_MAX || (!s->sim->calm && sim_chance(s->sim, 10)))
        return E_FULL;
    struct computing *c = sim_alloc(sizeof(*c));
    *c = (struct computing){s, job};
    s->jobs++;
    sim_at(s->sim, s->sim->now_ms + 1 + sim_below(s->sim, s->sim->calm ? 3 : 20), s->index, on_computed, c);
    return E_OK;
}

/* A proposal's answer comes before on_applied of the same command, and what it sends is checked: so the log
 * is looked at already here. */
struct proposed {
    struct sim_server *server;
    cluster_done_fn done;
    void *context;
    size_t len;
    uint8_t *encoded;
};

static void on_done(void *context, const struct apply_result *result)
{
    struct proposed *p = context;
    struct command command;
    struct reader r = reader_over((struct bytes){p->encoded, p->len});
    bool applied = result->err != E_CANCELED && result->err != E_NO_QUORUM;
    if (applied && p->server->sim->promise == NULL && command_decode(&r, &command) == E_OK) {
        plant_applied(p->server, &command, result);
        check_applied(p->server, &command, result);
        p->server->looked = true;
        command_close(&command);
    }
    p->done(p->context, result);
    free(p->encoded);
    free(p);
}

err_t server_propose(struct sim_server *s, const struct command *command, cluster_done_fn done, void *context)
{
    static uint8_t buf[BATCH_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    if (s->dying)
        return E_STATE;
    /* The router model shares the agent's main mode, and so announces abilities that it lacks. */
    static struct command corrected;
    if (s->sim->op != NULL && command->type == CMD_MEMBER_ADMITTED &&
        s->sim->members[check_member_by_identity(s->sim, &command->u.member_admitted.registered.identity)]
                .router != NULL) {
        corrected = *command;
        corrected.u.member_admitted.peer_level = PEER_FOREIGN;
        command = &corrected;
    }
    err_t err = command_encode(&w, command, cluster_state(s->cluster)->level);
    if (err != E_OK && err != E_UNSUPPORTED) /* cluster_propose must refuse that itself. */
        return E_LIMIT;
    struct proposed *p = sim_alloc(sizeof(*p));
    *p = (struct proposed){s, done, context, w.len, sim_copy(writer_bytes(&w))};
    err = cluster_propose(s->cluster, command, on_done, p);
    if (err == E_OK) {
        shell_turn_soon(s);
    } else {
        free(p->encoded);
        free(p);
    }
    return err;
}

static err_t port_propose(void *context, const struct command *command, cluster_done_fn done,
                          void *done_context)
{
    struct sim_server *s = context;
    err_t err = s->sim->plant != PLANT_NONE ? plant_propose(s, command, done, done_context)
                                            : server_propose(s, command, done, done_context);
    if (err == E_OK)
        minority_proposed(s, command);
    if (err == E_OK && s->sim->promise != NULL && s->sim->promise->proposed != NULL)
        s->sim->promise->proposed(s, command);
    return err;
}

static const struct ks_state *port_state(void *context)
{
    return cluster_state(((struct sim_server *)context)->cluster);
}

static const struct wrap_key *port_wrap_key(void *context)
{
    return cluster_wrap_key(((struct sim_server *)context)->cluster);
}

bool server_claims_primary(struct sim_server *s)
{
    return plant_is_primary(s, cluster_is_primary(s->cluster));
}

static bool port_is_primary(void *context)
{
    return server_claims_primary(context);
}

static uint64_t port_cluster_now_ms(void *context)
{
    struct sim_server *s = context;
    return plant_time(s, plant_wall(s, cluster_now_ms(s->cluster)));
}

static bool port_unrecorded_begin(void *context)
{
    return cluster_unrecorded_begin(((struct sim_server *)context)->cluster);
}

static void port_unrecorded_end(void *context, const char *lost)
{
    cluster_unrecorded_end(((struct sim_server *)context)->cluster, lost);
}

static bool port_repeat_report(void *context, const struct member_status *status)
{
    return cluster_repeat_report(((struct sim_server *)context)->cluster, status);
}

static uint64_t port_state_age_ms(void *context)
{
    return cluster_state_age_ms(((struct sim_server *)context)->cluster);
}

static bool port_is_excluded(void *context)
{
    return cluster_is_excluded(((struct sim_server *)context)->cluster);
}

static enum ks_contact port_contact(void *context)
{
    struct sim_server *s = context;
    return plant_contact(s, cluster_contact(s->cluster));
}

static const uint8_t *port_node_id(void *context)
{
    return cluster_node_id(((struct sim_server *)context)->cluster);
}

static struct store *port_store(void *context)
{
    return cluster_store(((struct sim_server *)context)->cluster);
}

static bool port_refused_read(void *context, uint8_t out[32])
{
    const struct sim_server *s = context;
    memcpy(out, s->refused, sizeof(s->refused));
    return s->has_refused;
}

static void port_refused_write(void *context, const uint8_t *digest)
{
    struct sim_server *s = context;
    s->has_refused = digest != NULL;
    if (digest != NULL)
        memcpy(s->refused, digest, sizeof(s->refused));
}

struct sim_probe {
    struct sim_server *server;
    size_t number, len;
    int to;
    uint8_t data[FENCE_NOTICE_MAX]; /* the notice, and then the reply */
};

static void on_probe_done(struct sim *sim, void *arg, bool live)
{
    struct sim_probe *p = arg;
    (void)sim;
    if (live && p->server->core != NULL && !p->server->stopping) {
        succession_probed(p->server->core, p->number, (struct bytes){p->data, p->len});
        shell_turn_soon(p->server);
    }
    free(p);
}

static void on_fence_reply(void *context, struct bytes reply)
{
    struct sim_probe *p = context;
    memcpy(p->data, reply.data, reply.len);
    p->len = reply.len;
}

static void on_probe_arrives(struct sim *sim, void *arg, bool live)
{
    enum { TIMEOUT_MS = 4000 };
    struct sim_probe *p = arg;
    if (!live) {
        free(p);
        return;
    }
    int from = p->server->index;
    struct sim_server *to = p->to >= 0 && p->to < SIM_SERVER_MAX ? &sim->servers[p->to] : NULL;
    bool reaches = to != NULL && to->up && to->join != NULL && to->paused_until_ms <= sim->now_ms &&
                   !net_is_cut(sim, from, p->to) && !net_is_cut(sim, p->to, from);
    if (reaches) {
        removed_on_fence_request(to->cluster, (struct bytes){p->data, p->len}, on_fence_reply, p);
        shell_turn_soon(to);
    } else {
        p->len = 0;
    }
    sim_at(sim, sim->now_ms + (reaches ? 1 : TIMEOUT_MS), from, on_probe_done, p);
}

static err_t port_probe(void *context, size_t number, const struct host_port *target, struct bytes notice)
{
    struct sim_server *s = context;
    struct addr addr;
    struct sim_probe *p = sim_alloc(sizeof(*p));
    p->server = s;
    p->number = number;
    p->to = addr_parse(&addr, target->host) == E_OK ? net_end_of(s->sim, &addr) : -1;
    p->len = notice.len;
    memcpy(p->data, notice.data, notice.len);
    sim_at(s->sim, s->sim->now_ms + 2, s->index, on_probe_arrives, p);
    return E_OK;
}

static const struct peer_verdict *port_peer_verdict(void *context, const uint8_t node_id[NODE_ID_LEN])
{
    return cluster_peer_verdict(((struct sim_server *)context)->cluster, node_id);
}

static bool port_is_connected(void *context, const uint8_t node_id[NODE_ID_LEN])
{
    return cluster_is_connected(((struct sim_server *)context)->cluster, node_id);
}

struct core_ports server_ports(struct sim_server *s)
{
    return (struct core_ports){.context = s,
                               .send = port_send,
                               .send_many = port_send_many,
                               .compute = port_compute,
                               .propose = port_propose,
                               .state = port_state,
                               .wrap_key = port_wrap_key,
                               .is_primary = port_is_primary,
                               .cluster_now_ms = port_cluster_now_ms,
                               .node_id = port_node_id,
                               .unrecorded_begin = port_unrecorded_begin,
                               .unrecorded_end = port_unrecorded_end,
                               .state_age_ms = port_state_age_ms,
                               .repeat_report = port_repeat_report,
                               .is_excluded = port_is_excluded,
                               .contact = port_contact,
                               .probe = port_probe,
                               .is_connected = port_is_connected,
                               .peer_verdict = port_peer_verdict,
                               .store = port_store,
                               .refused_read = port_refused_read,
                               .refused_write = port_refused_write};
}
