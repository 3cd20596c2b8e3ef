/* paths.c - turns the path map into the verdicts of branches, and into problems of single paths. */
#include <string.h>

#include "api/health/health_internal.h"
#include "api/health/problem_subject.h"
#include "api/http/api_calendar.h"

enum { CURE_MAX = 100 };

const struct path_map *health_path_map(const struct health *health)
{
    return health->paths;
}

static const char *family_name(const struct path_site *site)
{
    return site->lan.addr.family == AF_INET6 ? "IPv6 " : "";
}

static const char *cure(const struct path_site *site, unsigned longest, const char *where, char out[CURE_MAX])
{
    if (longest < path_curable_len_min(&site->lan.addr))
        return "that is below the minimum MTU, so repair the line";
    snprintf(out, CURE_MAX, "lower the uplink MTU to %u (xfrm) or set datapath.mtu = %u (user) on %s",
             path_uplink_mtu(&site->lan.addr, longest), longest, where);
    return out;
}

static void describe_site(const struct path_site *site, struct health_verdict *out)
{
    char text[CURE_MAX];
    const char *direction = "to it from";
    if (site->is_outbound)
        direction = site->is_inbound ? "in both directions between it and" : "from it to";
    if (site->fault == SITE_FAULT_UNREACHABLE)
        verdict_set(out, CAUSE_UNREACHABLE,
                    "two other sites no longer hear it, and it does not answer the key servers");
    else if (site->fault == SITE_FAULT_UNHEARD)
        verdict_set(out, CAUSE_NO_REPORT,
                    "another site no longer hears it, and it does not answer the key servers");
    else if (site->fault == SITE_FAULT_BROKEN)
        verdict_set(out, CAUSE_SITE_PATHS, "protected %spackets %s other sites are lost", family_name(site),
                    direction);
    else
        verdict_set(out, CAUSE_SITE_MTU, "protected %spackets %s other sites arrive only up to %u bytes; %s",
                    family_name(site), direction, site->longest,
                    cure(site, site->longest, site->is_inbound ? "every branch" : "it", text));
    out->since_ms = api_report_key_time_ms(1000 * (uint64_t)site->fault_s);
    out->site = site;
}

/* Missing contact outweighs anything that the member reported earlier, unless the member has reported since the map
 * was built. Causes of equal rank stay, because they are more specific. In receive-only mode, a faulty path
 * loses only probes, so it delays the rollout and raises no alarm. */
void paths_judge_member(const struct health *health, enum group_mode mode,
                        const struct health_evidence *evidence, struct health_verdict *out)
{
    const struct member_status *status = evidence->report;
    if (health->paths == NULL || health->paths->faulty_sites == 0 || status == NULL ||
        !status->site.is_probing)
        return;
    for (size_t family = 0; family < SITE_FAMILIES; family++) {
        const struct path_site *site =
            path_map_find(health->paths, evidence->member->group_id, &status->site.addresses[family]);
        if (site == NULL || site->fault == SITE_FAULT_NONE)
            continue;
        const bool is_path_fault = site->fault == SITE_FAULT_BROKEN || site->fault == SITE_FAULT_LIMITED;
        if (is_path_fault && mode == GROUP_MODE_RECEIVE_ONLY)
            continue;
        struct health_verdict found = *out;
        describe_site(site, &found);
        if (health_is_quiet(&found) && status->heard_ms / 1000 >= site->fault_s)
            continue;
        if (health_is_quiet(&found) == health_is_quiet(out) ? found.state > out->state
                                                            : health_is_quiet(&found))
            *out = found;
    }
}

static void add_path(struct health *health, struct health_group *group, const struct path_site *to,
                     const struct path *path)
{
    char sender[PROBLEM_SITE_MAX], receiver[PROBLEM_SITE_MAX], text[CURE_MAX];
    const struct path_router *router = &path->from->routers[0];
    const struct identity identity = path_router_identity(router);
    struct health_verdict verdict = {.since_ms = api_report_key_time_ms(1000 * (uint64_t)path->fault_s),
                                     .evidence_ms = api_report_key_time_ms(1000 * (uint64_t)to->heard_s)};
    problem_subject_site(path->from, sender);
    problem_subject_site(to, receiver);
    if (path->state == PATH_BROKEN)
        verdict_set(&verdict, CAUSE_PATH_BROKEN, "protected %spackets from %s to %s are lost",
                    family_name(to), sender, receiver);
    else
        verdict_set(&verdict, CAUSE_PATH_MTU, "%spackets from %s to %s arrive only up to %u bytes; %s",
                    family_name(to), sender, receiver, path->longest,
                    cure(to, path->longest, "the sender", text));
    const struct health_subject subject = {&identity, .address = router->address, .from = path->from,
                                           .to = to};
    health_tally(health, group, &subject, &verdict);
}

static bool is_selected(const struct health *health, const struct path_site *site)
{
    for (size_t i = 0; i < site->router_count; i++)
        if (addr_equal(&health->only, &site->routers[i].address))
            return true;
    return health->only.family == 0;
}

static void note_shared_address(struct health *health, const struct health_group *group,
                                const struct path_site *site)
{
    char address[ADDR_TEXT_MAX], lan[PREFIX_TEXT_MAX];
    health_add_warning(health, group->name, WARNING_SHARED_PROBE_ADDRESS,
                       json_sprintf("several routers have the site address %s, so their paths are not "
                                    "checked; give each its own routed address in datapath.site_address, or "
                                    "deny %s in the ACL if it is local to each site",
                                    addr_format(&site->target, address), prefix_format(&site->lan, lan)));
}

/* Third-party routers and agents without a data path report no networks. A LAN that is down has its own cause. */
void paths_check_address(struct health *health, const struct member_record *member,
                         const struct member_status *status)
{
    if (status->problem == REPORT_PROBLEM_BLOCKED || status->problem == REPORT_PROBLEM_STOPPED ||
        !is_reported(health, &member->endpoint.addr))
        return;
    for (size_t family = 0; family < SITE_FAMILIES; family++)
        if (site_lacks_address(&status->site, family) && health->unaddressed[family].count++ == 0)
            identity_format(&member->identity, health->unaddressed[family].first);
}

void health_add_site_address_warnings(struct health *health, const char *group)
{
    for (size_t family = 0; family < SITE_FAMILIES; family++) {
        const struct unaddressed *sites = &health->unaddressed[family];
        char others[sizeof(" and 4294967295 more")] = "";
        if (sites->count > 1)
            snprintf(others, sizeof(others), " and %u more", sites->count - 1);
        if (sites->count != 0)
            health_add_warning(
                health, group, WARNING_NO_SITE_ADDRESS,
                json_sprintf(
                    "the %s paths of %.*s%s are not checked, because no LAN or loopback there has an "
                    "address inside the ACL; add a routed one, or set datapath.site_address",
                    family != 0 ? "IPv6" : "IPv4", PROBLEM_SITE_MAX - 1, sites->first, others));
    }
    memset(health->unaddressed, 0, sizeof(health->unaddressed));
}

void paths_add_problems(struct health *health, struct health_group *group)
{
    const struct path_map *map = health->paths;
    size_t notes = 0;
    if (map == NULL || map->faulty_paths + map->accepted_paths + map->ambiguous_sites == 0)
        return;
    for (const struct path_site *to = map->sites; to < map->sites + map->site_count; to++) {
        if (to->is_ambiguous && to->group_id == group->record->id && notes++ < HEALTH_EXAMPLE_MAX)
            note_shared_address(health, group, to);
        for (size_t i = 0; i < to->path_count && to->group_id == group->record->id; i++) {
            const struct path *path = &to->paths[i];
            if (path->state < PATH_ACCEPTED || !(is_selected(health, to) || is_selected(health, path->from)))
                continue;
            if (path->state == PATH_ACCEPTED)
                group->silenced.paths++;
            else if (!path->is_attributed && group->rollout.mode != GROUP_MODE_RECEIVE_ONLY)
                add_path(health, group, to, path);
        }
    }
}

void paths_count(const struct health *health, uint32_t group_id, const struct site *reported,
                 unsigned counts[PATH_BROKEN + 1])
{
    for (size_t family = 0; family < SITE_FAMILIES && reported->is_probing; family++) {
        const struct path_site *site = path_map_find(health->paths, group_id, &reported->addresses[family]);
        for (size_t i = 0; site != NULL && i < site->path_count; i++) {
            counts[site->paths[i].state]++;
            counts[path_reverse(site, &site->paths[i])->state]++;
        }
    }
}

unsigned health_faulty_paths(const struct health *health, uint32_t group_id, const struct site *reported)
{
    unsigned counts[PATH_BROKEN + 1] = {0};
    paths_count(health, group_id, reported, counts);
    return counts[PATH_BROKEN] + counts[PATH_LIMITED];
}
