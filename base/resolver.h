/* resolver.h - the DNS resolver of a running daemon. Event loops use it through loop_uv_lookup.h.
 *
 * getaddrinfo blocks and cannot be interrupted, so each lookup has a detached thread that does nothing else.
 * Requests for the same name and family share one lookup. A name that gets no answer therefore occupies one
 * thread, however often it is requested, and delays no other name. Nothing ever waits for a thread: a canceled
 * lookup finishes unobserved, or ends with the process. The threads have no capabilities. */
#ifndef BASE_RESOLVER_H
#define BASE_RESOLVER_H

#include "base/host.h"

/* Lookups in progress. A request that needs another one fails at once. */
enum { RESOLVER_LOOKUP_MAX = 128 };

/* The caller owns the struct and sets the first two fields. */
struct resolver_request {
    /* Called once when the result is ready, on any thread, and possibly before resolver_submit returns. It runs
     * under the resolver's lock, so it must only wake the caller. */
    void (*wake)(void *context);
    void *context;
    struct host_addresses found; /* valid after wake and resolver_release */
    struct resolver_lookup *lookup;
    struct resolver_request *next;
};

/* The arguments are those of host_resolve. An address needs no thread and always succeeds. */
void resolver_submit(struct resolver_request *request, const char *host, int family);
/* Ends a submitted request, finished or not. Afterwards wake is not called and the struct may be freed. */
void resolver_release(struct resolver_request *request);

/* Like host_resolve, but gives up soon after is_canceled returns true. For use before the event loop runs. */
void resolver_wait(const char *host, int family, bool (*is_canceled)(void), struct host_addresses *out);

#endif
