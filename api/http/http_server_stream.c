/* http_server_stream.c - answers that go on: server-sent events. The connection is suspended while there is nothing new, and the watcher looks
 * for that while somebody listens. The credential is checked before each batch of events and once a second while idle. */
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

/* What is sent now is to be read in the time that any answer has. */
static void expect_reading(struct exchange *x)
{
    pthread_mutex_lock(&x->server->lock);
    http_hold(x, false);
    pthread_cond_broadcast(&x->server->changed);
    pthread_mutex_unlock(&x->server->lock);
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
            expect_reading(x);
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

void http_streams_look(struct http_server *server, uint64_t now_ms, uint64_t *next_ms)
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
