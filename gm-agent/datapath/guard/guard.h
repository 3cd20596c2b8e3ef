/* guard.h - the egress guard: one nftables table per agent instance, for both back ends, from boot onwards.
 *
 * A packet that the policy protects may leave only encrypted, towards a local network, or through one of the
 * agent's own devices. Otherwise it is dropped and counted. An interface that the guard does not know is
 * treated as an uplink, so the table stays safe without an agent. guard_rules.h describes the rules.
 *
 * The guard uses the postrouting hook, because netdev egress would miss an interface that appears while no
 * agent runs. It does not require connection tracking, which slows down every packet. A route without a
 * gateway is not necessarily local, since default routes over PPP and cellular links have none. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/host/topology.h"

struct guard;

/* Changes nothing in the kernel. config must outlive the guard. kernel_has_policy says that an earlier run left
 * its IPsec policies: the table alone proves nothing, because it may come from a saved ruleset. */
err_t guard_open(const struct gm_datapath_config *config, bool kernel_has_policy, struct guard **out);
/* The table stays in the kernel. Accepts NULL. */
void guard_free(struct guard *guard);
/* From the first guard_apply until guard_free, a copy of the rules is kept that no other program can change.
 * backend_guards is guards_outbound of datapath.h, and lets the copy omit postrouting chains. */
void guard_keep_backup(struct guard *guard, bool backend_guards);
/* False on a kernel without nftables. */
bool guard_is_supported(const struct guard *guard);
/* Static text if the backup table could not be installed, or NULL. */
const char *guard_limitation(const struct guard *guard);
/* True if the table existed when the guard was opened. */
bool guard_is_inherited(const struct guard *guard);
/* Replaces the rules atomically if they differ from the state. With kernel encryption, a branch that an earlier
 * run left open stays open until the first registration. E_UNSUPPORTED: the kernel has no nftables. */
err_t guard_apply(struct guard *guard, const struct datapath_state *state);
/* Restores the table if another program has changed it. The next guard_apply reports a failure. */
void guard_repair(struct guard *guard);
/* Call before the agent exits. Adds the hooks for NAT, which it can no longer add when they are needed. */
void guard_leave(struct guard *guard);
/* Call after guard_apply: takes protected connections out of flowtables, a bounded number at a time. E_AGAIN:
 * call again soon. Sets *why to static text if such connections may bypass the guard. */
err_t guard_sweep_flows(struct guard *guard, const char **why);
/* Updates *peers from the tables of the other instances. An error leaves it unchanged. */
err_t guard_read_peers(struct guard *guard, struct topology_peers *peers, bool *changed);
/* Packets dropped, including those that an inherited table had counted. */
const struct guard_drops *guard_drops(struct guard *guard);
/* Installs the table of guard_meter.h if necessary, and sets a PASSAGE_BIT in *out for each kind of traffic since the
 * previous call. Returns false if the kernel rejects the table. */
[[nodiscard]] bool guard_poll_meter(struct guard *guard, unsigned *out);
void guard_stop_meter(struct guard *guard);
/* Deletes the table, if there is one. */
err_t guard_remove(const struct gm_datapath_config *config);

#endif
