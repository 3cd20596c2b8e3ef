/* fencing.h - carries the probes of server/succession to the join ports of replaced servers. */
#ifndef SERVER_DAEMON_FENCING_H
#define SERVER_DAEMON_FENCING_H

#include "server/succession/succession.h"

struct server;

struct fence_call {
    struct server *server;
    struct join_call *call;
};

/* Zero-initialized by its owner. */
struct fencing {
    struct fence_call calls[SUCCESSION_PROBE_MAX];
};

/* Implements core_ports.probe; the context is the server. */
err_t fencing_probe(void *context, size_t probe, const struct host_port *target, struct bytes notice);
void fencing_close(struct fencing *fencing);

#endif
