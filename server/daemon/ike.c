/* ike.c - the UDP sockets for members. A clustered server binds them once the node table gives its role, and a
 * witness never does. A standalone server binds them before it drops its capabilities, if its address is up. */
#include <errno.h>
#include <string.h>

#include "base/loop_uv_poll.h"
#include "base/sandbox.h"
#include "server/daemon/server_parts.h"

static void on_datagram(void *context, const struct ike_path *path, struct bytes datagram)
{
    core_datagram(((struct server *)context)->core, path, datagram);
}

static void on_nat_datagram(void *context, const struct ike_path *from, struct bytes datagram)
{
    struct ike_path path = *from;
    path.nat_port = true;
    on_datagram(context, &path, datagram);
}

static void on_udp(uv_poll_t *poll, int status, int events)
{
    struct server *server = poll->data;
    (void)events;
    if (poll == &server->nat_poll)
        udp_receive(server->nat_udp, on_nat_datagram, server);
    else
        udp_receive(server->udp, on_datagram, server);
    loop_uv_poll_again(poll, status, on_udp);
}

bool server_may_be_witness(const struct server *server)
{
    return server->config->cluster.addr.family != 0;
}

bool server_is_witness(const struct server *server)
{
    enum node_role role;
    return server->cluster != NULL && cluster_role(server->cluster, &role) && role == NODE_WITNESS;
}

static err_t bind_socket(struct udp **out, const struct endpoint *listen)
{
    char text[ADDR_TEXT_MAX];
    err_t err = udp_open(out, listen);
    if (err == E_IO)
        event(SOCKET_ERROR, "bind", endpoint_format(listen, text), strerror(errno));
    return err;
}

err_t server_ike_bind(struct server *server)
{
    const struct endpoint *listen = &server->config->listen;
    bool needs_nat = server->config->nat_traversal && server->nat_udp == NULL;
    err_t err =
        needs_nat ? bind_socket(&server->nat_udp, &(struct endpoint){listen->addr, IKE2_NAT_PORT}) : E_OK;
    return err == E_OK ? bind_socket(&server->udp, listen) : err;
}

void server_ike_flush(struct server *server)
{
    if (server->udp != NULL)
        udp_flush(server->udp);
    if (server->nat_udp != NULL)
        udp_flush(server->nat_udp);
}

static void watch(struct server *server, uv_poll_t *poll, const struct udp *udp)
{
    uv_poll_init(&server->loop, poll, udp_fd(udp));
    poll->data = server;
    uv_poll_start(poll, UV_READABLE, on_udp);
}

void server_ike_watch(struct server *server)
{
    if (server->udp == NULL || server->polling || !server_is_running(server))
        return;
    server->polling = true;
    watch(server, &server->poll, server->udp);
    if (server->nat_udp != NULL)
        watch(server, &server->nat_poll, server->nat_udp);
}

void server_ike_unwatch(struct server *server)
{
    if (server->polling)
        uv_close((uv_handle_t *)&server->poll, NULL);
    if (server->polling && server->nat_udp != NULL)
        uv_close((uv_handle_t *)&server->nat_poll, NULL);
    server->polling = false;
}

err_t server_ike_look(struct server *server)
{
    enum node_role role;
    char text[ADDR_TEXT_MAX];
    err_t err = E_OK;
    if (server->role_known || !cluster_role(server->cluster, &role))
        return E_OK;
    if (role == NODE_WITNESS) {
        server->role_known = true;
        event(WITNESS_ONLY);
    } else {
        bool late = server->udp == NULL;
        if (server_address_awaited(server, &server->config->listen.addr))
            return E_OK; /* The next tick checks again. */
        err = late ? server_ike_bind(server) : E_OK;
        server->role_known = err == E_OK;
        server_ike_watch(server);
        if (err == E_OK && late) {
            struct endpoint listen = udp_endpoint(server->udp);
            event(IKE_LISTENING, endpoint_format(&listen, text));
        }
    }
    if (err == E_OK)
        sandbox_bound();
    return err;
}

void server_role_check(struct server *server)
{
    err_t err = server_is_stopping(server) ? E_OK : server_ike_look(server);
    if (err == E_OK)
        return;
    server->result = err;
    server_stop(server, "cannot open the GDOI port");
}
