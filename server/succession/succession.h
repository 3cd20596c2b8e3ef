/* succession.h - what a restored or recovered cluster does about the clusters that it replaced
 * (docs/design/decisions/restore.md).
 *
 * It tells members its lineage, and probes the join ports of the old servers (cluster/join/fence.h). A restored
 * cluster may be a rehearsal, so it stays passive if it finds the old cluster running before any member has moved,
 * and it fences old servers only after most members have. */
#ifndef SERVER_SUCCESSION_SUCCESSION_H
#define SERVER_SUCCESSION_SUCCESSION_H

#include "cluster/join/fence.h"
#include "cluster/status/readiness.h"
#include "proto/gdoi/lineage_message.h"
#include "server/core/context.h"

enum { SUCCESSION_PROBE_MAX = FENCE_RECORD_MAX * FENCE_TARGET_MAX };

/* Reads the fence records as soon as the server has a state. Call it before an event that may serve a member. */
void succession_load(struct core *core);
void succession_close(struct core *core);
void succession_tick(struct core *core);
/* Ends a call of core_ports.probe. The reply is empty if there was none. */
void succession_probed(struct core *core, size_t probe, struct bytes reply);

/* The lineage to send to a member of this enum peer_level; unknown if it gets none. */
struct lineage succession_lineage(const struct core *core, uint8_t peer_level);
void succession_query(struct core *core, const struct ike_path *path, const struct isakmp_header *header,
                      struct bytes body);

/* Whether this is a restored cluster with which no member has registered yet. */
bool succession_awaits_members(const struct core *core);
condition_set succession_conditions(const struct core *core);
/* The host of an old server that is running and not fenced, or an empty string. */
const char *succession_old_server(const struct core *core);
/* Lists the join ports that are still being probed, and returns how many. */
size_t succession_targets(const struct core *core, struct endpoint *out, size_t max);

#endif
