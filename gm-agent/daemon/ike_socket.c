#include "gm-agent/daemon/ike_socket.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/local_address.h"

/* Opens a socket that is confined to the VRF, if there is one. Returns 0 or an errno value. */
static int open_socket(const struct gm_config *config, int *out)
{
    const char *vrf = config->vrf;
    *out = socket(config->local.addr.family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (*out < 0)
        return errno;
    if (vrf[0] == '\0' || setsockopt(*out, SOL_SOCKET, SO_BINDTODEVICE, vrf, (socklen_t)strlen(vrf) + 1) == 0)
        return 0;
    const int error = errno;
    close(*out);
    return error;
}

/* Opens a socket on that port of the local address. Returns 0 or an errno value. */
static int bind_socket(const struct gm_addresses *addresses, uint16_t port, int *out)
{
    struct sockaddr_storage at;
    const struct endpoint local = {addresses->local.addr, port};
    const socklen_t len = endpoint_to_sockaddr(&local, &at);
    int error = open_socket(addresses->config, out);
    if (error != 0)
        return error;
    if (!local_address_exists(&local.addr, addresses->config->vrf))
        error = EADDRNOTAVAIL;
    else if (bind(*out, (struct sockaddr *)&at, len) != 0)
        error = errno;
    else
        return 0;
    close(*out);
    return error;
}

/* Finds the source address that the kernel would select. Returns false if no key server has a route. */
static bool find_source(const struct gm_addresses *addresses, struct addr *out)
{
    for (size_t i = 0; i < addresses->server_count; i++) {
        if (!gm_addresses_knows_server(addresses, i))
            continue;
        struct sockaddr_storage at;
        int fd;
        socklen_t len = endpoint_to_sockaddr(&addresses->servers[i], &at);
        if (open_socket(addresses->config, &fd) != 0)
            return false;
        bool found = connect(fd, (struct sockaddr *)&at, len) == 0; /* This sends nothing. */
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

/* Returns true if the address has changed. The old socket is then closed. */
static bool follow_route(struct ike_socket *s)
{
    struct addr source;
    const bool moved = s->addresses->config->follows && find_source(s->addresses, &source) &&
                       gm_addresses_move(s->addresses, &source);
    if (moved)
        ike_socket_close(s);
    return moved;
}

static bool is_temporary(int error)
{
    return error == EADDRNOTAVAIL || error == ENODEV;
}

/* A bound socket works again when its address returns, so later calls only test the address, on any port. */
static int listen_once(struct ike_socket *s)
{
    int fd;
    const int error = bind_socket(s->addresses, s->listener == NULL ? s->addresses->local.port : 0, &fd);
    s->lacks_address = error != 0 || !gm_addresses_knows_local(s->addresses);
    if (error != 0)
        return error;
    if (!s->lacks_address && s->listener == NULL)
        return udp_listener_open(&s->listener, s->receiver, fd, (struct addr){0}) == 0 ? 0 : ENOMEM;
    close(fd);
    return 0;
}

err_t ike_socket_open(struct ike_socket *s, char *why, size_t why_size)
{
    char text[ADDR_TEXT_MAX];
    follow_route(s);
    const int error = listen_once(s);
    if (error == 0 || is_temporary(error))
        return E_OK;
    snprintf(why, why_size, "local %s: %s", endpoint_format(&s->addresses->local, text), strerror(error));
    return error == EACCES || error == EPERM ? E_PERMISSION : E_IO;
}

bool ike_socket_follow(struct ike_socket *s, struct agent_event *out)
{
    char text[ADDR_TEXT_MAX];
    const bool lacked_address = s->lacks_address, moved = follow_route(s);
    const int error = listen_once(s);
    if (error != 0 && !is_temporary(error) && !lacked_address)
        event(SOCKET_ERROR, "bind", endpoint_format(&s->addresses->local, text), strerror(error));
    *out = (struct agent_event){
        .kind = s->lacks_address ? AGENT_EVENT_ADDRESS_LOST : AGENT_EVENT_ADDRESS_READY, .moved = moved};
    return moved || lacked_address != s->lacks_address;
}

void ike_socket_send(struct ike_socket *s, struct agent_effects *effects)
{
    for (size_t i = 0; i < effects->send_count; i++) {
        struct agent_send *send = &effects->sends[i];
        struct sockaddr_storage to;
        char text[ADDR_TEXT_MAX];
        const uv_buf_t buffer = uv_buf_init((char *)send->data, (unsigned)send->len);
        if (s->listener == NULL || s->lacks_address || endpoint_to_sockaddr(&send->to, &to) == 0)
            continue;
        const int sent = uv_udp_try_send(&s->listener->udp, &buffer, 1, (struct sockaddr *)&to);
        const int error = sent < 0 && sent != UV_EAGAIN ? sent : 0;
        if (error != 0 && error != s->send_error)
            event(SOCKET_ERROR, "send", endpoint_format(&send->to, text), uv_strerror(error));
        s->send_error = error;
    }
}

void ike_socket_close(struct ike_socket *s)
{
    udp_listener_free(s->listener);
    s->listener = NULL;
}
