/* upstream_internal.h - the state of upstream following, and the calls between its files. */
#ifndef SERVER_UPSTREAM_UPSTREAM_INTERNAL_H
#define SERVER_UPSTREAM_UPSTREAM_INTERNAL_H

#include "server/upstream/upstream.h"

struct upstream {
    struct upstream_work *groups[GROUP_MAX]; /* NULL: unused */
    struct probe *probe;                     /* NULL unless one is running */
    struct probe_result *result;             /* of the latest operator's probe, or NULL */
    struct probe_watch *watch;               /* NULL unless that probe is waiting for rekeys */
    struct addr probed;                      /* the server probed last */
    bool starting;                           /* A new group's GROUP_LEADER awaits its commit. */
    uint64_t retry_ms;
    bool closing;
};

/* Like core_probe, without a result, and with the time limit divided by parts. */
err_t probe_begin(struct core *core, const struct endpoint *server, const struct identity *group,
                  size_t parts, core_probe_fn done, void *context);
bool probe_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                    struct bytes datagram);
void probe_tick(struct core *core, uint64_t *next_ms);
void probe_close(struct core *core);
void probe_tap(void *result, struct bytes message);
/* Listens for the rekeys that the result's request waits for. If that is impossible, the result says why. */
void probe_watch_begin(struct core *core, struct probe_result *result, const struct registration *reg,
                       const struct addr *self);
/* Returns true if the datagram is under the watched KEK. */
bool probe_watch_datagram(struct core *core, const struct ike_path *path, struct bytes datagram);
void probe_watch_tick(struct core *core, uint64_t *next_ms);
void probe_watch_end(struct core *core, enum probe_state state, const char *why); /* why may be NULL */
void upstream_delete_sa(struct core *core, const struct registration *reg);

#endif
