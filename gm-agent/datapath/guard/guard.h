/* guard.h - the egress guard: one nftables table per agent instance, for both back ends, from boot onwards.
 *
 * A packet that the policy protects may leave only encrypted, towards a local network, or through one of the
 * agent's own devices. Otherwise it is dropped and counted. An interface that the guard does not know is
 * treated as an uplink, so the table stays safe without an agent. guard_rules.h describes the rules. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/host/topology.h"

enum { GUARD_FD_MAX = 2 };

struct guard;

/* Changes nothing in the kernel. config must outlive the guard. */
err_t guard_open(const struct gm_datapath_config *config, struct guard **out) MUST_USE;
/* The table stays in the kernel. Accepts NULL. */
void guard_free(struct guard *guard);
/* True if the table existed when the guard was opened. */
bool guard_is_inherited(const struct guard *guard);
/* Replaces the rules atomically. With kernel encryption, a branch that an earlier run
 * left open stays open until the first registration. E_UNSUPPORTED: the kernel has no nftables. */
err_t guard_apply(struct guard *guard, const struct datapath_state *state) MUST_USE;
err_t guard_read_topology(struct guard *guard, struct topology *out) MUST_USE;

/* Returns the number of descriptors to poll for reading. */
size_t guard_fds(const struct guard *guard, int out[GUARD_FD_MAX]);
/* Consumes notifications, and restores the table if another program changed it. */
void guard_ready(struct guard *guard);
/* True if the state must be applied again because the topology has changed. This dumps all routes, so the
 * caller should limit the rate. */
bool guard_is_stale(struct guard *guard);
/* Packets dropped since the table was created. */
const struct guard_drops *guard_drops(struct guard *guard);
/* Deletes the table, if there is one. */
err_t guard_remove(const struct gm_datapath_config *config) MUST_USE;

#endif
