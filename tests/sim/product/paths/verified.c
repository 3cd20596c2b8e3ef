/* verified.c - compares the sites that the servers call verified with the probes that have crossed the WAN. */
#include "tests/sim/product/paths/network.h"

enum { CALM_MS = 360000 }; /* after a change, until every working path must be verified */

static bool is_calm(const struct network *n)
{
    uint64_t latest_ms = MAX(n->unheard_until_ms, MAX(n->disturbed_ms, n->changed_ms));
    for (const struct edge_router *r = n->routers; r < n->routers + n->router_count; r++)
        latest_ms = MAX(latest_ms, r->absent_until_ms);
    return n->loss == 0 && latest_ms != TIME_NEVER && n->sim->now_ms > latest_ms + CALM_MS;
}

/* A fault leaves the site itself in doubt. It may also do so at the site's neighbours, unless the site is dead. */
static bool is_in_doubt(const struct network *n, unsigned family, unsigned site)
{
    bool doubt = false;
    for (const struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++)
        doubt |=
            (f->repaired_ms == 0 || n->sim->now_ms < f->repaired_ms + LIMIT_SHOWN_MS) &&
            (f->site == site || (!f->is_dead && has_bit(paths_oracle_neighbours(n, family, site), f->site)));
    for (const struct edge_router *r = n->routers; r < n->routers + n->router_count; r++)
        doubt |= r->site == site && !r->host.site.is_probing;
    return doubt;
}

static bool has_long_worked(const struct network *n, unsigned family, unsigned from, unsigned to)
{
    const struct wan_path *path = &n->paths[family][from][to];
    return has_bit(paths_oracle_neighbours(n, family, from), to) && path->has_worked &&
           n->sim->now_ms > path->first_ms + CALM_MS && !is_in_doubt(n, family, from);
}

static void check_site(struct network *n, unsigned site, bool is_verified)
{
    /* Reports that cannot be delivered leave the earlier ones in force for two intervals. */
    const uint64_t now_ms = n->sim->now_ms;
    const bool may_lag = n->loss != 0 || now_ms < n->unheard_until_ms;
    const uint64_t lag_ms = may_lag ? 2 * SECOND_MS * REPORT_INTERVAL_S : 0;
    bool must_be_verified = is_calm(n);
    EACH (family, n->families) {
        uint64_t left_ms = 0, reached_ms = 0;
        bool has_partner = false;
        EACH (other, all_sites(n)) {
            left_ms = MAX(left_ms, n->arrived_ms[family][site][other]);
            reached_ms = MAX(reached_ms, n->arrived_ms[family][other][site]);
            has_partner |= has_long_worked(n, family, site, other) && has_long_worked(n, family, other, site);
        }
        const uint64_t both_ms = MIN(left_ms, reached_ms);
        EXPECT(n, "verified sites",
               !is_verified ||
                   (both_ms != 0 && now_ms < MAX(both_ms, n->disturbed_ms) + LOSS_SHOWN_MS + lag_ms),
               "site %u is verified, but probes last left it at %u ms and reached it at %u ms", site,
               (unsigned)left_ms, (unsigned)reached_ms);
        must_be_verified &= has_partner;
    }
    EXPECT(n, "verified sites", is_verified || !must_be_verified, "site %u works, but is not verified", site);
    tally("checked", is_verified ? "a verified site" : "an unverified site");
}

void verified_check(struct network *n, const struct alarms *alarms)
{
    const json_t *counts = json_object_get(alarms->health.response, "paths");
    const int sites = (int)json_integer_value(json_object_get(counts, "sites"));
    const int verified = (int)json_integer_value(json_object_get(counts, "verified"));
    if (n->liar != NULL) /* It can invent sites and evidence. */
        return;
    EXPECT(n, "verified sites", verified == __builtin_popcount(alarms->verified_sites),
           "health counts %d, but the list leaves the set %#x", verified, alarms->verified_sites);
    /* The servers forget the site of a router that they drop, and then count that router separately. */
    const bool may_split = n->router_count > n->site_count && n->faults[0].is_dead;
    EXPECT(n, "verified sites", sites == (int)n->site_count || !is_calm(n) || may_split,
           "health counts %d of %u sites", sites, n->site_count);
    EACH (site, all_sites(n))
        check_site(n, site, has_bit(alarms->verified_sites, site));
}
