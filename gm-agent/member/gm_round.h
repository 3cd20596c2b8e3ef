/* gm_round.h - tries one key server after another, and installs the first acceptable policy and keys. */
#ifndef GM_AGENT_MEMBER_GM_ROUND_H
#define GM_AGENT_MEMBER_GM_ROUND_H

#include "gm-agent/member/agent.h"

/* Starts a round in GM_REGISTERING, or defers it until the member and a server have addresses. */
void gm_round_register(struct agent *agent);
/* Starts a round in GM_CONNECTING. The member must be idle, and must know a server that is not excluded.
 * The keys and the IKE SA stay in use until another server responds. */
void gm_round_connect(struct agent *agent, uint32_t excluded_servers);
/* A server that sends a hint is running, so the member stops waiting for a silent one, or for a back-off to end. */
void gm_round_on_hint(struct agent *agent, const struct endpoint *from);
/* Handles an outcome that ends an attempt. */
void gm_round_on_outcome(struct agent *agent, struct gm_outcome outcome);
/* Completes the registration, or returns an outcome for gm_round_on_outcome. Its error is E_AGAIN if the offer is
 * outdated or lacks sender IDs. */
struct gm_outcome gm_round_on_offer(struct agent *agent, struct gm_outcome offer);
/* Ends the round, if there is one, without counting a failure against its server. */
void gm_round_end(struct agent *agent);
/* Ends the round in the same way, and arranges for it to be repeated later. */
void gm_round_abort(struct agent *agent);
/* Decides whether the previous agent's keys are used. Call after a failed round, or if none could start in time. */
void gm_round_review_handover(struct agent *agent);

#endif
