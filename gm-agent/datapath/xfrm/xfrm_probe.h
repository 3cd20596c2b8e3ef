/* xfrm_probe.h - makes the kernel's AES-GCM IVs start with this member's sender ID (RFC 6054).
 *
 * The kernel chooses a random 64-bit salt for each new SA, and XORs it with the sequence number to form an
 * IV. The high 32 bits are therefore constant, but cannot be configured. The agent searches for a suitable
 * salt:
 *
 *   1. It installs the outbound SA. No traffic uses it yet, because the policies name another SPI or anchor.
 *   2. It sends a probe through the SA to its own TUN device, and reads the IV.
 *   3. Unless the IV starts with one of its unused sender IDs, it deletes the SA and starts again.
 *
 * This takes 2^sid_bits attempts on average. Two SAs with the same key and sender ID could repeat an IV, so a
 * ledger records the pairs that have been used.
 *
 * The module performs no I/O. The caller installs the SAs and sends the probes. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_PROBE_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_PROBE_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum {
    XFRM_PROBE_TRIES_FACTOR = 16, /* Times 2^sid_bits attempts; about one search in 8 million fails. */
    XFRM_LEDGER_MAX = 16 * TEK_TABLE_MAX,
    XFRM_PROBE_PORT = 9, /* discard */
};

struct xfrm_ledger {
    struct {
        uint32_t spi;
        uint32_t sid;
    } used[XFRM_LEDGER_MAX];
    size_t count;
};

/* Returns the policy that sends packets for the probe address through this SA. */
struct xfrm_policy xfrm_probe_policy(const struct xfrm_site *site, const struct xfrm_sa *sa);
bool xfrm_probe_is_policy(const struct xfrm_site *site, const struct xfrm_policy *policy);
/* True if the untrusted packet is ESP with this SPI and a complete IV. *sid is then the first sid_bits of the
 * IV. */
bool xfrm_probe_read(struct bytes packet, uint32_t spi, uint16_t sid_bits, uint32_t *sid);

bool xfrm_ledger_has(const struct xfrm_ledger *ledger, uint32_t spi, uint32_t sid);
/* Records a sender ID as used. After E_FULL, the SA must not carry traffic. */
err_t xfrm_ledger_add(struct xfrm_ledger *ledger, uint32_t spi, uint32_t sid);
/* Removes the records of keys that are no longer in the state. */
void xfrm_ledger_prune(struct xfrm_ledger *ledger, const struct datapath_state *state);
/* Returns how many of these sender IDs have not been used with this key. */
size_t xfrm_ledger_count_unused(const struct xfrm_ledger *ledger, uint32_t spi, const uint32_t *sids,
                                size_t count);

bool xfrm_sa_needs_sid(const struct xfrm_site *site, const struct xfrm_sa *sa);
/* True if one of the kernel's policies sends traffic to this SA, whether or not the SA exists. */
bool xfrm_sa_in_use(const struct xfrm_site *site, const struct xfrm_kernel *kernel, const struct xfrm_sa *sa);
/* Chooses the anchor of each outbound AES-GCM SA of the plan. An SA that is missing or low on sequence
 * numbers moves to the anchor that no policy uses, provided that one of sids_left sender IDs remains for it.
 * Returns false if an address family is left unable to send. */
bool xfrm_plan_choose_anchors(struct xfrm_plan *plan, const struct xfrm_site *site,
                              const struct xfrm_kernel *kernel, size_t sids_left);

#endif
