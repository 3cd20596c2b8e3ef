/* address.c - addresses of the configuration that this machine does not have yet, as after a boot with a slow network. Nothing
 * ends for that: they are looked for each second, and what needs them waits. */
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "server/daemon/server_parts.h"

/* Whatever else is wrong with an address, those who bind it tell. */
static bool is_missing(const struct addr *addr)
{
    struct endpoint any_port = {*addr, 0};
    struct sockaddr_storage sa;
    socklen_t len = endpoint_to_sockaddr(&any_port, &sa);
    int fd = len != 0 ? socket(addr->family, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0)
        return false;
    bool missing = bind(fd, (struct sockaddr *)&sa, len) != 0 && errno == EADDRNOTAVAIL;
    close(fd);
    return missing;
}

/* Without it there is no beginning: a server of a cluster needs the one for the others first, as it may be a witness. */
static const struct addr *first_address(const struct server *server)
{
    return server_may_be_witness(server) ? &server->config->cluster.addr : &server->config->listen.addr;
}

static void say(const struct addr *addr, char why[SERVER_WHY_MAX])
{
    char text[ADDR_TEXT_MAX];
    snprintf(why, SERVER_WHY_MAX, "waiting for address %s to appear on an interface",
             addr_format(addr, text));
}

/* Told once when it is awaited, and when it has come. */
static void note(struct server *server, const struct addr *addr, bool missing)
{
    char text[ADDR_TEXT_MAX];
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (missing == (server->awaited_ms != 0))
        return;
    addr_format(addr, text);
    if (missing)
        event(ADDRESS_AWAITED, text);
    else
        event(ADDRESS_THERE, text, (unsigned long long)(now_ms - server->awaited_ms) / 1000);
    server->awaited_ms = missing ? now_ms : 0;
}

static bool first_came(struct server *server, bool second)
{
    (void)second;
    return !is_missing(first_address(server));
}

bool server_address_is_local(const struct addr *addr)
{
    return !is_missing(addr);
}

bool server_address_missing(const struct server *server)
{
    return is_missing(first_address(server));
}

err_t server_address_await(struct server *server)
{
    char why[SERVER_WHY_MAX];
    if (!server_address_missing(server))
        return E_OK;
    note(server, first_address(server), true);
    say(first_address(server), why);
    err_t err = server_wait(server, first_came, why);
    if (err == E_OK)
        note(server, first_address(server), false);
    return err;
}

bool server_listen_awaited(struct server *server)
{
    bool missing = server->udp == NULL && is_missing(&server->config->listen.addr);
    note(server, &server->config->listen.addr, missing);
    return missing;
}

bool server_awaited_why(const struct server *server, const struct addr *addr, char why[SERVER_WHY_MAX])
{
    if (server->awaited_ms != 0)
        say(addr, why);
    return server->awaited_ms != 0;
}
