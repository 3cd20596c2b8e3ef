/* join_port_loop_uv.c - the join port on libuv. The request and the reply each follow a 32-bit length. The
 * messages authenticate themselves (join.h, enrol.h), so the connection is plain TCP. */
#include <stdlib.h>
#include <uv.h>

#include "base/tcp_ask.h"
#include "cluster/join/join.h"
#include "cluster/services/join_port.h"

enum { CONNECTION_MAX = 16, CONNECTION_TIMEOUT_MS = 10000, LENGTH_LEN = TCP_ASK_LENGTH_LEN };

struct connection {
    struct join_port *port;
    uv_tcp_t tcp;
    uv_timer_t timer;
    uv_write_t write;
    unsigned references; /* one for each open handle, and one while the handler owes a reply */
    bool closing, has_request;
    size_t len; /* bytes received */
    uint8_t in[LENGTH_LEN + JOIN_REQUEST_MAX];
    uint8_t out[LENGTH_LEN + JOIN_ANSWER_MAX];
};

struct join_port {
    join_port_handler handler;
    void *owner;
    uv_tcp_t listener;
    struct connection *table[CONNECTION_MAX]; /* oldest first */
    size_t count;
    unsigned references; /* one for the listener, and one for each connection until it is freed */
    void (*done)(void *context);
    void *done_context;
};

static void release_port(struct join_port *port)
{
    if (--port->references > 0)
        return;
    if (port->done != NULL)
        port->done(port->done_context);
    free(port);
}

static void remove_from_table(struct join_port *port, const struct connection *conn)
{
    size_t kept = 0;
    for (size_t i = 0; i < port->count; i++)
        if (port->table[i] != conn)
            port->table[kept++] = port->table[i];
    port->count = kept;
}

static void release_connection(struct connection *conn)
{
    if (--conn->references > 0)
        return;
    remove_from_table(conn->port, conn);
    release_port(conn->port);
    free(conn);
}

static void on_closed(uv_handle_t *handle)
{
    release_connection(handle->data);
}

static void disconnect(struct connection *conn)
{
    if (conn->closing)
        return;
    conn->closing = true;
    uv_close((uv_handle_t *)&conn->tcp, on_closed);
    uv_close((uv_handle_t *)&conn->timer, on_closed);
}

static void on_written(uv_write_t *write, int status)
{
    (void)status;
    disconnect(write->data);
}

static void on_reply(void *context, struct bytes reply)
{
    struct connection *conn = context;
    struct writer w = writer_over(conn->out, sizeof(conn->out));
    write_u32(&w, (uint32_t)reply.len);
    write_bytes(&w, reply);
    uv_buf_t buf = uv_buf_init((char *)conn->out, (unsigned)w.len);
    if (!conn->closing && writer_end(&w) == E_OK &&
        uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &buf, 1, on_written) != 0)
        disconnect(conn);
    release_connection(conn);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct connection *conn = handle->data;
    (void)suggested;
    *buf = uv_buf_init((char *)conn->in + conn->len, (unsigned)(sizeof(conn->in) - conn->len));
}

static void on_read(uv_stream_t *stream, ssize_t received, const uv_buf_t *buf)
{
    struct connection *conn = stream->data;
    char remote[ADDR_TEXT_MAX] = "?";
    struct sockaddr_storage from;
    int from_len = sizeof(from);
    (void)buf;
    conn->len += received > 0 ? (size_t)received : 0;
    struct reader r = reader_over((struct bytes){conn->in, conn->len});
    uint32_t request_len = read_u32(&r);
    if (received < 0 || conn->has_request || request_len > JOIN_REQUEST_MAX) {
        disconnect(conn);
        return;
    }
    if (r.err != E_OK || reader_left(&r) < request_len)
        return; /* The request is incomplete. */
    if (uv_tcp_getpeername(&conn->tcp, (struct sockaddr *)&from, &from_len) == 0) {
        struct endpoint at = endpoint_from_sockaddr((struct sockaddr *)&from);
        endpoint_format(&at, remote);
    }
    conn->has_request = true;
    conn->references++;
    conn->port->handler(conn->port->owner, read_bytes(&r, request_len), remote, on_reply, conn);
}

static void on_timeout(uv_timer_t *timer)
{
    disconnect(timer->data);
}

/* If the table is full, drops the oldest connection that has not sent a request. */
static void make_room(struct join_port *port)
{
    for (size_t i = 0; i < CONNECTION_MAX && port->count == CONNECTION_MAX; i++) {
        if (!port->table[i]->has_request) {
            disconnect(port->table[i]);
            remove_from_table(port, port->table[i]);
        }
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct join_port *port = listener->data;
    struct connection *conn = status == 0 ? calloc(1, sizeof(*conn)) : NULL;
    if (conn == NULL)
        return;
    conn->port = port;
    uv_tcp_init(listener->loop, &conn->tcp);
    uv_timer_init(listener->loop, &conn->timer);
    conn->tcp.data = conn->timer.data = conn->write.data = conn;
    conn->references = 2;
    port->references++;
    make_room(port);
    if (uv_accept(listener, (uv_stream_t *)&conn->tcp) != 0 || port->count == CONNECTION_MAX) {
        disconnect(conn);
        return;
    }
    port->table[port->count++] = conn;
    uv_timer_start(&conn->timer, on_timeout, CONNECTION_TIMEOUT_MS, 0);
    if (uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read) != 0)
        disconnect(conn);
}

static void on_listener_closed(uv_handle_t *handle)
{
    release_port(handle->data);
}

err_t join_port_listen(struct join_port **out, struct uv_loop_s *loop, const struct endpoint *at,
                       join_port_handler handler, void *owner)
{
    struct sockaddr_storage addr;
    struct join_port *port = calloc(1, sizeof(*port));
    *out = NULL;
    if (port == NULL)
        return E_NO_MEMORY;
    *port = (struct join_port){.handler = handler, .owner = owner, .references = 1};
    if (endpoint_to_sockaddr(at, &addr) == 0 || uv_tcp_init(loop, &port->listener) != 0) {
        free(port);
        return E_IO;
    }
    port->listener.data = port;
    if (uv_tcp_bind(&port->listener, (struct sockaddr *)&addr, 0) != 0 ||
        uv_listen((uv_stream_t *)&port->listener, CONNECTION_MAX, on_connection) != 0) {
        join_port_stop(port, NULL, NULL);
        return E_IO;
    }
    *out = port;
    return E_OK;
}

void join_port_stop(struct join_port *port, void (*done)(void *context), void *context)
{
    port->done = done;
    port->done_context = context;
    for (size_t i = 0; i < port->count; i++)
        disconnect(port->table[i]);
    uv_close((uv_handle_t *)&port->listener, on_listener_closed);
}
