/* xfrm_try.h - what this kernel can do, by trying: an SA of every transform is put in, as the group's would
 * be, under an SPI and to an address that nobody uses, and taken away again. What comes back is the kernel's
 * own word, not a list of modules. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_TRY_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_TRY_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"
#include "gm-agent/host/netlink_socket.h"

enum {
    XFRM_TRY_SPI = 0xfffffff7u, /* key servers draw any; the address keeps it apart from theirs */
    XFRM_TRY_MAX = 21,
};

/* How many transforms there are, and the one at a place: CBC with each hash, GCM with each ICV, by key
 * length. */
size_t xfrm_try_count(void);
struct esp_suite xfrm_try_suite(size_t at);
/* "esp-aes 256 esp-sha256-hmac", "esp-gcm 128 icv 16". */
void xfrm_try_name(const struct esp_suite *suite, char out[DATAPATH_ABILITY_NAME_MAX]);
/* The SA for a try: owned by this instance, so a crash in between leaves nothing. Pure. */
err_t xfrm_try_sa(const struct xfrm_site *site, uint8_t family, const struct esp_suite *suite,
                  struct xfrm_sa *out) MUST_USE;
/* E_OK: the kernel took it. Else the kernel's refusal: E_UNSUPPORTED, E_NOT_FOUND (cipher), E_PERMISSION. */
err_t xfrm_try(struct netlink_socket *xfrm, const struct xfrm_site *site, uint8_t family,
               const struct esp_suite *suite) MUST_USE;
/* An instance whose trial SAs and rules neither affect traffic nor belong to a running agent. */
struct xfrm_site xfrm_try_site(const struct gm_datapath_config *config);
/* Installs and removes the rules of that instance, and sets site->track, labels and duplicates to what worked. */
err_t xfrm_try_rules(struct netlink_socket *nft, struct xfrm_site *site, uint8_t family) MUST_USE;

/* Is the module esp4_offload (esp6_offload) loaded? An SA that is made while it is gives the parts of a long packet numbers by itself, and then
 * moves on by as many parts as the packet's sender named: a virtual network card names none, so numbers, and AES-GCM's nonces, come
 * again. SAs made before stay as they were. One that has it keeps it loaded, so the answer behind the making is sure. */
bool xfrm_try_repeats(uint8_t family);

#endif
