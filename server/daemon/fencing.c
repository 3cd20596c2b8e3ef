#include "server/daemon/fencing.h"

#include "server/daemon/join_client.h"
#include "server/daemon/server_parts.h"

enum { TIMEOUT_MS = 4000, REPLY_MAX = 60 };

static void on_reply(void *context, const struct join_reply *reply)
{
    const struct fence_call *call = context;
    struct server *server = call->server;
    succession_probed(server->core, (size_t)(call - server->fencing.calls), reply->body);
}

/* One address of a name may lead to a server of another cluster, and the next to the replaced server. */
static bool is_from_old_server(struct bytes reply)
{
    return fence_reply_decode(reply).verdict != FENCE_ABSENT;
}

err_t fencing_probe(void *context, size_t probe, const struct host_port *target, struct bytes notice)
{
    struct server *server = context;
    struct fence_call *call = &server->fencing.calls[probe];
    struct join_call_options options = {.server = *target,
                                        .family = AF_UNSPEC,
                                        .request = notice,
                                        .reply_max = REPLY_MAX,
                                        .timeout_ms = TIMEOUT_MS,
                                        .is_wanted = is_from_old_server,
                                        .done = on_reply,
                                        .context = call};
    if (server_is_stopping(server))
        return E_CANCELED;
    call->server = server;
    return join_call_start(&call->call, &server->loop, &options);
}

void fencing_close(struct fencing *fencing)
{
    for (size_t i = 0; i < SUCCESSION_PROBE_MAX; i++)
        join_call_cancel(fencing->calls[i].call);
}
