#include "gm-agent/datapath/xfrm/xfrm_expiry.h"

err_t xfrm_expiry_shorten(struct xfrm_kernel *kernel, const struct xfrm_host *host)
{
    err_t err = xfrm_kernel_read(kernel, host);
    for (size_t i = 0; i < kernel->sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &kernel->sas[i];
        uint64_t soon_ms = kernel->now.mono_ms + 1000u * (uint64_t)XFRM_EXPIRY_HANDOVER_S;
        uint64_t soon_s = xfrm_lifetime_s(soon_ms, kernel->usage[i].made_s, &kernel->now);
        if (sa->lifetime_s == 0 || sa->later_s != 0 || (int64_t)(sa->lifetime_s - soon_s) <= 0)
            continue; /* It has no lifetime, was already shortened, or expires sooner. */
        sa->later_s = sa->lifetime_s;
        sa->lifetime_s = soon_s;
        err = xfrm_kernel_set_lifetime(host, sa);
    }
    return err;
}

err_t xfrm_expiry_restore(struct xfrm_kernel *kernel, const struct xfrm_host *host)
{
    err_t err = E_OK;
    for (size_t i = 0; i < kernel->sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &kernel->sas[i];
        if (sa->later_s == 0)
            continue;
        sa->lifetime_s = sa->later_s;
        sa->later_s = 0;
        err = xfrm_kernel_set_lifetime(host, sa);
    }
    return err;
}
