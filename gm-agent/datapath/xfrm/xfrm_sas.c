#include "gm-agent/datapath/xfrm/xfrm_sas.h"

#include "base/clock.h"
#include "gm-agent/datapath/guard/drop_log.h"

static bool is_outbound(const struct xfrm_sas *sas, const struct xfrm_sa *sa)
{
    return sa->reqid == xfrm_plan_reqid_out(&sas->host->site);
}

static void add_usage(struct xfrm_sa_totals *totals, const struct xfrm_sas *sas, size_t index)
{
    const struct xfrm_sa_usage *usage = &sas->kernel->usage[index];
    if (is_outbound(sas, &sas->kernel->sas[index])) {
        totals->out_packets += usage->packets;
    } else {
        totals->in_packets += usage->packets;
        totals->replay += usage->replay;
        totals->integrity_failed += usage->integrity_failed;
    }
}

static err_t delete_sas(struct xfrm_sas *sas, const uint16_t *indices, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const err_t err = xfrm_kernel_delete_sa(sas->host, &sas->kernel->sas[indices[i]]);
        if (err != E_OK)
            return err;
        add_usage(&sas->deleted, sas, indices[i]);
    }
    return E_OK;
}

/* Returns the planned SA, with the lifetime that it needs if it is added now. */
static struct xfrm_sa *with_lifetime(struct xfrm_sas *sas, size_t index)
{
    const struct xfrm_now *now = &sas->kernel->now;
    struct xfrm_sa *sa = &sas->plan->sas[index];
    sa->lifetime_s = xfrm_lifetime_s(sas->plan->expire_ms[index], now->wall_s, now);
    return sa;
}

/* Returns the index of the kernel's copy of the SA that has the lowest counter, at either anchor, or sa_count. */
static size_t find_installed(const struct xfrm_kernel *kernel, const struct xfrm_sa *sa)
{
    size_t best = kernel->sa_count;
    for (size_t i = 0; i < kernel->sa_count; i++) {
        const struct xfrm_sa *other = &kernel->sas[i];
        if (other->spi == sa->spi && other->reqid == sa->reqid && other->dst.family == sa->dst.family &&
            (best == kernel->sa_count || kernel->usage[i].sequence < kernel->usage[best].sequence))
            best = i;
    }
    return best;
}

bool xfrm_sas_replace_worn(struct xfrm_sas *sas, const struct replay_plan *replay)
{
    bool replaces = false;
    for (struct xfrm_sa *sa = sas->plan->sas; sa < sas->plan->sas + sas->plan->sa_count; sa++) {
        const size_t at = find_installed(sas->kernel, sa);
        if (!is_outbound(sas, sa) || replay_plan_find(replay, sa->spi) == NULL || at == sas->kernel->sa_count)
            continue;
        const struct addr spare = xfrm_plan_address(&sas->host->site, sa->dst.family, XFRM_SPARE);
        const bool is_worn = sas->kernel->usage[at].sequence >= REPLAY_SEQUENCE_WORN;
        const bool is_at_spare = addr_equal(&sas->kernel->sas[at].dst, &spare);
        sa->dst = xfrm_plan_address(&sas->host->site, sa->dst.family,
                                    is_at_spare != is_worn ? XFRM_SPARE : XFRM_ANCHOR);
        xfrm_plan_follow_anchor(sas->plan, sa);
        replaces = replaces || is_worn;
    }
    return replaces;
}

err_t xfrm_sas_prepare(struct xfrm_sas *sas, const struct xfrm_diff *diff, const char **why)
{
    *why = "cannot delete a conflicting SA";
    err_t err = delete_sas(sas, diff->replace_sas, diff->replace_sa_count);
    for (size_t i = 0; i < diff->lifetime_update_count && err == E_OK; i++) {
        struct xfrm_sa *sa = &sas->plan->sas[diff->lifetime_updates[i].sa];
        sa->lifetime_s = diff->lifetime_updates[i].lifetime_s;
        *why = "the kernel rejected an SA lifetime update";
        err = xfrm_kernel_set_lifetime(sas->host, sa);
    }
    for (size_t i = 0; i < diff->add_sa_count && err == E_OK; i++) {
        const struct xfrm_sa *sa = with_lifetime(sas, diff->add_sas[i]);
        *why = "the kernel rejected an inbound SA: it lacks ESP (esp4, esp6) or the cipher";
        if (!is_outbound(sas, sa))
            err = xfrm_kernel_add_sa(sas->host, sa);
    }
    return err;
}

static uint32_t first_sequence(const struct replay_plan *replay, uint32_t spi)
{
    const struct replay_key *key = replay_plan_find(replay, spi);
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    return key != NULL ? tek_replay_floor(&key->terms, replay_key_time_us(key, now_ms)) : 0;
}

err_t xfrm_sas_add_outbound(struct xfrm_sas *sas, const struct xfrm_diff *diff, struct xfrm_sids *sids,
                            const struct replay_plan *replay, const char **why)
{
    err_t err = E_OK;
    *why = "the kernel rejected an outbound SA";
    for (size_t i = 0; i < diff->add_sa_count && err == E_OK; i++) {
        struct xfrm_sa *sa = with_lifetime(sas, diff->add_sas[i]);
        if (!is_outbound(sas, sa))
            continue;
        sa->first_sequence = first_sequence(replay, sa->spi);
        err = sa->suite.transform == ESP_AES_CBC ? xfrm_kernel_add_sa(sas->host, sa)
                                                 : xfrm_sids_add_sa(sids, sa, why);
    }
    return err;
}

err_t xfrm_sas_delete_obsolete(struct xfrm_sas *sas, const struct xfrm_diff *diff, const char **why)
{
    *why = "cannot delete an old SA";
    return delete_sas(sas, diff->drop_sas, diff->drop_sa_count);
}

struct xfrm_sa_totals xfrm_sas_totals(const struct xfrm_sas *sas)
{
    struct xfrm_sa_totals totals = sas->deleted;
    for (size_t i = 0; i < sas->kernel->sa_count; i++)
        add_usage(&totals, sas, i);
    return totals;
}

/* The kernel counts these failures per SA, and reveals the sender only to the audit log. */
void xfrm_sas_log_failures(struct xfrm_sas *sas)
{
    struct xfrm_sa_failures now = {.known = true};
    for (size_t i = 0; i < sas->kernel->sa_count; i++) {
        now.spis[i] = sas->kernel->sas[i].spi;
        now.counts[i] = sas->kernel->usage[i].integrity_failed;
        bool is_new = sas->failures.known && now.counts[i] != 0;
        for (size_t k = 0; k < XFRM_KERNEL_SA_MAX && is_new; k++)
            is_new = sas->failures.spis[k] != now.spis[i] || sas->failures.counts[k] != now.counts[i];
        if (is_new)
            drop_log_write(DP_VERIFY_ERROR, &(struct dropped_packet){.spi = now.spis[i]},
                           clock_mono_ms(&clock_system));
    }
    sas->failures = now;
}
