/* loop_uv_lookup.h - a request to the resolver (resolver.h) whose result arrives on a libuv loop. Header only,
 * because base does not link libuv. */
#ifndef BASE_LOOP_UV_LOOKUP_H
#define BASE_LOOP_UV_LOOKUP_H

#include <stdlib.h>
#include <uv.h>

#include "base/resolver.h"

typedef void (*loop_lookup_fn)(void *context, const struct host_addresses *found);

struct loop_lookup {
    uv_async_t async;
    struct resolver_request request;
    struct loop_lookup **slot;
    loop_lookup_fn done;
    void *context;
};

static inline void loop_lookup_on_closed(uv_handle_t *async)
{
    free(async->data);
}

/* Accepts NULL. The lookup frees itself when the loop next runs, without waiting for the DNS server. */
static inline void loop_lookup_cancel(struct loop_lookup *lookup)
{
    if (lookup == NULL)
        return;
    resolver_release(&lookup->request);
    *lookup->slot = NULL;
    uv_close((uv_handle_t *)&lookup->async, loop_lookup_on_closed);
}

static inline void loop_lookup_on_result(uv_async_t *async)
{
    struct loop_lookup *lookup = async->data;
    loop_lookup_cancel(lookup);
    lookup->done(lookup->context, &lookup->request.found);
}

static inline void loop_lookup_wake(void *async)
{
    uv_async_send(async);
}

/* Stores the lookup in *slot, and resets *slot to NULL when it ends. Unless it is canceled, done runs exactly
 * once, after this function has returned. E_NO_MEMORY. */
static inline err_t loop_lookup_start(struct loop_lookup **slot, uv_loop_t *loop, const char *host,
                                      int family, loop_lookup_fn done, void *context)
{
    struct loop_lookup *lookup = calloc(1, sizeof(*lookup));
    if (lookup == NULL || uv_async_init(loop, &lookup->async, loop_lookup_on_result) != 0) {
        free(lookup);
        return E_NO_MEMORY;
    }
    lookup->async.data = lookup;
    lookup->request = (struct resolver_request){.wake = loop_lookup_wake, .context = &lookup->async};
    lookup->slot = slot;
    lookup->done = done;
    lookup->context = context;
    *slot = lookup;
    resolver_submit(&lookup->request, host, family);
    return E_OK;
}

#endif
