/* flow_id.h - assigns packets to the flows of a flow_queue. Pure. */
#ifndef GM_AGENT_DATAPATH_USER_FLOW_ID_H
#define GM_AGENT_DATAPATH_USER_FLOW_ID_H

#include <stdbool.h>

#include "base/wire.h"

enum {
    /* A host's connections in one traffic class share this many flows, so that a port scan cannot crowd out other hosts. */
    FLOW_ID_PER_HOST = 64,
    FLOW_ID_FRAGMENT_SLOTS = 1024,
};

struct flow_id {
    uint64_t hash; /* Keyed, so that a sender cannot choose it. */
    /* The flow is marked as voice. It gets a larger share, and precedes other flows without a backlog. */
    bool expedited;
};

struct flow_classifier {
    uint64_t seed[2]; /* Random. */
    /* Later fragments have no ports, so they follow the latest first fragment between their two addresses. */
    uint8_t fragmented[FLOW_ID_FRAGMENT_SLOTS];
};

/* Uses the packet's addresses, traffic class, protocol and ports. Accepts any bytes. */
struct flow_id flow_id_of(struct flow_classifier *classifier, struct bytes raw);

#endif
