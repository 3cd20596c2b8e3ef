/* default_replay.h - when a group without a replay section has anti-replay, from DEFAULT_REPLAY_LEVEL on.
 *
 * It needs agents that exchange time notices, and keys that stay in the cluster. The default is part of the group's
 * state and not of the policy, so it creates no revision, and no file or rollback ends it by accident.
 *
 * A new group starts with it, and a policy change starts or ends it. Otherwise the primary starts it when the new TEK
 * would disconnect nobody (server/group/replay_upgrade.c). Nothing that a member does can end it. */
#ifndef CLUSTER_KEYS_DEFAULT_REPLAY_H
#define CLUSTER_KEYS_DEFAULT_REPLAY_H

#include "cluster/state/ks_write.h"

/* Why the group's settings or key source exclude the default, or NULL. */
const char *default_replay_conflict(const struct ks_group *group);
bool default_replay_suits_member(const struct ks_member *member);
/* A router that has never sent a report. It may return at any time, and would then be refused. */
bool default_replay_is_absent_router(const struct absence_record *absence);
/* Call it after a group was created or its configuration has changed. The flags describe the
 * previous configuration, and had_section is true for a new group. The caller writes the group. */
void default_replay_review(const struct ks_apply *a, struct ks_group *group, bool had_section,
                           bool had_window);
/* Call it after the group's key source or peers have changed. */
void default_replay_end_if_shared(struct ks_group *group);
err_t ks_apply_default_replay(struct ks_apply *a, const struct cmd_default_replay *c);

#endif
