/* packet_queue.h - receives packets from an nftables queue (NFQUEUE) and returns verdicts. */
#ifndef GM_AGENT_DATAPATH_KERNEL_PACKET_QUEUE_H
#define GM_AGENT_DATAPATH_KERNEL_PACKET_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/wire.h"

enum packet_queue_kind {
    PACKET_QUEUE_WHOLE,   /* Complete packets of wire size. A full queue drops. */
    PACKET_QUEUE_HEADERS, /* The first bytes of packets that may be coalesced. A full queue accepts. */
};

/* The views are valid during the callback. */
struct queued_packet {
    struct bytes data;
    struct bytes connection; /* Its connection tracking attributes; may be empty. */
    bool inbound;            /* Queued in the prerouting hook. */
    bool forwarded;
    uint32_t out_device;
    uint32_t mark, priority;
};

struct queue_verdict {
    bool accept;
    struct bytes replacement; /* Empty: unchanged. The kernel refuses this for tracked packets. */
};

typedef struct queue_verdict (*packet_queue_fn)(const struct queued_packet *packet, void *context);

struct packet_queue;

/* E_UNSUPPORTED: the kernel has no NFQUEUE. E_PERMISSION: another program uses this number. */
err_t packet_queue_open(uint16_t number, enum packet_queue_kind kind, struct packet_queue **out);
/* Accepts NULL. */
void packet_queue_close(struct packet_queue *queue);
int packet_queue_fd(const struct packet_queue *queue);
/* False if the kernel never fills queued_packet.connection. */
bool packet_queue_has_connections(const struct packet_queue *queue);
/* Handles a bounded batch. */
void packet_queue_serve(struct packet_queue *queue, packet_queue_fn decide, void *context);

#endif
