#include "gm-agent/daemon/status_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gm-agent/daemon/status_client.h"

static void on_closed(uv_handle_t *handle)
{
    struct status_request *request = handle->data;
    if (--request->open_handles == 0) {
        request->server->client_count--;
        free(request);
    }
}

static void close_request(struct status_request *request)
{
    if (request->is_closing)
        return;
    request->is_closing = true;
    uv_close((uv_handle_t *)&request->pipe, on_closed);
    uv_close((uv_handle_t *)&request->timer, on_closed);
}

static void on_timeout(uv_timer_t *timer)
{
    close_request(timer->data);
}

static void on_written(uv_write_t *write, int status)
{
    (void)status;
    close_request(write->data);
}

void status_server_answer(struct status_request *request, size_t len)
{
    uv_buf_t buffer = uv_buf_init(request->answer, (unsigned)len);
    request->write.data = request;
    uv_read_stop((uv_stream_t *)&request->pipe);
    if (uv_write(&request->write, (uv_stream_t *)&request->pipe, &buffer, 1, on_written) != 0)
        close_request(request);
}

static void on_deferred(uv_timer_t *timer)
{
    struct status_request *request = timer->data;
    request->resume(request->context, request);
}

void status_server_defer(struct status_request *request, uint64_t delay_ms,
                         void (*resume)(void *context, struct status_request *request), void *context)
{
    request->resume = resume;
    request->context = context;
    uv_read_stop((uv_stream_t *)&request->pipe);
    uv_timer_start(&request->timer, on_deferred, delay_ms, 0); /* It fails only while closing. */
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    struct status_request *request = handle->data;
    (void)suggested;
    *buffer = uv_buf_init(request->line + request->line_len,
                          (unsigned)(sizeof(request->line) - 1 - request->line_len));
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buffer)
{
    struct status_request *request = stream->data;
    (void)buffer;
    if (got < 0) {
        close_request(request);
        return;
    }
    request->line_len += (size_t)got;
    request->line[request->line_len] = '\0';
    char *end = strchr(request->line, '\n');
    if (end != NULL) {
        *end = '\0';
        request->server->on_request(request->server->context, request);
    } else if (request->line_len == sizeof(request->line) - 1) {
        close_request(request);
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct status_server *server = listener->data;
    struct status_request *request = status == 0 ? calloc(1, sizeof(*request)) : NULL;
    if (request == NULL)
        return;
    request->server = server;
    request->pipe.data = request->timer.data = request;
    request->open_handles = 2;
    server->client_count++;
    uv_pipe_init(server->uv, &request->pipe, 0);
    uv_timer_init(server->uv, &request->timer);
    if (uv_accept(listener, (uv_stream_t *)&request->pipe) != 0 || server->client_count > STATUS_CLIENT_MAX ||
        uv_timer_start(&request->timer, on_timeout, STATUS_CLIENT_TIMEOUT_MS, 0) != 0 ||
        uv_read_start((uv_stream_t *)&request->pipe, on_alloc, on_read) != 0)
        close_request(request);
}

/* Removes only the socket of an agent that was killed. Anything else at the path makes the bind fail. */
static void remove_stale(const char *path)
{
    struct stat st;
    if (lstat(path, &st) == 0 && S_ISSOCK(st.st_mode) && !status_answered(path))
        unlink(path);
}

err_t status_server_open(struct status_server *server, const char *path, char *why, size_t why_size)
{
    if (path[0] == '\0')
        return E_OK;
    remove_stale(path);
    mode_t old = umask(0177);
    uv_pipe_init(server->uv, &server->pipe, 0);
    server->pipe.data = server;
    int failed = uv_pipe_bind(&server->pipe, path);
    umask(old);
    if (failed == 0)
        failed = uv_listen((uv_stream_t *)&server->pipe, STATUS_CLIENT_MAX, on_connection);
    if (failed != 0) {
        snprintf(why, why_size, "status_socket %s: %s", path, uv_strerror(failed));
        return failed == UV_EACCES ? E_PERMISSION : E_IO;
    }
    return E_OK;
}
