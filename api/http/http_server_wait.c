/* http_server_wait.c - requests that wait for the loop, and the watcher: a thread that sleeps until the next
 * deadline, answers for a loop that is late, and cuts connections that take too long. */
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

enum {
    DRAIN_MS = 1000, /* for the last answers, when the server ends */
    API_NICE = 10,
};

uint64_t http_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void unlink_waiting(struct http_server *server, struct exchange *x)
{
    struct exchange **at = &server->waiting;
    while (*at != NULL && *at != x)
        at = &(*at)->next;
    if (*at != NULL)
        *at = x->next;
    x->is_waiting = false;
}

void http_hold(struct exchange *x, bool hold)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct http_connection *slot = info != NULL ? info->socket_context : NULL;
    if (slot == NULL)
        return;
    slot->waits = hold;
    /* The time that it waited was not its client's: as the oldest, the next one to come would end it before its answer is out. */
    if (!hold && slot->deadline_ms != UINT64_MAX)
        http_connection_rearm(x->server, slot);
}

/* Any thread, once per suspended request. x belongs to MHD's thread again as soon as it is resumed. */
static void finish(struct exchange *x, const struct mail_answer *answer)
{
    struct http_server *server = x->server;
    pthread_mutex_lock(&server->lock);
    x->answer = *answer;
    x->answered = true;
    http_hold(x, false);
    if (x->is_waiting)
        unlink_waiting(server, x);
    pthread_mutex_unlock(&server->lock);
    MHD_resume_connection(x->connection);
    pthread_mutex_lock(&server->lock);
    server->suspended--;
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->lock);
}

static void on_answered(void *context, const struct mail_answer *answer)
{
    finish(context, answer);
}

/* To make a signing key or a backup takes seconds where a machine is slow or busy, and to join a cluster while its leader changes. */
static uint64_t wait_ms(const struct exchange *x)
{
    enum { LONG_TIMES = 5 };
    uint64_t ms = x->server->options.mail_timeout_ms;
    enum mailbox_kind kind = x->reply.mail.kind;
    return kind == MAIL_SIGNING_ROTATE || kind == MAIL_BACKUP || kind == MAIL_JOIN ? LONG_TIMES * ms : ms;
}

bool http_defer(struct exchange *x)
{
    struct http_server *server = x->server;
    pthread_mutex_lock(&server->lock);
    bool stopping = server->stopping;
    if (!stopping)
        server->suspended++;
    http_hold(x, true);
    pthread_mutex_unlock(&server->lock);
    if (stopping) {
        x->reply.deferred = false;
        reply_problem(&x->reply, PROBLEM_NOT_READY, "The server is shutting down");
        return false;
    }
    if (x->method != METHOD_GET) {
        http_describe(x, &x->reply.mail.audit);
        x->reply.mail.mark = x->mark;
    }
    MHD_suspend_connection(x->connection); /* before the mail: the answer may come at once */
    uint64_t id;
    err_t err = mailbox_put(server->options.mailbox, &x->reply.mail, on_answered, x, &id);
    if (err != E_OK) {
        finish(x, &(struct mail_answer){.err = err});
        return true;
    }
    pthread_mutex_lock(&server->lock);
    if (!x->answered) {
        x->mail_id = id;
        x->deadline_ms = http_now_ms() + wait_ms(x);
        x->is_waiting = true;
        x->next = server->waiting;
        server->waiting = x;
        pthread_cond_broadcast(&server->changed);
    }
    pthread_mutex_unlock(&server->lock);
    return true;
}

void http_connection_rearm(struct http_server *server, struct http_connection *slot)
{
    slot->deadline_ms = http_now_ms() + server->options.request_timeout_ms;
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
        c->waits = false;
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
        IGNORE(setpriority(PRIO_PROCESS, 0, API_NICE)); /* of this thread alone, on Linux */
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

/* A request whose time is over and whose mail could be taken back; NULL if there is none. */
static struct exchange *overdue(struct http_server *server, uint64_t now, uint64_t *next)
{
    for (struct exchange *x = server->waiting; x != NULL; x = x->next) {
        if (!server->stopping && x->deadline_ms > now) {
            if (x->deadline_ms < *next)
                *next = x->deadline_ms;
            continue;
        }
        if (mailbox_cancel(server->options.mailbox, x->mail_id))
            return x;
        x->deadline_ms = UINT64_MAX; /* its answer is on the way */
    }
    return NULL;
}

/* A backup may take its time on a thin line: its client does what it can. */
static bool reads_on(struct http_connection *c)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    int unread = 0;
    if (ioctl(c->fd, SIOCOUTQ, &unread) != 0 || unread == 0 ||
        getsockopt(c->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
        return false;
    uint64_t more = info.tcpi_bytes_acked - c->taken;
    c->taken = info.tcpi_bytes_acked;
    return more >= HTTP_READ_MIN;
}

static void cut_slow(struct http_server *server, uint64_t now, uint64_t *next)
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

static void wait_until(struct http_server *server, uint64_t until_ms)
{
    if (until_ms == UINT64_MAX) {
        pthread_cond_wait(&server->changed, &server->lock);
        return;
    }
    struct timespec until = {(time_t)(until_ms / 1000), (long)(until_ms % 1000) * 1000000};
    pthread_cond_timedwait(&server->changed, &server->lock, &until);
}

void *http_watch(void *context)
{
    struct http_server *server = context;
    pthread_mutex_lock(&server->lock);
    while (!server->watcher_ends) {
        uint64_t now = http_now_ms(), next = UINT64_MAX;
        struct exchange *x = overdue(server, now, &next);
        if (x != NULL) {
            unlink_waiting(server, x);
            err_t err = server->stopping ? E_CANCELED : E_TIMEOUT;
            pthread_mutex_unlock(&server->lock);
            finish(x, &(struct mail_answer){.err = err});
            pthread_mutex_lock(&server->lock);
            continue;
        }
        cut_slow(server, now, &next);
        http_streams_look(server, now, &next);
        wait_until(server, next);
    }
    pthread_mutex_unlock(&server->lock);
    return NULL;
}

void http_drain(struct http_server *server)
{
    pthread_mutex_lock(&server->lock);
    server->stopping = true;
    pthread_cond_broadcast(&server->changed);
    while (server->suspended > 0)
        pthread_cond_wait(&server->changed, &server->lock);
    uint64_t end = http_now_ms() + DRAIN_MS;
    while (server->active > 0 && http_now_ms() < end)
        wait_until(server, end);
    server->watcher_ends = true;
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->lock);
}
