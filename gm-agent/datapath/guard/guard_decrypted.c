/* guard_decrypted.c - keeps decrypted packets from leaving through an uplink in cleartext.
 *
 * A hub encrypts them again if its own rule list protects them. Its deny entries, its direction and NAT must not expose
 * other sites' traffic, and neither may the default route of a site whose LAN has lost its route. */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/kernel/nft_match.h"

/* Until the backend works, the kernel may lack what guard_begin_decrypted needs. */
static bool applies(const struct guard_input *in)
{
    const bool has_ipsec = (in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0;
    return in->policy->keeps_encrypted && !in->policy->closed && !in->policy->unattended &&
           (has_ipsec || !in->policy->kernel_encrypts);
}

void guard_decrypted_forward(struct nft_batch *b, const struct guard_input *in, const char *chain)
{
    if (!applies(in))
        return;
    if (in->policy->kernel_encrypts) {
        const struct nft_action drop = guard_drop(b, in, GUARD_DROP_ROUTE);
        guard_begin_decrypted(b, in, chain);
        nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
        nft_match_flag(b, true, 0);
        nft_rule_finish(b, drop.verdict, drop.target);
    } else if (guard_in_vrf(in)) { /* Postrouting sees only the VRF as the input interface. */
        guard_begin_decrypted(b, in, chain);
        nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
        nft_comment_begin(b, NFT_META_OIFNAME);
        guard_set_tag(b, in, TAG_PROTECTED);
        nft_rule_end(b);
    }
}

void guard_decrypted_after_nat(struct nft_batch *b, const struct guard_input *in, const char *chain)
{
    if (!applies(in) || in->policy->kernel_encrypts)
        return;
    const struct nft_action drop = guard_drop(b, in, GUARD_DROP_ROUTE);
    if (guard_in_vrf(in))
        guard_begin_tagged(b, in, chain, TAG_PROTECTED);
    else
        guard_begin_decrypted(b, in, chain);
    nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    nft_rule_finish(b, drop.verdict, drop.target);
}
