/* policy.h - the rule list, which decides what may cross an uplink in cleartext. Pure.
 *
 * The first entry that matches a packet on its path decides (RFC 4301 4.4.1), and a packet without a match
 * passes in cleartext. policy_build.h creates the list. The guard, the back ends and "trace" translate it and
 * add nothing. policy_interpret defines its meaning; policy_compile and policy_run give the same verdicts faster.
 *
 * Non-initial fragments have no ports. An entry with ports or qualifiers can protect them, but not exempt them. */
#ifndef GM_AGENT_DATAPATH_PACKET_POLICY_H
#define GM_AGENT_DATAPATH_PACKET_POLICY_H

#include "gm-agent/datapath/packet/ip_packet.h"
#include "proto/gdoi/group_policy.h"

enum {
    POLICY_CONTROL_MAX = 448, /* Exemptions for the agent, the key servers and fail_close_allow. */
    POLICY_ROUTING_MAX = 176, /* Exemptions for routing sessions. */
    POLICY_ROUTER_MAX = 312 + POLICY_ROUTING_MAX, /* With those for the link and the uplinks' addresses. */
    POLICY_LOCAL_MAX = 32,    /* Local deny entries. */
    POLICY_EVERYTHING = 2,    /* One entry for each address family. */
    POLICY_ENTRY_MAX =
        POLICY_CONTROL_MAX + POLICY_ROUTER_MAX + POLICY_LOCAL_MAX + POLICY_SELECTOR_MAX + POLICY_EVERYTHING,
    POLICY_CACHE = 1024, /* flows remembered */
    POLICY_EPHEMERAL_PORT_MIN = 32768,
};

enum { BGP_PORT = 179, BFD_PORT = 3784, BFD_ECHO_PORT = 3785, BFD_MULTIHOP_PORT = 4784 };

enum policy_action {
    POLICY_NONE,
    POLICY_PROTECT, /* Outbound packets are encrypted. Inbound cleartext is dropped. */
    POLICY_CLEAR,
    POLICY_BLOCK, /* Dropped, because the member has no policy for it. */
};

/* How a packet crosses an uplink. While the member is open, the two outbound paths differ only in POLICY_OF_ESP,
 * POLICY_OF_ROUTING and POLICY_OF_CLOSED. A back end that cannot tell them apart translates POLICY_FORWARD_OUT and
 * the routing exemptions, and the guard drops the hosts' packets that match those. */
enum policy_path {
    POLICY_FORWARD_OUT = 1,
    POLICY_SENT = 2, /* By the router itself. */
    POLICY_FORWARD_IN = 4,
    POLICY_RECEIVED = 8, /* By the router itself. */
    POLICY_OUTBOUND = POLICY_FORWARD_OUT | POLICY_SENT,
    POLICY_INBOUND = POLICY_FORWARD_IN | POLICY_RECEIVED,
    POLICY_FORWARDED = POLICY_FORWARD_OUT | POLICY_FORWARD_IN,
    POLICY_ANY_PATH = POLICY_OUTBOUND | POLICY_INBOUND,
};

/* Why an entry exists. Those before POLICY_OF_LOCAL are the exemptions, which precede all other entries. */
enum policy_origin {
    POLICY_OF_LINK,
    POLICY_OF_MEMBERSHIP,
    POLICY_OF_NEIGHBOUR,
    POLICY_OF_ESP,
    POLICY_OF_AGENT,
    POLICY_OF_KEY_SERVER,
    POLICY_OF_RAFT,
    POLICY_OF_ENROLMENT,
    POLICY_OF_REKEY,
    POLICY_OF_DHCP,
    POLICY_OF_IKE,
    POLICY_OF_SSH,
    POLICY_OF_DNS,
    POLICY_OF_NTP,
    POLICY_OF_ROUTING,
    POLICY_OF_FAIL_CLOSE_ALLOW,
    POLICY_OF_LOCAL,
    POLICY_OF_GROUP,
    POLICY_OF_LAST_ACL, /* The stored ACL, which replaces the group's while closed. */
    POLICY_OF_CLOSED,   /* Blocks the remaining forwarded traffic of one address family. */
};

struct policy_entry {
    struct selector match; /* match.deny is set if the action is POLICY_CLEAR. */
    enum policy_action action;
    enum policy_origin origin;
    /* A mask of enum policy_path. The member's direction removes paths from the permit entries, all of them in
     * receive-only mode. They still say which ESP packets are accepted. */
    uint8_t paths;
    uint8_t icmp_type; /* Of ICMPv6; 0: any. */
    bool replies_only; /* TCP: anything but an initial SYN. UDP, inbound only: to an ephemeral port. */
};

/* Can be compared with memcmp if it was zeroed and then filled by policy_list_add. */
struct policy_list {
    struct policy_entry entries[POLICY_ENTRY_MAX];
    size_t count;
};

/* What decided. entry: index into the list, or POLICY_ENTRY_MAX with POLICY_NONE. */
struct policy_verdict {
    enum policy_action action;
    uint16_t entry;
};

/* An address or mask in host order; IPv4 is in low. */
struct policy_number {
    uint64_t high, low;
};

/* An entry as numbers. */
struct policy_rule {
    struct policy_number src, src_mask;
    struct policy_number dst, dst_mask;
    uint8_t family; /* 0: either */
    uint16_t src_port, dst_port;
    uint8_t protocol;
    uint8_t action;
    uint8_t paths;
    uint8_t icmp_type;
    bool replies_only;
    uint16_t entry;
};

struct policy_flow {
    struct policy_number src, dst;
    uint8_t family;
    uint16_t src_port, dst_port;
    uint8_t protocol;
    uint8_t ports; /* enum of the compiler: has ports, has none, later fragment */
    uint8_t path;  /* 0: this cache slot is empty */
    struct policy_verdict verdict;
};

struct policy_program {
    struct policy_rule rules[POLICY_ENTRY_MAX];
    size_t count;
    size_t unreachable; /* entries left out: an earlier one covers them */
    struct policy_flow cache[POLICY_CACHE];
};

extern const struct selector policy_everything[POLICY_EVERYTHING];

/* Appends a copy of the entry, unless the list is full. */
void policy_list_add(struct policy_list *list, const struct policy_entry *entry);
bool policy_is_exemption(const struct policy_entry *entry);
/* True for the exemptions for DNS and NTP. They name an uplink's address, which only the normal routes give a socket. */
bool policy_is_for_registration(const struct policy_entry *entry);
/* True if the entry has ports or qualifiers, which a non-initial fragment does not show. */
bool policy_needs_transport(const struct policy_entry *entry);
/* True if omitting the entry at this position could change what happens to a packet on one of the paths.
 * An exemption or deny entry matters only if it overlaps a later entry that protects or blocks. */
bool policy_matters(const struct policy_list *list, size_t at, unsigned paths);
/* True if a permit entry overlaps the selector, even one that the member's direction suspends. */
bool policy_permits(const struct policy_list *list, const struct selector *traffic);
/* True if a permit entry is of this address family. */
bool policy_acl_has_family(const struct selector *entries, size_t count, uint8_t family);
/* True if the list has the POLICY_OF_CLOSED entry of this family. */
bool policy_blocks_rest(const struct policy_list *list, uint8_t family);
/* Checks an entry's qualifiers. A packet without contents counts as a reply, and has no ICMPv6 type. */
bool policy_qualifies(uint8_t icmp_type, bool replies_only, const struct ip_packet *packet);
/* Whether the router encrypts this probe of its own. It does so in receive-only mode too. */
bool policy_protects_probe(const struct policy_list *list, const struct ip_packet *probe);
/* path is a single path. */
struct policy_verdict policy_interpret(const struct policy_list *list, const struct ip_packet *packet,
                                       enum policy_path path);
void policy_compile(const struct policy_list *list, struct policy_program *out);
struct policy_verdict policy_run(struct policy_program *program, const struct ip_packet *packet,
                                 enum policy_path path);
/* Does any entry protect it, whatever stands before that entry? So a member that let go of a deny entry later
 * than its peers still understands them. */
bool policy_may_protect(const struct policy_program *program, const struct ip_packet *packet);
/* Do its addresses match an entry that protects or blocks? */
bool policy_names_addresses(const struct policy_program *program, const struct ip_packet *packet);
/* Widens the prefixes of *cover, which starts zeroed, to include those of an entry of the same family. */
void policy_cover(struct selector *cover, const struct selector *entry);

#endif
