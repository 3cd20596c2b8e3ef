/* trace.h - "gm-agent trace ...": shows how this member would process a packet. The steps are the registration
 * state, the matching ACL entry, the SA direction, the key and the size on the wire, followed by a verdict.
 * It reads the rule list (policy.h) and the topology. Nothing is sent or counted, and no key is shown.
 *
 *   trace lan tcp 10.1.0.10 1234 10.2.0.10 443 [size N]    a cleartext packet from the LAN
 *   trace wan icmp 10.2.0.10 10.1.0.10                     a cleartext packet from the WAN
 *   trace esp 0x1001 udp 10.2.0.10 53 10.1.0.10 4000       an ESP packet from the WAN, and its inner packet
 *
 * ip_protocol.h defines the protocol names; tcp, udp and sctp require ports. Addresses are IPv4 or IPv6. */
#ifndef GM_AGENT_SHOW_TRACE_H
#define GM_AGENT_SHOW_TRACE_H

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/show/status.h"

enum {
    TRACE_STEP_MAX = 7,
    TRACE_TEXT_MAX = 224,     /* bytes, including the NUL */
    TRACE_SIZE_DEFAULT = 100, /* bytes, including the IP header */
};

enum trace_from { TRACE_LAN, TRACE_WAN, TRACE_ESP };
enum trace_verdict {
    TRACE_PROTECT, /* encrypted and sent as ESP */
    TRACE_OPEN,    /* decrypted and forwarded */
    TRACE_CLEAR,   /* passed in cleartext */
    TRACE_DROP,
    TRACE_UNKNOWN, /* The data path is absent, has failed or applies the previous run's policy. */
};

struct trace_request {
    enum trace_from from;
    uint32_t spi;            /* only for TRACE_ESP */
    uint32_t size;           /* bytes of the cleartext packet, including the IP header */
    struct ip_packet packet; /* Has addresses, protocol and ports, but no packet data. */
};

struct trace_step {
    const char *name; /* a static string, such as "policy" */
    char text[TRACE_TEXT_MAX];
};

struct trace_result {
    struct trace_step steps[TRACE_STEP_MAX];
    size_t count;
    enum trace_verdict verdict;
    enum datapath_counter_id counter; /* for TRACE_DROP: the counter that the packet would increment */
    char why[TRACE_TEXT_MAX];
};

/* Parses the arguments after "trace". If they are invalid, returns E_RANGE and sets *why to a static message. */
err_t trace_parse(const char *line, struct trace_request *out, const char **why);
void trace_run(const struct status_view *view, const struct trace_request *request, struct trace_result *out);
const char *trace_verdict_name(enum trace_verdict verdict);

#endif
