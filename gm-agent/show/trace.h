/* trace.h - "gm-agent trace ...": which way one packet would take here, step by step: what is known of the
 * group, the entry that decides, the direction of the member, the key, the size on the wire, the verdict.
 * It reads the rule list (policy.h) and the topology. Nothing is sent or counted, and no key is shown.
 *
 *   trace lan tcp 10.1.0.10 1234 10.2.0.10 443 [size N]    a clear packet from the protected side
 *   trace wan icmp 10.2.0.10 10.1.0.10                     a clear packet from the WAN
 *   trace esp 0x1001 udp 10.2.0.10 53 10.1.0.10 4000       an ESP packet from the WAN, and what is in it
 * Protocols: as ip_protocol.h knows them; tcp, udp and sctp have ports. Either family. */
#ifndef GM_AGENT_SHOW_TRACE_H
#define GM_AGENT_SHOW_TRACE_H

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/show/status.h"

enum {
    TRACE_STEP_MAX = 7,
    TRACE_TEXT_MAX = 224,     /* bytes with NUL of a line */
    TRACE_SIZE_DEFAULT = 100, /* octets of a clear packet, header included, when no size is given */
};

enum trace_from { TRACE_LAN, TRACE_WAN, TRACE_ESP };
enum trace_verdict {
    TRACE_PROTECT, /* leaves as ESP */
    TRACE_OPEN,    /* ESP is opened, the packet goes to its host */
    TRACE_CLEAR,   /* passes as it is */
    TRACE_DROP,
    TRACE_UNKNOWN, /* the data path is not as the policy wants it */
};

struct trace_request {
    enum trace_from from;
    uint32_t spi;            /* TRACE_ESP */
    uint32_t size;           /* octets of the clear packet, IP header included */
    struct ip_packet packet; /* addresses, protocol, ports; whole is empty */
};

struct trace_step {
    const char *name; /* "registration", "policy", "direction", "key", "size": static */
    char text[TRACE_TEXT_MAX];
};

struct trace_result {
    struct trace_step steps[TRACE_STEP_MAX];
    size_t count;
    enum trace_verdict verdict;
    enum datapath_counter_id counter; /* with TRACE_DROP: the counter that it would raise */
    char why[TRACE_TEXT_MAX];
};

/* words: what follows "trace". E_RANGE with why (static text): a word is missing, unknown or wrong. */
err_t trace_parse(const char *words, struct trace_request *out, const char **why) MUST_USE;
void trace_run(const struct status_view *view, const struct trace_request *request, struct trace_result *out);
const char *
trace_verdict_name(enum trace_verdict verdict); /* "protected", "opened", "clear", "dropped", "unknown" */

#endif
