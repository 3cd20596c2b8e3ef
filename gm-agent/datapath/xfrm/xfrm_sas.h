/* xfrm_sas.h - installs and deletes SAs, and keeps their packet counts across rekeys.
 * The diff must be that of the current plan and snapshot. Each change stops at the first error. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_SAS_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_SAS_H

#include "gm-agent/datapath/xfrm/replay_plan.h"
#include "gm-agent/datapath/xfrm/xfrm_sids.h"

struct xfrm_sa_totals {
    uint64_t out_packets, in_packets;
    uint64_t replay, integrity_failed;
};

/* The caller zeroes it and sets the pointers, which are borrowed. */
struct xfrm_sas {
    const struct xfrm_host *host;
    struct xfrm_plan *plan; /* Its SAs receive their lifetimes and first sequence numbers. */
    const struct xfrm_kernel *kernel;
    struct xfrm_sa_totals deleted;
    struct xfrm_sa_failures {
        bool known; /* False at first, so that those of a previous run are not logged again. */
        uint32_t spis[XFRM_KERNEL_SA_MAX];
        uint64_t counts[XFRM_KERNEL_SA_MAX];
    } failures; /* integrity failures per SA, as last read */
};

/* Chooses the anchor of each outbound SA whose sequence number carries the time. A worn one moves to the other anchor,
 * so that its successor exists before the policies switch. Returns true in that case. Call it before xfrm_plan_diff. */
bool xfrm_sas_replace_worn(struct xfrm_sas *sas, const struct replay_plan *replay);
/* Deletes conflicting SAs, corrects lifetimes and adds the inbound SAs. */
err_t xfrm_sas_prepare(struct xfrm_sas *sas, const struct xfrm_diff *diff, const char **why);
err_t xfrm_sas_add_outbound(struct xfrm_sas *sas, const struct xfrm_diff *diff, struct xfrm_sids *sids,
                            const struct replay_plan *replay, const char **why);
err_t xfrm_sas_delete_obsolete(struct xfrm_sas *sas, const struct xfrm_diff *diff, const char **why);
/* Returns the sums over the snapshot and all SAs that this component has deleted. */
struct xfrm_sa_totals xfrm_sas_totals(const struct xfrm_sas *sas);
/* Logs each SA in the snapshot that has had an integrity failure since the last call. */
void xfrm_sas_log_failures(struct xfrm_sas *sas);

#endif
