/* flow_queue.h - holds the packets that wait for a busy worker, with FQ-CoDel's scheduling (RFC 8290).
 *
 * Flows take turns, and one that has no backlog, such as a voice call, goes first. CoDel (RFC 8289) drops packets
 * from a flow whose delay stays above the target, so that TCP slows down. Each flow keeps its order.
 * Pure: no clock and no I/O, and nothing is allocated after flow_queue_new. */
#ifndef GM_AGENT_DATAPATH_USER_FLOW_QUEUE_H
#define GM_AGENT_DATAPATH_USER_FLOW_QUEUE_H

#include "gm-agent/datapath/user/flow_id.h"
#include "gm-agent/datapath/user/raw_sender.h"

enum {
    FLOW_QUEUE_CELLS = 4096,
    FLOW_QUEUE_CELL_LEN = 1536, /* Longer packets take several cells. */
    FLOW_QUEUE_PACKET_MAX = 10240,
    FLOW_QUEUE_MARGIN = 64, /* Free bytes on each side of a packet, for encryption in place. */
    /* Three times CoDel's defaults, because a processor's capacity varies and TCP recovers slowly over a WAN. */
    FLOW_QUEUE_TARGET_MS = 15,
    FLOW_QUEUE_INTERVAL_MS = 300,
    /* A few flows divide this many bytes into long turns, whose segments the receiver can coalesce. */
    FLOW_QUEUE_ROUND_LEN = 96000,
};

/* Travels with an outbound packet. */
struct flow_note {
    struct raw_route route;
    bool must_encrypt; /* It is lost if the policy no longer protects it. */
};

struct flow_queue;

/* Receives the start of each dropped packet, in a buffer of FLOW_QUEUE_CELL_LEN bytes. */
typedef void flow_queue_drop_fn(void *context, const uint8_t *packet);

/* Returns NULL if there is no memory. */
struct flow_queue *flow_queue_new(flow_queue_drop_fn *dropped, void *context);
/* Accepts NULL. */
void flow_queue_free(struct flow_queue *queue);
bool flow_queue_is_empty(const struct flow_queue *queue);
/* Drops every packet. */
void flow_queue_clear(struct flow_queue *queue);
/* Copies a packet of 1 to FLOW_QUEUE_PACKET_MAX bytes. A full queue first drops packets from its largest flows. */
void flow_queue_push(struct flow_queue *queue, struct flow_id id, struct bytes packet,
                     const struct flow_note *note, uint64_t now_ms);

struct flow_packet {
    uint8_t *data; /* The caller may overwrite it and its margins. */
    size_t len;    /* 0: the queue is empty. */
    struct flow_note note;
};

/* Removes the next packet. It either stays in the queue's memory, where it is valid until the next push, or is
 * copied to room, which has FLOW_QUEUE_PACKET_MAX bytes and both margins. */
struct flow_packet flow_queue_pop(struct flow_queue *queue, uint8_t *room, uint64_t now_ms);

#endif
