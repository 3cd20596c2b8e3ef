/* One socket of the transport. */
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "base/loop_uv_lookup.h"
#include "cluster/link/raft_transport_uv.h"

static uint64_t now_of(const struct raft_transport *t)
{
    return uv_now(t->loop);
}

static struct conn *conn_make(struct raft_transport *t)
{
    struct conn *conn = calloc(1, sizeof(*conn));
    if (conn == NULL)
        return NULL;
    conn->transport = t;
    conn->slot = -1;
    conn->tcp.data = conn->connect.data = conn->write.data = conn->shutdown.data = conn;
    t->conns++;
    return conn;
}

static void let_go(struct conn *conn)
{
    if (conn->holds != 0)
        return;
    conn->transport->conns--;
    free(conn);
}

static void on_closed(uv_handle_t *handle)
{
    struct conn *conn = handle->data;
    conn->holds--;
    let_go(conn);
}

void conn_close(struct conn *conn)
{
    struct raft_transport *t = conn->transport;
    if (conn->slot >= 0) {
        t->slots[conn->slot] = NULL;
        hub_released(t->hub, conn->slot);
        conn->slot = -1;
    }
    if (conn->is_open) {
        conn->is_open = false;
        uv_close((uv_handle_t *)&conn->tcp, on_closed);
    }
    let_go(conn);
}

/* Everything that is read is used up at once, so one buffer serves all. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct conn *conn = handle->data;
    (void)suggested;
    *buf = uv_buf_init((char *)conn->transport->in, CONN_READ_LEN);
}

static void on_read(uv_stream_t *stream, ssize_t len, const uv_buf_t *buf)
{
    struct conn *conn = stream->data;
    struct raft_transport *t = conn->transport;
    if (conn->slot < 0 || len == 0)
        return;
    if (len > 0) {
        hub_input(t->hub, now_of(t), conn->slot, (struct bytes){(const uint8_t *)buf->base, (size_t)len});
        return;
    }
    uv_read_stop(stream);
    hub_ended(t->hub, now_of(t), conn->slot, len == UV_EOF ? REASON_HUNG_UP : REASON_NETWORK);
}

static void tune(struct conn *conn)
{
    int fd = -1, unsent = CONN_UNSENT_MAX;
    uv_tcp_nodelay(&conn->tcp, 1);
    if (uv_fileno((uv_handle_t *)&conn->tcp, &fd) == 0)
        IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof(unsent)));
}

static bool open_tcp(struct conn *conn)
{
    if (uv_tcp_init(conn->transport->loop, &conn->tcp) != 0)
        return false;
    conn->tcp.data = conn;
    conn->is_open = true;
    conn->holds++;
    return true;
}

static void remote_text(const struct conn *conn, char out[ADDR_TEXT_MAX])
{
    struct sockaddr_storage sa;
    int len = sizeof(sa);
    if (uv_tcp_getpeername(&conn->tcp, (struct sockaddr *)&sa, &len) != 0) {
        snprintf(out, ADDR_TEXT_MAX, "an unknown address");
        return;
    }
    struct endpoint endpoint = endpoint_from_sockaddr((const struct sockaddr *)&sa);
    endpoint_format(&endpoint, out);
}

void conn_accept(struct raft_transport *t)
{
    char remote[ADDR_TEXT_MAX];
    struct conn *conn = conn_make(t);
    t->accept_waits = conn == NULL; /* libuv gives the next one only after this */
    if (conn == NULL)
        return;
    if (!open_tcp(conn) || uv_accept((uv_stream_t *)&t->listener, (uv_stream_t *)&conn->tcp) != 0) {
        conn_close(conn);
        return;
    }
    remote_text(conn, remote);
    conn->slot = hub_accept(t->hub, now_of(t), remote);
    if (conn->slot < 0) {
        conn_close(conn);
        return;
    }
    t->slots[conn->slot] = conn;
    tune(conn);
    if (uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read) != 0)
        hub_ended(t->hub, now_of(t), conn->slot, REASON_NETWORK);
}

static void on_connect(uv_connect_t *req, int status)
{
    struct conn *conn = req->data;
    struct raft_transport *t = conn->transport;
    if (conn->slot < 0)
        return;
    bool success = status == 0 && uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read) == 0;
    if (success)
        tune(conn);
    hub_connected(t->hub, now_of(t), conn->slot, success);
}

static void connect_to(struct conn *conn, struct endpoint at)
{
    struct raft_transport *t = conn->transport;
    struct sockaddr_storage sa;
    if (endpoint_to_sockaddr(&at, &sa) == 0 || !open_tcp(conn) ||
        uv_tcp_connect(&conn->connect, &conn->tcp, (const struct sockaddr *)&sa, on_connect) != 0)
        hub_connected(t->hub, now_of(t), conn->slot, false);
}

static void end_lookup(struct conn *conn)
{
    struct conn **link = &conn->transport->resolving;
    while (*link != conn)
        link = &(*link)->next_resolving;
    *link = conn->next_resolving;
    conn->holds--;
}

static void on_resolved(void *context, const struct host_addresses *found)
{
    struct conn *conn = context;
    struct hub *hub = conn->transport->hub;
    bool late = conn->slot < 0 || hub->slots[conn->slot].state != SLOT_CONNECTING;
    end_lookup(conn);
    hub_lookup_end(hub, conn->resolve_id, found, late);
    if (!late)
        connect_to(conn, hub_lookup_endpoint(hub, conn->slot));
    else if (conn->slot < 0)
        let_go(conn);
}

static void resolve(struct conn *conn, const struct transport_peer *peer)
{
    struct raft_transport *t = conn->transport;
    int family = raft_transport_listening(t).addr.family == AF_INET ? AF_INET : AF_UNSPEC;
    memcpy(conn->resolve_id, peer->id, NODE_ID_LEN);
    conn->next_resolving = t->resolving;
    t->resolving = conn;
    conn->holds++;
    err_t err = loop_lookup_start(&conn->lookup, t->loop, peer->host, family, on_resolved, conn);
    if (err != E_OK)
        on_resolved(conn, &(struct host_addresses){.error = err_text(err)});
}

void conn_cancel_lookups(struct raft_transport *t)
{
    while (t->resolving != NULL) {
        struct conn *conn = t->resolving;
        t->resolving = conn->next_resolving;
        loop_lookup_cancel(conn->lookup);
        conn->holds--;
        if (conn->slot < 0)
            let_go(conn);
    }
}

void conn_dial(struct raft_transport *t, int slot)
{
    struct conn *conn = conn_make(t);
    const struct transport_peer *peer = hub_dial_target(t->hub, slot);
    struct endpoint endpoint = {.port = peer->port};
    hub_dialing(t->hub, slot);
    if (conn == NULL) {
        hub_connected(t->hub, now_of(t), slot, false);
        return;
    }
    conn->slot = slot;
    t->slots[slot] = conn;
    if (addr_parse(&endpoint.addr, peer->host) == E_OK)
        connect_to(conn, endpoint);
    else if (hub_lookup_begin(t->hub, slot))
        resolve(conn, peer);
    else
        connect_to(conn, hub_lookup_endpoint(t->hub, slot));
}

static void on_written(uv_write_t *req, int status)
{
    struct conn *conn = req->data;
    struct raft_transport *t = conn->transport;
    conn->writing = false;
    if (conn->slot < 0)
        return;
    if (status != 0)
        hub_ended(t->hub, now_of(t), conn->slot, REASON_NETWORK);
    else
        hub_written(t->hub, conn->slot, conn->write_len);
}

static void on_shutdown(uv_shutdown_t *req, int status)
{
    (void)req, (void)status; /* now the other side ends it, or the drain timer */
}

/* True if the socket takes more right away. */
static bool write_some(struct conn *conn, size_t len)
{
    struct raft_transport *t = conn->transport;
    uv_buf_t buf = uv_buf_init((char *)conn->out, (unsigned)len);
    int sent = uv_try_write((uv_stream_t *)&conn->tcp, &buf, 1);
    if (sent == UV_EAGAIN)
        sent = 0;
    if (sent < 0) {
        hub_ended(t->hub, now_of(t), conn->slot, REASON_NETWORK);
        return false;
    }
    if ((size_t)sent == len) {
        hub_written(t->hub, conn->slot, len);
        return true;
    }
    buf = uv_buf_init((char *)conn->out + sent, (unsigned)(len - (size_t)sent));
    conn->write_len = len;
    if (uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &buf, 1, on_written) != 0)
        hub_ended(t->hub, now_of(t), conn->slot, REASON_NETWORK);
    else
        conn->writing = true;
    return false;
}

void conn_flush(struct conn *conn)
{
    struct raft_transport *t = conn->transport;
    if (!conn->is_open || conn->shut)
        return;
    for (int i = 0; i < CONN_WRITES_A_TURN && !conn->writing; i++) {
        size_t len = hub_output(t->hub, now_of(t), conn->slot, conn->out, sizeof(conn->out));
        if (len != 0) {
            if (!write_some(conn, len))
                return;
            continue;
        }
        if (t->hub->slots[conn->slot].state == SLOT_DRAIN) {
            conn->shut = true;
            if (uv_shutdown(&conn->shutdown, (uv_stream_t *)&conn->tcp, on_shutdown) != 0)
                hub_ended(t->hub, now_of(t), conn->slot, REASON_NETWORK);
        }
        return;
    }
}
