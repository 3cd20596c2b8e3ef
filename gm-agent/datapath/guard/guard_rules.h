/* guard_rules.h - the guard's nftables rules for one address family. Pure.
 *
 * The rule list (policy.h) decides what is protected. These rules decide where it applies:
 *
 *   before_nat, after_nat  Postrouting hook, which every routed packet passes. ESP, packets that the kernel is
 *                          about to encrypt and those for a LAN are accepted. The others go to "egress".
 *   egress                 Accepts local destinations and other instances' traffic, then applies the list.
 *   unbound, escaping      Before that, drop the router's own packets that only a LAN address would protect.
 *   transit, to_router     Forward and input hooks. Through "forwarded" and "received", they apply the list to
 *                          cleartext from outside.
 *   multicast_in           Prerouting hook. The same for multicast, before the user back end decrypts any.
 *   hairpin                Postrouting hook. The same for packets that are routed back into their bridge.
 *   steer_in, steer_own    For the user back end in a VRF, where routing rules cannot tell the interfaces
 *                          apart: mark inbound ESP and the router's own protected packets.
 *
 * The table of a family that is neither protected nor closed has no chains. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_RULES_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_RULES_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/host/topology.h"

/* The part of a datapath_state that the guard enforces. Can be compared with memcmp. */
struct guard_policy {
    struct policy_list rules;
    size_t acl_count;     /* Entries of the group's or the last known ACL; 0 in receive-only mode. */
    bool keeps_encrypted; /* A decrypted packet may not leave through an uplink in cleartext. */
    bool closed, ipv6_closed;
    bool unattended; /* No back end gives the router's own packets a LAN source address yet. */
    bool kernel_encrypts;
};

enum guard_fallback {
    GUARD_FALLBACK_NO_SECMARK = 1, /* The kernel has no security marks. */
    GUARD_FALLBACK_NO_DEFRAG = 2,  /* The kernel has no nft_tproxy, which enables reassembly. */
    GUARD_FALLBACK_NO_IPSEC = 4,   /* The kernel has no XFRM. */
    GUARD_FALLBACK_ALL = 7,
};

struct guard_input {
    const struct gm_datapath_config *config;
    const struct guard_policy *policy;
    const struct topology *topology;
    unsigned fallbacks;
    bool claims_flows; /* See flow_offload.h. */
    bool tracks;       /* Connections are tracked. Rules that rely on it would otherwise turn tracking on. */
    bool translates;   /* The router may use NAT. The hooks for that cost time. */
    bool has_ipv6;     /* The kernel accepts an IPv6 table. */
    uint64_t revision; /* Grows whenever the rules may have changed. */
    bool *drop_chains; /* Set by guard_rules_build: those that exist, by reason. */
    bool backup;       /* Set by guard_rules_build_backup. */
};

/* The postrouting chains of a table. Every hook costs time for each packet. */
enum guard_checks { GUARD_CHECKS_NONE, GUARD_CHECKS_AFTER_NAT, GUARD_CHECKS_AROUND_NAT };

enum guard_mark { GUARD_MARK_ESP, GUARD_MARK_OWN };

void guard_policy_init(struct guard_policy *out, const struct datapath_state *state);
/* True if the router has a LAN address that is a source of the ACL. */
bool guard_knows_lan(const struct policy_list *rules, const struct topology *topology);
/* The packet mark that steer_in or steer_own sets. */
uint32_t guard_mark(const struct gm_datapath_config *config, enum guard_mark kind);
/* Creates the batch's current table, or replaces its contents and keeps its counters. */
void guard_rules_build(struct nft_batch *b, const struct guard_input *input);
/* The same rules without counters, in a table that the sending socket owns. They follow the guard's, and so decide
 * only while another program has deleted or changed those. */
void guard_rules_build_backup(struct nft_batch *b, const struct guard_input *input, enum guard_checks checks);
/* For a second table, which takes what the guard would drop. Adds the shared sets and chains to the batch's
 * current table, which must have no rules. */
void guard_rules_begin_divert(struct nft_batch *b, const struct guard_input *input);
/* With the user back end, accepts replies to forwarded ports, which get their final source only from NAT. */
void guard_rules_defer_dnat(struct nft_batch *b, const struct guard_input *input, const char *chain);
/* Completes a postrouting chain there: protected cleartext that is leaving the site goes to the chain target.
 * With quotes, so do ICMP errors that quote a protected packet. */
void guard_rules_add_divert(struct nft_batch *b, const struct guard_input *input, const char *chain,
                            const char *target, bool quotes);

#endif
