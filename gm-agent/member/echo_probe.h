/* echo_probe.h - detects path MTU black holes, where long packets are dropped without an ICMP error.
 *
 * Forwarded traffic does not reveal them, so the member pings hosts behind other members. It probes only
 * configured hosts, because probes may be unwelcome. If a host answers a short packet, no full-size packet
 * with DF, and then a short one again, a binary search finds the actual MTU. The caller performs the I/O. */
#ifndef GM_AGENT_MEMBER_ECHO_PROBE_H
#define GM_AGENT_MEMBER_ECHO_PROBE_H

#include "gm-agent/config/config.h"

enum {
    ECHO_PROBE_ROUND_MS = 60000, /* between two rounds, each of which measures the path to one host */
    ECHO_PROBE_STAGGER_MS = 500, /* between the first rounds of two hosts */
    ECHO_PROBE_WAIT_MS = 1000,   /* for a reply */
    ECHO_PROBE_TRIES = 4,        /* for each length */
    ECHO_PROBE_SHORT = 68,       /* bytes that every path must carry (RFC 791 3.2) */
    ECHO_PROBE_STEP = 8,         /* bytes; the precision of the search */
};

enum echo_verdict { ECHO_UNKNOWN, ECHO_SILENT /* no reply at all */, ECHO_CLEAR, ECHO_BLACK_HOLE };

struct echo_target {
    struct addr addr;
    enum echo_verdict verdict;
    uint64_t since_ms;     /* when the verdict last changed; 0 before the first */
    uint32_t known_mtu;    /* the path MTU that this router knows */
    uint32_t measured_mtu; /* the longest packet that was answered, or 0 */
    enum { PROBE_IDLE, PROBE_SHORT, PROBE_FULL, PROBE_RECHECK, PROBE_BISECT } phase;
    uint32_t len;       /* of the packet that is being tried */
    uint32_t low, high; /* During the search, low is known to pass and high to be dropped. */
    unsigned tries;     /* with that length */
    uint16_t seq;       /* of the latest packet */
    uint64_t due_ms;    /* the time of the next packet, timeout or round */
};

struct echo_probe {
    struct echo_target targets[GM_PROBE_MAX];
    size_t count;
    /* Returns the known path MTU. Longer packets cause ICMP errors, and so are not silently lost. */
    uint32_t (*get_known_mtu)(void *context, size_t target);
    void *context;
};

void echo_probe_init(struct echo_probe *p, const struct gm_datapath_config *config, uint64_t now_ms);
/* Call it until it returns false. Each time, send an echo request with DF whose IP length is len. */
bool echo_probe_next(struct echo_probe *p, uint64_t now_ms, size_t *target, uint32_t *len, uint16_t *seq);
/* Handles an echo reply, unless it matches no outstanding request. */
void echo_probe_answer(struct echo_probe *p, size_t target, uint16_t seq, uint32_t len, uint64_t now_ms);
uint64_t echo_probe_wake_ms(const struct echo_probe *p); /* UINT64_MAX if there are no targets */
const char *echo_verdict_name(enum echo_verdict verdict);

#endif
