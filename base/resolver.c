#include "base/resolver.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/sandbox.h"

enum { WAIT_STEP_MS = 5 };

/* host and family do not change while the lookup is running, so its thread reads them without the lock. */
struct resolver_lookup {
    bool running;
    int family;
    char host[HOST_TEXT_MAX];
    struct resolver_request *requests;
};

/* Static, because a thread can outlive every caller. The lock is never held across a lookup. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct resolver_lookup lookups[RESOLVER_LOOKUP_MAX];

static void complete(struct resolver_request *request, const struct host_addresses *found)
{
    request->found = *found;
    request->lookup = NULL;
    request->wake(request->context);
}

static void *run_lookup(void *argument)
{
    struct resolver_lookup *lookup = argument;
    struct host_addresses found;
    sandbox_bound(); /* The thread may outlive the capabilities of the thread that started it. */
    host_resolve(lookup->host, lookup->family, &found);
    pthread_mutex_lock(&lock);
    for (struct resolver_request *request = lookup->requests; request != NULL; request = request->next)
        complete(request, &found);
    lookup->running = false;
    pthread_mutex_unlock(&lock);
    return NULL;
}

/* Returns NULL if no further thread can be started. */
static struct resolver_lookup *find_or_start(const char *host, int family)
{
    struct resolver_lookup *idle = NULL;
    for (struct resolver_lookup *lookup = lookups; lookup < lookups + RESOLVER_LOOKUP_MAX; lookup++) {
        if (lookup->running && lookup->family == family && strcmp(lookup->host, host) == 0)
            return lookup;
        if (!lookup->running && idle == NULL)
            idle = lookup;
    }
    if (idle == NULL)
        return NULL;
    pthread_t thread;
    *idle = (struct resolver_lookup){.family = family};
    snprintf(idle->host, sizeof(idle->host), "%s", host);
    if (pthread_create(&thread, NULL, run_lookup, idle) != 0)
        return NULL;
    pthread_detach(thread);
    idle->running = true;
    return idle;
}

void resolver_submit(struct resolver_request *request, const char *host, int family)
{
    struct addr address;
    pthread_mutex_lock(&lock);
    if (addr_parse(&address, host) == E_OK) {
        complete(request, &(struct host_addresses){.list = {address}, .count = 1});
    } else if ((request->lookup = find_or_start(host, family)) == NULL) {
        complete(request, &(struct host_addresses){.error = "too many DNS lookups in progress"});
    } else {
        request->next = request->lookup->requests;
        request->lookup->requests = request;
    }
    pthread_mutex_unlock(&lock);
}

void resolver_release(struct resolver_request *request)
{
    pthread_mutex_lock(&lock);
    if (request->lookup != NULL) {
        struct resolver_request **link = &request->lookup->requests;
        while (*link != request)
            link = &(*link)->next;
        *link = request->next;
        request->lookup = NULL;
    }
    pthread_mutex_unlock(&lock);
}

static void set_flag(void *flag)
{
    atomic_store((atomic_bool *)flag, true);
}

void resolver_wait(const char *host, int family, bool (*is_canceled)(void), struct host_addresses *out)
{
    atomic_bool ready = false;
    struct resolver_request request = {
        .wake = set_flag, .context = &ready, .found.error = "the lookup was interrupted"};
    resolver_submit(&request, host, family);
    while (!atomic_load(&ready) && !is_canceled())
        poll(NULL, 0, WAIT_STEP_MS);
    resolver_release(&request);
    *out = request.found;
}
