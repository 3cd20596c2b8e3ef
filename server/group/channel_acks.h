/* channel_acks.h - commits the acknowledgements and retransmissions of a server's channels, in PUSH_TALLY batches.
 * The primary learns from those which members have a rekey. */
#ifndef SERVER_GROUP_CHANNEL_ACKS_H
#define SERVER_GROUP_CHANNEL_ACKS_H

#include "server/core/context.h"
#include "server/group/delivery_tally.h"

enum { CHANNEL_ACKS_WAIT_MS = 20 }; /* for more acknowledgements to share a command */

struct channel_acks {
    struct core *core;
    uint32_t seq;
    uint64_t due_ms, oldest_ms; /* of the next proposal, and of its first entry */
    size_t len, proposed_len;   /* of the entries, and of those that await their commit */
    bool proposing, failed;
    uint8_t entries[TALLY_BATCH_BYTES / 4]; /* at most about TALLY_BATCH_MEMBERS */
};

/* Returns false if there is no room yet. Half of the room is reserved for acknowledgements. */
bool channel_acks_add(struct channel_acks *acks, uint32_t seq, const struct tally_entry *entry,
                      uint64_t now_ms);
/* While updates are still being sent, fewer and larger commits leave more time for sending. */
bool channel_acks_can_wait(const struct channel_acks *acks, uint64_t now_ms);
/* complete: no further acknowledgement is expected. */
void channel_acks_flush(struct core *core, struct channel_acks *acks, uint32_t group_id, bool complete,
                        uint64_t *next_ms);
bool channel_acks_is_idle(const struct channel_acks *acks);

#endif
