/* firewall.h - would this machine's own firewall stop a packet that the member needs? Its nftables rules (nft, iptables-nft, firewalld,
 * ufw, Docker), and those of iptables-legacy, are read once, and followed for one made-up packet at a time. What a rule asks and nobody can
 * know here, as a limit or a mark, may be so or not: only what is certain is said. Our own tables are left out. */
#ifndef GM_AGENT_FIREWALL_FIREWALL_H
#define GM_AGENT_FIREWALL_FIREWALL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

enum {
    FIREWALL_CHAIN_MAX = 1024,
    FIREWALL_RULE_MAX = 16384,    /* beyond that nothing is said */
    FIREWALL_SET_MAX = 4096,      /* elements of one set; of a longer one nothing is known */
    FIREWALL_SETS_MAX = 1024,     /* Nothing is known of further sets. */
    FIREWALL_STEP_MAX = 50000000, /* Rules visited for all packets together. */
    FIREWALL_DEPTH_MAX = 16,      /* chains that call each other, as in the kernel */
    FIREWALL_HEADER_LEN = 56,     /* An IPv4 header, ports and two IPv6 addresses. */
    FIREWALL_NAME_MAX = 64,       /* bytes with NUL */
};

/* Offsets in that header. */
enum { PROTOCOL_AT = 9, SRC_AT = 12, DST_AT = 16, PORTS_AT = 20, SRC6_AT = 24, DST6_AT = 40 };

#define FIREWALL_LEGACY "legacy:" /* in front of the names of its tables */

struct firewall_packet {
    const char *in, *out;                /* devices; NULL: none */
    uint8_t header[FIREWALL_HEADER_LEN]; /* from the IP header on, in network order */
    bool known[FIREWALL_HEADER_LEN];     /* by octet: others may be anything */
    bool from_ipsec, to_ipsec;           /* the kernel has decrypted it, or is about to encrypt it */
    bool ipv6;
    bool is_reply;      /* It belongs to an established connection; otherwise it opens one. */
    bool to_us;         /* its destination is an address of this machine */
    const char *master; /* The VRF device that the hook shows instead of in, or NULL. */
};

struct firewall;

/* Where a new rule must go to let a packet pass: after every rule that the packet already gets past. */
struct firewall_position {
    /* POSITION_NONE: a rule in the chain, or before its call, would override one that blocks other traffic. */
    enum { POSITION_FIRST, POSITION_BEFORE_RULE, POSITION_LAST, POSITION_NONE } kind;
    char chain[FIREWALL_NAME_MAX];
    size_t rule; /* For POSITION_BEFORE_RULE: its index among all rules. */
};

/* The base chain that decided. */
struct firewall_place {
    char family[8], table[FIREWALL_NAME_MAX], chain[FIREWALL_NAME_MAX];
    const char *master; /* As in the packet. */
    struct firewall_position remedy;
};

/* vrf names the VRF of the packets' interfaces, or is empty, and must outlive the result.
 * E_PERMISSION, E_UNSUPPORTED (no nftables), E_LIMIT, E_NO_MEMORY, E_IO. */
err_t firewall_read(const char *vrf, struct firewall **out);
void firewall_free(struct firewall *firewall); /* NULL is fine */
/* hook: NF_INET_LOCAL_IN ... Surely dropped there? */
[[nodiscard]] bool firewall_drops(struct firewall *firewall, unsigned hook,
                                  const struct firewall_packet *packet, struct firewall_place *where);
/* Does its source surely become another one behind routing? */
[[nodiscard]] bool firewall_masquerades(struct firewall *firewall, const struct firewall_packet *packet,
                                        struct firewall_place *where);
/* A digest of the forward and postrouting chains, and of those that their rules jump to. It omits counters, set
 * elements and the options of iptables extensions. */
uint64_t firewall_forwarding_digest(const struct firewall *f);

#endif
