#include "server/daemon/join_client.h"

#include <stdlib.h>

#include "base/loop_uv_lookup.h"
#include "base/tcp_ask.h"

struct join_call {
    struct join_call_options options;
    struct join_call **slot; /* NULL: canceled */
    enum { CALL_DELAYED, CALL_RESOLVING, CALL_OPEN, CALL_CLOSING } state;
    struct host_addresses found;
    size_t tried;
    struct join_reply reply;
    struct loop_lookup *lookup;
    uv_timer_t timer;
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    size_t request_len, received;
    uint8_t frames[]; /* the request and then the reply, each preceded by its length */
};

static void try_next_address(struct join_call *call);

static void on_timer_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void finish(struct join_call *call)
{
    uv_close((uv_handle_t *)&call->timer, on_timer_closed);
    if (call->slot == NULL)
        return;
    *call->slot = NULL;
    call->options.done(call->options.context, &call->reply);
}

static void on_disconnected(uv_handle_t *tcp)
{
    try_next_address(tcp->data);
}

static void disconnect(struct join_call *call, err_t err)
{
    if (call->state != CALL_OPEN)
        return;
    call->state = CALL_CLOSING;
    call->reply.err = err;
    uv_close((uv_handle_t *)&call->tcp, on_disconnected);
}

static void on_timeout(uv_timer_t *timer)
{
    disconnect(timer->data, E_TIMEOUT);
}

static void on_alloc(uv_handle_t *tcp, size_t suggested, uv_buf_t *buf)
{
    struct join_call *call = tcp->data;
    (void)suggested;
    *buf = uv_buf_init((char *)call->frames + call->request_len + call->received,
                       (unsigned)(TCP_ASK_LENGTH_LEN + call->options.reply_max - call->received));
}

static void on_read(uv_stream_t *tcp, ssize_t got, const uv_buf_t *buf)
{
    struct join_call *call = tcp->data;
    (void)buf;
    call->received += got > 0 ? (size_t)got : 0;
    struct reader r = reader_over((struct bytes){call->frames + call->request_len, call->received});
    uint32_t len = read_u32(&r);
    if (got < 0 || (r.err == E_OK && len == 0)) {
        disconnect(call, E_IO);
    } else if (r.err == E_OK && len > call->options.reply_max) {
        disconnect(call, E_LIMIT);
    } else if (r.err == E_OK && reader_left(&r) >= len) {
        struct bytes body = read_bytes(&r, len);
        bool wanted = call->options.is_wanted == NULL || call->options.is_wanted(body);
        call->reply.body = wanted ? body : (struct bytes){0};
        disconnect(call, wanted ? E_OK : E_IO);
    }
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct join_call *call = connect->handle->data;
    uv_buf_t buf = uv_buf_init((char *)call->frames, (unsigned)call->request_len);
    if (status != 0 || uv_write(&call->write, connect->handle, &buf, 1, NULL) != 0 ||
        uv_read_start(connect->handle, on_alloc, on_read) != 0)
        disconnect(call, E_IO);
}

static void try_next_address(struct join_call *call)
{
    struct sockaddr_storage to;
    if (call->slot == NULL || call->reply.err == E_OK || call->tried == call->found.count) {
        finish(call);
        return;
    }
    call->reply = (struct join_reply){.from = {call->found.list[call->tried++], call->options.server.port}};
    if (call->options.assume_last && call->tried == call->found.count) {
        finish(call);
        return;
    }
    call->state = CALL_OPEN;
    call->received = 0;
    uv_tcp_init(call->timer.loop, &call->tcp);
    call->tcp.data = call;
    uv_timer_start(&call->timer, on_timeout, call->options.timeout_ms, 0);
    if (endpoint_to_sockaddr(&call->reply.from, &to) == 0 ||
        uv_tcp_connect(&call->connect, &call->tcp, (struct sockaddr *)&to, on_connected) != 0)
        disconnect(call, E_IO);
}

static void on_resolved(void *context, const struct host_addresses *found)
{
    struct join_call *call = context;
    call->found = *found;
    call->reply = (struct join_reply){.err = E_NOT_FOUND, .resolver_error = found->error};
    try_next_address(call);
}

static void on_delay_over(uv_timer_t *timer)
{
    struct join_call *call = timer->data;
    call->state = CALL_RESOLVING;
    err_t err = loop_lookup_start(&call->lookup, timer->loop, call->options.server.host, call->options.family,
                                  on_resolved, call);
    if (err != E_OK)
        on_resolved(call, &(struct host_addresses){.error = err_text(err)});
}

err_t join_call_start(struct join_call **slot, uv_loop_t *loop, const struct join_call_options *options)
{
    size_t request_len = TCP_ASK_LENGTH_LEN + options->request.len;
    struct join_call *call = malloc(sizeof(*call) + request_len + TCP_ASK_LENGTH_LEN + options->reply_max);
    *slot = call;
    if (call == NULL)
        return E_NO_MEMORY;
    *call = (struct join_call){.options = *options, .slot = slot, .request_len = request_len};
    struct writer w = writer_over(call->frames, request_len);
    write_u32(&w, (uint32_t)options->request.len);
    write_bytes(&w, options->request);
    uv_timer_init(loop, &call->timer);
    call->timer.data = call;
    uv_update_time(loop); /* The caller may have waited for the disk. */
    uv_timer_start(&call->timer, on_delay_over, options->delay_ms, 0);
    return E_OK;
}

void join_call_cancel(struct join_call *call)
{
    if (call == NULL)
        return;
    *call->slot = NULL;
    call->slot = NULL;
    loop_lookup_cancel(call->lookup);
    if (call->state == CALL_DELAYED || call->state == CALL_RESOLVING)
        finish(call);
    else
        disconnect(call, E_CANCELED);
}
