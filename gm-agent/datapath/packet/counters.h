/* counters.h - the packet counters that every backend reports. The module performs no I/O. */
#ifndef GM_AGENT_DATAPATH_PACKET_COUNTERS_H
#define GM_AGENT_DATAPATH_PACKET_COUNTERS_H

#include "base/addr.h"

enum datapath_counter_id {
    DP_ENCAPS,         /* The packet was encapsulated in ESP and passed to the WAN. */
    DP_ENCRYPT,        /* It was encrypted without an error. */
    DP_DECAPS,         /* It was decapsulated and passed to the LAN. */
    DP_DECRYPT,        /* It was authenticated and decrypted. */
    DP_VERIFY_ERROR,   /* Its ICV did not match. */
    DP_INVALID_SPI,    /* No key has its SPI. */
    DP_REPLAY,         /* Its sequence number is a duplicate, or older than the window. */
    DP_NO_POLICY,      /* After decryption, it matched no ACL entry or differed from its outer addresses. */
    DP_NOT_IPSEC,      /* It arrived from the WAN in cleartext, although the ACL protects it. */
    DP_NO_KEY,         /* The ACL protects it, but there was no outbound key or sender ID. */
    DP_MALFORMED,      /* It could not be parsed. */
    DP_BYPASS,         /* It matched an entry's prefixes but not its ports, and passed in cleartext. */
    DP_SEND_ERROR,     /* It could not be sent. */
    DP_TIME_REPLAY,    /* Its pseudotime is outside the window. */
    DP_QUEUE_DROP_OUT, /* It was dropped before encryption, because the worker was overloaded. */
    DP_QUEUE_DROP_IN,  /* It was dropped before decryption for the same reason. */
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
