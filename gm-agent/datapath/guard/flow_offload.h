/* flow_offload.h - keeps protected connections out of the firewall's flowtables.
 *
 * A flowtable forwards the packets of a connection before any hook of the guard or a back end sees them. While
 * another table has one, the guard claims each protected connection first, by adding it to a flowtable of its own
 * that has no interfaces. A sweep then takes back the connections that were offloaded earlier. */
#ifndef GM_AGENT_DATAPATH_GUARD_FLOW_OFFLOAD_H
#define GM_AGENT_DATAPATH_GUARD_FLOW_OFFLOAD_H

#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/host/netlink_socket.h"

enum { FLOW_OFFLOAD_PRIORITY = -400 }; /* In the forward hook, ahead of any firewall. */

/* Sets *out if a table that no agent owns has a flowtable. An error leaves it unchanged. */
err_t flow_offload_detect(struct netlink_socket *nft, bool *out);
/* Adds the claiming chains to the guard's table. They use its sets of interfaces. Pure. */
void flow_offload_rules(struct nft_batch *b, const struct guard_policy *policy);

/* Starts zeroed. */
struct flow_sweep {
    struct netlink_socket *dump, *requests; /* Open while a sweep runs. */
    struct netlink_reply reply;
    bool needed, has_swept;
    err_t err;
    struct guard_policy policy;
    struct guard_policy swept; /* With has_swept: no connection that it protects is offloaded. */
};

/* Call after the guard's rules have changed. interrupted: the claiming chains may have been missing. */
void flow_sweep_request(struct flow_sweep *sweep, const struct guard_policy *policy, bool interrupted);
/* Does a bounded amount of work. E_AGAIN: there is more. After any other error, the next call starts again.
 * Each connection is replaced by a copy with the same NAT, mark and labels, so a stateful firewall still passes it. */
err_t flow_sweep_step(struct flow_sweep *sweep);
/* Abandons the sweep. */
void flow_sweep_close(struct flow_sweep *sweep);

#endif
