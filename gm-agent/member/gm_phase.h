/* gm_phase.h - what the member is doing. A round tries one key server after another until an attempt
 * succeeds. Holding keys and backing off are not phases, because both continue through several of them. */
#ifndef GM_AGENT_MEMBER_GM_PHASE_H
#define GM_AGENT_MEMBER_GM_PHASE_H

#include <stdbool.h>

enum gm_phase {
    GM_IDLE = 1,    /* No round is in progress. */
    GM_REGISTERING, /* A round is fetching the policy and keys. */
    GM_CONNECTING,  /* A round is seeking an IKE SA for reports. It yields to a registration that is due. */
    GM_NO_ADDRESS,  /* No round can start until the member has its address. */
    GM_STOPPED,
};

enum gm_phase_event {
    GM_ON_REGISTER,
    GM_ON_CONNECT,
    GM_ON_ROUND_END,
    GM_ON_ADDRESS_LOST,
    GM_ON_ADDRESS_READY,
    GM_ON_STOP
};

/* Returns false, and keeps the phase, if the event does not apply to it. */
bool gm_phase_advance(enum gm_phase *phase, enum gm_phase_event event);
bool gm_phase_is_in_round(enum gm_phase phase);

#endif
