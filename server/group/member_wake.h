/* member_wake.h - asks an agent for a status report between its regular ones, so that it receives an answer. */
#ifndef SERVER_GROUP_MEMBER_WAKE_H
#define SERVER_GROUP_MEMBER_WAKE_H

#include "server/group/group.h"

/* Every server must call this, because any of them may hold the member's IKE SA. The request can be lost, so
 * the caller repeats it, and also limits its rate. */
void member_wake(struct core *core, const struct ks_group *group, const struct ks_member *member);
/* Sends only the unprotected hint, which needs no IKE SA. Anybody can forge it, so the agent may delay its
 * report by several seconds. */
void member_wake_by_hint(struct core *core, const struct ks_group *group, const struct ks_member *member);

#endif
