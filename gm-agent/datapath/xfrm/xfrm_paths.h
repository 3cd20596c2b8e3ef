/* xfrm_paths.h - sends path probes and time notices through kernel IPsec, and reads the sets in which
 * nftables records arrivals. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_PATHS_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_PATHS_H

#include "gm-agent/datapath/xfrm/xfrm_rules.h"

/* See datapath_ops.send_probe. */
enum path_sending xfrm_paths_send(struct xfrm_rules *rules, const struct xfrm_plan *plan,
                                  const struct ip_packet *probe, uint32_t device);
/* Adds the probes that have arrived since a monotonic time. */
void xfrm_paths_collect(const struct xfrm_rules *rules, uint64_t since_ms, struct probe_record *out);
/* Records the time notices of the last seconds. */
void xfrm_paths_collect_notices(const struct xfrm_rules *rules, struct time_check *out);

#endif
