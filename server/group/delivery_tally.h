/* delivery_tally.h - splits the result of a rekey into PUSH_TALLY commands. Recording it rewrites every
 * member's row, which in a large group takes too long for one iteration of the event loop. A rekey with
 * retransmissions is recorded in the same way, because PUSH_DONE cannot say to which members they went. */
#ifndef SERVER_GROUP_DELIVERY_TALLY_H
#define SERVER_GROUP_DELIVERY_TALLY_H

#include "server/group/delivery.h"

enum { TALLY_BATCH_MEMBERS = 4096, TALLY_BATCH_BYTES = 128 * 1024 };

struct delivery_tally;

/* Lists the group's current members. Returns NULL if out of memory. */
struct delivery_tally *delivery_tally_open(const struct ks_group *group);
void delivery_tally_free(struct delivery_tally *tally); /* NULL is fine */

/* Returns the entries of the current batch, valid until the next call; empty after the last batch. */
struct bytes delivery_tally_batch(struct delivery_tally *tally, struct delivery *run);
/* Moves on once the current batch is committed. */
void delivery_tally_advance(struct delivery_tally *tally);

#endif
