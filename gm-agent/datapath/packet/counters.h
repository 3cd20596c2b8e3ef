/* counters.h - the packet counters that every backend reports. The module performs no I/O. */
#ifndef GM_AGENT_DATAPATH_PACKET_COUNTERS_H
#define GM_AGENT_DATAPATH_PACKET_COUNTERS_H

#include "base/addr.h"

/* A comment above a counter marks a drop. docs/generate.sh copies its label and its meaning to the manual. */
enum datapath_counter_id {
    DP_ENCAPS,  /* The packet was encapsulated in ESP and passed to the WAN. */
    DP_ENCRYPT, /* It was encrypted without an error. */
    DP_DECAPS,  /* It was decapsulated and passed to the LAN. */
    DP_DECRYPT, /* It was authenticated and decrypted. */
    /* "verify failed": The integrity check failed, because the packet was forged or damaged. With xfrm, its
     * sender is unknown. */
    DP_VERIFY_ERROR,
    /* "invalid sa (rcv)": No key has the packet's SPI. This branch or the sender may have missed a rekey. */
    DP_INVALID_SPI,
    /* "replay failed (rcv)": The sequence number is a duplicate, or older than datapath.replay_window. */
    DP_REPLAY,
    /* "invalid identity (recv)": The decrypted packet matched no ACL entry, or had other addresses than its
     * outer header, as after NAT. */
    DP_NO_POLICY,
    /* "invalid prot (recv)": A packet that the ACL protects arrived from the WAN in cleartext. */
    DP_NOT_IPSEC,
    /* "no sa (send)": There was no outbound key or sender ID, or the egress guard dropped the packet. With
     * xfrm, this includes the drops of other IPsec tunnels. */
    DP_NO_KEY,
    /* "decaps failed (rcv)": The packet could not be parsed. */
    DP_MALFORMED,
    DP_BYPASS, /* It matched an entry's prefixes but not its ports, and passed in cleartext. */
    /* "encaps failed (send)": The packet could not be sent. */
    DP_SEND_ERROR,
    /* "replay failed (rcv)": The packet's time is outside the group's anti-replay window. */
    DP_TIME_REPLAY,
    /* "Queue drops": The user backend was overloaded, and dropped the packet before encryption. */
    DP_QUEUE_DROP_OUT,
    /* "Queue drops": The user backend was overloaded, and dropped the packet before decryption. */
    DP_QUEUE_DROP_IN,
    DP_COUNTER_COUNT,
};

/* A packet count, with the wall-clock time and the addresses of the first and the last packet. */
struct datapath_counter {
    uint64_t count;
    uint64_t first_ms;
    uint64_t last_ms;
    struct addr first_src, first_dst;
    struct addr last_src, last_dst;
    /* The part of count that is displayed, but is no evidence of the member's health: the kernel has counted it
     * for the whole host, or before it dropped the packet. */
    uint64_t display_only;
};

/* Returns the static name that JSON and the log use, such as "no_key". */
const char *datapath_counter_name(enum datapath_counter_id id);
/* Keeps the earlier first packet and the later last packet of the two. The count is unchanged. */
void datapath_counter_merge_addresses(struct datapath_counter *sum, const struct datapath_counter *part);

#endif
