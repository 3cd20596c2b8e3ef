#include "gm-agent/member/gm_phase.h"

/* The next phase for each event and current phase. */
static const enum gm_phase transitions[][GM_STOPPED + 1] = {
    [GM_ON_REGISTER] = {[GM_IDLE] = GM_REGISTERING},
    [GM_ON_CONNECT] = {[GM_IDLE] = GM_CONNECTING},
    [GM_ON_ROUND_END] = {[GM_REGISTERING] = GM_IDLE, [GM_CONNECTING] = GM_IDLE},
    [GM_ON_ADDRESS_READY] = {[GM_NO_ADDRESS] = GM_IDLE},
    /* A round must be ended before these events. */
    [GM_ON_ADDRESS_LOST] = {[GM_IDLE] = GM_NO_ADDRESS},
    [GM_ON_STOP] = {[GM_IDLE] = GM_STOPPED, [GM_NO_ADDRESS] = GM_STOPPED},
};

bool gm_phase_advance(enum gm_phase *phase, enum gm_phase_event event)
{
    enum gm_phase next = transitions[event][*phase];
    if (next != 0)
        *phase = next;
    return next != 0;
}

bool gm_phase_is_in_round(enum gm_phase phase)
{
    return phase == GM_REGISTERING || phase == GM_CONNECTING;
}
