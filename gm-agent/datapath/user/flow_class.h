/* flow_class.h - the packet marks and priorities of flows on their way into the TUN device, which delivers
 * neither. The event loop records them from an nftables queue, and any thread can look them up. */
#ifndef GM_AGENT_DATAPATH_USER_FLOW_CLASS_H
#define GM_AGENT_DATAPATH_USER_FLOW_CLASS_H

#include "gm-agent/datapath/packet/ip_packet.h"

enum {
    FLOW_CLASS_MAX = 4096, /* Far more than the packets that the TUN device holds. */
    FLOW_CLASS_LIFE_MS = 1000,
};

struct flow_class {
    uint32_t mark, priority;
};

struct flow_classes;

/* Returns NULL if there is no memory. */
struct flow_classes *flow_classes_new(void);
/* Accepts NULL. */
void flow_classes_free(struct flow_classes *classes);
void flow_classes_record(struct flow_classes *classes, const struct ip_packet *packet,
                         struct flow_class value, uint64_t now_ms);
/* The recorded class, or else the default one. Takes no lock while nothing is recorded. */
struct flow_class flow_classes_find(struct flow_classes *classes, struct bytes packet, uint64_t now_ms);
/* The priority that the kernel gives a forwarded IPv4 packet. */
uint32_t flow_default_priority(uint8_t tos);

#endif
