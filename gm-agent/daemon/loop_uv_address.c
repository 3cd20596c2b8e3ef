/* loop_uv_address.c - our address towards the key servers, and the socket on it. It is that of the configuration, or the one at which the
 * way to the key servers begins; it may come late, change and go. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/event.h"
#include "base/local_address.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/router/router.h"

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

void loop_udp_close(uv_udp_t *udp)
{
    if (udp != NULL && !uv_is_closing((uv_handle_t *)udp))
        uv_close((uv_handle_t *)udp, on_closed);
}

int loop_udp_listen(struct gm_loop *loop, int fd, uv_udp_t **out)
{
    uv_udp_t *udp = calloc(1, sizeof(*udp));
    *out = NULL;
    if (udp == NULL || uv_udp_init(&loop->uv, udp) != 0) {
        free(udp);
        close(fd);
        return UV_ENOMEM;
    }
    udp->data = loop;
    int error = uv_udp_open(udp, fd);
    if (error != 0)
        close(fd);
    else
        error = uv_udp_recv_start(udp, loop_on_alloc, loop_on_datagram);
    if (error != 0)
        loop_udp_close(udp);
    else
        *out = udp;
    return error;
}

/* A socket that speaks by the tables of the VRF, if there is one, and from nowhere else. 0, or an errno. */
static int open_socket(const struct gm_config *config, int *out)
{
    const char *vrf = config->vrf;
    *out = socket(config->local.addr.family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (*out < 0)
        return errno;
    if (vrf[0] == '\0' || setsockopt(*out, SOL_SOCKET, SO_BINDTODEVICE, vrf, (socklen_t)strlen(vrf) + 1) == 0)
        return 0;
    int error = errno;
    close(*out);
    return error;
}

/* Bound to our address, at that port. 0, or an errno. */
static int bind_socket(const struct gm_addresses *addresses, uint16_t port, int *out)
{
    struct sockaddr_storage at;
    struct endpoint local = {.addr = addresses->local.addr, .port = port};
    const struct gm_config *config = addresses->config;
    socklen_t len = endpoint_to_sockaddr(&local, &at);
    int error = open_socket(config, out);
    if (error != 0)
        return error;
    if (!local_address_exists(&local.addr, config->vrf))
        error = EADDRNOTAVAIL;
    else if (bind(*out, (struct sockaddr *)&at, len) != 0)
        error = errno;
    else
        return 0;
    close(*out);
    return error;
}

/* The address that the machine would send from. False: there is no way to any key server now. */
static bool find_address(const struct gm_addresses *addresses, struct addr *out)
{
    const struct gm_config *config = addresses->config;
    for (size_t i = 0; i < addresses->server_count; i++) {
        if (!gm_addresses_knows_server(addresses, i))
            continue;
        struct sockaddr_storage at;
        int fd;
        socklen_t len = endpoint_to_sockaddr(&addresses->servers[i], &at);
        if (open_socket(config, &fd) != 0)
            return false;
        bool found = connect(fd, (struct sockaddr *)&at, len) == 0; /* which sends nothing */
        len = sizeof(at);
        found = found && getsockname(fd, (struct sockaddr *)&at, &len) == 0;
        close(fd);
        if (found) {
            *out = endpoint_from_sockaddr((struct sockaddr *)&at).addr;
            return true;
        }
    }
    return false;
}

/* Is it another one now? Then the old socket goes, too. */
static bool moves(struct gm_loop *loop)
{
    struct addr now;
    if (!loop->config->follows || !find_address(&loop->agent.addresses, &now) ||
        !gm_addresses_move(&loop->agent.addresses, &now))
        return false;
    loop_udp_close(loop->udp);
    loop->udp = NULL;
    return true;
}

static bool may_come(int error)
{
    return error == EADDRNOTAVAIL || error == ENODEV;
}

/* Bound once, the socket goes on when the address comes back. */
static int open_local(struct gm_loop *loop)
{
    int fd, error = bind_socket(&loop->agent.addresses,
                                loop->udp == NULL ? loop->agent.addresses.local.port : 0, &fd);
    loop->away = error != 0 || !gm_addresses_knows_local(&loop->agent.addresses);
    if (error != 0)
        return error;
    if (loop->away) {
        close(fd);
        return 0;
    }
    if (loop->udp == NULL)
        return loop_udp_listen(loop, fd, &loop->udp) == 0 ? 0 : ENOMEM;
    close(fd);
    return 0;
}

err_t loop_address_open(struct gm_loop *loop, char *why, size_t why_size)
{
    char text[ADDR_TEXT_MAX];
    moves(loop);
    int error = open_local(loop);
    if (error == 0 || may_come(error))
        return E_OK;
    snprintf(why, why_size, "local %s: %s", endpoint_format(&loop->agent.addresses.local, text),
             strerror(error));
    return error == EACCES || error == EPERM ? E_PERMISSION : E_IO;
}

void loop_address_follow(struct gm_loop *loop)
{
    bool was_away = loop->away, moved = moves(loop);
    int error = open_local(loop);
    if (error != 0 && !may_come(error) && !was_away) {
        char text[ADDR_TEXT_MAX];
        event(SOCKET_ERROR, "bind", endpoint_format(&loop->agent.addresses.local, text), strerror(error));
    }
    if (moved || was_away != loop->away)
        loop_step(loop, &(struct agent_event){.kind = loop->away ? AGENT_EVENT_ADDRESS_LOST
                                                                 : AGENT_EVENT_ADDRESS_READY,
                                              .moved = moved});
}

/* What the member needs first: an address, then its devices. */
bool loop_waits(const struct gm_loop *loop, char out[ROUTER_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    const char *name = gm_addresses_missing_name(&loop->agent.addresses);
    if (name != NULL)
        snprintf(out, ROUTER_TEXT_MAX, "the address of key server %s", name);
    else if (loop->config->vrf[0] != '\0' && !router_has_device(loop->config->vrf))
        snprintf(out, ROUTER_TEXT_MAX, "the VRF %s", loop->config->vrf);
    else if (loop->away && loop->config->follows)
        snprintf(out, ROUTER_TEXT_MAX, "a route to the key servers");
    else if (loop->away)
        snprintf(out, ROUTER_TEXT_MAX, "the local address %s",
                 addr_format(&loop->agent.addresses.local.addr, text));
    else
        return router_lacks_device(&loop->config->datapath, loop_selected_backend(loop),
                                   reconciler_snapshot(loop->datapath.reconciler), out);
    return true;
}

void loop_waits_tell(struct gm_loop *loop)
{
    char now[ROUTER_TEXT_MAX] = "";
    loop_waits(loop, now);
    if (strcmp(now, loop->waits) == 0)
        return;
    if (now[0] != '\0')
        event(GM_WAITS, now);
    else
        event(GM_WAITS_NO_MORE);
    memcpy(loop->waits, now, sizeof(now));
}
