/* shell.c - what cluster_loop_uv.c and join_port_loop_uv.c are in a daemon: turns, one timer, jobs on
 * other threads, the port for join requests. The program links these instead. */
#include <stdlib.h>
#include <string.h>

#include "cluster/services/join_server.h"
#include "tests/lib/join.h"
#include "tests/sim/product/sim.h"

enum { SLOW_TICK_MS = 600 };

/* ---- turns ---- */

static void on_turn(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    (void)sim;
    if (!live)
        return;
    s->turning = false;
    shell_turn(s);
}

/* Some time passes: what comes meanwhile is of the same turn. */
void shell_turn_soon(struct sim_server *s)
{
    if (!s->up || s->turning)
        return;
    s->turning = true;
    sim_at(s->sim, s->sim->now_ms + sim_below(s->sim, 2), s->index, on_turn, s);
}

static void on_wake(struct sim *sim, void *arg, bool live)
{
    struct sim_server *s = arg;
    if (!live || s->wake_ms > sim->now_ms)
        return;
    s->wake_ms = UINT64_MAX;
    shell_turn(s);
}

static void arm_core(struct sim_server *s)
{
    uint64_t wake = core_wake_ms(s->core), mono = server_mono(s);
    uint64_t at = s->sim->now_ms + (wake > mono ? wake - mono : 1);
    if (wake == UINT64_MAX || at >= s->wake_ms)
        return;
    s->wake_ms = at;
    sim_at(s->sim, at, s->index, on_wake, s);
}

void shell_turn(struct sim_server *s)
{
    enum { ROUNDS = 4 };
    if (!s->up || s->loop == NULL || !s->loop->started)
        return;
    s->loop->on_iteration(s->loop->cluster);
    for (int i = 0; i < ROUNDS && s->up && s->core != NULL && s->loop != NULL && core_wake_ms(s->core) <= server_mono(s); i++) {
        core_tick(s->core);
        s->loop->on_iteration(s->loop->cluster); /* it may stop in it */
    }
    if (s->up && s->core != NULL)
        arm_core(s);
}

/* ---- cluster_loop.h ---- */

err_t cluster_loop_open(struct cluster_loop **out, struct uv_loop_s *loop, struct cluster *c,
                        cluster_loop_fn iteration, cluster_loop_fn timer)
{
    struct sim_server *s = (struct sim_server *)(void *)loop;
    *out = s->loop = sim_alloc(sizeof(**out));
    **out = (struct cluster_loop){.server = s, .cluster = c, .on_iteration = iteration, .on_timer = timer};
    return E_OK;
}

err_t cluster_loop_start(struct cluster_loop *loop)
{
    loop->started = true;
    return E_OK;
}

struct sim_timer {
    struct sim_server *server;
    uint64_t number;
};

static void on_timer(struct sim *sim, void *arg, bool live)
{
    struct sim_timer *t = arg;
    struct cluster_loop *loop = t->server->loop;
    (void)sim;
    if (live && loop != NULL && loop->armed == t->number) {
        loop->on_timer(loop->cluster);
        shell_turn_soon(t->server);
    }
    free(t);
}

void cluster_loop_arm(struct cluster_loop *loop, uint64_t delay_ms)
{
    struct sim_server *s = loop->server;
    struct sim_timer *t = sim_alloc(sizeof(*t));
    *t = (struct sim_timer){s, ++loop->armed};
    /* Idle ticks would take most of a run that tests a promise, whose election timeout allows slower ones. */
    if (s->sim->promise != NULL && delay_ms >= PEER_HEARTBEAT_MS / 2 && delay_ms < SLOW_TICK_MS)
        delay_ms = SLOW_TICK_MS;
    sim_at(s->sim, s->sim->now_ms + (delay_ms < 600000 ? delay_ms : 600000), s->index, on_timer, t);
}

struct sim_lane {
    struct sim_server *server;
    enum cluster_worker lane;
};

static void on_job(struct sim *sim, void *arg, bool live)
{
    struct sim_lane *l = arg;
    (void)sim;
    if (live) {
        struct cluster_loop *loop = l->server->loop;
        cluster_loop_fn work = loop->work[l->lane];
        loop->work[l->lane] = NULL;
        l->server->disk.on_loop = false;
        work(loop->cluster);
        l->server->disk.on_loop = true;
        loop->done[l->lane](loop->cluster);
        shell_turn_soon(l->server);
    }
    free(l);
}

bool cluster_loop_is_busy(const struct cluster_loop *loop, enum cluster_worker worker)
{
    return loop->work[worker] != NULL;
}

void cluster_loop_run(struct cluster_loop *loop, enum cluster_worker lane, cluster_loop_fn work,
                      cluster_loop_fn done)
{
    struct sim_server *s = loop->server;
    struct sim_lane *l = sim_alloc(sizeof(*l));
    *l = (struct sim_lane){s, lane};
    loop->work[lane] = work;
    loop->done[lane] = done;
    unsigned syncs = lane == DISK_WORKER_LOG && s->cluster->latency.syncs != 0 ? s->cluster->latency.syncs : 2;
    uint64_t done_ms = s->sim->now_ms + syncs * s->sync_ms + sim_below(s->sim, s->disk_delay_ms + 1);
    sim_at(s->sim, done_ms, s->index, on_job, l);
}

/* A disk job that was under way: nothing of it, or some operations. The snapshot's must run, for it holds a
 * transaction. */
void shell_drop(struct sim_server *s)
{
    struct cluster_loop *loop = s->loop;
    if (loop == NULL)
        return;
    s->disk.on_loop = false;
    for (int lane = 0; lane < DISK_WORKER_COUNT; lane++) {
        if (loop->work[lane] == NULL)
            continue;
        if (!s->disk.dead)
            s->disk.crash_after = (int)sim_below(s->sim, 4);
        loop->work[lane](loop->cluster);
        loop->work[lane] = NULL;
    }
    s->disk.dead = true;
}

struct sim_closed {
    void (*closed)(void *context);
    void *context;
    struct cluster_loop *loop; /* free after it, or NULL */
};

static void on_closed(struct sim *sim, void *arg, bool live)
{
    struct sim_closed *c = arg;
    (void)sim;
    if (live) {
        c->closed(c->context);
        free(c->loop); /* a server that died in between has closed it at once */
    }
    free(c);
}

static void call_later(struct sim_server *s, void (*closed)(void *context), void *context,
                       struct cluster_loop *loop)
{
    struct sim_closed *c = sim_alloc(sizeof(*c));
    *c = (struct sim_closed){closed, context, loop};
    sim_at(s->sim, s->sim->now_ms + 1, s->index, on_closed, c);
}

void cluster_loop_close(struct cluster_loop *loop, void (*closed)(void *context), void *context)
{
    loop->server->loop = NULL;
    if (closed != NULL)
        call_later(loop->server, closed, context, loop);
    else
        free(loop);
}

/* ---- the port for join requests ---- */

struct join_port {
    struct sim_server *server;
    struct cluster *cluster;
};

err_t join_port_listen(struct join_port **out, struct uv_loop_s *loop, const struct endpoint *at,
                       join_port_handler handler, void *owner)
{
    struct sim_server *s = (struct sim_server *)(void *)loop;
    (void)at;
    (void)handler;
    *out = s->join = sim_alloc(sizeof(**out));
    **out = (struct join_port){s, owner};
    return E_OK;
}

void join_port_stop(struct join_port *join, void (*done)(void *context), void *context)
{
    call_later(join->server, done, context, NULL);
    join->server->join = NULL;
    free(join);
}

void shell_join_drop(struct sim_server *s)
{
    free(s->join);
    s->join = NULL;
}

struct asking {
    uint8_t *answer;
    size_t len;
    bool done;
};

static void on_answer(void *context, struct bytes answer)
{
    struct asking *a = context;
    if (a->answer == NULL)
        return; /* nobody waits any more */
    memcpy(a->answer, answer.data, answer.len);
    a->len = answer.len;
    a->done = true;
}

/* The joining server blocks while the rest of the simulation runs. */
err_t shell_join_call(const struct test_join *join, unsigned delay_ms, struct bytes request,
                      uint8_t answer[JOIN_ANSWER_MAX], size_t *answer_len)
{
    static struct asking a;
    struct sim *sim = join->context;
    if (delay_ms > 0)
        sim_run(sim, sim->now_ms + delay_ms);
    int end = net_end_of(sim, &join->at.addr);
    if (end < 0 || end >= SIM_SERVER_MAX || sim->servers[end].join == NULL)
        return E_IO;
    struct sim_server *by = &sim->servers[end];
    a = (struct asking){.answer = answer};
    join_server_on_request(by->join->cluster, request, "10.1.0.1", on_answer, &a);
    shell_turn_soon(by);
    uint64_t limit = sim->now_ms + JOIN_TIMEOUT_MS;
    while (!a.done && sim_step(sim, limit)) {
    }
    *answer_len = a.len;
    a.answer = NULL;
    return a.done ? (a.len > 0 ? E_OK : E_IO) : E_TIMEOUT;
}
