/* policy_gate.h - no policy change loses protection or restores withdrawn access as a side effect.
 *
 * A change loses protection if traffic that a group encrypts today would be sent or accepted in cleartext.
 * Deleting a group does that, and so does changing its identity. Groups that never had a member are exempt.
 * A change restores access if it admits a peer that a revision in the history excluded. Each of the two needs
 * its own consent from the author. The first consent is also needed to leave receive-only mode while
 * api/health/rollout.c names an obstacle. Changes that follow another key server or a receipt have no author,
 * and are exempt. */
#ifndef SERVER_POLICY_POLICY_GATE_H
#define SERVER_POLICY_POLICY_GATE_H

#include "api/http/reply.h"
#include "server/policy/policy_draft.h"

/* Whether policy_gate_find_restored must run for this compared draft. */
bool policy_gate_needs_history(const struct policy_draft *draft);
/* Sets draft->readmits and draft->restores from the draft's open history. It can run on any thread. */
void policy_gate_find_restored(struct policy_draft *draft);
/* Whether policy_gate_find_obstacles must run for this compared draft. If so, the draft is marked as large. */
bool policy_gate_prepare_obstacles(struct policy_draft *draft);
/* Sets draft->obstacles from the health of the branches. It can run on any thread. */
void policy_gate_find_obstacles(struct policy_draft *draft);
/* Sets draft->losses. Returns false after setting an outcome, which it does not do for a dry run. */
bool policy_gate_check(struct policy_draft *draft);

/* Returns the effects for which the gate refused the draft, or NULL if it did not. The caller owns the list. */
json_t *policy_gate_effects(const struct policy_draft *draft);
/* outcome is DRAFT_UNCONFIRMED, DRAFT_PREMATURE or DRAFT_READMITS. effects is borrowed. */
void policy_gate_reply(struct reply *reply, enum draft_outcome outcome, json_t *effects);

#endif
