/* xfrm_plan_parts.h - what the files behind xfrm_plan.h share. order is the low part of a policy's priority. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_PARTS_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_PARTS_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"

/* Does nothing if the plan has a policy with that selector, or is full. */
void xfrm_plan_add(struct xfrm_plan *plan, const struct xfrm_policy *policy);
/* Returns a policy that accepts only decrypted packets. The caller sets its direction. */
struct xfrm_policy xfrm_plan_inbound(const struct xfrm_site *site, const struct selector *selector,
                                     uint32_t order);
/* Adds IN and FWD policies that accept both decrypted packets and cleartext. */
void xfrm_plan_add_optional(struct xfrm_plan *plan, const struct xfrm_site *site,
                            const struct selector *selector, uint32_t order);

#endif
