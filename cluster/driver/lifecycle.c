#include "cluster/cluster.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/key_page.h"
#include "cluster/node/node.h"

static void arm(struct cluster *c)
{
    if (c->dead || c->stopping)
        return;
    uint64_t now = cluster_mono_ms(c), deadline = raft_node_deadline(c->node);
    if (c->transport != NULL && c->peers.health_ms < deadline)
        deadline = c->peers.health_ms;
    if (deadline == c->armed_ms)
        return;
    c->armed_ms = deadline;
    cluster_loop_arm(c->loop, deadline > now ? deadline - now : 0);
}

static void loop_closed(void *context)
{
    struct cluster *c = context;
    c->loop = NULL;
    void (*stopped)(void *context) = c->stopped;
    if (stopped != NULL)
        stopped(c->stopped_context);
}

/* When nothing is on its way any more. */
static void finish_stop(struct cluster *c)
{
    if (c->transport != NULL && !c->transport_stopped)
        return;
    if (c->door.port != NULL && !c->door.stopped)
        return;
    bool writing = c->writer.log.running || c->files.count > 0 || (c->writer.count > 0 && !c->dead);
    if (writing || c->writer.snapshot.running || c->writer.backup.running || c->loop == NULL ||
        c->role == NULL)
        return;
    c->role = NULL; /* once */
    cluster_cancel_requests(c);
    cluster_loop_close(c->loop, loop_closed, c);
}

/* Behind whatever happened: starts what can start (log writes, applies, snapshots), tells readiness. */
static void settle(struct cluster *c)
{
    if (!c->started)
        return;
    if (!c->dead) {
        cluster_leader_watch(c);
        cluster_install_start(c);
        cluster_apply(c);
        cluster_lead_watch(c);
        if (!c->stopping)
            cluster_maintain(c);
        cluster_log_start(c);
        cluster_snapshot_start(c);
        cluster_conditions_update(c);
        confirmed_update(c);
        arm(c);
    }
    if (c->stopping)
        finish_stop(c);
}

static void on_turn(void *context)
{
    struct cluster *c = context;
    cluster_flush(c);
    settle(c);
}

static void on_timer(void *context)
{
    struct cluster *c = context;
    struct raft_node_update update;
    if (c->dead)
        return;
    cluster_timing_update(c);
    if (cluster_mono_ms(c) >= raft_node_deadline(c->node)) {
        err_t err = raft_node_timeout(c->node, cluster_mono_ms(c), &update);
        if (err == E_OK)
            cluster_take(c, &update);
        else
            cluster_fatal(c, err, "internal Raft error");
    }
    cluster_disk_watch(c, cluster_mono_ms(c));
    cluster_peer_tick(c);
    c->armed_ms = UINT64_MAX; /* nothing is armed */
    settle(c);
}

static err_t open_with(struct cluster **out, const struct cluster_options *options,
                       err_t (*load)(struct cluster *c))
{
    *out = NULL;
    struct cluster *c = calloc(1, sizeof(*c));
    if (c == NULL)
        return E_NO_MEMORY;
    c->options = *options;
    c->disk = options->disk != NULL ? options->disk : &disk_real;
    c->levels.build = options->build != NULL ? options->build : &level_own;
    c->role = "follower";
    c->conditions = CONDITION_BIT(NO_QUORUM);
    c->armed_ms = UINT64_MAX;
    wal_batch_init(&c->writer.log.batch);
    c->wrap = wrap_key_alloc();
    c->proposals.entry = malloc(BATCH_LEN_MAX);
    err_t err = c->wrap != NULL && c->proposals.entry != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK)
        err = load(c);
    if (options->error_logged != NULL)
        *options->error_logged = c->open_error_logged;
    if (err == E_OK)
        *out = c;
    else
        cluster_free(c);
    return err;
}

err_t cluster_open_offline(struct cluster **out, const struct cluster_options *options)
{
    return open_with(out, options, cluster_read_data);
}

err_t cluster_open(struct cluster **out, const struct cluster_options *options)
{
    struct cluster *c;
    *out = NULL;
    err_t err = open_with(&c, options, cluster_recover);
    struct cluster_loop_callbacks callbacks = {on_turn, on_timer, c};
    if (err == E_OK)
        err = cluster_loop_open(&c->loop, options->loop, &callbacks);
    if (err == E_OK) {
        cluster_time_open(c);
        err = history_open(c);
    }
    if (err != E_OK) {
        cluster_free(c);
        return err;
    }
    cluster_mark_open(c);
    cluster_removed_open(c);
    unrecorded_open(c);
    clone_open(c);
    promises_open(c);
    peer_verdicts_open(c);
    c->writer.octets = wal_bytes(c->wal);
    *out = c;
    return E_OK;
}

err_t cluster_start(struct cluster *c)
{
    bool dropped;
    struct raft_node_update update;
    err_t err = cluster_loop_start(c->loop);
    if (err != E_OK)
        return err;
    err = raft_node_start(c->node, cluster_mono_ms(c), c->meta.term, c->meta.vote,
                          c->snapshot.index > 0 ? &c->snapshot : NULL, &dropped, &update);
    if (err == E_OK && dropped) {
        err = wal_batch_reset(&c->writer.log.batch, c->snapshot.index + 1);
        if (err == E_OK)
            err = wal_append(c->wal, &c->writer.log.batch);
    }
    if (err != E_OK)
        return err;
    cluster_role_note(c);
    first_word_begin(&c->promises.first_heartbeats, cluster_mono_ms(c), FIRST_WORD_MS);
    c->started = true;
    update.role_changed = false;
    cluster_take(c, &update);
    if (cluster_has_peers(c) && cluster_has_certificate(c) && !c->dead) {
        err = cluster_transport_open(c);
        if (err != E_OK)
            return err;
    }
    settle(c);
    return c->dead ? E_IO : E_OK;
}

static void transport_stopped(void *context)
{
    struct cluster *c = context;
    c->transport_stopped = true;
    settle(c);
}

static void join_stopped(void *context)
{
    struct cluster *c = context;
    c->door.stopped = true;
    settle(c);
}

void cluster_stop(struct cluster *c, void (*done)(void *context), void *context)
{
    if (c->stopping)
        return;
    cluster_flush(c); /* what was accepted is still brought to an end */
    c->stopping = true;
    c->stopped = done;
    c->stopped_context = context;
    cluster_time_stop(c);
    if (c->promises.changed && !c->dead)
        promises_save(c);
    cluster_conditions_set(c, CONDITION_BIT(STOPPING), true);
    c->started = true;
    if (cluster_has_peers(c)) { /* nothing is committed any more, and the join port waits for its answers */
        cluster_drop_proposals(c, E_CANCELED);
        cluster_forward_drop(c, E_CANCELED);
    }
    if (c->transport != NULL)
        raft_transport_stop(c->transport, transport_stopped, c);
    if (c->door.port != NULL)
        cluster_join_stop(c->door.port, join_stopped, c);
    settle(c);
}

void cluster_free(struct cluster *c)
{
    if (c == NULL)
        return;
    if (c->loop != NULL)
        cluster_loop_close(c->loop, NULL, NULL);
    store_close(c->store);
    wal_close(c->wal);
    wal_batch_close(&c->writer.log.batch);
    raft_transport_free(c->transport);
    raft_node_free(c->node);
    ks_state_close(&c->state);
    wrap_key_free(c->wrap);
    cert_key_free(c->cert.next_key);
    log_mark_close(c->history.mark);
    cluster_files_close(c);
    cluster_term_close(c);
    free(c->proposals.waiting);
    free(c->proposals.entry);
    free(c);
}
