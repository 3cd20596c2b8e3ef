/* parts.h - an announcement cut into parts, one a datagram, and put together again.
 * Whoever sends parts has proven itself by its phase-1 SA; that it cannot fill the memory all the same is what the bounds are for.
 *
 * A long announcement is retransmitted unchanged, because on a lossy path a new one would rarely arrive
 * whole. */
#ifndef PROTO_COOP_PARTS_H
#define PROTO_COOP_PARTS_H

#include "proto/coop/codec.h"

enum {
    COOP_PART_OCTETS = 1200,    /* 1,352 octets of IP with all around it */
    PILES_PEER_MAX = 4,         /* announcements of one peer under way; the oldest one goes */
    PILES_OCTETS_MAX = 8 << 20, /* of all together; beyond, the oldest one goes */
    PILE_MS = 30000,            /* from its first part to its last */
};

/* How many parts; 0: it is too long. */
size_t coop_parts_needed(size_t octets, size_t part_octets);
/* Part 'number' of whole. head: flags, sender, epoch and counter. */
void coop_part_cut(const struct coop_layout *layout, struct writer *w, const struct coop_part *head,
                   struct bytes whole, size_t part_octets, size_t number);

struct pile;
struct piles {
    struct pile *first; /* oldest first */
    size_t octets;
    struct pile *done; /* what was handed out last */
    uint64_t dropped;  /* begun and given up */
};

/* whole: the announcement, if this was the part that was missing (a view of the part, or valid until the next call), else empty.
 * E_RANGE: it does not fit the others of its announcement, which is dropped with it. E_NO_MEMORY. */
err_t piles_add(struct piles *piles, uint64_t peer, const struct coop_part *part, uint64_t now_ms,
                struct bytes *whole);
/* That peer's SA is gone. */
void piles_forget(struct piles *piles, uint64_t peer);
void piles_close(struct piles *piles);

#endif
