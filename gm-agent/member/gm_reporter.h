/* gm_reporter.h - sends status reports and acts on their answers. An answer shows whether the member is up to
 * date, so a lost rekey is noticed within minutes, long before the keys expire. */
#ifndef GM_AGENT_MEMBER_GM_REPORTER_H
#define GM_AGENT_MEMBER_GM_REPORTER_H

#include "gm-agent/member/agent.h"

/* Anybody can forge a packet or a rekey under an unknown key. Such a hint therefore causes only a report. If
 * the server accepts no reports, the member registers instead, but rarely, as that uses up a sender ID. */
enum {
    GM_HINT_REPORT_GAP_MS = 30000,
    GM_HINT_REGISTER_GAP_MS = 600000,
    GM_HINT_GRACE_MS = 60000, /* after a registration, while messages under older keys may still arrive */
};

void gm_reporter_on_timer(struct agent *agent);
void gm_reporter_on_answer(struct agent *agent, struct bytes data);
/* spi is that of a TEK, or 0. why describes the hint for the log. */
void gm_reporter_on_unknown_key(struct agent *agent, uint32_t spi, const char *why);

#endif
