#include "gm-agent/config/backend.h"

#include <assert.h>

static const struct backend_traits traits[] = {
    [GM_BACKEND_USER] = {"user", .uses_tun = true},
    [GM_BACKEND_NONE] = {.name = "none"},
    [GM_BACKEND_XFRM] = {"xfrm", .outlives_agent = true, .needs_nftables = true, .sids_per_family = true},
};

const struct backend_traits *backend_traits(enum gm_backend backend)
{
    assert(backend < GM_BACKEND_AUTO);
    return &traits[backend];
}
