/* ports.c - connects the protocol core and the cluster to each other, to the sockets and to the worker threads. */
#include <string.h>

#include "base/service_manager.h"
#include "server/daemon/server_parts.h"
#include "server/group/certificate_check.h"
#include "server/ike/multicast.h"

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
        return count;       /* A server without the socket is never primary. */
    udp_flush(server->udp); /* A new member's last registration message must precede its first rekey. */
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
    static struct ks_state empty; /* A reload also reaches the core while the server waits for a cluster. */
    const struct server *server = context;
    return server->cluster != NULL ? cluster_state(server->cluster) : &empty;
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

static bool port_unrecorded_begin(void *context)
{
    return cluster_unrecorded_begin(((struct server *)context)->cluster);
}

static void port_unrecorded_end(void *context, const char *lost)
{
    cluster_unrecorded_end(((struct server *)context)->cluster, lost);
}

static bool port_repeat_report(void *context, const struct member_status *status)
{
    return cluster_repeat_report(((struct server *)context)->cluster, status);
}

static uint64_t port_state_age_ms(void *context)
{
    return cluster_state_age_ms(((struct server *)context)->cluster);
}

static bool port_is_excluded(void *context)
{
    return cluster_is_excluded(((struct server *)context)->cluster);
}

static enum ks_contact port_contact(void *context)
{
    const struct server *server = context;
    return server->udp != NULL ? cluster_contact(server->cluster) : CONTACT_NONE;
}

static const struct peer_verdict *port_peer_verdict(void *context, const uint8_t node_id[NODE_ID_LEN])
{
    return cluster_peer_verdict(((struct server *)context)->cluster, node_id);
}

static bool port_is_connected(void *context, const uint8_t node_id[NODE_ID_LEN])
{
    return cluster_is_connected(((struct server *)context)->cluster, node_id);
}

/* This is a local file, because it concerns only this server's configuration and must not need a quorum. */
static const char refused_file[] = "policy.refused";

static bool port_refused_read(void *context, uint8_t out[POLICY_DIGEST_LEN])
{
    const char *dir = ((struct server *)context)->config->data_dir;
    struct reader file = disk_read_small(dir, refused_file, out, POLICY_DIGEST_LEN);
    return reader_left(&file) == POLICY_DIGEST_LEN;
}

static struct store *port_store(void *context)
{
    return cluster_store(((struct server *)context)->cluster);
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
        cluster_save(server->cluster, refused_file, (struct bytes){digest, POLICY_DIGEST_LEN},
                     on_refused_saved);
}

static uint8_t port_certificate_met_read(void *context)
{
    uint8_t met;
    struct reader file =
        disk_read_small(((struct server *)context)->config->data_dir, CERTIFICATE_MET_FILE, &met, 1);
    return read_u8(&file);
}

static void on_certificate_met_saved(struct cluster *cluster, err_t err)
{
    (void)cluster;
    if (err != E_OK)
        event(FILE_NOT_SAVED, CERTIFICATE_MET_FILE, err_text(err));
}

static void port_certificate_met_write(void *context, uint8_t met)
{
    cluster_save(((struct server *)context)->cluster, CERTIFICATE_MET_FILE, (struct bytes){&met, 1},
                 on_certificate_met_saved);
}

err_t server_core_open(struct server *server)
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
                                             .unrecorded_begin = port_unrecorded_begin,
                                             .unrecorded_end = port_unrecorded_end,
                                             .state_age_ms = port_state_age_ms,
                                             .repeat_report = port_repeat_report,
                                             .is_excluded = port_is_excluded,
                                             .contact = port_contact,
                                             .probe = fencing_probe,
                                             .is_connected = port_is_connected,
                                             .peer_verdict = port_peer_verdict,
                                             .store = port_store,
                                             .api_options = server_health_options,
                                             .certificate_met_read = port_certificate_met_read,
                                             .certificate_met_write = port_certificate_met_write,
                                             .refused_read = port_refused_read,
                                             .refused_write = port_refused_write}};
    return core_open(&server->core, &options);
}

/* ---- callbacks of the cluster ---- */

static void on_applied(void *context, const struct command *command, const struct apply_result *result)
{
    core_applied(((struct server *)context)->core, command, result);
}

static void on_member_removed(void *context, const struct ks_group *group, const struct ks_member *member)
{
    core_member_removed(((struct server *)context)->core, group, member);
}

static void on_ready(void *context, bool ready, const char *reason)
{
    struct server *server = context;
    server_role_check(server);
    core_ready(server->core, ready);
    server_health_update(server);
    server_peers_update(server); /* Keeps "cluster status" consistent with /readyz. */
    service_notify_status("%s", ready ? "serving" : reason);
    server->dispatcher.resume_due |= ready;
    if (!ready)
        server->dispatcher.quorum_lost_ms = clock_mono_ms(&clock_system);
}

static void on_fatal(void *context, err_t err, const char *reason)
{
    struct server *server = context;
    server->result = err; /* The cluster has logged the cause. */
    server_stop(server, reason);
}

static bool is_healthy(void *context)
{
    const struct server *server = context;
    return (server->udp != NULL || server_is_witness(server)) && server->core != NULL &&
           !server_is_stopping(server) && core_engine_fault(server->core) == NULL;
}

struct cluster_options server_cluster_options(struct server *server)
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
                                      .needs_ca = server->config->api.remote_count > 0,
                                      .bootstrap_secret = &server->bootstrap_secret,
                                      .is_healthy = is_healthy,
                                      .assess_health = server_judge,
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
    return options;
}
