/* survey_members.c - adds the registered members to a survey. */
#include <stdlib.h>
#include <sys/param.h>

#include "api/http/api_calendar.h"
#include "api/inventory/lookup.h"
#include "api/inventory/member_certificates.h"
#include "api/inventory/stale_holders.h"
#include "api/inventory/survey_internal.h"
#include "api/inventory/verified_sites.h"
#include "base/array.h"
#include "cluster/state/ks_absence.h"

struct member_rows {
    size_t group;
    struct bytes key, row, report_row;
    bool is_superseded;
};

static err_t defer_member(struct survey *s, const struct member_rows *member)
{
    if (ARRAY_RESERVE(&s->quiet, &s->quiet_capacity, s->quiet_count + 1) != E_OK)
        return E_NO_MEMORY;
    s->quiet[s->quiet_count++] = *member;
    return E_OK;
}

/* A return to an earlier group is not a new membership, so standing_is_superseded cannot recognize it. */
static bool has_moved(const struct survey *s, const struct router *router, const struct member_record *member)
{
    struct member_record other;
    if (router == NULL || router->branch.len != 0)
        return false;
    for (size_t i = 0; i < s->group_count; i++)
        if ((router->registered & group_bit(i)) != 0 &&
            ks_rows_get_member_record(s->txn, TABLE_MEMBER,
                                      member_row_key(s->groups[i]->record.id, &member->identity),
                                      &other) == E_OK &&
            ks_absence_is_move(member, &other))
            return true;
    return false;
}

/* is_deferred is set in the second pass, when all members that may supersede a quiet one are known. */
static err_t add_member(struct survey *s, struct member_rows *rows, const struct member_record *member,
                        const struct identity *only, bool is_deferred)
{
    const struct ks_claim claim = ks_claim_of(member);
    struct router *router = router_set_find_claimed(&s->routers, &claim, member->group_id);
    struct status_record report;
    struct health_verdict verdict;
    struct standing standing = {rows->group,    SOURCE_MEMBER, rows->key,          rows->row,
                                claim.identity, claim.peer,    .verdict = &verdict};
    if (!standing_is_wanted(router, &claim, only))
        return E_OK;
    if (member_judge_row(&s->groups[rows->group]->judge, member, rows->report_row, &report, &verdict)) {
        standing.build = &report.status.build;
        standing.backend = report.status.backend;
    }
    standing.contact_ms = verdict.contact_ms;
    if (!is_deferred && health_is_quiet(&verdict))
        return defer_member(s, rows);
    rows->is_superseded =
        is_deferred && (standing_is_superseded(s, router, rows->group, &claim, verdict.contact_ms) ||
                        has_moved(s, router, member));
    if (rows->is_superseded)
        return E_OK;
    if (router == NULL && (router = standing_add_router(s, claim.identity)) == NULL)
        return E_NO_MEMORY;
    if (is_deferred)
        standing_name_successor(s, router, claim.peer, verdict.contact_ms, &verdict);
    if (!member->has_returned)
        router->joined_ms = MAX(router->joined_ms, member->first_ms);
    standing_record(s, router, &standing);
    const struct member_status *status = standing.build != NULL ? &report.status : NULL;
    health_count_silenced(s->health, rows->group, member, status);
    health_add_readiness(s->health, rows->group, member, status);
    err_t err = verified_sites_add(s, router, rows->group, status, &verdict);
    if (err != E_OK || member->path == NULL || only != NULL)
        return err;
    err = s->cas == NULL ? member_certificates_read_cas(&s->cas, s->txn, s->health) : E_OK;
    if (err == E_OK)
        member_certificates_check(s->cas, rows->group, member);
    return err;
}

err_t survey_add_quiet_members(struct survey *s, const struct identity *only)
{
    struct member_record member;
    struct x509_path path;
    err_t err = E_OK;
    for (size_t i = 0; i < s->quiet_count && err == E_OK; i++) {
        struct member_rows *rows = &s->quiet[i];
        err = member_record_decode_path(&member, &path, rows->row);
        if (err == E_OK)
            err = add_member(s, rows, &member, only, true);
        if (err == E_OK && (i + 1 == s->quiet_count || rows[1].group != rows->group))
            err = router_set_sort(&s->routers);
    }
    return err;
}

/* Reports have the keys of their members, so both tables are read in step. */
static err_t add_members(struct survey *s, size_t group, struct stale_holders *stale,
                         const struct identity *only)
{
    const uint32_t id = s->groups[group]->record.id;
    struct member_record member;
    struct x509_path path;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(s->txn, TABLE_MEMBER, id, NULL, &err);
    struct ks_rows reports = ks_rows_of_group(s->txn, TABLE_REPORT, id, NULL, &err);
    bool has_report = ks_rows_next(&reports);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, member_record_decode_path(&member, &path, rows.value))) {
        while (has_report && row_key_order(reports.key, rows.key) < 0)
            has_report = ks_rows_next(&reports);
        struct member_rows own = {group, rows.key, .row = rows.value};
        if (has_report && bytes_equal(reports.key, rows.key))
            own.report_row = reports.value;
        if (err == E_OK)
            err = add_member(s, &own, &member, only, false);
        if (stale != NULL)
            stale_holders_add_member(stale, &member, s->health);
    }
    return err;
}

/* Searches the whole group only for a branch that may have registered under another of its names. */
static err_t add_one_member(struct survey *s, size_t group, const struct identity *only)
{
    const uint32_t id = s->groups[group]->record.id;
    const struct row_key key = member_row_key(id, only);
    struct member_rows rows = {.group = group};
    struct branch_record branch;
    struct member_record member;
    err_t err = ks_rows_get(s->txn, TABLE_MEMBER, key, &rows.row);
    if (err == E_NOT_FOUND)
        return lookup_branch(s->txn, only, &branch) && branch_has_group(&branch, id)
                   ? add_members(s, group, NULL, only)
                   : E_OK;
    if (err != E_OK || member_record_decode(&member, rows.row) != E_OK)
        return err != E_OK ? err : E_CORRUPT;
    err = ks_rows_get(s->txn, TABLE_REPORT, key, &rows.report_row);
    return err == E_OK || err == E_NOT_FOUND ? add_member(s, &rows, &member, only, false) : err;
}

err_t survey_add_group(struct survey *s, size_t at, const struct identity *only)
{
    struct survey_group *group = s->groups[at];
    health_add_group(s->health, &group->record, &group->judge.terms);
    if (only != NULL)
        return add_one_member(s, at, only);
    struct stale_holders *stale = malloc(sizeof(*stale));
    err_t err = stale != NULL ? stale_holders_init(stale, s->txn, &group->record,
                                                   api_calendar_ms(health_now_ms(s->health)))
                              : E_NO_MEMORY;
    if (err == E_OK)
        err = add_members(s, at, stale, NULL);
    health_add_server_list_warnings(s->health, group->record.config.name);
    health_add_site_address_warnings(s->health, group->record.config.name);
    if (err == E_OK)
        err = stale_holders_report(stale, s->health);
    free(stale);
    return err;
}

static int compare_with_member(const void *key, const void *member)
{
    return row_key_order(row_key_bytes(key), ((const struct member_rows *)member)->key);
}

bool survey_is_superseded(const struct survey *s, const struct member_record *member)
{
    const struct row_key key = member_row_key(member->group_id, &member->identity);
    const struct member_rows *rows =
        s->quiet_count > 0 ? bsearch(&key, s->quiet, s->quiet_count, sizeof(*rows), compare_with_member)
                           : NULL;
    return rows != NULL && rows->is_superseded;
}

bool survey_judge_member(struct survey *s, const struct member_record *member, struct status_record *report,
                         struct health_verdict *out)
{
    bool has_report =
        member_judge(&s->groups[survey_find_group(s, member->group_id)]->judge, member, report, out);
    if (health_is_quiet(out) && survey_is_superseded(s, member))
        health_judge_superseded(out);
    return has_report;
}
