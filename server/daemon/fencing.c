#include "server/daemon/fencing.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/event.h"
#include "base/tcp_ask.h"
#include "cluster/join/fence.h"

enum {
    TIMEOUT_MS = 4000,
    EARLY_INTERVAL_MS = 2000,
    EARLY_DAYS = 30,
    LATE_INTERVAL_MS = 60000,
    WATCH_DAYS = 400, /* after which the old addresses are left alone */
    DAY_MS = 86400 * 1000,
    REPLY_MAX = 64,
};

struct fence_probe {
    struct fence_probe *next;
    enum { PROBE_IDLE, PROBE_RESOLVING, PROBE_OPEN, PROBE_CLOSING } state;
    bool abandoned;
    bool retired; /* The address is in use again, or the recovery was too long ago. */
    struct host_port target;
    uint64_t since_ms; /* key time of the recovery */
    uint64_t began_ms; /* loop time of the last attempt */
    size_t attempts;
    enum fence_verdict verdict;
    struct host_addresses found;
    uv_work_t lookup;
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    size_t request_len, reply_len;
    uint8_t request[TCP_ASK_LENGTH_LEN + FENCE_NOTICE_MAX], reply[REPLY_MAX];
};

static void report(struct fence_probe *p)
{
    struct reader r = reader_over((struct bytes){p->reply, p->reply_len});
    struct bytes reply = read_bytes(&r, read_u32(&r));
    enum fence_verdict verdict = reader_end(&r) == E_OK ? fence_reply_decode(reply) : FENCE_ABSENT;
    if (verdict == FENCE_ABSENT)
        p->attempts++; /* Try the next address of its name. */
    if (verdict == p->verdict)
        return;
    p->verdict = verdict;
    if (verdict == FENCE_ACCEPTED)
        event(OLD_SERVER_FENCED, p->target.host);
    else if (verdict == FENCE_REJECTED)
        event(OLD_CLUSTER_RUNNING, p->target.host, "it cannot authenticate the notice");
    else if (verdict == FENCE_UNSUPPORTED)
        event(OLD_CLUSTER_RUNNING, p->target.host, "its release does not support fencing");
}

static void finish(struct fence_probe *p)
{
    p->state = PROBE_IDLE;
    if (p->abandoned)
        free(p);
    else
        report(p);
}

static void on_closed(uv_handle_t *handle)
{
    finish(handle->data);
}

static void disconnect(struct fence_probe *p)
{
    if (p->state != PROBE_OPEN)
        return;
    p->state = PROBE_CLOSING;
    uv_close((uv_handle_t *)&p->tcp, on_closed);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct fence_probe *p = handle->data;
    (void)suggested;
    *buf = uv_buf_init((char *)p->reply + p->reply_len, (unsigned)(sizeof(p->reply) - p->reply_len));
}

/* The peer closes after its reply. A full buffer also ends the read. */
static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct fence_probe *p = stream->data;
    (void)buf;
    if (got < 0)
        disconnect(p);
    else
        p->reply_len += (size_t)got;
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct fence_probe *p = connect->handle->data;
    uv_buf_t buf = uv_buf_init((char *)p->request, (unsigned)p->request_len);
    if (status != 0 || uv_write(&p->write, connect->handle, &buf, 1, NULL) != 0 ||
        uv_read_start(connect->handle, on_alloc, on_read) != 0)
        disconnect(p);
}

static void resolve(uv_work_t *work)
{
    struct fence_probe *p = work->data;
    host_resolve(p->target.host, AF_UNSPEC, &p->found);
}

static void on_resolved(uv_work_t *work, int status)
{
    struct fence_probe *p = work->data;
    struct sockaddr_storage to;
    p->began_ms = uv_now(work->loop);
    p->reply_len = 0;
    if (status != 0 || p->abandoned || p->found.count == 0 || uv_tcp_init(work->loop, &p->tcp) != 0) {
        finish(p);
        return;
    }
    struct endpoint at = {p->found.list[p->attempts % p->found.count], p->target.port};
    p->state = PROBE_OPEN;
    p->tcp.data = p;
    if (endpoint_to_sockaddr(&at, &to) == 0 ||
        uv_tcp_connect(&p->connect, &p->tcp, (struct sockaddr *)&to, on_connected) != 0)
        disconnect(p);
}

static void start(struct fence_probe *p, uv_loop_t *loop)
{
    if (uv_queue_work(loop, &p->lookup, resolve, on_resolved) == 0)
        p->state = PROBE_RESOLVING;
}

static err_t add_probes(struct fencing *fencing, const struct fence_record *record)
{
    for (size_t i = 0; i < record->target_count; i++) {
        struct fence_probe *p = malloc(sizeof(*p));
        if (p == NULL)
            return E_NO_MEMORY;
        *p = (struct fence_probe){.next = fencing->probes,
                                  .target = record->targets[i],
                                  .since_ms = record->since_ms,
                                  .lookup.data = p};
        struct writer w = writer_over(p->request, sizeof(p->request));
        write_u32(&w, record->notice_len);
        write_bytes(&w, (struct bytes){record->notice, record->notice_len});
        p->request_len = w.len;
        fencing->probes = p;
    }
    return E_OK;
}

static void load(struct fencing *fencing, struct store *store)
{
    struct fence_record record;
    struct store_txn *txn;
    err_t err = store_begin_read(store, &txn);
    if (err != E_OK)
        return;
    for (size_t i = 0; i < FENCE_RECORD_MAX && err == E_OK; i++)
        if (fence_record_get(txn, i, &record) == E_OK)
            err = add_probes(fencing, &record);
    store_abort(txn);
    fencing->loaded = err == E_OK;
    if (err != E_OK)
        fencing_close(fencing);
}

/* True if a connected server of this cluster has taken over the name or address. */
static bool is_reused(const struct host_port *target, const struct cluster_peer_status *peers, size_t count)
{
    char address[ADDR_TEXT_MAX];
    for (size_t i = 0; i < count; i++) {
        const struct node_record *node = &peers[i].node;
        if (peers[i].connected && node->cluster.port + 1 == target->port &&
            (strcmp(target->host, node->host) == 0 ||
             strcmp(target->host, addr_format(&node->cluster.addr, address)) == 0))
            return true;
    }
    return false;
}

void fencing_tick(struct fencing *fencing, struct uv_loop_s *loop, const struct cluster *cluster)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    if (!fencing->loaded && cluster_ready(cluster))
        load(fencing, cluster_store(cluster));
    size_t count = fencing->probes != NULL ? cluster_peers(cluster, peers) : 0;
    uint64_t now_ms = cluster_now_ms(cluster);
    bool resolving = false; /* One name at a time, so that a DNS outage cannot fill the thread pool. */
    for (const struct fence_probe *p = fencing->probes; p != NULL; p = p->next)
        resolving |= p->state == PROBE_RESOLVING;
    struct fence_probe *next_name = NULL;
    for (struct fence_probe *p = fencing->probes; p != NULL; p = p->next) {
        uint64_t days = now_ms > p->since_ms ? (now_ms - p->since_ms) / DAY_MS : 0;
        uint64_t elapsed_ms = uv_now(loop) - p->began_ms;
        if (elapsed_ms >= TIMEOUT_MS)
            disconnect(p);
        if (p->state != PROBE_IDLE || elapsed_ms < (days < EARLY_DAYS ? EARLY_INTERVAL_MS : LATE_INTERVAL_MS))
            continue;
        p->retired = days >= WATCH_DAYS || is_reused(&p->target, peers, count);
        if (p->retired)
            p->verdict = FENCE_ABSENT;
        else if (!host_is_name(p->target.host))
            start(p, loop);
        else if (next_name == NULL || p->began_ms < next_name->began_ms)
            next_name = p;
    }
    if (next_name != NULL && !resolving)
        start(next_name, loop);
}

const char *fencing_unfenced(const struct fencing *fencing)
{
    for (const struct fence_probe *p = fencing->probes; p != NULL; p = p->next)
        if (p->verdict == FENCE_REJECTED || p->verdict == FENCE_UNSUPPORTED)
            return p->target.host;
    return NULL;
}

size_t fencing_targets(const struct fencing *fencing, struct endpoint *out, size_t max)
{
    size_t count = 0;
    for (const struct fence_probe *p = fencing->probes; p != NULL && count < max; p = p->next)
        if (!p->retired && addr_parse(&out[count].addr, p->target.host) == E_OK)
            out[count++].port = p->target.port;
    return count;
}

void fencing_close(struct fencing *fencing)
{
    while (fencing->probes != NULL) {
        struct fence_probe *p = fencing->probes;
        fencing->probes = p->next;
        p->abandoned = true;
        disconnect(p);
        if (p->state == PROBE_IDLE)
            free(p);
    }
}
