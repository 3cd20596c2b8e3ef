/* xfrm_sids.h - installs outbound AES-GCM SAs whose IVs begin with one of this member's sender IDs.
 *
 * The kernel chooses the IV, so the SA is added and probed repeatedly until it matches (xfrm_probe.h). The
 * probes arrive on a TUN interface that exists only while the agent runs. The search blocks the event loop for
 * about 0.1 s with 8-bit IDs and 1 s with 12-bit IDs, while the kernel still encrypts with the previous SA.
 * With 16-bit IDs it would take about 15 s, so they are rejected. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_SIDS_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_SIDS_H

#include "gm-agent/datapath/xfrm/xfrm_kernel.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"

struct xfrm_sids {
    const struct xfrm_host *host;
    uint16_t bits; /* 0 while the member has no sender IDs */
    uint32_t ids[POLICY_SID_MAX];
    size_t count;
    struct xfrm_ledger ledger;
    bool adopted; /* xfrm_sids_adopt has succeeded. */
    int tun;      /* -1 until the first probe */
};

void xfrm_sids_init(struct xfrm_sids *sids, const struct xfrm_host *host);
void xfrm_sids_close(struct xfrm_sids *sids);
/* Copies the state's sender IDs, and forgets which ones were used with keys that it no longer has. */
void xfrm_sids_set(struct xfrm_sids *sids, const struct datapath_state *state);
size_t xfrm_sids_unused(const struct xfrm_sids *sids, uint32_t spi);
/* Adds the SA with an unused sender ID, or succeeds without adding it if none is left. An SA whose ID is wrong
 * or unknown is deleted again. */
err_t xfrm_sids_add_sa(struct xfrm_sids *sids, const struct xfrm_sa *sa, const char **why);
/* Records the sender IDs with which a previous run's SAs are sending, deletes its other outbound AES-GCM SAs
 * and updates the snapshot. Does nothing once it has succeeded. */
err_t xfrm_sids_adopt(struct xfrm_sids *sids, struct xfrm_kernel *kernel);
/* Returns an SA of the snapshot that is running out of sequence numbers and needs a new sender ID, or NULL. */
const struct xfrm_sa *xfrm_sids_find_worn(const struct xfrm_sids *sids, const struct xfrm_kernel *kernel);

#endif
