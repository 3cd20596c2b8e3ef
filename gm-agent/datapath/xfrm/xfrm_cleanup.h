/* xfrm_cleanup.h - finds and removes an instance's kernel state, which it recognizes by the instance name.
 * It needs no open backend, and also implements datapath_xfrm_sweep and datapath_xfrm_has_* (datapath.h). */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_CLEANUP_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_CLEANUP_H

#include "gm-agent/datapath/xfrm/xfrm_kernel.h"

/* Deletes the SAs, then the policies, the nftables tables and the routing rules for ESP. It ignores errors,
 * because the next start takes over or replaces whatever remains. Overwrites the snapshot. */
void xfrm_cleanup_ipsec(struct xfrm_kernel *kernel, const struct xfrm_host *host);

#endif
