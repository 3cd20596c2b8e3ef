/* router_mismatch.h - notices that a third-party router rejects a message, and chooses the group setting to try next.
 * A router does not say what it rejects, so the order follows the known dialects (docs/protocols/gdoi.md). */
#ifndef SERVER_GDOI_ROUTER_MISMATCH_H
#define SERVER_GDOI_ROUTER_MISMATCH_H

#include "server/gdoi/gdoi_internal.h"

/* Call these for any peer, when message 2 of GROUPKEY-PULL is sent and when message 3 is verified. */
void router_mismatch_offered(struct core *core, const struct group_peer *peer,
                             const struct group_config *config);
void router_mismatch_confirmed(struct core *core, const struct group_peer *peer, uint32_t group_id);
/* Forgets unused rekeys once their advice was followed, because a router that then accepts them says nothing. */
void router_mismatch_sweep(struct core *core);

#endif
