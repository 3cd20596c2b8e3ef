#include "gm-agent/health/suspicion.h"

bool suspicion_update(struct suspicion *suspicion, const struct suspicion_facts *facts)
{
    if (suspicion->just_disproved && facts->basis != 0) {
        suspicion->basis = facts->basis;
        suspicion->just_disproved = facts->rereading;
    } else if (facts->basis == suspicion->basis) {
        suspicion->just_disproved = suspicion->missing != 0 && (suspicion->missing & ~facts->seen) == 0;
        suspicion->missing &= ~facts->seen;
    } else { /* The traffic that was seen may have preceded the change. */
        if (suspicion->missing == 0 && facts->trigger != 0)
            suspicion->confirmed_ms = UINT64_MAX;
        else if (suspicion->missing == 0)
            suspicion->confirmed_ms =
                facts->now_ms + (suspicion->basis == 0 ? facts->first_wait_ms : facts->renewal_wait_ms);
        suspicion->basis = facts->basis;
        suspicion->missing = facts->basis != 0 ? facts->needed : 0;
        suspicion->just_disproved = false;
    }
    if (suspicion->confirmed_ms == UINT64_MAX && (facts->seen & facts->trigger) == facts->trigger)
        suspicion->confirmed_ms = facts->now_ms + facts->first_wait_ms;
    return suspicion->missing != 0 && facts->now_ms >= suspicion->confirmed_ms;
}
