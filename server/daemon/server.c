#include "server/daemon/server.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/sandbox.h"
#include "server/daemon/event_numbers.h"
#include "server/ike/multicast.h"
#include "server/daemon/server_parts.h"

/* ---- ports of the core ---- */

static void port_send(void *context, const struct ike_path *path, struct bytes datagram)
{
    struct server *server = context;
    struct udp *udp = path->nat_port ? server->nat_udp : server->udp;
    if (udp != NULL)
        udp_queue(udp, path, datagram);
}

static size_t port_send_many(void *context, const struct addr *local, struct bytes datagram,
                             const struct endpoint *to, size_t count)
{
    struct server *server = context;
    if (server->udp == NULL)
        return count;       /* nobody is primary without the socket */
    udp_flush(server->udp); /* message 4 of a member that joins goes before its push */
    return udp_send_many(server->udp, local, datagram, to, count);
}

static err_t port_compute(void *context, struct job *job)
{
    return crypto_pool_submit(((struct server *)context)->pool, job);
}

static err_t port_propose(void *context, const struct command *command, cluster_done_fn done,
                          void *done_context)
{
    return cluster_propose(((struct server *)context)->cluster, command, done, done_context);
}

static const struct ks_state *port_state(void *context)
{
    return cluster_state(((struct server *)context)->cluster);
}

static const struct wrap_key *port_wrap_key(void *context)
{
    return cluster_wrap_key(((struct server *)context)->cluster);
}

static bool port_is_primary(void *context)
{
    return cluster_is_primary(((struct server *)context)->cluster);
}

static uint64_t port_cluster_now_ms(void *context)
{
    return cluster_now_ms(((struct server *)context)->cluster);
}

static const uint8_t *port_node_id(void *context)
{
    return cluster_node_id(((struct server *)context)->cluster);
}

static enum ks_contact port_contact(void *context)
{
    const struct server *server = context;
    return server->udp != NULL ? cluster_contact(server->cluster) : CONTACT_NONE; /* it serves nobody */
}

static size_t port_replaced(void *context, struct endpoint *out, size_t max)
{
    return fencing_targets(&((struct server *)context)->fencing, out, max);
}

static const char refused_file[] = "policy.refused";

/* A file beside the cluster's data: it tells of this server's configuration alone, and without a quorum. */
static const char *refused_path(const struct server *server, char out[CONFIG_PATH_MAX + 16])
{
    snprintf(out, CONFIG_PATH_MAX + 16, "%s/%s", server->config->data_dir, refused_file);
    return out;
}

static bool port_refused_read(void *context, uint8_t out[POLICY_DIGEST_LEN])
{
    char path[CONFIG_PATH_MAX + 16];
    uint8_t *data = NULL;
    size_t len = 0;
    bool there = disk_read(refused_path(context, path), POLICY_DIGEST_LEN, &data, &len) == E_OK &&
                 len == POLICY_DIGEST_LEN;
    if (there)
        memcpy(out, data, POLICY_DIGEST_LEN);
    free(data);
    return there;
}

static void on_refused_saved(struct cluster *cluster, err_t err)
{
    (void)cluster;
    if (err != E_OK)
        event(FILE_NOT_SAVED, refused_file, err_text(err));
}

static void port_refused_write(void *context, const uint8_t *digest)
{
    struct server *server = context;
    if (digest == NULL)
        cluster_unlink(server->cluster, refused_file, on_refused_saved);
    else
        cluster_save(server->cluster, refused_file, (struct bytes){digest, POLICY_DIGEST_LEN}, on_refused_saved);
}

/* ---- what comes in ---- */

static void on_job(void *context, struct job *job)
{
    core_job_done(((struct server *)context)->core, job);
}

static void on_applied(void *context, const struct command *command, const struct apply_result *result)
{
    core_applied(((struct server *)context)->core, command, result);
}

static void on_member_removed(void *context, const struct ks_group *group, const struct ks_member *member)
{
    core_member_removed(((struct server *)context)->core, group, member);
}

/* The role is known by the time that the node table is here. */
static void look_at_role(struct server *server)
{
    err_t err = server->stopping ? E_OK : server_ike_look(server);
    if (err == E_OK)
        return;
    server->result = err;
    server_stop(server, "cannot open the GDOI port");
}

static void on_ready(void *context, bool ready, const char *reason)
{
    struct server *server = context;
    look_at_role(server);
    core_ready(server->core, ready);
    server_health_update(server);
    server_peers_update(server); /* cluster status says the same, and not a second later */
    server_notify_state(ready ? "serving" : reason);
    server->dispatcher.resume_due |= ready;
}

static void on_fatal(void *context, err_t err, const char *reason)
{
    struct server *server = context;
    server->result = err; /* the cluster has said why */
    server_stop(server, reason);
}

static void on_timer(uv_timer_t *timer)
{
    (void)timer; /* the turn's end does the work */
}

/* The end of a turn: what is due, then one system call for all that is to be sent, then the next wake-up. */
static void turn_end(struct server *server)
{
    if (server->stopping)
        return;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (core_wake_ms(server->core) <= now_ms) {
        core_tick(server->core);
        if (server->health.ready != readiness_of(server_conditions(server)).ready)
            server_health_update(server);
    }
    if (server->dispatcher.resume_due)
        server_dispatch_resume(server);
    server_founding_look(server);
    server_dispatch_flush(server);
    server_ike_flush(server);
    uint64_t wake_ms = server->dispatcher.resume_due ? now_ms : core_wake_ms(server->core);
    uv_update_time(&server->loop);
    uv_timer_start(&server->timer, on_timer, wake_ms > now_ms ? wake_ms - now_ms : 0, 0);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct server *server = prepare->data;
    struct timespec cpu = {0};
    turn_end(server);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    loop_meter_turn(&server->meter, uv_hrtime() - uv_metrics_idle_time(&server->loop),
                    (uint64_t)cpu.tv_sec * 1000000000 + (uint64_t)cpu.tv_nsec);
}

static void on_check(uv_check_t *check)
{
    struct server *server = check->data;
    if (!server->stopping)
        server_ike_flush(server);
}

static void on_second(uv_timer_t *timer)
{
    struct server *server = timer->data;
    look_at_role(server);
    if (server->stopping)
        return;
    if (server->udp != NULL) {
        core_lost(server->core, udp_lost(server->udp) - server->lost);
        server->lost = udp_lost(server->udp);
    }
    server_health_update(server);
    server_peers_update(server);
    server_dispatch_resume(server);
    server_web_look(server);
    server_audit_tick(server);
    server_name_refresh(server);
    fencing_tick(&server->fencing, &server->loop, server->cluster);
    server_watchdog(server);
    event_numbers_keep(server->config->data_dir, &server->events_until);
}

static void use_config(struct server *server, struct ksd_config *config)
{
    char later[CONFIG_LATER_MAX];
    if (config_later(server->config, config, later, sizeof(later)))
        event(CONFIG_LATER, config->path, later);
    core_configure(server->core, config);
    server_own_show(server, config->own);
    config_free(server->config);
    server->config = config;
    server->web_due_ms = 0;
}

static void reload_work(void *argument)
{
    struct server *server = argument;
    server->reload.err =
        server->options.reload(server->options.context, &server->reload.config, &server->reload.error);
}

static void reload_done(void *argument)
{
    struct server *server = argument;
    struct reload done = server->reload;
    server->reload = (struct reload){0};
    if (server->stopping) {
        config_free(done.config);
        return;
    }
    if (done.err == E_OK) {
        conf_notes_tell(&done.config->notes);
        use_config(server, done.config);
    } else {
        event(CONFIG_ERROR, done.error.file, done.error.line, done.error.message);
    }
    if (done.again)
        server_reload(server);
}

void server_reload(struct server *server)
{
    if (server->reload.running) {
        server->reload.again = true;
        return;
    }
    err_t err = server_offload(server, reload_work, reload_done, server);
    server->reload.running = err == E_OK;
    if (err != E_OK)
        event(CONFIG_ERROR, server->config->path, 0u, "the server is too busy to reload; try again");
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct server *server = handle->data;
    if (number == SIGHUP)
        server_reload(server);
    else
        server_stop(server, number == SIGTERM ? "SIGTERM" : "SIGINT");
}

/* ---- start ---- */

static err_t open_core(struct server *server)
{
    struct core_options options = {.config = server->config,
                                   .clock = &clock_system,
                                   .rng = &rng_system,
                                   .ports = {.context = server,
                                             .send = port_send,
                                             .send_many = port_send_many,
                                             .compute = port_compute,
                                             .join = multicast_join,
                                             .leave = multicast_leave,
                                             .offload = server_offload,
                                             .propose = port_propose,
                                             .state = port_state,
                                             .wrap_key = port_wrap_key,
                                             .is_primary = port_is_primary,
                                             .cluster_now_ms = port_cluster_now_ms,
                                             .node_id = port_node_id,
                                             .contact = port_contact,
                                             .replaced = port_replaced,
                                             .refused_read = port_refused_read,
                                             .refused_write = port_refused_write}};
    return core_open(&server->core, &options);
}

static bool is_healthy(void *context)
{
    const struct server *server = context;
    return (server->udp != NULL || server_is_witness(server)) && server->core != NULL && !server->stopping &&
           core_engine_fault(server->core) == NULL;
}

err_t server_cluster_open(struct server *server, const struct cluster_origin *origin)
{
    struct cluster_options options = {.data_dir = server->config->data_dir,
                                      .mark_dir = server->config->mark_dir,
                                      .node_key_file = server->config->node_key_file,
                                      .clock = &clock_system,
                                      .rng = &rng_system,
                                      .loop = &server->loop,
                                      .listen = server->config->cluster,
                                      .advertise = server->config->advertise,
                                      .member_endpoint = server->config->member_endpoint,
                                      .member_address = server->config->member_address,
                                      .priority = server->config->priority,
                                      .election_ms = server->config->election_ms,
                                      .authority = server->config->api.remote_count > 0,
                                      .found = origin->found,
                                      .join = origin->join,
                                      .join_token = origin->token,
                                      .join_reserved = origin->reserved,
                                      .bootstrap_secret = &server->bootstrap_secret,
                                      .is_healthy = is_healthy,
                                      .context = server,
                                      .on_applied = on_applied,
                                      .on_member_removed = on_member_removed,
                                      .on_ready = on_ready,
                                      .on_fatal = on_fatal};
    if (server->name.host[0] != '\0') {
        memcpy(options.name, server->name.host, sizeof(options.name));
        options.advertise = server->name.address;
        options.name_is_local = server->name.is_local;
    }
    return cluster_open(&server->cluster, &options);
}

static void init_handles(struct server *server)
{
    static const int signals[SERVER_SIGNALS] = {SIGTERM, SIGINT, SIGHUP};
    uv_timer_init(&server->loop, &server->timer);
    uv_timer_init(&server->loop, &server->second);
    uv_prepare_init(&server->loop, &server->prepare);
    uv_check_init(&server->loop, &server->check);
    server->timer.data = server->second.data = server->prepare.data = server->check.data = server;
    for (size_t i = 0; i < SERVER_SIGNALS; i++) {
        uv_signal_init(&server->loop, &server->signals[i]);
        server->signals[i].data = server;
        uv_signal_start(&server->signals[i], on_signal, signals[i]);
    }
    server->handles = true;
    server_ike_watch(server);
}

/* A kernel that takes no filter is no reason not to serve. */
static void enter_sandbox(const struct server *server)
{
    err_t err = sandbox_enter(server->udp == NULL ? SANDBOX_JOINER : SANDBOX_SERVER);
    if (err != E_OK)
        event(SANDBOX_OPEN, "ksd", err_text(err));
}

static err_t open_all(struct server *server)
{
    bool later = server_may_be_witness(server) || server_address_missing(server);
    err_t err = later ? E_OK : server_ike_bind(server);
    if (err == E_OK)
        err = server_api_bind(server);
    if (err == E_OK)
        enter_sandbox(server);
    if (err == E_OK)
        err = crypto_pool_open(&server->pool, &server->loop, on_job, server);
    if (err == E_OK)
        err = open_core(server);
    if (err == E_OK)
        err = server_address_await(server);
    if (err == E_OK)
        err = server_name_await(server);
    if (err == E_OK)
        err = server_cluster_begin(server);
    if (err == E_OK)
        err = server_ike_look(server); /* known already, unless the table comes from the others */
    if (err == E_OK)
        err = server_api_open(server);
    if (err != E_OK)
        return err;
    server->started_ms = clock_mono_ms(&clock_system); /* Waiting for a cluster is not time without quorum. */
    init_handles(server);
    return cluster_start(server->cluster);
}

err_t server_open(struct server **out, const struct server_options *options)
{
    *out = NULL;
    struct server *server = calloc(1, sizeof(*server));
    if (server == NULL)
        return E_NO_MEMORY;
    server->options = *options;
    server->config = options->config;
    secret_copy(&server->bootstrap_secret, &server->config->bootstrap_secret);
    server->started_ms = clock_mono_ms(&clock_system);
    server->started_wall_ms = clock_wall_ms(&clock_system);
    pthread_mutex_init(&server->health_lock, NULL);
    crypto_pool_threads();
    sandbox_prepare();
    err_t err = uv_loop_init(&server->loop) == 0 ? E_OK : E_IO;
    server->loop_open = err == E_OK;
    if (err == E_OK)
        err = open_all(server);
    if (err != E_OK) {
        server_free(server);
        return err;
    }
    *out = server;
    return E_OK;
}

err_t server_run(struct server *server)
{
    char text[ADDR_TEXT_MAX];
    uv_timer_start(&server->second, on_second, 0, 1000);
    uv_loop_configure(&server->loop, UV_METRICS_IDLE_TIME);
    uv_prepare_start(&server->prepare, on_prepare);
    uv_check_start(&server->check, on_check);
    struct endpoint listen = server->udp != NULL ? udp_endpoint(server->udp) : (struct endpoint){0};
    event(STARTED, "ksd", QUORATE_VERSION,
          server->udp != NULL ? endpoint_format(&listen, text) : "GDOI port not open");
    server_notify_ready(server);
    uv_run(&server->loop, UV_RUN_DEFAULT);
    return server->result;
}

/* ---- stop ---- */

static void close_handles(struct server *server)
{
    fencing_close(&server->fencing);
    if (!server->handles)
        return;
    server->handles = false;
    uv_close((uv_handle_t *)&server->timer, NULL);
    uv_close((uv_handle_t *)&server->second, NULL);
    uv_close((uv_handle_t *)&server->prepare, NULL);
    uv_close((uv_handle_t *)&server->check, NULL);
    server_ike_unwatch(server);
    for (size_t i = 0; i < SERVER_SIGNALS; i++)
        uv_close((uv_handle_t *)&server->signals[i], NULL);
}

static void on_stopped(void *context)
{
    struct server *server = context;
    server->cluster_stopped = true;
}

void server_stop(struct server *server, const char *reason)
{
    if (server->stopping)
        return;
    event(STOPPED, "ksd", reason);
    server_notify_stopping(server);
    server->stopping = true;
    if (server->core != NULL)
        gikev2_stop(server->core);
    server_ike_flush(server);
    server_api_close(server);
    crypto_pool_stop(server->pool);
    close_handles(server);
    cluster_stop(server->cluster, on_stopped, server);
}

void server_free(struct server *server)
{
    if (server == NULL)
        return;
    server->stopping = true;
    server_api_close(server);
    close_handles(server);
    if (server->pool != NULL)
        crypto_pool_stop(server->pool);
    if (server->cluster != NULL && !server->cluster_stopped)
        cluster_stop(server->cluster, on_stopped, server);
    if (server->loop_open)
        uv_run(&server->loop, UV_RUN_DEFAULT);
    server_audit_close(server);
    cluster_free(server->cluster);
    secret_close(&server->bootstrap_secret);
    core_free(server->core);
    crypto_pool_free(server->pool);
    udp_free(server->udp);
    udp_free(server->nat_udp);
    event_numbers_close(server->config->data_dir, server->events_until);
    if (server->loop_open)
        uv_loop_close(&server->loop);
    config_free(server->config);
    pthread_mutex_destroy(&server->health_lock);
    free(server);
}
