#include "gm-agent/datapath/xfrm/xfrm_lifetime.h"

uint64_t xfrm_lifetime_expire_ms(uint64_t until_ms)
{
    return until_ms == 0 ? 0 : until_ms + 1000u * (uint64_t)XFRM_LIFETIME_GRACE_S;
}

bool xfrm_lifetime_is_expired(uint64_t expire_ms, const struct xfrm_now *now)
{
    return expire_ms != 0 && expire_ms <= now->mono_ms;
}

/* The kernel computes creation time + lifetime - wall clock, modulo 2^64. This function wraps in the same
 * way: if the clock was set back to before the SA's creation, the correct lifetime can be negative. */
uint64_t xfrm_lifetime_s(uint64_t expire_ms, uint64_t created_s, const struct xfrm_now *now)
{
    if (expire_ms == 0)
        return 0;
    uint64_t remaining_s = expire_ms > now->mono_ms ? (expire_ms - now->mono_ms) / 1000 : 0;
    uint64_t lifetime_s = remaining_s + now->wall_s - created_s;
    return lifetime_s != 0 ? lifetime_s : 1;
}

bool xfrm_lifetime_differs(uint64_t a_s, uint64_t b_s)
{
    if (a_s == 0 || b_s == 0)
        return a_s != b_s;
    return a_s - b_s + XFRM_LIFETIME_TOLERANCE_S > UINT64_C(2) * XFRM_LIFETIME_TOLERANCE_S;
}
