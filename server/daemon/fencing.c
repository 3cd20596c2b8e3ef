#include "server/daemon/fencing.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/join/fence.h"
#include "server/daemon/join_client.h"

enum {
    TIMEOUT_MS = 4000,
    EARLY_INTERVAL_MS = 2000,
    EARLY_DAYS = 30,
    LATE_INTERVAL_MS = 60000,
    WATCH_DAYS = 400, /* after which the old addresses are left alone */
    DAY_MS = 86400 * 1000,
    REPLY_MAX = 60,
};

/* One address or name of a replaced server. */
struct fence_probe {
    struct fence_probe *next;
    struct join_call *call;
    bool retired; /* The address is in use again, or the recovery was too long ago. */
    struct host_port target;
    uint64_t since_ms; /* key time of the recovery */
    uint64_t began_ms; /* loop time of the last attempt */
    enum fence_verdict verdict;
    size_t notice_len;
    uint8_t notice[FENCE_NOTICE_MAX];
};

static void on_reply(void *context, const struct join_reply *reply)
{
    struct fence_probe *p = context;
    enum fence_verdict verdict = fence_reply_decode(reply->body);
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

/* One address of a name may lead to a server of another cluster, and the next to the replaced server. */
static bool is_from_old_server(struct bytes reply)
{
    return fence_reply_decode(reply) != FENCE_ABSENT;
}

static void start(struct fence_probe *p, uv_loop_t *loop)
{
    struct join_call_options options = {.server = p->target,
                                        .family = AF_UNSPEC,
                                        .request = {p->notice, p->notice_len},
                                        .reply_max = REPLY_MAX,
                                        .timeout_ms = TIMEOUT_MS,
                                        .is_wanted = is_from_old_server,
                                        .done = on_reply,
                                        .context = p};
    if (join_call_start(&p->call, loop, &options) == E_OK)
        p->began_ms = uv_now(loop);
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
                                  .notice_len = record->notice_len};
        memcpy(p->notice, record->notice, record->notice_len);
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
        resolving |= join_call_is_resolving(p->call);
    struct fence_probe *next_name = NULL;
    for (struct fence_probe *p = fencing->probes; p != NULL; p = p->next) {
        uint64_t days = now_ms > p->since_ms ? (now_ms - p->since_ms) / DAY_MS : 0;
        uint64_t elapsed_ms = uv_now(loop) - p->began_ms;
        if (p->call != NULL || elapsed_ms < (days < EARLY_DAYS ? EARLY_INTERVAL_MS : LATE_INTERVAL_MS))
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
        join_call_cancel(p->call);
        free(p);
    }
}
