/* xfrm_kernel.h - reads this instance's SAs and policies from the kernel, and changes them one at a time.
 * A change does not update the snapshot (struct xfrm_kernel). */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_KERNEL_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_KERNEL_H

#include "gm-agent/datapath/xfrm/xfrm_host.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

/* Replaces the snapshot, which starts zeroed. E_LIMIT: there are more entries than an agent installs. */
err_t xfrm_kernel_read(struct xfrm_kernel *kernel, const struct xfrm_host *host);
/* Replaces only the SAs and their counters. */
err_t xfrm_kernel_read_sas(struct xfrm_kernel *kernel, const struct xfrm_host *host);
void xfrm_kernel_close(struct xfrm_kernel *kernel); /* Wipes the keys. */

err_t xfrm_kernel_add_sa(const struct xfrm_host *host, const struct xfrm_sa *sa);
err_t xfrm_kernel_put_policy(const struct xfrm_host *host, const struct xfrm_policy *policy);
/* These three also succeed if the entry no longer exists. */
err_t xfrm_kernel_set_lifetime(const struct xfrm_host *host, const struct xfrm_sa *sa);
err_t xfrm_kernel_delete_sa(const struct xfrm_host *host, const struct xfrm_sa *sa);
err_t xfrm_kernel_delete_policy(const struct xfrm_host *host, const struct xfrm_policy *policy);

#endif
