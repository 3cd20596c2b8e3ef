#include "api/inventory/router_sites.h"

#include <string.h>
#include <sys/param.h>

#include "api/inventory/survey_internal.h"
#include "cluster/state/ks_rows.h"

/* If a report is given, it must be that of the router that is registered now. */
static struct router *find_owner(struct survey *survey, uint32_t group_id, const struct identity *identity,
                                 struct member_status *report)
{
    struct member_record member;
    struct x509_path path;
    struct bytes row;
    if (ks_rows_get(survey->txn, TABLE_MEMBER, member_row_key(group_id, identity), &row) != E_OK ||
        member_record_decode_path(&member, &path, row) != E_OK || survey_is_superseded(survey, &member) ||
        (report != NULL && !member_judge_owns_report(survey->health, &member, report)))
        return NULL;
    const struct ks_claim claim = ks_claim_of(&member);
    return router_set_find_claimed(&survey->routers, &claim, group_id);
}

struct router *router_sites_owner(struct survey *survey, uint32_t group_id, const struct identity *member)
{
    return find_owner(survey, group_id, member, NULL);
}

const struct router *router_sites_representative(struct survey *survey, const struct path_site *site)
{
    const struct router *found = NULL;
    for (size_t i = 0; i < site->router_count; i++) {
        const struct identity identity = path_router_identity(&site->routers[i]);
        const struct router *router = router_sites_owner(survey, site->group_id, &identity);
        if (router != NULL && site->routers[i].is_active)
            return router;
        found = found != NULL ? found : router;
    }
    return found;
}

/* This must not search the set of routers, because a continued listing has valid rows only for its page. */
bool router_sites_read(struct survey *survey, const struct router *router, size_t group,
                       struct status_record *out)
{
    const uint32_t group_id = survey->groups[group]->record.id;
    struct member_record member;
    struct bytes row;
    if ((router->registered & group_bit(group)) == 0)
        return false;
    const struct identity identity = survey_member_identity(survey, router);
    const struct row_key key = member_row_key(group_id, &identity);
    return ks_rows_get(survey->txn, TABLE_REPORT, key, &row) == E_OK &&
           status_record_decode(out, row) == E_OK && out->status.site.host_name[0] != '\0' &&
           ks_rows_get_member_record(survey->txn, TABLE_MEMBER, key, &member) == E_OK &&
           member_judge_owns_report(survey->health, &member, &out->status);
}

/* The reported protection is only that of the ACL. */
static bool sends_cleartext(const struct member_status *status)
{
    return (status->mode_known && status->mode == GROUP_MODE_RECEIVE_ONLY) ||
           status->datapath == REPORT_DATAPATH_NONE || status->datapath == REPORT_DATAPATH_OPEN;
}

static void add_networks(struct router_networks *list, const struct member_status *status)
{
    const struct site *site = &status->site;
    struct site_network network;
    size_t omitted = site->omitted;
    for (size_t cursor = 0; site_next_network(site, &cursor, &network);) {
        if (sends_cleartext(status))
            network.protection = SITE_CLEARTEXT;
        size_t at = 0;
        while (at < list->count && !prefix_equal(&list->all[at].prefix, &network.prefix))
            at++;
        if (at < list->count)
            list->all[at].protection = MAX(list->all[at].protection, network.protection);
        else if (at < SHOWN_NETWORK_MAX)
            list->all[list->count++] = network;
        else
            omitted++;
    }
    list->omitted = MAX(list->omitted, omitted);
    memcpy(list->host_name, site->host_name, sizeof(list->host_name));
}

void router_sites_read_networks(struct survey *survey, const struct router *router,
                                struct router_networks *out)
{
    struct status_record report;
    out->host_name[0] = '\0';
    out->count = out->omitted = 0;
    out->faulty_paths = 0;
    for (size_t group = 0; group < survey->group_count; group++) {
        if (!router_sites_read(survey, router, group, &report))
            continue;
        add_networks(out, &report.status);
        out->faulty_paths += health_faulty_paths(survey->health, report.group_id, &report.status.site);
    }
}

static unsigned rank_of(const struct host_router *entry)
{
    return health_rank(entry->router->state, entry->router->cause);
}

/* Drops the entry with the worst health if the list is full. */
static void insert_entry(struct host_routers *list, const struct host_router *entry)
{
    size_t at = list->count;
    list->count += list->count < HOST_ROUTER_MAX;
    for (; at > 0 && rank_of(&list->entries[at - 1]) > rank_of(entry); at--)
        if (at < HOST_ROUTER_MAX)
            list->entries[at] = list->entries[at - 1];
    if (at < HOST_ROUTER_MAX)
        list->entries[at] = *entry;
}

/* A standby router can learn other sites' prefixes through its LAN, so a router's own LAN wins a tie. */
static unsigned match_score(const struct site *site, const struct prefix *prefix)
{
    const struct prefix lan = site_address_lan(&site->addresses[site_family_index(&prefix->addr)]);
    return (2U * prefix->bits) + prefix_equal(&lan, prefix);
}

err_t router_sites_find_host(struct survey *survey, const struct addr *host, uint32_t group_id,
                             struct host_routers *out)
{
    struct status_record report;
    struct site_network network;
    unsigned best = 0;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(survey->txn, TABLE_REPORT, &err);
    out->count = 0;
    while (ks_rows_next(&rows) && ks_rows_check(&rows, status_record_decode(&report, rows.value))) {
        if ((group_id != 0 && report.group_id != group_id) ||
            !site_find_network(&report.status.site, host, &network))
            continue;
        const unsigned score = match_score(&report.status.site, &network.prefix);
        if (score < best)
            continue;
        const struct router *router = find_owner(survey, report.group_id, &report.identity, &report.status);
        if (router == NULL)
            continue;
        if (score > best)
            out->count = 0;
        best = score;
        insert_entry(out, &(struct host_router){router, report.group_id, report.identity, network});
    }
    return err;
}

static bool has_overlap(const struct site *site, const struct prefix *prefix)
{
    struct site_network network;
    for (size_t cursor = 0; site_next_network(site, &cursor, &network);)
        if (prefix_covers(&network.prefix, prefix) || prefix_covers(prefix, &network.prefix))
            return true;
    return false;
}

err_t router_sites_mark(struct survey *survey, const char *text)
{
    struct status_record report;
    struct prefix prefix;
    const struct site *site = &report.status.site;
    const bool is_prefix = prefix_parse(&prefix, text) == E_OK;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(survey->txn, TABLE_REPORT, &err);
    while (ks_rows_next(&rows) && ks_rows_check(&rows, status_record_decode(&report, rows.value))) {
        if (is_prefix ? !has_overlap(site, &prefix) : strcasestr(site->host_name, text) == NULL)
            continue;
        struct router *router = find_owner(survey, report.group_id, &report.identity, &report.status);
        if (router != NULL)
            router->is_site_match = true;
    }
    return err;
}
