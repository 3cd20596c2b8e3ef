/* announce.h - exchanges state with peer key servers outside the cluster (docs/protocols/announcements.md). */
#ifndef SERVER_ANNOUNCE_ANNOUNCE_H
#define SERVER_ANNOUNCE_ANNOUNCE_H

#include "server/upstream/upstream.h"

/* Returns true if the datagram belongs to an SA that this module initiated. */
bool announce_datagram(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                       struct bytes datagram);
/* Handles a message under an SA that the peer initiated. */
void announce_notice(struct core *core, const struct ike_path *path, const struct isakmp_sa *sa,
                     const struct informational *info);
void announce_tick(struct core *core, uint64_t *next_ms);
void announce_close(struct core *core);

/* True if this server knows that the peer is reachable and mirrors barred members. */
bool announce_shares_bars(const struct core *core, const struct ks_group *group, size_t peer);
/* Lists the peers of all groups and returns their number. */
size_t core_announced(const struct core *core, struct api_announced out[API_ANNOUNCED_MAX]);
/* A member that a peer reports as registered. For display only; it authorizes nothing. */
enum { ELSEWHERE_MAX = 1000 }; /* in one answer */
struct core_elsewhere {
    struct identity identity;
    struct endpoint endpoint;
    struct addr key_server; /* the first address of it that is configured */
    uint64_t registered_ms; /* cluster time */
    bool unable;            /* It does not support the policy. */
    bool alive;             /* The peer is reachable. */
};
/* Lists such members by identity, starting after 'after' (type 0: from the first), each at its latest
 * registration. *hears is false on a server that has no sessions with the peers. */
size_t core_elsewhere(const struct core *core, const struct ks_group *group, const struct identity *after,
                      struct core_elsewhere out[ELSEWHERE_MAX], bool *hears);

#endif
