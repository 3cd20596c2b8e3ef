/* link.h - what is between servers and members: connections and datagrams. */
#ifndef TESTS_SIM_PRODUCT_LINK_H
#define TESTS_SIM_PRODUCT_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/addr.h"
#include "base/wire.h"
#include "tests/sim/product/uplink.h"

struct sim;

/* ---- connections between servers ---- */

struct sim_message {
    struct sim_message *next;
    uint64_t due_ms; /* UINT64_MAX until its last byte has entered the uplink */
    size_t unsent;   /* bytes */
    size_t chunk;    /* not 0: only this many bytes of a snapshot */
    uint8_t kind;
    bool snapshot;
    uint64_t index;
    size_t len, stream_len;
    uint8_t *body, *stream;
};

struct sim_pipe { /* one direction */
    struct sim_message *head, *tail;
    size_t octets;
    struct sim_message *snapshot; /* being sent in chunks, which messages overtake */
    bool transmitting;            /* A timer waits for room on the uplink. */
    uint64_t sent_bytes;
    uint64_t heard_ms, snapshot_received, snapshot_total; /* at the receiver */
    bool partial;
    unsigned healths; /* signs of life */
    bool told;        /* the sender knows that the connection is up */
    bool dismissed;   /* The receiver has closed the connection, because it no longer lists the sender. */
    bool for_now;     /* so the sender believes the other's certificate */
};

struct sim_link {
    bool up;
    uint32_t conn;
    uint64_t cut_since_ms, whole_since_ms, next_dial_ms; /* cut: in a direction, or an end is paused */
    struct sim_pipe pipe[2];                             /* 0: from the lower index */
};

/* ---- link.c ---- */
void link_init(struct sim *sim);
void link_server_died(struct sim *sim, int server);
uint64_t link_whole_ms(struct sim *sim, int a,
                       int b); /* for how long nothing has been between them; 0: something is */
uint64_t link_sent_bytes(struct sim *sim, int from, int to);
void link_close_all(struct sim *sim);

/* ---- net.c ---- */
bool net_is_cut(const struct sim *sim, int from, int to);
void net_send(struct sim *sim, int from, int to, struct bytes datagram);
void net_cast(struct sim *sim, int from, int to, struct bytes datagram); /* by multicast */
int net_end_of(const struct sim *sim, const struct addr *addr);          /* -1: nobody */
struct addr net_addr(const struct sim *sim, int end);

#endif
