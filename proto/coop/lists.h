/* lists.h - when a peer is told our list of members, and what it has of it (docs/protocols/announcements.md#member-lists). Pure: the caller has the clock and
 * the network. Nothing is acknowledged but by the numbers that each announcement has (section LISTS), so whatever is lost is told again. */
#ifndef PROTO_COOP_LISTS_H
#define PROTO_COOP_LISTS_H

#include "proto/coop/roster.h"

enum {
    LISTS_GATHER_MS = 5000, /* a list changes at most so often */
    LISTS_AGAIN_MS =
        1000,         /* between two announcements of MEMBERS to one peer, and between two answers to them */
    LISTS_TRIES = 10, /* then not before it is heard again */
};

/* Of one peer. */
struct lists {
    struct roster theirs;
    bool listens;      /* it sends LISTS */
    uint64_t has;      /* number of our list that it has */
    uint64_t since;    /* what is under way builds on it */
    uint64_t reaches;  /* it has this one then; 0: nothing is under way */
    uint64_t told_ms;  /* when MEMBERS was sent last; 0: never */
    uint64_t heard_ms; /* when we said last what we have */
    unsigned tries;
};

enum lists_act { LISTS_REST, LISTS_TELL, LISTS_AGAIN };

/* LISTS under a higher sequence than before. */
void lists_heard(struct lists *l, uint64_t has);
/* Another sender speaks there. */
void lists_new_sender(struct lists *l);
/* MEMBERS beside LISTS, under any sequence. *say: it is to be told at once what we have. */
err_t lists_take(struct lists *l, const struct coop_layout *layout, const struct announcement *a,
                 uint64_t now_ms, uint64_t wall_ms, bool *say);
/* number: of our list. LISTS_TELL: with what roster_tell gives for l->has; then lists_told. LISTS_AGAIN: the same octets. */
enum lists_act lists_step(struct lists *l, uint64_t number, uint64_t now_ms);
void lists_told(struct lists *l, const struct roster_told *told);
uint64_t lists_wake_ms(const struct lists *l, uint64_t number); /* UINT64_MAX: nothing is to be told */
void lists_close(struct lists *l);

#endif
