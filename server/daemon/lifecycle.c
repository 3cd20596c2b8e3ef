/* lifecycle.c - performs the actions of the startup state machine (startup.h), and reports its progress to the
 * API and the service manager. An action delivers its outcome as another event, at once or from a callback. */

#include "base/service_manager.h"
#include "base/version.h"
#include "server/daemon/server_parts.h"

static const char *operator_hint(const struct server *server)
{
    return server->config->join.host[0] != '\0'
               ? "waiting for ksctl cluster join SERVER TOKEN or the join token file"
               : "waiting for ksctl cluster join SERVER TOKEN or ksctl cluster init";
}

void server_waiting_reason(const struct server *server, char out[READINESS_TEXT_MAX])
{
    char address[ADDR_TEXT_MAX];
    enum startup_phase phase = server->startup.phase;
    if (phase == PHASE_WAIT_ADDRESS)
        condition_format(CONDITION_WAIT_ADDRESS, addr_format(server_first_address(server), address), out);
    else if (phase == PHASE_WAIT_NAME)
        condition_format(CONDITION_WAIT_NAME, server->name.host, out);
    else if (phase == PHASE_BOOTSTRAPPING)
        condition_format(CONDITION_WAIT_CLUSTER, server_bootstrap_obstacle(server), out);
    else if (phase == PHASE_JOINING)
        condition_format(CONDITION_WAIT_CLUSTER, "a join request is in progress", out);
    else
        condition_format(CONDITION_WAIT_CLUSTER, operator_hint(server), out);
}

/* A wait can last indefinitely, so the service manager gets READY=1 instead of timing out. A join ends soon,
 * and READY=1 waits for it, so that a rejected token fails the start of the service. */
static void report_wait(struct server *server)
{
    char reason[READINESS_TEXT_MAX];
    enum startup_phase phase = server->startup.phase;
    if (phase == PHASE_WAIT_NAME && server->name.resolved_ms == 0)
        return; /* The first lookup usually succeeds, and a join may follow it. */
    server_waiting_reason(server, reason);
    server_health_waiting(server, reason);
    err_t err = server_api_open(server);
    if (err != E_OK) {
        server_fail(server, ON_STOP, err);
    } else if (phase != PHASE_JOINING && (server->notified_waits & 1u << phase) == 0) {
        service_notify_status("%s", reason);
        server->notified_waits |= 1u << phase;
        server->ready_due = true;
    }
}

static void check_address(struct server *server)
{
    if (!server_address_awaited(server, server_first_address(server)))
        server_advance(server, ON_ADDRESS_READY);
}

static void ask_operator(struct server *server)
{
    event(NO_CLUSTER, operator_hint(server));
}

static void serve(struct server *server)
{
    char text[ADDR_TEXT_MAX];
    server_bootstrap_close(server); /* The cluster takes over the join port. */
    uv_update_time(&server->loop);
    server->started_ms = clock_mono_ms(&clock_system); /* Waiting for a cluster is not time without quorum. */
    err_t err = server_ike_look(server);
    server_ike_watch(server);
    if (err == E_OK) {
        server_health_update(server);
        err = server_api_open(server);
    }
    if (err == E_OK)
        err = cluster_start(server->cluster);
    if (err != E_OK) {
        server_fail(server, ON_STOP, err);
        return;
    }
    struct endpoint listen = server->udp != NULL ? udp_endpoint(server->udp) : (struct endpoint){0};
    event(STARTED, "ksd", QUORATE_VERSION,
          server->udp != NULL ? endpoint_format(&listen, text) : "GDOI port not open");
    server->ready_due = true;
    server_tick_now(server);
}

static void (*const actions[STARTUP_ACTION_COUNT])(struct server *server) = {
    [DO_CHECK_ADDRESS] = check_address,
    [DO_RESOLVE_NAME] = server_name_begin,
    [DO_OPEN] = server_cluster_open,
    [DO_CREATE] = server_cluster_create,
    [DO_ASK_OPERATOR] = ask_operator,
    [DO_CHECK_TOKEN] = server_token_check,
    [DO_BEGIN_BOOTSTRAP] = server_bootstrap_begin,
    [DO_QUERY_PEERS] = server_bootstrap_round,
    [DO_JOIN] = server_join_begin,
    [DO_SERVE] = serve,
    [DO_SHUT_DOWN] = server_shut_down,
};

static struct startup_settings settings_of(const struct server *server)
{
    return (struct startup_settings){.init = server->options.init,
                                     .join = server->config->join.host[0] != '\0',
                                     .peers = server->config->peers.count > 0};
}

bool server_accepts(const struct server *server, enum startup_event event)
{
    struct startup copy = server->startup;
    return startup_step(&copy, event, settings_of(server)) != DO_NOTHING;
}

void server_advance(struct server *server, enum startup_event event)
{
    enum startup_action action = startup_step(&server->startup, event, settings_of(server));
    if (action != DO_NOTHING)
        actions[action](server);
    if (!server_is_running(server) && !server_is_stopping(server))
        report_wait(server);
}

void server_fail(struct server *server, enum startup_event event, err_t err)
{
    server_advance(server, event);
    if (server_is_stopping(server))
        server->result = err;
}

void server_stop(struct server *server, const char *reason)
{
    if (server_is_stopping(server))
        return;
    event(STOPPED, "ksd", reason);
    if (server_is_running(server))
        service_notify_stopping();
    server_advance(server, ON_STOP);
}
