/* xfrm_try.h - tests which ESP suites and nftables features the kernel supports.
 *
 * A trial installs a real SA or table and deletes it again, which is more reliable than a list of modules. It
 * uses addresses that no traffic has, so it is safe alongside a running agent. The calls are synchronous. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_TRY_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_TRY_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"
#include "gm-agent/host/netlink_socket.h"

enum {
    XFRM_TRY_SPI = 0xfffffff7u, /* A TEK may have the same SPI, but its SAs have other destinations. */
    XFRM_TRY_MAX = 21,
};

/* Enumerates the suites: AES-CBC with each hash and AES-GCM with each ICV length, for each key length. */
size_t xfrm_try_count(void);
struct esp_suite xfrm_try_suite(size_t at);
/* Formats a name such as "esp-aes 256 esp-sha256-hmac" or "esp-gcm 128 icv 16". */
void xfrm_try_name(const struct esp_suite *suite, char out[DATAPATH_ABILITY_NAME_MAX]);
/* Builds a trial SA without installing it. It belongs to the instance and expires, so a crash
 * leaves nothing. */
err_t xfrm_try_sa(const struct xfrm_site *site, uint8_t family, const struct esp_suite *suite,
                  struct xfrm_sa *out);
/* Returns E_OK if the kernel accepts an SA with this suite. Otherwise returns the kernel's error, such as
 * E_UNSUPPORTED, E_NOT_FOUND (no such cipher) or E_PERMISSION. */
err_t xfrm_try(struct netlink_socket *xfrm, const struct xfrm_site *site, uint8_t family,
               const struct esp_suite *suite);
/* An instance whose trial SAs and rules neither affect traffic nor belong to a running agent. */
struct xfrm_site xfrm_try_site(const struct gm_datapath_config *config);
/* Installs and removes the rules of that instance, and sets the fields of struct xfrm_features in site to
 * what worked. */
err_t xfrm_try_rules(struct netlink_socket *nft, struct xfrm_site *site, uint8_t family);

/* True if the family's module esp4_offload or esp6_offload is loaded, which makes AES-GCM unsafe.
 *
 * An SA that is created meanwhile numbers the segments of a GSO packet itself, and then advances its counter
 * by the segment count that the packet's sender declared. Virtual NICs declare zero, so sequence numbers and
 * nonces repeat. Older SAs are not affected. An affected SA keeps the module loaded, so a check after its
 * creation cannot miss it. */
bool xfrm_try_has_offload(uint8_t family);

#endif
