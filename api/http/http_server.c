#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "api/http/http_server_internal.h"
#include "base/ignore.h"

enum {
    HTTP_MEMORY_PER_CONNECTION = 16384, /* octets: request line, headers, and the answer's headers */
    HTTP_BACKLOG = 1024,
    HTTP_SEND_BUFFER =
        131072, /* octets (the kernel takes twice as many) for a slow reader; what is accepted has it from here */
};

static int listen_on(const struct endpoint *endpoint)
{
    struct sockaddr_storage address;
    socklen_t len = endpoint_to_sockaddr(endpoint, &address);
    int on = 1, send_buffer = HTTP_SEND_BUFFER;
    int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &send_buffer, sizeof(send_buffer)) == 0 &&
        bind(fd, (struct sockaddr *)&address, len) == 0 && listen(fd, HTTP_BACKLOG) == 0)
        return fd;
    close(fd);
    return -1;
}

/* tls NULL: plain HTTP. */
static err_t start_daemon(struct http_door *door, int fd, unsigned flags, const struct api_tls *tls)
{
    struct http_server *server = door->server;
    struct MHD_OptionItem secure[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK2, 0, (void *)(uintptr_t)http_tls_certificate},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t)"SECURE128:-VERS-ALL:+VERS-TLS1.3"},
        {MHD_OPTION_END, 0, NULL},
    };
    if (tls == NULL)
        secure[0] = (struct MHD_OptionItem){MHD_OPTION_END, 0, NULL};
    flags |= MHD_USE_AUTO | MHD_USE_INTERNAL_POLLING_THREAD | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ITC;
    door->daemon = MHD_start_daemon(flags, 0, NULL, NULL, http_on_request, server,                          //
                                    MHD_OPTION_LISTEN_SOCKET, fd,                                           //
                                    MHD_OPTION_ARRAY, secure,                                               //
                                    MHD_OPTION_CONNECTION_LIMIT, (unsigned)HTTP_CONNECTION_MAX,             //
                                    MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_MEMORY_PER_CONNECTION, //
                                    MHD_OPTION_STRICT_FOR_CLIENT, 0, /* we are, and say why */              //
                                    MHD_OPTION_URI_LOG_CALLBACK, http_on_target, door,                      //
                                    MHD_OPTION_NOTIFY_COMPLETED, http_on_completed, server,                 //
                                    MHD_OPTION_NOTIFY_CONNECTION, http_on_connection, door, MHD_OPTION_END);
    return door->daemon != NULL ? E_OK : E_IO;
}

/* Listens there. The descriptor is the daemon's if it could begin. */
static err_t start_at(struct http_door *door, const struct endpoint *at, const struct api_tls *tls)
{
    struct sockaddr_storage address;
    socklen_t len = sizeof(address);
    int fd = listen_on(at);
    if (fd < 0)
        return E_IO;
    err_t err = getsockname(fd, (struct sockaddr *)&address, &len) == 0 ? E_OK : E_IO;
    if (err == E_OK) {
        door->at = endpoint_from_sockaddr((struct sockaddr *)&address);
        unsigned flags = door->at.addr.family == AF_INET6 ? MHD_USE_IPv6 : 0;
        err = start_daemon(door, fd, flags | (tls != NULL ? MHD_USE_TLS : 0), tls);
    }
    if (err != E_OK)
        close(fd);
    return err;
}

/* Only a socket is ever taken away: one that an earlier run left. The kernel asks for write permission to connect, which nobody but us has
 * before the mode is set. */
static int listen_at_path(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat old;
    size_t len = strlen(path);
    if (len >= sizeof(address.sun_path))
        return -1;
    memcpy(address.sun_path, path, len + 1);
    if (lstat(path, &old) == 0 && S_ISSOCK(old.st_mode))
        IGNORE(unlink(path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -1;
    if (bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
        chmod(path, S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP) == 0 && listen(fd, HTTP_BACKLOG) == 0)
        return fd;
    close(fd);
    return -1;
}

static void start_socket(struct http_server *server)
{
    int fd = server->options.socket != NULL ? listen_at_path(server->options.socket) : -1;
    if (fd >= 0 && start_daemon(&server->socket, fd, 0, NULL) != E_OK)
        close(fd);
}

static void close_server(struct http_server *server)
{
    IGNORE(http_server_trust_clients(server, NULL));
    pthread_mutex_destroy(&server->client_cas_lock);
    pthread_cond_destroy(&server->changed);
    pthread_mutex_destroy(&server->lock);
    free(server->socket_path);
    free(server);
}

static struct http_server *new_server(const struct api_options *options)
{
    struct http_server *server = calloc(1, sizeof(*server));
    char *path = options->socket != NULL ? strdup(options->socket) : NULL;
    pthread_condattr_t attributes;
    if (server == NULL || (path == NULL && options->socket != NULL)) {
        free(server);
        free(path);
        return NULL;
    }
    server->options = *options;
    server->options.socket = server->socket_path = path;
    server->port = (struct http_door){.server = server};
    server->socket = (struct http_door){.server = server, .is_socket = true};
    if (server->options.request_timeout_ms == 0)
        server->options.request_timeout_ms = HTTP_REQUEST_TIMEOUT_MS;
    if (server->options.mail_timeout_ms == 0)
        server->options.mail_timeout_ms = HTTP_MAIL_TIMEOUT_MS;
    for (size_t i = 0; i < ARRAY_LEN(server->connections); i++)
        server->connections[i].fd = -1;
    pthread_mutex_init(&server->lock, NULL);
    pthread_mutex_init(&server->client_cas_lock, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&server->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    return server;
}

static void stop_daemon(const struct http_door *door)
{
    if (door->daemon != NULL)
        MHD_stop_daemon(door->daemon);
}

err_t http_server_open(struct http_server **out, const struct api_options *options)
{
    *out = NULL;
    bool closed = options->listen.addr.family == 0;
    if (!options->allow_remote && !closed && !addr_is_loopback(&options->listen.addr))
        return E_CONFIG;
    struct http_server *server = new_server(options);
    if (server == NULL)
        return E_NO_MEMORY;
    if (!closed && start_at(&server->port, &options->listen, NULL) != E_OK) {
        close_server(server);
        return E_IO;
    }
    if (pthread_create(&server->watcher, NULL, http_watch, server) != 0) {
        stop_daemon(&server->port);
        close_server(server);
        return E_NO_MEMORY;
    }
    start_socket(server);
    *out = server;
    return E_OK;
}

err_t http_server_add(struct http_server *server, const struct endpoint *at, const struct api_tls *tls)
{
    if (server->remote_count == HTTP_REMOTE_MAX)
        return E_FULL;
    struct http_door *door = &server->remote[server->remote_count];
    *door = (struct http_door){.server = server, .is_remote = true};
    err_t err = http_server_show(tls);
    if (err == E_OK)
        err = start_at(door, at, tls);
    if (err == E_OK)
        server->remote_count++;
    return err;
}

struct endpoint http_server_remote(const struct http_server *server)
{
    return server->remote_count > 0 ? server->remote[server->remote_count - 1].at : (struct endpoint){0};
}

struct endpoint http_server_endpoint(const struct http_server *server)
{
    return server->port.at;
}

bool http_server_has_socket(const struct http_server *server)
{
    return server->socket.daemon != NULL;
}

void http_server_attach(struct http_server *server, struct store *store)
{
    server->options.store = store;
}

/* The sockets listen until the threads have ended. MHD_quiesce_daemon races with an epoll thread, and the
 * library then aborts the process. */
void http_server_free(struct http_server *server)
{
    if (server == NULL)
        return;
    if (http_server_has_socket(server))
        IGNORE(unlink(server->options.socket));
    http_drain(server);
    pthread_join(server->watcher, NULL);
    stop_daemon(&server->port);
    stop_daemon(&server->socket);
    for (size_t i = 0; i < server->remote_count; i++)
        stop_daemon(&server->remote[i]);
    http_tls_forget();
    close_server(server);
}
