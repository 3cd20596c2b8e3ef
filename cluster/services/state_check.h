/* state_check.h - do the key servers hold the same? Once a minute the leader has STATE_MARK committed; each
 * server takes the hash of its state where it applies it, tells the others with its signs of life, and
 * compares.
 *
 * One that stands against a larger number of others that agree among themselves is the odd one: it serves
 * nobody and is no primary until a later mark says otherwise. A file remembers it over a restart, for one that is
 * then alone and could serve from what it holds (CONDITION_WAS_DIVERGED). */
#ifndef CLUSTER_SERVICES_STATE_CHECK_H
#define CLUSTER_SERVICES_STATE_CHECK_H

#include "cluster/cluster_status.h"

struct state_check {
    struct state_mark own;
    uint64_t due_ms; /* when the leader makes the next one */
    uint64_t divergences;
    bool unpublished;
};

void state_check_open(struct cluster *c); /* was it the odd one in its last life? */
void state_check_compare(struct cluster *c);
void state_check_on_applied(struct cluster *c);
/* Publishes and compares the last mark of an entry. Marks of one entry have the same index but different hashes. */
void state_check_on_entry_done(struct cluster *c);
unsigned state_check_interval_ms(const struct cluster *c);
void state_check_tick(struct cluster *c, uint64_t now_ms);

#endif
