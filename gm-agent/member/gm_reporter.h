/* gm_reporter.h - sends status reports and acts on their answers. An answer shows whether the member is up to
 * date, so a lost rekey is noticed within minutes, long before the keys expire. */
#ifndef GM_AGENT_MEMBER_GM_REPORTER_H
#define GM_AGENT_MEMBER_GM_REPORTER_H

#include "gm-agent/member/agent.h"

/* Anybody can forge a packet or a rekey under an unknown key, so receiving one causes only a report. If the
 * server accepts no reports, the member registers instead, but rarely, as that uses up a sender ID. */
enum {
    GM_UNKNOWN_KEY_REPORT_GAP_MS = 30000,
    GM_UNKNOWN_KEY_REGISTER_GAP_MS = 600000,
    GM_UNKNOWN_KEY_GRACE_MS = 60000, /* after a registration, while older keys may still be in use */
};

struct cleartext_watch {
    uint64_t count;   /* of the cleartext packets at the last report that they caused */
    uint64_t next_ms; /* They cause no report before this time. */
};

/* Unexpected cleartext may be the Raft traffic of a new server that another member has learned of first. Returns
 * true if the count of such packets warrants a report, whose answer lists the servers. */
bool gm_reporter_suspects_new_server(const struct agent *agent, struct cleartext_watch *watch, uint64_t count,
                                     uint64_t now_ms);
void gm_reporter_on_timer(struct agent *agent);
/* Handles an unauthenticated request for a report. */
void gm_reporter_on_hint(struct agent *agent, const struct endpoint *from);
/* Gathers the evidence for agent_clear_risk. The keys and the current IKE SA remain if that fails. */
void gm_reporter_on_contact_check(struct agent *agent);
/* Requests a report if the worst condition has differed from the reported one for AGENT_SETTLE_MS. */
void gm_reporter_watch_conditions(struct agent *agent);
void gm_reporter_on_host_condition(struct agent *agent, const struct held_condition *condition,
                                   const struct covered_session *covered);
/* The server has recorded a registration that the member cannot use. Reports that under the attempt's IKE SA,
 * which is about to be closed, so no answer is awaited. */
void gm_reporter_on_unusable_offer(struct agent *agent, const char *why);
/* Reports the stop once, if the IKE SA can carry it. The agent cannot know whether another will
 * start, so it reports that the data path still works, and the key server allows time for a restart. */
void gm_reporter_on_stop(struct agent *agent);
void gm_reporter_on_answer(struct agent *agent, struct bytes data);
/* spi identifies the unknown TEK, or is 0. why describes for the log what was received. */
void gm_reporter_on_unknown_key(struct agent *agent, uint32_t spi, const char *why);

#endif
