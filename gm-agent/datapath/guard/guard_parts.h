/* guard_parts.h - what the files behind guard_rules.h share. Each function writes to the batch's current table. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_PARTS_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_PARTS_H

#include "gm-agent/datapath/guard/guard_acl.h"

enum {
    PRIORITY_BEFORE_DECRYPTION = -395, /* After reassembly. */
    PRIORITY_BEFORE_DNAT = -110,
    PRIORITY_HAIRPIN = 96,
    PRIORITY_BEFORE_NAT = 98, /* The backup's chain must also precede source NAT, at 100. */
    PRIORITY_AFTER_NAT = 300,
    PRIORITY_AFTER_FILTER = 20,
};

/* Tags in the security mark, which firewalls rarely set, carry what a later hook cannot see. */
enum tag {
    TAG_NONE = 0,
    TAG_PROTECTED = 0x67000000, /* Before source NAT. The remaining bits carry the packet mark for xfrm. */
    TAG_SWITCHED = 0x68000000,  /* It leaves through the bridge on which it arrived. */
};

/* guard_match.c */

uint8_t guard_family(const struct nft_batch *b);
const struct prefix *guard_multicast(const struct nft_batch *b);
bool guard_in_vrf(const struct guard_input *in);
/* In a VRF, the input interface is the VRF device, and the kernel reports the real one separately. */
uint32_t guard_ingress_key(const struct guard_input *in);
/* True at boot, when the interfaces have not joined their VRF yet. */
bool guard_awaits_vrf(const struct guard_input *in);
/* True if the user back end takes packets from the hooks. */
bool guard_encrypts_late(const struct guard_input *in);
bool guard_protects_multicast(const struct nft_batch *b, const struct guard_input *in);
/* The backup's chain gets the next priority, because only the guard counts what it drops. */
void guard_add_hook(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t hook,
                    int32_t priority);
void guard_match_network(struct nft_batch *b, const struct prefix *network, bool destination);
void guard_accept_devices(struct nft_batch *b, const char *chain, uint32_t key, const char *set);
void guard_match_esp(struct nft_batch *b, bool equal);
/* Excludes ICMP and, if multicast is protected, PIM. */
void guard_match_no_inner_packet(struct nft_batch *b, const struct guard_input *in);
void guard_match_not_syn(struct nft_batch *b);
/* In postrouting, only a routed packet has an input interface. */
void guard_match_input(struct nft_batch *b, bool present);
/* Matches a packet whose socket a local program has open. */
void guard_match_socket(struct nft_batch *b);
/* Most packets are ESP or use one of the first LANs. A base chain accepts those by its policy, because a rule that
 * fails is the cheapest to evaluate. These two functions build the rule that passes on all other packets. */
void guard_begin_unless_esp(struct nft_batch *b, const char *chain);
void guard_match_unless_lan(struct nft_batch *b, const struct guard_input *in, uint32_t key, bool or_tun);
/* Accepts what the kernel will encrypt (outbound) or has decrypted. */
void guard_accept_ipsec(struct nft_batch *b, const struct guard_input *in, const char *chain, bool outbound);
/* Begins a rule for packets that the group's keys have decrypted. With xfrm, it needs the module nft_xfrm. */
void guard_begin_decrypted(struct nft_batch *b, const struct guard_input *in, const char *chain);
/* Matches one direction of the connections with the status IPS_SRC_NAT or IPS_DST_NAT. */
void guard_match_translated(struct nft_batch *b, uint32_t status, uint8_t direction);
void guard_accept_via(struct nft_batch *b, const char *chain, const struct prefix *network,
                      const char *device);
/* nft(8) cannot read rules with tags, so they must follow nft_comment_begin. */
void guard_begin_tagged(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t tag);
void guard_set_tag(struct nft_batch *b, const struct guard_input *in, uint32_t tag);
void guard_finish_protected(struct nft_batch *b, const struct guard_input *in);

/* guard_site.c */

/* Protected cleartext may go to "inside" and come from "trusted". "members" are the interfaces of this instance.
 * A closed member also blocks unprotected traffic on "wan".
 * Listed interfaces are added by name, because they may not exist yet. */
void guard_add_interface_sets(struct nft_batch *b, const struct guard_input *in);
void guard_add_address_sets(struct nft_batch *b, const struct guard_input *in);
/* Returns the interface if the address belongs to a local network that is not listed in datapath.lan. */
const struct topology_link *guard_unlisted_local(const struct nft_batch *b, const struct guard_input *in,
                                                 const struct topology_address *address);
/* Accepts traffic that belongs to another instance or stays within other VRFs. */
void guard_accept_unrelated(struct nft_batch *b, const struct guard_input *in, const char *chain);
/* Creates the chain "staying", which accepts what is not leaving this instance's site in cleartext. */
void guard_add_staying(struct nft_batch *b, const struct guard_input *in);
/* Creates a chain for the postrouting hook that begins by accepting those packets. */
void guard_begin_egress_chain(struct nft_batch *b, const char *chain);
/* With br_netfilter, switched frames traverse the IP hooks. These bridges need rules that let them pass. */
bool guard_covers_bridge(const struct topology_link *link);
bool guard_has_bridge(const struct guard_input *in);

/* guard_drop.c */

/* Returns the action that drops and counts a packet, and creates its chain on first use. Call it between rules.
 * While the member is closed, GUARD_DROP_ROUTE is counted as GUARD_DROP_CLOSED. */
struct nft_action guard_drop(struct nft_batch *b, const struct guard_input *in, enum guard_drop reason);

/* guard_source.c */

/* Creates the chains that guard_source_check needs. Returns false, and creates none, if no packet can escape. */
bool guard_source_create(struct nft_batch *b, const struct guard_input *in);
/* Appends the check to a postrouting chain that no source NAT precedes. */
void guard_source_check(struct nft_batch *b, const struct guard_input *in, const char *chain);

/* guard_decrypted.c */

/* Appends to a chain of the forward hook, where the kernel has decided whether to encrypt. */
void guard_decrypted_forward(struct nft_batch *b, const struct guard_input *in, const char *chain);
/* Appends to a postrouting chain that follows the queues in which the user backend encrypts. */
void guard_decrypted_after_nat(struct nft_batch *b, const struct guard_input *in, const char *chain);

/* guard_outbound.c */

void guard_add_postrouting(struct nft_batch *b, const struct guard_input *input, bool before_nat);

/* guard_inbound.c */

void guard_add_inbound(struct nft_batch *b, const struct guard_input *in);

/* guard_steering.c */

void guard_add_vrf_steering(struct nft_batch *b, const struct guard_input *in);

#endif
