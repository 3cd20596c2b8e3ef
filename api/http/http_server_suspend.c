/* http_server_suspend.c - suspended requests: event streams with nothing to send, and operations that wait for
 * the event loop. A watcher thread resumes them when they are due and enforces the connection deadlines. A stream
 * checks its credential before each batch of events, and once a second while idle. */
#include <stdlib.h>
#include <string.h>

#include "api/http/http_server_internal.h"

enum {
    STREAM_LIFE_MS = 600000,
    STREAM_QUIET_MS =
        10000, /* then a comment tells that the line is alive, and finds out whether the client is */
    STREAM_LOOK_MS = 300, /* between two looks for something new */
    STREAM_RECHECK_MS = 1000,
    STREAM_BLOCK = 4096,
    DRAIN_MS = 1000, /* for the last replies at shutdown */
    SLOW_FACTOR = 5, /* multiplies the timeout of an OP_SLOW operation */
};

static void rest(struct exchange *x)
{
    struct http_server *server = x->server;
    MHD_suspend_connection(x->connection); /* first: it may be woken at once */
    pthread_mutex_lock(&server->lock);
    x->stream.rests = true;
    http_hold(x, true); /* it has read what there was */
    server->suspended++;
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->lock);
}

/* MHD's thread: more of the body. 0: the connection was suspended. */
static ssize_t read_more(void *context, uint64_t position, char *out, size_t max)
{
    struct exchange *x = context;
    struct http_stream *stream = &x->stream;
    uint64_t now_ms = http_now_ms();
    (void)position;
    if (stream->text == NULL || stream->text[stream->at] == '\0') {
        if (now_ms >= stream->end_ms || http_credential_status(x) != E_OK)
            return MHD_CONTENT_READER_END_OF_STREAM;
        stream->recheck_ms = now_ms + STREAM_RECHECK_MS;
        free(stream->text);
        stream->seen = event_last_seq();
        stream->text = x->reply.more(&x->server->options, x->user.role, &x->reply.cursor);
        stream->at = 0;
        if (stream->text == NULL && now_ms >= stream->quiet_ms)
            stream->text = strdup(":\n\n");
        if (stream->text != NULL) {
            stream->quiet_ms = now_ms + STREAM_QUIET_MS;
            http_expect_reading(x);
        }
    }
    if (stream->text == NULL) {
        pthread_mutex_lock(&x->server->lock);
        bool over = x->server->stopping;
        pthread_mutex_unlock(&x->server->lock);
        if (over)
            return MHD_CONTENT_READER_END_OF_STREAM;
        rest(x);
        return 0;
    }
    size_t len = strlen(stream->text + stream->at);
    len = len < max ? len : max;
    memcpy(out, stream->text + stream->at, len);
    stream->at += len;
    return (ssize_t)len;
}

struct MHD_Response *http_stream_open(struct exchange *x)
{
    struct http_server *server = x->server;
    pthread_mutex_lock(&server->lock);
    bool has_room = server->stream_count < HTTP_STREAM_MAX;
    if (has_room) {
        server->stream_count++;
        x->stream = (struct http_stream){
            .open = true, .end_ms = http_now_ms() + STREAM_LIFE_MS, .next = server->streams};
        server->streams = x;
        http_hold(x, true);
    }
    pthread_mutex_unlock(&server->lock);
    return has_room ? MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK, read_more, x, NULL)
                    : NULL;
}

void http_stream_close(struct exchange *x)
{
    struct http_server *server = x->server;
    if (!x->stream.open)
        return;
    pthread_mutex_lock(&server->lock);
    struct exchange **at = &server->streams;
    while (*at != x)
        at = &(*at)->stream.next;
    *at = x->stream.next;
    server->stream_count--;
    http_hold(x, false);
    pthread_mutex_unlock(&server->lock);
    free(x->stream.text);
}

/* Somebody has something to say, or an end. */
static struct exchange *find_due(struct http_server *server, uint64_t now_ms, uint64_t *next_ms)
{
    for (struct exchange *x = server->streams; x != NULL; x = x->stream.next) {
        if (!x->stream.rests)
            continue;
        if (server->stopping || now_ms >= x->stream.quiet_ms || now_ms >= x->stream.recheck_ms ||
            event_last_seq() > x->stream.seen)
            return x;
        if (now_ms + STREAM_LOOK_MS < *next_ms)
            *next_ms = now_ms + STREAM_LOOK_MS;
    }
    return NULL;
}

static void resume_streams(struct http_server *server, uint64_t now_ms, uint64_t *next_ms)
{
    struct exchange *x;
    while ((x = find_due(server, now_ms, next_ms)) != NULL) {
        x->stream.rests = false;
        pthread_mutex_unlock(&server->lock);
        MHD_resume_connection(x->connection);
        pthread_mutex_lock(&server->lock);
        server->suspended--;
        pthread_cond_broadcast(&server->changed);
    }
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

/* Any thread, once per suspended request. x belongs to MHD's thread again as soon as it is resumed. */
static void finish(void *context, struct reply reply)
{
    struct exchange *x = context;
    struct http_server *server = x->server;
    pthread_mutex_lock(&server->lock);
    x->reply = reply;
    x->answered = true;
    if (x->is_waiting)
        unlink_waiting(server, x);
    pthread_mutex_unlock(&server->lock);
    MHD_resume_connection(x->connection);
    pthread_mutex_lock(&server->lock);
    server->suspended--;
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->lock);
}

static void fail(struct exchange *x, err_t err)
{
    struct reply reply = {0};
    reply_error(&reply, err, x->operation->subject);
    finish(x, reply);
}

bool http_defer(struct exchange *x, struct op *op)
{
    struct http_server *server = x->server;
    pthread_mutex_lock(&server->lock);
    bool stopping = server->stopping;
    if (!stopping)
        server->suspended++;
    pthread_mutex_unlock(&server->lock);
    if (stopping) {
        op_free(op);
        reply_problem(&x->reply, PROBLEM_NOT_READY, "The server is shutting down");
        return false;
    }
    x->operation = op->def;
    uint64_t timeout_ms =
        (uint64_t)server->options.mail_timeout_ms * ((op->flags & OP_SLOW) != 0 ? SLOW_FACTOR : 1);
    MHD_suspend_connection(x->connection); /* before the mail: the answer may come at once */
    uint64_t id;
    err_t err = mailbox_put(server->options.mailbox, op, finish, x, &id);
    if (err != E_OK) {
        fail(x, err);
        return true;
    }
    pthread_mutex_lock(&server->lock);
    if (!x->answered) {
        x->mail_id = id;
        x->deadline_ms = http_now_ms() + timeout_ms;
        x->is_waiting = true;
        x->next = server->waiting;
        server->waiting = x;
        pthread_cond_broadcast(&server->changed);
    }
    pthread_mutex_unlock(&server->lock);
    return true;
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
            fail(x, err);
            pthread_mutex_lock(&server->lock);
            continue;
        }
        http_connections_expire(server, now, &next);
        resume_streams(server, now, &next);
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
