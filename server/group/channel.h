/* channel.h - members that keep a connection to the server at which they registered. Unless the group rekeys by
 * multicast, that server sends them each committed key over it, and records their acknowledgements.
 *
 * A channel belongs to one registration. It carries keys only while that registration is the member's current
 * one in the replicated state, so an eviction at any server takes effect here at the same log index.
 *
 * IKE SAs are not replicated, because their counters would need a commit before every datagram. When a
 * server crashes, its members must therefore register again. */
#ifndef SERVER_GROUP_CHANNEL_H
#define SERVER_GROUP_CHANNEL_H

#include "cluster/keys/inband.h"
#include "server/group/admit.h"

enum { CHANNEL_RTO_MS = 1000 }; /* The protocol does not retransmit sooner. */

struct channel;

/* The key protocol's side. owner is the connection. */
struct channel_ops {
    bool (*is_idle)(const void *owner);
    /* Sends reliably; the protocol calls channel_answered or channel_close later. Returns the size, or 0. */
    size_t (*send)(struct core *core, void *owner, struct channel *channel, struct inband_update *update);
    /* Must call channel_close. tell: the member is to learn that its registration has ended. */
    void (*end)(struct core *core, void *owner, struct channel *channel, bool tell);
    bool (*wake)(struct core *core, void *owner); /* requests a report over an idle connection */
};

/* Call it from an admit_done_fn. Returns NULL if out of memory. */
struct channel *channel_open(struct core *core, const struct group_peer *peer,
                             const struct admit_grant *grant, const struct channel_ops *ops, void *owner);
void channel_close(struct channel *channel); /* accepts NULL */
void channel_retransmitted(struct core *core, struct channel *channel);
void channel_answered(struct core *core, struct channel *channel, bool accepted);
/* Deregisters the member. The group replaces the keys that it holds. */
void channel_leave(struct core *core, const struct channel *channel);
/* Requests a report. Returns false if the member has no idle channel on this server. */
bool channel_wake(struct core *core, const struct ks_group *group, const struct ks_member *member);
uint32_t channel_group_id(const struct channel *channel);

#endif
