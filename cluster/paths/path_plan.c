#include "cluster/paths/path_plan.h"

#include <sys/param.h>

static const struct path_router *find_router(const struct path_site *site, const struct ks_member *member)
{
    for (size_t i = 0; site != NULL && i < site->router_count; i++) {
        const struct identity identity = path_router_identity(&site->routers[i]);
        if (identity_equal(&identity, &member->record.identity))
            return &site->routers[i];
    }
    return NULL;
}

/* If this holds, missing replies to the hosts' traffic say nothing new about the site's own paths. */
static bool is_monitored(const struct path *in, const struct path *out)
{
    return in->has_worked && in->state != PATH_BROKEN && out->reception != RECEPTION_SILENT &&
           (out->has_worked || !in->from->is_active);
}

static struct path_peer describe_peer(const struct path_site *site, const struct path_router *router,
                                      const struct path *in, const struct path_report *stored)
{
    const struct path *out = path_reverse(site, in);
    const size_t at = path_report_find(stored, &in->from->lan);
    const enum path_reception own =
        at < stored->count ? stored->observations[at].reception : RECEPTION_PENDING;
    /* A standby's probes would hide this router's outbound loss, unless the peer tells the senders apart. Each change
     * of the senders requests an empty burst, whose report shows that the router has this plan. */
    const bool has_standby = site->router_count > 1 && site->routers[1].is_active && own != RECEPTION_SILENT;
    const bool is_heard = out->senders != 0 ? (out->senders & router->sender_bit) != 0 : !has_standby;
    return (struct path_peer){.address = {in->from->target, in->from->lan.bits},
                              .tick_s = MAX(site->tick_s, in->from->tick_s),
                              .short_only = !in->from->is_active && in->reception == RECEPTION_SILENT,
                              .is_limited = own == RECEPTION_SHORT_ONLY,
                              .is_monitored = is_monitored(in, out) && is_heard,
                              .burst_has_sizes = out->is_suspected && out->reception == RECEPTION_SHORT_ONLY,
                              .burst_id = out->is_suspected ? out->fault_s : out->senders,
                              .query_id = in->is_suspected && in->is_burst_sent ? in->fault_s : 0};
}

void path_plan_make(const struct path_map *map, const struct ks_member *member, struct path_plan *out)
{
    const struct member_status *stored = member->report;
    *out = (struct path_plan){0};
    for (size_t family = 0; family < SITE_FAMILIES && stored != NULL; family++) {
        const struct path_site *site =
            path_map_find(map, member->record.group_id, &stored->site.addresses[family]);
        const struct path_router *router = find_router(site, member);
        if (router == NULL)
            continue;
        for (size_t i = 0; i < site->path_count; i++)
            out->peers[out->count++] = describe_peer(site, router, &site->paths[i], &stored->paths.report);
    }
}

static void update(struct path_observation *kept, struct path_history *history,
                   const struct path_observation *seen, uint32_t now_s)
{
    if (seen->reception != RECEPTION_PENDING && seen->reception != kept->reception) {
        history->has_worked |= seen->reception != RECEPTION_SILENT;
        history->fault_s = seen->reception != RECEPTION_GOOD ? now_s : 0;
        history->is_accepted = false;
        kept->reception = seen->reception;
        kept->longest = kept->senders = 0;
    }
    /* A member that cannot probe is no witness, so the sender's time to answer starts again. */
    if (seen->sending != kept->sending && history->fault_s != 0 && kept->query_id != history->fault_s)
        history->fault_s = now_s;
    kept->sending = seen->sending;
    if (seen->reception == RECEPTION_SHORT_ONLY)
        kept->longest = MAX(kept->longest, seen->longest);
    if (seen->reception == RECEPTION_GOOD)
        kept->senders = (seen->senders & PATH_SENDERS_PARTIAL) != 0
                            ? kept->senders | (seen->senders & ~PATH_SENDERS_PARTIAL)
                            : seen->senders;
    if (seen->burst_id != 0)
        kept->burst_id = seen->burst_id;
    if (seen->query_id != 0 && seen->reception != RECEPTION_PENDING)
        kept->query_id = seen->query_id;
}

/* A member that has moved to another LAN still hears the probes to its former address for a while. They do not show
 * that the new one is routed, so that reception counts only once it has lasted. */
static void record_peer(const struct prefix *lan, const struct path_report *report,
                        const struct member_status *stored, struct member_status *status)
{
    enum { SETTLE_MS = 10 * 1000 * PATH_TICK_S_MAX };
    const struct member_paths *before = &stored->paths;
    const size_t old = path_report_find(&before->report, lan), seen = path_report_find(report, lan);
    const size_t family = site_family_index(&lan->addr);
    if (old == before->report.count && seen == report->count)
        return;
    struct path_history *history = &status->paths.history[status->paths.report.count];
    struct path_observation *kept = &status->paths.report.observations[status->paths.report.count++];
    kept->lan = *lan;
    history->has_worked = before->is_cut_off[family];
    if (old < before->report.count) {
        *kept = before->report.observations[old];
        *history = before->history[old];
    }
    if (!site_lan_equal(&stored->site, &status->site, family)) {
        *kept = (struct path_observation){*lan, .reception = before->is_cut_off[family] ? RECEPTION_PENDING
                                                                                        : RECEPTION_GOOD};
        *history = (struct path_history){.has_worked = before->is_cut_off[family]};
    } else if (seen < report->count) {
        update(kept, history, &report->observations[seen], (uint32_t)(status->heard_ms / 1000));
        history->has_worked |= report->observations[seen].reception == RECEPTION_GOOD &&
                               status->heard_ms >= stored->heard_ms + SETTLE_MS;
    }
}

static bool is_cut_off(const struct member_paths *paths, size_t family, bool was_cut_off)
{
    size_t count = 0, broken = 0;
    for (size_t i = 0; i < paths->report.count; i++) {
        const struct path_observation *seen = &paths->report.observations[i];
        if (site_family_index(&seen->lan.addr) != family)
            continue;
        if (seen->reception == RECEPTION_GOOD || seen->reception == RECEPTION_SHORT_ONLY ||
            paths->history[i].is_accepted)
            return false;
        count++;
        broken += member_paths_is_confirmed(paths, i);
    }
    return was_cut_off || (count != 0 && broken >= MIN(count, PATH_WITNESSES));
}

void path_plan_record(const struct path_plan *plan, const struct member_report *report,
                      const struct member_status *stored, struct member_status *status)
{
    static const struct member_status nothing;
    if (!report->has_site && report->keys.in_count != 0) /* The agent predates sites. */
        return;
    stored = stored != NULL ? stored : &nothing;
    status->site = report->site.host_name[0] != '\0' ? report->site : stored->site;
    status->paths = (struct member_paths){
        .report.check = report->paths.check.id != 0 ? report->paths.check : stored->paths.report.check};
    for (size_t i = 0; i < plan->count; i++) {
        const struct prefix lan = site_address_lan(&plan->peers[i].address);
        record_peer(&lan, &report->paths, stored, status);
    }
    for (size_t i = 0; i < SITE_FAMILIES; i++)
        status->paths.is_cut_off[i] = is_cut_off(&status->paths, i, stored->paths.is_cut_off[i]);
}
