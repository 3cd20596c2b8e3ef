/* xfrm_plan.h - from group policy and keys to what the kernel must have: SAs and policies, and what that changes.
 * Why they are as they are: docs/design/data-path.md#the-xfrm-backend. Pure.
 *
 * For each address family that the ACL protects:
 *   inbound SA   one per key, to a local address to which nftables redirects ESP with a known SPI
 *   outbound SA  for the active key, to the anchor; nftables restores the hosts' addresses
 *   IN, FWD      one optional policy each, covering all permits. They only make the kernel accept decrypted
 *                packets; nftables checks the ACL. All agents of a router use the same inbound reqid, so it
 *                does not matter whose policy the kernel selects.
 * For each entry of the rule list and each uplink, an OUT policy encrypts, drops (no key) or passes. Entries that
 * overlap 224.0.0.0/4 have a second policy for forwarded multicast, and those policies come first. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_PLAN_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/xfrm_message.h"
#include "gm-agent/datapath/kernel/xfrm_site.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/xfrm/xfrm_ends.h"

enum {
    XFRM_PLAN_SA_MAX = 2 * (TEK_TABLE_MAX + 1),
    XFRM_PLAN_ESP_MARK = 0x08000000, /* of our IPv4 ESP, unless it keeps the mark of the inner packet */
    XFRM_PLAN_CHECKED_MARK = XFRM_PLAN_ESP_MARK, /* of inbound ESP that has passed replay_rules.h */
    XFRM_PLAN_FIXED_MAX = 4, /* For each uplink: IN, FWD and the policies that prevent loops. */
    /* Control entries name ports or apply only while closed, so they have no second policy for multicast. */
    XFRM_PLAN_ENTRY_MAX = 2 * POLICY_ENTRY_MAX - POLICY_CONTROL_MAX,
    XFRM_PLAN_POLICY_MAX = (XFRM_PLAN_ENTRY_MAX + XFRM_PLAN_FIXED_MAX) * (XFRM_UPLINK_MAX + 1),
    XFRM_KERNEL_SA_MAX = 4 * XFRM_PLAN_SA_MAX,         /* of ours, found in the kernel */
    XFRM_KERNEL_POLICY_MAX = 2 * XFRM_PLAN_POLICY_MAX, /* likewise */
    XFRM_PLAN_ORDER_BITS = 12,                         /* of a priority: the order among our policies */
    XFRM_PLAN_ORDER_ENTRIES = 64,                      /* from here on: those of the rule list */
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

/* Addresses that exist only inside this router, as offsets from datapath.anchor. For IPv6 they are embedded in
 * the discard prefix 100::/64 (RFC 6666). */
enum xfrm_address {
    XFRM_ANCHOR, /* the destination of the outbound SA */
    XFRM_PROBE,  /* see xfrm_probe.h */
    XFRM_SPARE,  /* a second anchor, so that an SA can be prepared while one with the same SPI is in use */
    XFRM_LOCAL,  /* The destination of the inbound SAs; for IPv4, the WAN address. */
    XFRM_SOURCE, /* Of the outbound SA: xfrm_plan_source, but XFRM_LOCAL for IPv6 and with wan_is_source. */
};
/* The anchor, moved to 0.0.0.0/8. An uplink's address can vanish, and a new SA would need a new sender ID. */
struct addr xfrm_plan_source(const struct xfrm_site *site);
struct addr xfrm_plan_address(const struct xfrm_site *site, uint8_t family, enum xfrm_address which);
/* Prefixes that include all permit entries of the family. They have family 0 if there are none. */
struct selector xfrm_plan_cover(const struct policy_list *rules, uint8_t family);
/* True if the entry applies to some outbound IPv4 multicast. */
bool xfrm_plan_is_multicast(const struct policy_entry *entry);
bool xfrm_plan_protects_multicast(const struct policy_list *rules);

uint32_t xfrm_plan_owner(const struct xfrm_site *site);
uint32_t xfrm_plan_reqid_in(void);
uint32_t xfrm_plan_reqid_out(const struct xfrm_site *site);
/* Before all others of ours. */
uint32_t xfrm_plan_priority_first(const struct xfrm_site *site);
/* Is it one that an agent of this instance put there, now or earlier? */
bool xfrm_plan_owns_sa(const struct xfrm_site *site, const struct xfrm_sa *sa);
bool xfrm_plan_owns_policy(const struct xfrm_site *site, const struct xfrm_policy *policy);

/* out is filled anew. E_NO_MEMORY. */
err_t xfrm_plan_make(struct xfrm_plan *out, const struct xfrm_site *site,
                     const struct datapath_state *state) MUST_USE;
/* The plan until registration, without SAs: the previous run's policies, preceded by the exemptions of a closed
 * member for SSH, DNS and NTP. E_NO_MEMORY, E_LIMIT. */
err_t xfrm_plan_take_over(struct xfrm_plan *out, const struct xfrm_site *site,
                          const struct policy_list *rules, const struct xfrm_kernel *kernel) MUST_USE;
void xfrm_plan_close(struct xfrm_plan *plan); /* wipes; fine on a zeroed struct */
/* Once the kernel was read, before the diff: the group's entries go where they change at once (xfrm_turn.c). */
void xfrm_plan_settle(struct xfrm_plan *plan, const struct xfrm_kernel *kernel);
void xfrm_plan_diff(struct xfrm_diff *out, const struct xfrm_plan *plan, const struct xfrm_kernel *kernel);
/* Has an SA of the plan ended, so that it is not for the kernel any more? */
bool xfrm_plan_outlived(const struct xfrm_plan *plan, const struct xfrm_now *now);

/* The longest clear packet whose ESP packet fits into mtu octets under the suite, but no less than 576 (IPv6: 1280). */
uint32_t xfrm_plan_fits(const struct esp_suite *suite, uint8_t family, uint32_t mtu);
/* The longest clear packet whose ESP packet fits into the WAN MTU under every key in use (all of them when
 * there is none yet), or as configured. */
uint32_t xfrm_plan_inner_mtu(const struct xfrm_site *site, const struct datapath_state *state,
                             uint8_t family);

#endif
