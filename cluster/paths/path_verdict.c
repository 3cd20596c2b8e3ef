#include "cluster/paths/path_verdict.h"

#include <sys/param.h>

/* Any other status is a problem of that member, which its paths would only repeat. */
bool path_expects_traffic(const struct member_status *status)
{
    return status->datapath == REPORT_DATAPATH_WORKS &&
           (status->problem == REPORT_PROBLEM_NONE || status->problem == REPORT_PROBLEM_TRAFFIC ||
            status->problem == REPORT_PROBLEM_NO_REPLIES || status->problem == REPORT_PROBLEM_STOPPED ||
            status->problem == REPORT_PROBLEM_UNLISTED);
}

/* Returns NULL if the router has reported nothing about that site. */
static const struct path_observation *observation_of(const struct path_router *router,
                                                     const struct path_site *peer)
{
    const struct path_report *report = &router->status->paths.report;
    const size_t at = path_report_find(report, &peer->lan);
    return at < report->count ? &report->observations[at] : NULL;
}

/* A router that has only lost contact with the key servers may still be receiving, unless its partner has taken over
 * since. The active routers come first, so their evidence is in the path already. */
static bool may_still_receive(const struct path *path, const struct path_router *router)
{
    const struct path_observation *seen = observation_of(router, path->from);
    return seen != NULL && seen->reception == RECEPTION_GOOD &&
           router->status->problem != REPORT_PROBLEM_STOPPED &&
           !(path->has_worked && path->fault_s > router->heard_s);
}

/* Any router of a site may be the one that receives its traffic, so the best reception counts. */
static void add_reception(struct path *path, const struct path_router *router)
{
    static const int ranks[] = {
        [RECEPTION_SILENT] = 0, [RECEPTION_SHORT_ONLY] = 1, [RECEPTION_PENDING] = 2, [RECEPTION_GOOD] = 3};
    const struct member_paths *paths = &router->status->paths;
    const struct path_observation *seen = observation_of(router, path->from);
    const bool listens = router->is_active && seen != NULL &&
                         (seen->sending == SENDING_YES || seen->sending == SENDING_NO_UPLINK);
    if (!router->is_active && !may_still_receive(path, router))
        return;
    const enum path_reception reception = listens ? seen->reception : RECEPTION_PENDING;
    const struct path_history history =
        listens ? paths->history[seen - paths->report.observations] : (struct path_history){0};
    path->has_worked |= history.has_worked;
    if (ranks[reception] > ranks[path->reception] ||
        (reception == path->reception && history.fault_s > path->fault_s)) {
        path->reception = reception;
        path->fault_s = history.fault_s;
        path->is_accepted = history.is_accepted;
    }
    if (listens)
        path->longest = MAX(path->longest, seen->longest);
    if (reception == RECEPTION_GOOD)
        path->senders |= seen->senders;
}

static bool has_distinct_senders(const struct path_site *site)
{
    unsigned bits = 0;
    for (size_t i = 0; i < site->router_count; i++)
        bits |= site->routers[i].sender_bit;
    return site->router_count > 1 && __builtin_popcount(bits) == site->router_count;
}

void path_gather_evidence(const struct path_site *to, struct path *path)
{
    if (!to->is_active)
        return;
    path->reception = RECEPTION_SILENT;
    for (size_t i = 0; i < to->router_count; i++)
        add_reception(path, &to->routers[i]);
    if (path->reception == RECEPTION_SILENT && (to->has_unprobed_router || to->is_ambiguous))
        *path = (struct path){.from = path->from};
    if (!has_distinct_senders(path->from))
        path->senders = 0;
    for (size_t i = 0; i < path->from->router_count; i++) {
        const struct path_router *sender = &path->from->routers[i];
        const struct path_observation *seen = observation_of(sender, to);
        if (sender->is_active && seen != NULL && seen->sending == SENDING_YES) {
            path->is_probed = true;
            path->lacks_sender |= path->senders != 0 && (path->senders & sender->sender_bit) == 0;
            path->is_burst_sent |= seen->burst_id == path->fault_s;
        }
    }
    path->is_confirmed = path->is_burst_sent;
    for (size_t i = 0; i < to->router_count; i++) {
        const struct path_observation *seen = observation_of(&to->routers[i], path->from);
        if (to->routers[i].is_active && (seen == NULL || seen->query_id != path->fault_s))
            path->is_confirmed = false;
    }
}

/* Only such a site is woken when it falls silent, so only its failure to answer is evidence. */
static bool was_sending(const struct path_site *from, const struct path_site *to)
{
    for (size_t i = 0; i < from->router_count && !from->is_ambiguous; i++) {
        const struct path_router *router = &from->routers[i];
        const struct path_observation *seen = observation_of(router, to);
        if ((router->is_active || router->heard_s == from->heard_s) && path_expects_traffic(router->status) &&
            seen != NULL && seen->sending == SENDING_YES)
            return true;
    }
    return false;
}

/* A site that was cut off from the key servers before it fell silent may only have lost its plan. */
static void judge_liveness(struct path_map *map, struct path_site *site, uint32_t now_s)
{
    unsigned witnesses = 0;
    for (size_t i = 0; i < site->path_count; i++) {
        const struct path *out = path_reverse(site, &site->paths[i]);
        if (out->reception != RECEPTION_SILENT || !out->has_worked || out->fault_s <= site->heard_s ||
            out->fault_s > site->overdue_s || !was_sending(site, site->paths[i].from))
            continue;
        if (now_s < out->fault_s + PATH_ANSWER_WAIT_S) {
            map->expires_s = MIN(map->expires_s, out->fault_s + PATH_ANSWER_WAIT_S);
            continue;
        }
        site->fault_s = witnesses++ == 0 ? out->fault_s : MIN(site->fault_s, out->fault_s);
        site->fault = witnesses >= PATH_WITNESSES ? SITE_FAULT_UNREACHABLE : SITE_FAULT_UNHEARD;
    }
}

static bool is_heard(const struct path *path)
{
    return path->has_worked && (path->reception == RECEPTION_GOOD || path->reception == RECEPTION_SHORT_ONLY);
}

/* A path that has never worked may be closed on purpose, or lead to an address that is not routed. Neither explains
 * the silence if the receiver reaches the sender, and hears another site. */
static bool should_work(const struct path_site *to, const struct path *path)
{
    bool hears_another = false;
    for (size_t i = 0; i < to->path_count; i++)
        hears_another |= is_heard(&to->paths[i]);
    return path->has_worked || (hears_another && is_heard(path_reverse(to, path)));
}

static void judge_path(const struct path_site *to, struct path *path)
{
    if (to->fault != SITE_FAULT_NONE || path->from->fault != SITE_FAULT_NONE)
        return;
    if (path->reception == RECEPTION_GOOD && path->has_worked && !path->lacks_sender)
        path->state = PATH_WORKS;
    if (!path->is_probed || path->from->is_ambiguous || path->fault_s == 0 || !should_work(to, path))
        return;
    if (path->is_accepted)
        path->state = PATH_ACCEPTED;
    else if (path->is_confirmed)
        path->state = path->reception == RECEPTION_SILENT ? PATH_BROKEN : PATH_LIMITED;
    else
        path->is_suspected = true;
}

/* Attributes the paths of one direction to the site if enough of them are in that state, and none works. */
static bool attribute(struct path_site *site, enum path_state state, bool is_inbound)
{
    struct path *faulty[PATH_NEIGHBOUR_MAX];
    size_t count = 0;
    for (size_t i = 0; i < site->path_count; i++) {
        struct path *path = is_inbound ? &site->paths[i] : path_reverse(site, &site->paths[i]);
        if (path->state == PATH_WORKS)
            return false;
        if (path->state == state)
            faulty[count++] = path;
    }
    for (size_t i = 0; i < count && count >= PATH_WITNESSES; i++) {
        if (site->fault_s == 0 || faulty[i]->fault_s < site->fault_s)
            site->fault_s = faulty[i]->fault_s;
        if (site->longest == 0 || faulty[i]->longest < site->longest)
            site->longest = faulty[i]->longest;
    }
    return count >= PATH_WITNESSES;
}

static void judge_site(struct path_site *site, enum path_state state, enum site_fault fault)
{
    if (site->fault != SITE_FAULT_NONE)
        return;
    site->is_inbound = attribute(site, state, true);
    site->is_outbound = attribute(site, state, false);
    if (!site->is_inbound && !site->is_outbound)
        return;
    site->fault = fault;
    for (size_t i = 0; i < site->path_count; i++) {
        struct path *in = &site->paths[i], *out = path_reverse(site, in);
        /* Its path to a new neighbour stays unverified, so one broken outbound path can be part of that fault. */
        const bool is_cut_off = state == PATH_BROKEN && site->is_inbound;
        in->is_attributed |= site->is_inbound && in->state == state;
        out->is_attributed |= (site->is_outbound || is_cut_off) && out->state == state;
    }
}

static void find_pending_steps(const struct path_site *site, struct path_router *router)
{
    if (!router->is_active || site->fault == SITE_FAULT_UNHEARD || site->fault == SITE_FAULT_UNREACHABLE)
        return;
    for (size_t i = 0; i < site->path_count; i++) {
        const struct path *in = &site->paths[i], *out = path_reverse(site, in);
        const struct path_observation *seen = observation_of(router, in->from);
        router->is_outdated |= seen == NULL || (out->senders != 0 && seen->burst_id != out->senders);
        router->is_awaited |=
            (out->is_suspected && !out->is_burst_sent) ||
            (in->is_suspected && in->is_burst_sent && seen != NULL && seen->query_id != in->fault_s);
    }
}

static void summarize_path(struct path_map *map, struct path_site *to, const struct path *path)
{
    map->faulty_paths += path->state >= PATH_LIMITED;
    map->accepted_paths += path->state == PATH_ACCEPTED;
    if (path->state == PATH_WORKS)
        to->has_inbound_path = path->from->has_outbound_path = true;
    if (path->state >= PATH_LIMITED && !path->is_attributed)
        to->has_faulty_path = path->from->has_faulty_path = true;
}

void path_judge_map(struct path_map *map, uint32_t now_s)
{
    struct path_site *const end = map->sites + map->site_count;
    for (struct path_site *site = map->sites; site < end; site++)
        judge_liveness(map, site, now_s);
    for (struct path_site *site = map->sites; site < end; site++)
        for (size_t i = 0; i < site->path_count; i++)
            judge_path(site, &site->paths[i]);
    for (struct path_site *site = map->sites; site < end; site++) {
        judge_site(site, PATH_BROKEN, SITE_FAULT_BROKEN);
        judge_site(site, PATH_LIMITED, SITE_FAULT_LIMITED);
        map->ambiguous_sites += site->is_ambiguous;
        map->faulty_sites += site->fault != SITE_FAULT_NONE;
        for (size_t i = 0; i < site->router_count; i++)
            find_pending_steps(site, &site->routers[i]);
    }
    for (struct path_site *site = map->sites; site < end; site++)
        for (size_t i = 0; i < site->path_count; i++)
            summarize_path(map, site, &site->paths[i]);
}
