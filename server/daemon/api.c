/* api.c - opens the REST API, and publishes snapshots of the server's health and peers to the HTTP thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/branch_listings.h"
#include "api/http/api_calendar.h"
#include "base/ignore.h"
#include "server/daemon/server_parts.h"
#include "server/rest/operations.h"

/* ---- health ---- */

static bool has_just_started(const struct server *server)
{
    return clock_mono_ms(&clock_system) < server->started_ms + ALONE_AFTER_MS;
}

/* Adds the conditions that only the daemon knows. The result borrows address. */
static struct status_source source_of(const struct server *server, char address[ADDR_TEXT_MAX])
{
    struct status_source source = {.cluster = server->cluster, .core = server->core};
    if ((cluster_conditions(server->cluster) & CONDITION_BIT(NO_QUORUM_YET)) != 0 && has_just_started(server))
        source.conditions |= CONDITION_BIT(STARTING);
    if (server->awaited_ms != 0 || server->address_lost) {
        source.conditions |= CONDITION_BIT(WAIT_ADDRESS);
        source.details[CONDITION_WAIT_ADDRESS] = addr_format(&server->config->listen.addr, address);
    }
    if (server->space.warning[0] != '\0') {
        source.conditions |= CONDITION_BIT(DISK_SPACE);
        source.details[CONDITION_DISK_SPACE] = server->space.warning;
    }
    if (server->timers.crl.warning[0] != '\0') {
        source.conditions |= CONDITION_BIT(CRL_TIMER);
        source.details[CONDITION_CRL_TIMER] = server->timers.crl.warning;
    }
    if (server->timers.backup.warning[0] != '\0') {
        source.conditions |= CONDITION_BIT(BACKUP_TIMER);
        source.details[CONDITION_BACKUP_TIMER] = server->timers.backup.warning;
    }
    if (server->reload.rejection[0] != '\0') {
        source.conditions |= CONDITION_BIT(CONFIG_REJECTED);
        source.details[CONDITION_CONFIG_REJECTED] = server->reload.rejection;
    }
    source.awaits_restart = server->reload.awaits_restart;
    return source;
}

condition_set server_conditions(const struct server *server)
{
    char address[ADDR_TEXT_MAX];
    struct status_source source = source_of(server, address);
    return status_conditions(&source);
}

void server_judge(void *server, struct verdict *verdict, struct observations *observations)
{
    char address[ADDR_TEXT_MAX];
    struct status_source source = source_of(server, address);
    status_judge(&source, verdict, observations);
}

/* Logs once why a key server without a quorum cannot start minority service. */
static void log_alone(struct server *server)
{
    const condition_set unlogged =
        CONDITION_BIT(STOPPING) | CONDITION_BIT(DIVERGED) | CONDITION_BIT(STARTING);
    struct readiness cluster = readiness_of(cluster_conditions(server->cluster) & ~unlogged);
    if (server->alone_told || cluster.service != SERVE_NONE || has_just_started(server))
        return;
    server->alone_told = true;
    if (!server_is_witness(server))
        event(KS_ALONE, condition_text(cluster.cause));
}

static const struct api_members *count_members(struct server *server)
{
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (now_ms >= server->members_ms) {
        server->members_ms = now_ms + MEMBERS_MS;
        core_count_members(server->core, &server->members);
    }
    return &server->members;
}

/* Returns the monotonic time until which API credentials are accepted. Contact with the leader is not enough: a
 * follower with a stalled disk has contact and applies no revocation. */
static uint64_t credentials_deadline_ms(const struct server *server, bool removed)
{
    /* The extra second lasts until the next update. */
    uint64_t grace_ms = 1000 * ((uint64_t)server->config->api.partition_grace_s + 1);
    uint64_t age_ms = cluster_state_age_ms(server->cluster);
    if (removed || age_ms >= grace_ms)
        return 0;
    return cluster_ready(server->cluster) ? clock_mono_ms(&clock_system) + grace_ms - age_ms
                                          : server->credentials_until_ms;
}

void server_health_waiting(struct server *server, const char *reason)
{
    struct api_health health = {.live = true, .started_ms = server->started_wall_ms};
    snprintf(health.reason, sizeof(health.reason), "%s", reason);
    memcpy(health.verdict.name, server->config->name, sizeof(health.verdict.name));
    pthread_mutex_lock(&server->health_lock);
    server->health = health;
    server->health_mono_ms = clock_mono_ms(&clock_system);
    server->health_cluster_ms = clock_wall_ms(&clock_system);
    pthread_mutex_unlock(&server->health_lock);
}

void server_health_update(struct server *server)
{
    char address[ADDR_TEXT_MAX];
    struct status_source source = source_of(server, address);
    struct api_health health = {.started_ms = server->started_wall_ms,
                                .members = *count_members(server),
                                .loop = server->meter.totals,
                                .backup_last_s = server->timers.backup.last_s,
                                .backup_due_s = server->timers.backup.due_s,
                                .disk = server->space.disk};
    if (server->udp != NULL)
        health.listen = udp_endpoint(server->udp);
    api_calendar_follow(&cluster_state(server->cluster)->cluster);
    status_health(&source, &health);
    log_alone(server);
    uint64_t credentials_until_ms = credentials_deadline_ms(server, health.removed);
    pthread_mutex_lock(&server->health_lock);
    server->credentials_until_ms = credentials_until_ms;
    server->health = health;
    server->health_mono_ms = clock_mono_ms(&clock_system);
    server->health_cluster_ms = cluster_now_ms(server->cluster);
    pthread_mutex_unlock(&server->health_lock);
}

/* Each second. Below level 3 the hash reads the whole state, so it is computed only while clients read it. */
void server_peers_update(struct server *server)
{
    struct api_cluster next = server->peers; /* only this thread writes it */
    const struct status_source source = {.cluster = server->cluster, .core = server->core};
    if (server_is_stopping(server))
        return;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    status_cluster(&source, &next);
    bool looked_at = atomic_load(&server->peers_read_ms) + HASH_LOOK_MS > now_ms;
    if (looked_at && next.hash_index != next.status.applied_index &&
        ks_state_digest(cluster_state(server->cluster), next.state_hash) == E_OK)
        next.hash_index = next.status.applied_index;
    struct path_map *old_paths = server->paths;
    pthread_mutex_lock(&server->health_lock);
    server->peers = next;
    server->paths = core_path_map(server->core);
    status_observations(&source, &server->observations);
    server->peers_mono_ms = now_ms;
    pthread_mutex_unlock(&server->health_lock);
    path_map_release(old_paths);
}

/* Requires health_lock. */
static uint64_t peers_age_ms(const struct server *server)
{
    return server->peers_mono_ms != 0 ? clock_mono_ms(&clock_system) - server->peers_mono_ms : 0;
}

static void peers_copy(void *context, struct api_cluster *out)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    *out = server->peers;
    out->age_ms = peers_age_ms(server);
    pthread_mutex_unlock(&server->health_lock);
}

/* HTTP thread. */
static void observations_copy(void *context, struct api_observations *out)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    out->age_ms = peers_age_ms(server);
    out->count = server->observations.count;
    out->omitted = server->observations.omitted;
    memcpy(out->list, server->observations.list, out->count * sizeof(out->list[0]));
    pthread_mutex_unlock(&server->health_lock);
}

/* HTTP thread. A read keeps the state hash current for HASH_LOOK_MS. */
static void peers_read(void *context, struct api_cluster *out)
{
    struct server *server = context;
    atomic_store(&server->peers_read_ms, clock_mono_ms(&clock_system));
    peers_copy(server, out);
}

/* HTTP thread. */
static void health_read(void *context, struct api_health *out)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    *out = server->health;
    out->live = clock_mono_ms(&clock_system) - server->health_mono_ms < LIVE_MS;
    out->credentials_stale = clock_mono_ms(&clock_system) >= server->credentials_until_ms;
    pthread_mutex_unlock(&server->health_lock);
}

/* HTTP thread. */
static struct x509_own *own_read(void *context)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    struct x509_own *own = x509_own_hold(server->own);
    pthread_mutex_unlock(&server->health_lock);
    return own;
}

/* HTTP thread. */
static struct path_map *paths_read(void *context)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    struct path_map *map = path_map_retain(server->paths);
    pthread_mutex_unlock(&server->health_lock);
    return map;
}

/* HTTP thread; the counters are atomic. */
static char *metrics_read(void *context)
{
    struct server *server = context;
    struct api_health health;
    health_read(context, &health);
    struct api_cluster *cluster = malloc(sizeof(*cluster));
    if (cluster == NULL)
        return NULL;
    peers_copy(server, cluster);
    char *text = metrics_text(core_metrics(server->core), &health, cluster);
    free(cluster);
    return text;
}

/* HTTP thread. */
static uint64_t cluster_time(void *context)
{
    struct server *server = context;
    pthread_mutex_lock(&server->health_lock);
    uint64_t now_ms = server->health_cluster_ms + (clock_mono_ms(&clock_system) - server->health_mono_ms);
    pthread_mutex_unlock(&server->health_lock);
    return now_ms;
}

/* HTTP thread. The slot comes from the store, so the cluster is open. */
static uint32_t report_time_s(void *context, uint32_t slot, uint32_t stored_s)
{
    return cluster_report_time_s(((struct server *)context)->cluster, slot, stored_s);
}

/* ---- the server ---- */

err_t server_api_open(struct server *server)
{
    char text[ADDR_TEXT_MAX];
    if (server->http != NULL) { /* It was opened during a wait. */
        if (server->cluster != NULL)
            http_server_attach(server->http, cluster_store(server->cluster));
        return E_OK;
    }
    if (server->listings == NULL)
        server->listings = branch_listings_open();
    struct api_options options = {.listen = server->config->api.listen,
                                  .socket = server->config->api.socket,
                                  .port_writes = server->config->api.loopback_writes,
                                  .port_read_only = !server->config->api.loopback_root_writes,
                                  .store = server->cluster != NULL ? cluster_store(server->cluster) : NULL,
                                  .ring = server->options.ring,
                                  .mailbox = server->mailbox,
                                  .listings = server->listings,
                                  .operations = rest_operations,
                                  .context = server,
                                  .health = health_read,
                                  .cluster = peers_read,
                                  .peers = peers_copy,
                                  .report_time_s = report_time_s,
                                  .path_map = paths_read,
                                  .observations = observations_copy,
                                  .metrics = metrics_read,
                                  .own = own_read,
                                  .audit = server_audit_post,
                                  .now_ms = cluster_time};
    _Static_assert(sizeof(options.proxies) == sizeof(server->config->api.proxies), "the limits are equal");
    memcpy(options.proxies, server->config->api.proxies, sizeof(options.proxies));
    server->watch.options = options;
    server_own_show(server, server->config->own);
    IGNORE(disk_make_dir(server->config->data_dir)); /* for the socket; cluster_open reports a failure */
    err_t err = http_server_open(&server->http, &options);
    if (err != E_OK) {
        event(SOCKET_ERROR, "REST API", endpoint_format(&server->config->api.listen, text), err_text(err));
        return err;
    }
    struct endpoint listen = http_server_endpoint(server->http);
    if (listen.addr.family != 0)
        event(API_LISTENING, endpoint_format(&listen, text));
    if (!http_server_has_socket(server->http))
        event(SOCKET_ERROR, "REST API", server->config->api.socket,
              "cannot create the socket; see api.socket in ksd.conf(5)");
    return E_OK;
}

void server_api_close(struct server *server)
{
    server_dispatch_flush(server);
    http_server_free(server->http); /* joins the HTTP thread, so no further wake-up can arrive */
    server->http = NULL;
    branch_listings_free(server->listings);
    server->listings = NULL;
    server_dispatch_close(server);
    server_own_show(server, NULL);
    if (server->mail_open)
        uv_close((uv_handle_t *)&server->mail_wake, NULL);
    server->mail_open = false;
    mailbox_free(server->mailbox);
    server->mailbox = NULL;
}
