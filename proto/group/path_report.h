/* path_report.h - the parts of a status report and its answer that concern path probes. The answer has a plan,
 * which names the sites to probe, and the next report says what arrives from them. See docs/design/paths.md.
 *
 * A report changes only when a path does, because every change is committed. Lengths are those of the inner IP
 * packet. The values of the enums are sent and stored. Pure. */
#ifndef PROTO_GROUP_PATH_REPORT_H
#define PROTO_GROUP_PATH_REPORT_H

#include "proto/group/site.h"

enum {
    PATH_NEIGHBOUR_MAX = 4, /* in one address family: two, and a substitute for each one that is down */
    PATH_PEER_MAX = SITE_FAMILIES * PATH_NEIGHBOUR_MAX,
    PATH_TICK_S_MAX = 15,
    PATH_SENDER_BITS = 13, /* a prime, so that the usual addresses of a pair of routers do not collide */
    PATH_SENDERS_PARTIAL =
        0x8000, /* The member has not listened for long enough to rule out other senders. */
    PATH_REPORT_LEN_MAX = 1 + (PATH_PEER_MAX * (SITE_ADDRESS_LEN_MAX + 12)) + 14,
    PATH_PLAN_LEN_MAX = 1 + (PATH_PEER_MAX * (SITE_ADDRESS_LEN_MAX + 13)) + SITE_ADDRESS_LEN_MAX + 7,
};

/* What a member receives from another site. */
enum path_reception : uint8_t {
    RECEPTION_PENDING, /* It has not listened for long enough. */
    RECEPTION_GOOD,
    RECEPTION_SHORT_ONLY, /* Probes arrive, but no full-size ones. */
    RECEPTION_SILENT,
};

/* Whether a member sends probes to another site. */
enum path_sending : uint8_t {
    SENDING_YES,         /* Also if it has no route, or its own firewall drops them: that path is broken. */
    SENDING_UNPROTECTED, /* Its ACL would not encrypt them. */
    SENDING_NO_UPLINK,   /* The route leads through a LAN, as on a standby router. */
    SENDING_UNABLE,      /* It has no key, data path or source address, or cannot record probes. */
};

enum { PATH_BURST_ID_MIN = 1 << 16 }; /* The ID of a real burst is a time in seconds. */

/* A neighbour in the plan. A suspected fault has an ID, and is confirmed in two steps. First the sender is asked for
 * a burst of probes. Once it has reported that, the receiver is asked whether the fault persists. */
struct path_peer {
    struct site_address address; /* Probes go to this address, and may come from any address of its LAN. */
    uint8_t tick_s;              /* between two short probes, in both directions */
    bool short_only;             /* The site is down, so routine full-size probes would be wasted. */
    bool is_limited;      /* Its stored reception is RECEPTION_SHORT_ONLY, which a restarted agent resumes. */
    bool is_monitored;    /* Both directions have worked, and still do unless that site is down. */
    bool burst_has_sizes; /* The burst has probes of many lengths, instead of short ones. */
    uint32_t burst_id;    /* 0: none. One below PATH_BURST_ID_MIN only asks for a report that repeats it. */
    uint32_t query_id;    /* 0: none */
};

struct path_observation {
    struct prefix lan; /* of the peer */
    enum path_reception reception;
    enum path_sending sending;
    uint16_t longest;  /* With RECEPTION_SHORT_ONLY, the longest probe since that began; otherwise 0. */
    uint32_t burst_id; /* of the latest burst that it has completed, or found that it cannot send */
    uint32_t query_id; /* of the latest query. The reception was determined after the query arrived. */
    /* With RECEPTION_GOOD, the peer's routers whose probes arrive, as bits (path_sender_index). It is encoded in
     * the place of longest, where 0.6.0 writes 0 and ignores other values. 0: unknown. */
    uint16_t senders;
};

/* An operator's check has the same two steps, in both directions at once. Its probes carry its ID. */
struct path_check_order {
    uint16_t id;              /* 0: none */
    struct site_address peer; /* Probes from this network count. A query narrows it to one router. */
    bool is_query;            /* The peer has sent its burst. */
    uint32_t peer_spi;        /* with is_query: the TEK that the peer sends with */
};

struct path_check_result {
    uint16_t id; /* of the latest check whose burst it has completed; 0: none */
    enum path_sending sending;
    uint16_t sent;    /* the length of its full-size probe */
    uint32_t spi;     /* the TEK that it sent with, or 0 */
    bool is_answered; /* The remaining fields answer the query. */
    bool has_peer_key;
    uint16_t longest; /* of the peer's probes; 0: none arrived */
};

struct path_plan {
    uint8_t count;
    struct path_peer peers[PATH_PEER_MAX];
    struct path_check_order check;
};

struct path_report {
    uint8_t count;
    struct path_observation observations[PATH_PEER_MAX]; /* one for each peer of the latest plan */
    struct path_check_result check;
};

/* Lowering datapath.mtu cannot cure a size limit below this length. */
static inline unsigned path_curable_len_min(const struct addr *addr)
{
    return addr->family == AF_INET6 ? 1280 : 576;
}

/* Returns an uplink MTU that fits a path on which probes of this length arrive, by adding the least overhead of any
 * cipher. The xfrm backend needs it instead of datapath.mtu, because it fragments large datagrams after encryption. */
static inline unsigned path_uplink_mtu(const struct addr *addr, unsigned longest)
{
    return longest + (addr->family == AF_INET6 ? 66 : 46);
}

/* Returns the shortest tick that a member with this report interval uses. */
uint8_t path_tick_s(unsigned report_interval_s);

/* Returns the bit of path_observation.senders for a router's address. */
unsigned path_sender_index(const struct addr *addr);

void path_plan_write(struct writer *w, const struct path_plan *plan);
void path_plan_read(struct reader *r, struct path_plan *out);
void path_report_write(struct writer *w, const struct path_report *report);
void path_report_read(struct reader *r, struct path_report *out);

#endif
