/* xfrm_abilities.h - tests what the kernel supports, without affecting traffic (xfrm_try.h). */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_ABILITIES_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_ABILITIES_H

#include "gm-agent/datapath/xfrm/xfrm_host.h"

/* The fields of struct xfrm_site that select a variant of the nftables rules. */
struct xfrm_features {
    bool track, labels, duplicates, has_fib;
};

struct xfrm_features xfrm_abilities_features(const struct xfrm_host *host);
/* Tries every transform, the rules and, unless has_tun is set, a TUN interface. Returns the count. */
size_t xfrm_abilities_list(const struct xfrm_host *host, bool has_tun,
                           struct datapath_ability out[DATAPATH_ABILITY_MAX]);

#endif
