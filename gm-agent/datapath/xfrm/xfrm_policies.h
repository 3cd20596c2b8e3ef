/* xfrm_policies.h - installs the plan's XFRM policies. Each function needs a current kernel snapshot.
 *
 * Policies name the SPI, because the kernel would otherwise select an SA by the wall clock. OUT policies
 * are bound to uplinks, since a global one would encrypt packets for the LAN again. IN and FWD policies
 * also accept cleartext, or they would block traffic between LANs. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_POLICIES_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_POLICIES_H

#include "gm-agent/datapath/xfrm/xfrm_kernel.h"

/* The caller sets the pointers, which are borrowed. */
struct xfrm_policies {
    const struct xfrm_host *host;
    const struct xfrm_plan *plan;
    const struct xfrm_kernel *kernel;
};

/* Installs new and changed policies before it deletes obsolete ones, so that a protected packet always
 * matches one. Stops at the first error. */
err_t xfrm_policies_update(const struct xfrm_policies *policies, const struct xfrm_diff *diff);
/* After a failed update, installs the policies that the snapshot lacks. Those that would encrypt drop
 * instead, so that nothing leaves in cleartext. Tries all of them and returns the first error. */
err_t xfrm_policies_fail_closed(const struct xfrm_policies *policies);

#endif
