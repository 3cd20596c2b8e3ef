/* http_server_connection.c - the table of open connections and their deadlines. */
#include <fcntl.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "api/http/http_server_internal.h"
#include "base/ignore.h"

enum { API_NICE = 10 };

uint64_t http_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void http_connection_rearm(struct http_server *server, struct http_connection *slot)
{
    slot->deadline_ms = http_now_ms() + server->options.request_timeout_ms;
}

void http_hold(struct exchange *x, bool hold)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct http_connection *slot = info != NULL ? info->socket_context : NULL;
    if (slot == NULL)
        return;
    slot->waits = hold;
    slot->owes_response |= hold;
    /* The time that it waited was not its client's: as the oldest, the next one to come would end it before its answer is out. */
    if (!hold && slot->deadline_ms != UINT64_MAX)
        http_connection_rearm(x->server, slot);
}

void http_begin_work(struct exchange *x)
{
    pthread_mutex_lock(&x->server->lock);
    http_hold(x, true);
    pthread_mutex_unlock(&x->server->lock);
}

void http_expect_reading(struct exchange *x)
{
    pthread_mutex_lock(&x->server->lock);
    http_hold(x, false);
    pthread_cond_broadcast(&x->server->changed);
    pthread_mutex_unlock(&x->server->lock);
}

void http_body_progressed(struct exchange *x, size_t len)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct http_connection *slot = info != NULL ? info->socket_context : NULL;
    if (slot == NULL || x->body_len % HTTP_PROGRESS_MIN >= len)
        return;
    pthread_mutex_lock(&x->server->lock);
    if (slot->deadline_ms != UINT64_MAX)
        http_connection_rearm(x->server, slot);
    pthread_mutex_unlock(&x->server->lock);
}

/* Of a client that does not read what it was sent, the kernel would keep that for as long as it likes: it is thrown away. */
static void cut(struct http_connection *c)
{
    static const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    int unread = 0;
    if (ioctl(c->fd, SIOCOUTQ, &unread) == 0 && unread > 0)
        IGNORE(setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)));
    shutdown(c->fd, SHUT_RDWR);
    c->deadline_ms = UINT64_MAX;
}

/* Who has taken longest with its request, or has none, makes room for the next one: an idle or slow client delays nobody. */
static void make_room(struct http_server *server, const struct http_door *door)
{
    struct http_connection *slowest = NULL;
    size_t count = 0;
    for (size_t i = 0; i < ARRAY_LEN(server->connections); i++) {
        struct http_connection *c = &server->connections[i];
        if (c->fd < 0 || c->door != door || c->deadline_ms == UINT64_MAX)
            continue;
        count++;
        if (!c->waits && (slowest == NULL || c->deadline_ms < slowest->deadline_ms))
            slowest = c;
    }
    if (count >= HTTP_CONNECTION_BUSY && slowest != NULL)
        cut(slowest);
}

static void connection_started(const struct http_door *door, struct MHD_Connection *connection, void **slot)
{
    struct http_server *server = door->server;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (info == NULL)
        return;
    make_room(server, door);
    for (size_t i = 0; i < ARRAY_LEN(server->connections); i++) {
        struct http_connection *c = &server->connections[i];
        if (c->fd >= 0)
            continue;
        c->fd = fcntl(info->connect_fd, F_DUPFD_CLOEXEC, 0);
        if (c->fd < 0)
            return;
        c->door = door;
        c->waits = c->owes_response = false;
        c->taken = 0;
        http_connection_rearm(server, c);
        *slot = c;
        pthread_cond_broadcast(&server->changed);
        return;
    }
}

/* Members first: where processors are short, those who ask wait, not the loop. Each door has a thread, which brings its first connection here. */
static void give_way(void)
{
    static _Thread_local bool given;
    if (!given)
        IGNORE(
            setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + API_NICE)); /* per thread on Linux */
    given = true;
}

void http_on_connection(void *context, struct MHD_Connection *connection, void **slot,
                        enum MHD_ConnectionNotificationCode code)
{
    const struct http_door *door = context;
    struct http_server *server = door->server;
    give_way();
    if (code == MHD_CONNECTION_NOTIFY_STARTED && door->is_remote)
        http_tls_begin(server, connection);
    pthread_mutex_lock(&server->lock);
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        connection_started(door, connection, slot);
    } else if (*slot != NULL) {
        struct http_connection *c = *slot;
        close(c->fd);
        c->fd = -1;
        *slot = NULL;
    }
    pthread_mutex_unlock(&server->lock);
}

/* A backup may take its time on a thin line: its client does what it can. */
static bool reads_on(struct http_connection *c)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    int unread = 0;
    if (ioctl(c->fd, SIOCOUTQ, &unread) != 0)
        return false;
    if (unread == 0) /* The client has read everything, so any delay of a response is the server's. */
        return c->owes_response;
    if (getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return false;
    uint64_t more = info.tcpi_bytes_acked - c->taken;
    c->taken = info.tcpi_bytes_acked;
    return more >= HTTP_PROGRESS_MIN;
}

void http_connections_expire(struct http_server *server, uint64_t now, uint64_t *next)
{
    for (size_t i = 0; i < ARRAY_LEN(server->connections); i++) {
        struct http_connection *c = &server->connections[i];
        if (c->fd < 0 || c->waits)
            continue;
        if (c->deadline_ms <= now && reads_on(c))
            http_connection_rearm(server, c);
        if (c->deadline_ms <= now)
            cut(c);
        else if (c->deadline_ms < *next)
            *next = c->deadline_ms;
    }
}
