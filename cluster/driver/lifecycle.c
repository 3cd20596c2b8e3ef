/* lifecycle.c - implements the calls in cluster.h that move a server through its phases (node/node.h). */
#include <stdlib.h>

#include "cluster/driver/connections.h"
#include "cluster/driver/driver.h"
#include "cluster/driver/loader.h"
#include "cluster/node/key_page.h"

/* One allocation holds the state of all modules. The cluster comes first, so freeing it frees them all. */
struct allocation {
    struct cluster cluster;
    struct replication replication;
    struct rollback rollback;
    struct services services;
    struct driver driver;
};

static err_t open_components(struct cluster *c)
{
    err_t err = cluster_loop_open(&c->loop, c->options.loop, c, driver_on_iteration, driver_on_timer);
    if (err != E_OK)
        return err;
    timekeeper_open(c);
    err = history_open(c);
    if (err != E_OK)
        return err;
    state_check_open(c);
    removed_open(c);
    unrecorded_open(c);
    own_address_open(c);
    promises_open(c);
    peer_verdicts_open(c);
    c->replication->log.wal_bytes = wal_bytes(c->replication->wal);
    return E_OK;
}

err_t cluster_open(struct cluster **out, const struct cluster_options *options)
{
    *out = NULL;
    struct allocation *all = calloc(1, sizeof(*all));
    if (all == NULL)
        return E_NO_MEMORY;
    struct cluster *c = &all->cluster;
    c->replication = &all->replication;
    c->rollback = &all->rollback;
    c->services = &all->services;
    c->driver = &all->driver;
    c->options = *options;
    c->disk = options->disk != NULL ? options->disk : &disk_real;
    c->build = options->build != NULL ? options->build : &level_own;
    c->conditions = CONDITION_BIT(NO_QUORUM);
    c->driver->armed_ms = UINT64_MAX;
    wal_batch_init(&c->replication->log.job.batch);
    c->data_key = key_page_alloc();
    err_t err = c->data_key != NULL ? loader_load(c) : E_NO_MEMORY;
    if (err == E_OK && !options->offline)
        err = open_components(c);
    if (options->error_logged != NULL)
        *options->error_logged = c->open_error_logged;
    if (err == E_OK)
        *out = c;
    else
        cluster_free(c);
    return err;
}

static err_t start_raft(struct cluster *c, struct raft_node_update *update)
{
    struct replication *r = c->replication;
    const struct snapshot_meta *snapshot = r->loaded_snapshot.index > 0 ? &r->loaded_snapshot : NULL;
    bool log_is_obsolete; /* The snapshot has replaced it. */
    err_t err = raft_node_start(c->raft, node_mono_ms(c), r->meta.term, r->meta.vote, snapshot,
                                &log_is_obsolete, update);
    return err == E_OK && log_is_obsolete ? log_writer_reset(c, r->loaded_snapshot.index) : err;
}

err_t cluster_start(struct cluster *c)
{
    struct raft_node_update update;
    err_t err = cluster_loop_start(c->loop);
    if (err == E_OK)
        err = start_raft(c, &update);
    if (err != E_OK)
        return err;
    raft_update_role(c);
    promises_start(c);
    c->phase = NODE_RUNNING;
    raft_update_process(c, &update);
    /* A server that creates a cluster has no certificate yet, so maintenance.c opens its ports later. */
    if (node_has_peer_port(c) && own_cert_exists(c) && !node_has_failed(c))
        err = connections_open(c);
    if (err != E_OK)
        return err;
    driver_step(c);
    return node_has_failed(c) ? E_IO : E_OK;
}

static void on_port_closed(void *context)
{
    struct cluster *c = context;
    c->driver->closing_ports--;
    driver_step(c);
}

/* driver_step completes the stop when the ports have closed and the disk is idle. */
void cluster_stop(struct cluster *c, void (*done)(void *context), void *context)
{
    struct join_port *join_port = c->services->join_server.port;
    if (c->phase == NODE_RUNNING && node_is_leader(c))
        recent_reports_commit(c);
    if (c->phase == NODE_RUNNING)
        proposals_flush(c); /* Accepted commands are still written. */
    if (c->phase >= NODE_STOPPING)
        return;
    c->phase = NODE_STOPPING;
    c->driver->stopped = done;
    c->driver->stopped_context = context;
    c->driver->closing_ports = (c->transport != NULL) + (join_port != NULL);
    if (c->rollback->history.mark != NULL) /* Rollback detection is on, and needs the time of the stop. */
        timekeeper_stop(c);
    if (c->rollback->promises.changed && !node_has_failed(c)) /* the peers' votes and acknowledgements */
        promises_save(c);
    conditions_set(c, CONDITION_BIT(STOPPING), true);
    /* Nothing can be committed without the peers, and the join port cannot close while it awaits results. */
    if (node_has_peer_port(c))
        pending_cancel_commands(c);
    if (c->transport != NULL)
        raft_transport_stop(c->transport, on_port_closed, c);
    if (join_port != NULL)
        join_port_stop(join_port, on_port_closed, c);
    driver_step(c);
}

void cluster_free(struct cluster *c)
{
    if (c == NULL)
        return;
    if (c->loop != NULL)
        cluster_loop_close(c->loop, NULL, NULL);
    store_close(c->store);
    wal_close(c->replication->wal);
    wal_batch_close(&c->replication->log.job.batch);
    raft_transport_free(c->transport);
    raft_node_free(c->raft);
    ks_state_close(&c->state);
    key_page_free(c->data_key);
    cert_key_free(c->services->renewal.next_key);
    log_mark_close(c->rollback->history.mark);
    recent_reports_close(c);
    files_close(c);
    term_gate_discard(c);
    free(c->pending.proposals.waiting);
    free(c);
}
