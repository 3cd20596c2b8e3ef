/* xfrm_expiry.h - limits how long SAs outlive an agent that hands over, since the next one may never start.
 * The original lifetime is kept in the SA's soft limit, so no file is needed to restore it.
 * Every stop of the service is a handover, because systemd does not say whether it is part of a restart. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_EXPIRY_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_EXPIRY_H

#include "gm-agent/datapath/xfrm/xfrm_kernel.h"

enum { XFRM_EXPIRY_HANDOVER_S = 30 };

/* Reads the snapshot again, and makes all SAs expire within XFRM_EXPIRY_HANDOVER_S. */
err_t xfrm_expiry_shorten(struct xfrm_kernel *kernel, const struct xfrm_host *host);
/* Gives the SAs in the snapshot their original lifetimes. */
err_t xfrm_expiry_restore(struct xfrm_kernel *kernel, const struct xfrm_host *host);

#endif
