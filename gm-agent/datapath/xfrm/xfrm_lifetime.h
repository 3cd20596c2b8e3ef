/* xfrm_lifetime.h - converts a key's expiry time to the hard lifetime of its SAs.
 *
 * An SA expires shortly after its key. A running agent therefore always deletes it first, and the site of an
 * agent that was killed fails closed. Keys expire by the monotonic clock, but the kernel measures a lifetime
 * from the SA's creation by the wall clock, which may have been set since.
 *
 * Pure. An expiry time or a lifetime of 0 means that there is no limit. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_LIFETIME_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_LIFETIME_H

#include <stdbool.h>
#include <stdint.h>

enum {
    XFRM_LIFETIME_GRACE_S = 60,    /* how long an SA outlives its key */
    XFRM_LIFETIME_TOLERANCE_S = 5, /* The kernel counts whole seconds, and creating an SA takes time. */
};

/* The same moment on both clocks. */
struct xfrm_now {
    uint64_t mono_ms;
    uint64_t wall_s;
};

/* Returns the expiry time of an SA whose key is used until until_ms. Both times are monotonic. */
uint64_t xfrm_lifetime_expire_ms(uint64_t until_ms);
bool xfrm_lifetime_is_expired(uint64_t expire_ms, const struct xfrm_now *now);
/* Returns the lifetime to set on an SA that was created at the wall-clock time created_s. */
uint64_t xfrm_lifetime_s(uint64_t expire_ms, uint64_t created_s, const struct xfrm_now *now);
/* True if only one lifetime is unlimited, or if they differ by more than XFRM_LIFETIME_TOLERANCE_S. */
bool xfrm_lifetime_differs(uint64_t a_s, uint64_t b_s);

#endif
