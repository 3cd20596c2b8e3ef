/* xfrm_plan.h - from group policy and keys to what the kernel must have: SAs and policies, and what that changes.
 * Why they are as they are: docs/design/data-path.md#the-xfrm-backend. Pure.
 *
 * Two tunnel SAs for the key that sends, one for every key that only receives:
 *   in    from anywhere to our WAN address: nftables leads every packet under a known SPI there
 *   out   from our WAN address to the anchor: nftables writes the hosts' addresses back
 * Policies for each selector:
 *   OUT   towards each WAN device, and the one for the machine's own packets, protected under the SPI that sends; dropped while there is none
 *   FWD   protected or clear, since the kernel cannot tell from where a packet comes: inside networks speak to each other in clear;
 *         nftables stops those that come from the WAN
 *   IN    to ourselves: protected or clear, for the same reason
 * A deny entry lets pass, OUT and FWD, in its place among them.
 * A multicast selector has its OUT policy a second time from any source: the kernel's multicast forwarding
 * asks with no source at all. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/xfrm_message.h"
#include "gm-agent/datapath/kernel/xfrm_site.h"
#include "gm-agent/datapath/xfrm/xfrm_ends.h"

enum {
    XFRM_PLAN_SA_MAX = TEK_TABLE_MAX + 1,
    XFRM_PLAN_CONTROL_MAX =
        7 * (1 + GM_WAN_MAX) * (GM_WAN_MAX + 1), /* ways out for our own control traffic */
    XFRM_PLAN_DENY_MAX = GM_DENY_MAX,            /* local exceptions */
    XFRM_PLAN_POLICY_MAX =
        (POLICY_SELECTOR_MAX + XFRM_PLAN_DENY_MAX) * (1 + 2 * (GM_WAN_MAX + 1) + GM_LAN_MAX) +
        XFRM_PLAN_CONTROL_MAX,
    XFRM_KERNEL_SA_MAX = 4 * XFRM_PLAN_SA_MAX,         /* of ours, found in the kernel */
    XFRM_KERNEL_POLICY_MAX = 2 * XFRM_PLAN_POLICY_MAX, /* likewise */
    XFRM_PLAN_ORDER_BITS = 12,                         /* of a priority: the order among our policies */
    XFRM_PLAN_ORDER_ENTRIES = 64,                      /* from here on: those of the group's entries */
    XFRM_PLAN_ORDER_TURN = 2048,                       /* and the second place for them (xfrm_turn.c) */
};

struct xfrm_plan {
    struct xfrm_sa sas[XFRM_PLAN_SA_MAX]; /* without their lifetimes: those depend on when they are made */
    uint64_t ends_ms[XFRM_PLAN_SA_MAX];   /* of each; 0: never */
    size_t sa_count;
    struct xfrm_policy *policies; /* heap */
    size_t policy_count;
};

/* What there is of ours. */
struct xfrm_kernel {
    struct xfrm_sa sas[XFRM_KERNEL_SA_MAX];
    struct xfrm_sa_usage usage[XFRM_KERNEL_SA_MAX];
    size_t sa_count;
    struct xfrm_policy *policies; /* heap */
    size_t policy_count;
    struct xfrm_now now; /* of the look */
};

/* Indices; in the order in which they are to be done. */
struct xfrm_diff {
    uint16_t replace_sas[XFRM_KERNEL_SA_MAX]; /* of the kernel's: in the way of a wanted one */
    size_t replace_sa_count;
    struct {
        uint16_t sa; /* of the plan's: there, and ends at another time */
        uint64_t lifetime_s;
    } end_sas[XFRM_PLAN_SA_MAX];
    size_t end_sa_count;
    uint16_t add_sas[XFRM_PLAN_SA_MAX]; /* of the plan's; but none whose end has passed */
    size_t add_sa_count;
    uint16_t put_policies[XFRM_PLAN_POLICY_MAX]; /* of the plan's: new or other than they were */
    size_t put_policy_count;
    uint16_t drop_policies[XFRM_KERNEL_POLICY_MAX]; /* of the kernel's */
    size_t drop_policy_count;
    uint16_t drop_sas[XFRM_KERNEL_SA_MAX]; /* of the kernel's: not wanted any more */
    size_t drop_sa_count;
};

uint32_t xfrm_plan_reqid_in(const struct xfrm_site *site);
uint32_t xfrm_plan_reqid_out(const struct xfrm_site *site);
/* Before all others of ours. */
uint32_t xfrm_plan_priority_first(const struct xfrm_site *site);
/* Is it one that an agent of this instance put there, now or earlier? */
bool xfrm_plan_owns_sa(const struct xfrm_site *site, const struct xfrm_sa *sa);
bool xfrm_plan_owns_policy(const struct xfrm_site *site, const struct xfrm_policy *policy);

/* out is filled anew. E_NO_MEMORY. */
err_t xfrm_plan_make(struct xfrm_plan *out, const struct xfrm_site *site,
                     const struct datapath_state *state) MUST_USE;
void xfrm_plan_close(struct xfrm_plan *plan); /* wipes; fine on a zeroed struct */
/* Once the kernel was read, before the diff: the group's entries go where they change at once (xfrm_turn.c). */
void xfrm_plan_settle(struct xfrm_plan *plan, const struct xfrm_kernel *kernel);
void xfrm_plan_diff(struct xfrm_diff *out, const struct xfrm_plan *plan, const struct xfrm_kernel *kernel);
bool xfrm_diff_empty(const struct xfrm_diff *diff);
/* Has an SA of the plan ended, so that it is not for the kernel any more? */
bool xfrm_plan_outlived(const struct xfrm_plan *plan, const struct xfrm_now *now);

/* The longest clear packet whose ESP packet fits into mtu octets under the suite, but no less than 576. */
uint32_t xfrm_plan_fits(const struct esp_suite *suite, uint32_t mtu);
/* The longest clear packet whose ESP packet fits into the WAN MTU under every key in use (all of them when
 * there is none yet), or as configured. */
uint32_t xfrm_plan_inner_mtu(const struct xfrm_site *site, const struct datapath_state *state);
/* The tunnels' end, and those of the uplinks; each once. */
enum { XFRM_OUR_ADDRESS_MAX = 1 + GM_WAN_MAX };
size_t xfrm_plan_our_addresses(const struct xfrm_site *site, uint8_t out[XFRM_OUR_ADDRESS_MAX][4]);
/* Is an address of ours inside a selector, so that control traffic needs exceptions? */
bool xfrm_plan_covers_us(const struct xfrm_site *site, const struct datapath_state *state);

#endif
