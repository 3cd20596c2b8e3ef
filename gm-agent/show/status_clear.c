/* status_clear.c - the warning that precedes "clear crypto gdoi". */
#include "gm-agent/show/renderers.h"

size_t status_clear_risk(const struct agent *agent, enum clear_risk risk, char *out, size_t cap)
{
    static const char *const causes[] = {
        [CLEAR_NO_ANSWER] = "no key server responds and accepts this member",
        [CLEAR_NO_QUORUM] = "the key server has no quorum",
        [CLEAR_CANNOT_REGISTER] = "this member has been unable to register",
        [CLEAR_UNVERIFIABLE] = "the agent cannot test whether a third-party key server responds",
    };
    if (risk == CLEAR_SAFE)
        return (size_t)snprintf(out, cap, STATUS_CLEAR_SAFE);
    return (size_t)snprintf(
        out, cap, "%s. Once the keys are deleted, this site's traffic %s until it has registered again",
        causes[risk], agent->config->datapath.fail_open ? "passes in cleartext" : "stops");
}
