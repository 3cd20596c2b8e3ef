#include "api/inventory/survey.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/http/api_calendar.h"
#include "api/inventory/enrolled_branch.h"
#include "api/inventory/lookup.h"
#include "api/inventory/member_certificates.h"
#include "api/inventory/stale_holders.h"
#include "cluster/access/second_credential.h"

/* A router's standing in one group. */
struct standing {
    size_t group;
    enum router_source source;
    struct bytes row;
    const struct identity *identity;
    const struct addr *address;
    const struct vendor_build *build; /* NULL, like backend, if it has sent no report */
    const char *backend;
    uint64_t contact_ms;
    const struct health_verdict *verdict;
};

static uint64_t group_bit(size_t group)
{
    return UINT64_C(1) << group;
}

/* Returns group_count if the group is gone. */
static size_t find_group(const struct survey *s, uint32_t id)
{
    size_t at = 0;
    while (at < s->group_count && s->groups[at]->record.id != id)
        at++;
    return at;
}

static void record_standing(struct survey *s, struct router *router, const struct standing *standing)
{
    const struct health_verdict *verdict = standing->verdict;
    struct health_subject subject = {standing->identity, .address = *standing->address};
    if (verdict->cause != CAUSE_NONE)
        subject.site = router_site(router);
    health_add_member(s->health, standing->group, &subject, verdict);
    *(standing->source == SOURCE_MEMBER ? &router->registered : &router->absent) |=
        group_bit(standing->group);
    router->contact_ms = MAX(router->contact_ms, standing->contact_ms);
    if (router->source != SOURCE_NONE &&
        health_rank(verdict->state, verdict->cause) <= health_rank(router->state, router->cause))
        return;
    router->source = (uint8_t)standing->source;
    router->row = standing->row;
    router->address = *standing->address;
    router->state = (uint8_t)verdict->state;
    router->cause = (uint8_t)verdict->cause;
    if (standing->backend != NULL) {
        memcpy(router->version, standing->build->version, sizeof(router->version));
        memcpy(router->backend, standing->backend, sizeof(router->backend));
    }
}

/* router is the one that the peer represents, or NULL. */
static bool is_wanted(const struct router *router, const struct ks_claim *claim, const struct identity *only)
{
    return router != NULL || only == NULL || identity_alike(only, claim->identity);
}

static struct router *add_unprovisioned(struct survey *s, const struct identity *identity)
{
    const struct row_key key = branch_row_key(identity);
    return router_set_add(&s->routers, row_key_bytes(&key), (struct bytes){0});
}

/* Whether the entry of a router that has not been heard since contact_ms is only left over. That is so if the
 * router is in the group under another identity, has moved to another group, or has a successor at its address.
 * The last two do not apply to a provisioned branch, which states where it belongs. router may be NULL. */
static bool is_superseded(struct survey *s, const struct router *router, size_t group,
                          const struct ks_claim *claim, uint64_t contact_ms)
{
    if (router != NULL && ((router->registered | router->absent) & group_bit(group)) != 0)
        return true;
    if (router != NULL && router->branch.len != 0)
        return false;
    const struct router *successor = router != NULL && router->registered != 0 ? router : NULL;
    if (successor == NULL && !ks_claim_has_pool_address(claim))
        successor = router_set_find_at(&s->routers, claim->peer);
    return successor != NULL && successor->joined_ms > contact_ms;
}

/* A provisioned branch is never superseded, but its reason names a router that has since joined from its address. */
static void name_successor(struct survey *s, const struct router *router, const struct addr *address,
                           uint64_t contact_ms, struct health_verdict *verdict)
{
    const struct router *successor =
        router->branch.len != 0 ? router_set_find_at(&s->routers, address) : NULL;
    if (successor == NULL || successor == router || successor->joined_ms <= contact_ms)
        return;
    const struct identity identity = router_identity(successor);
    health_name_successor(verdict, &identity);
}

/* ---- Members ---- */

struct member_rows {
    size_t group;
    struct bytes key, row, report_row;
    bool is_superseded;
};

static bool is_quiet(const struct health_verdict *verdict)
{
    return verdict->cause == CAUSE_NO_REPORT || verdict->cause == CAUSE_SILENT ||
           verdict->cause == CAUSE_MISSED_RESET || verdict->cause == CAUSE_STOPPED;
}

static err_t defer_member(struct survey *s, const struct member_rows *member)
{
    if (s->quiet_count == s->quiet_capacity) {
        size_t capacity = (2 * s->quiet_capacity) + 1;
        struct member_rows *quiet = realloc(s->quiet, capacity * sizeof(*quiet));
        if (quiet == NULL)
            return E_NO_MEMORY;
        s->quiet = quiet;
        s->quiet_capacity = capacity;
    }
    s->quiet[s->quiet_count++] = *member;
    return E_OK;
}

/* is_deferred is set in the second pass, when all members that may supersede a quiet one are known. */
static err_t add_member(struct survey *s, struct member_rows *rows, const struct member_record *member,
                        const struct identity *only, bool is_deferred)
{
    const struct ks_claim claim = ks_claim_of(member);
    struct router *router = router_set_find_claimed(&s->routers, &claim, member->group_id);
    struct status_record report;
    struct health_verdict verdict;
    struct standing standing = {rows->group,    SOURCE_MEMBER, rows->row,
                                claim.identity, claim.peer,    .verdict = &verdict};
    if (!is_wanted(router, &claim, only))
        return E_OK;
    if (member_judge_row(&s->groups[rows->group]->judge, member, rows->report_row, &report, &verdict)) {
        standing.build = &report.status.build;
        standing.backend = report.status.backend;
    }
    standing.contact_ms = verdict.contact_ms;
    if (!is_deferred && is_quiet(&verdict))
        return defer_member(s, rows);
    rows->is_superseded = is_deferred && is_superseded(s, router, rows->group, &claim, verdict.contact_ms);
    if (rows->is_superseded)
        return E_OK;
    if (router == NULL && (router = add_unprovisioned(s, claim.identity)) == NULL)
        return E_NO_MEMORY;
    if (is_deferred)
        name_successor(s, router, claim.peer, verdict.contact_ms, &verdict);
    if (!member->has_returned)
        router->joined_ms = MAX(router->joined_ms, member->first_ms);
    record_standing(s, router, &standing);
    if (member->path == NULL || only != NULL)
        return E_OK;
    err_t err = s->cas == NULL ? member_certificates_read_cas(&s->cas, s->txn, s->health) : E_OK;
    if (err == E_OK)
        member_certificates_check(s->cas, rows->group, member);
    return err;
}

static err_t add_quiet_members(struct survey *s, const struct identity *only)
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

static err_t add_group(struct survey *s, size_t at, const struct identity *only)
{
    struct survey_group *group = s->groups[at];
    member_judge_init(&group->judge, s->txn, s->health, &group->record);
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
    if (err == E_OK)
        err = stale_holders_report(stale, s->health);
    free(stale);
    return err;
}

static err_t add_groups(struct survey *s, const struct identity *only)
{
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_all(s->txn, TABLE_GROUP, &err);
    while (s->group_count < GROUP_MAX && ks_rows_next(&rows)) {
        struct survey_group *group = malloc(sizeof(*group));
        if (group == NULL)
            return E_NO_MEMORY;
        s->groups[s->group_count++] = group;
        if (ks_rows_check(&rows, group_record_decode(&group->record, rows.value)))
            err = add_group(s, s->group_count - 1, only);
        if (err == E_OK)
            err = router_set_sort(&s->routers);
    }
    return err;
}

/* ---- Routers that are expected ---- */

static err_t add_provisioned(struct survey *s, const struct identity *only)
{
    const struct row_key first = only != NULL ? branch_row_key(only) : (struct row_key){0};
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_from(s->txn, TABLE_BRANCH, first, &err);
    while (ks_rows_next(&rows) && (only == NULL || row_key_equal(first, rows.key)))
        if (router_set_add(&s->routers, rows.key, rows.value) == NULL)
            return E_NO_MEMORY;
    return err == E_OK ? router_set_sort(&s->routers) : err;
}

static void add_second_credential(struct survey *s, const struct psk_record *key)
{
    char reason[SECOND_CREDENTIAL_TEXT_MAX] = "";
    if (health_wants_reason(s->health, HEALTH_NO_GROUP, CAUSE_SECOND_CREDENTIAL))
        second_credential_format(key, &key->peer.addr, reason);
    health_add_credential(s->health, HEALTH_NO_GROUP, &(struct health_subject){.address = key->peer.addr},
                          CAUSE_SECOND_CREDENTIAL, reason);
}

/* Most keys belong to routers that are listed already, and need not be decoded. */
static err_t add_enrolled(struct survey *s, const struct identity *only)
{
    struct psk_record psk;
    struct prefix first = {0}, peer;
    if (only != NULL && identity_addr(only, &first.addr) != E_OK)
        return E_OK;
    err_t err = E_OK;
    struct ks_rows rows =
        ks_rows_from(s->txn, TABLE_PSK, only != NULL ? psk_row_key(&first) : (struct row_key){0}, &err);
    while (ks_rows_next(&rows) && ks_rows_check(&rows, psk_row_key_decode(&peer, rows.key)) &&
           (only == NULL || addr_equal(&first.addr, &peer.addr))) {
        if (psk_row_is_second(rows.value) && ks_rows_check(&rows, psk_record_decode(&psk, rows.value)))
            add_second_credential(s, &psk);
        if (router_set_find_address(&s->routers, &peer.addr) != NULL ||
            !ks_rows_check(&rows, psk_record_decode(&psk, rows.value)) || !psk.enrolment.is_set)
            continue;
        const struct identity identity = identity_from_addr(&peer.addr);
        if (add_unprovisioned(s, &identity) == NULL)
            return E_NO_MEMORY;
    }
    return err == E_OK ? router_set_sort(&s->routers) : err;
}

/* ---- Routers that were dropped ---- */

/* Whether a router that is not provisioned has since enrolled for another group. */
static bool has_enrolled_elsewhere(const struct survey *s, const struct router *router,
                                   const struct holder_record *registration)
{
    struct branch_record branch;
    struct psk_record key;
    return (router == NULL || router->branch.len == 0) &&
           lookup_own_key(s->txn, &registration->identity, &key) && enrolled_branch_from_key(&key, &branch) &&
           key.enrolment.used && key.enrolment.group_id != registration->group_id &&
           registration->last_ms < branch.modified_ms;
}

static err_t add_absence(struct survey *s, size_t group, const struct absence_record *left,
                         enum router_source source, struct bytes row, const struct identity *only)
{
    const struct holder_record *registration = &left->registration;
    const struct ks_claim claim = ks_claim_of_holder(registration);
    struct router *router = router_set_find_claimed(&s->routers, &claim, registration->group_id);
    if (!is_wanted(router, &claim, only) || is_superseded(s, router, group, &claim, left->contact_ms) ||
        has_enrolled_elsewhere(s, router, registration))
        return E_OK;
    if (router == NULL && (router = add_unprovisioned(s, claim.identity)) == NULL)
        return E_NO_MEMORY;
    struct health_verdict verdict;
    const struct standing standing = {group,          source,           row,
                                      claim.identity, claim.peer,       &left->build,
                                      left->backend,  left->contact_ms, &verdict};
    health_judge_absent(s->health, left, router->branch.len != 0, &verdict);
    name_successor(s, router, claim.peer, left->contact_ms, &verdict);
    record_standing(s, router, &standing);
    return E_OK;
}

static err_t add_absences(struct survey *s, const struct identity *only)
{
    struct absence_record left;
    struct x509_path path;
    err_t err = E_OK;
    for (size_t i = 0; i < s->group_count && err == E_OK; i++) {
        struct ks_rows rows = ks_rows_of_group(s->txn, TABLE_ABSENCE, s->groups[i]->record.id, NULL, &err);
        while (ks_rows_next(&rows) &&
               ks_rows_check(&rows, absence_record_decode_path(&left, &path, rows.value)))
            err = add_absence(s, i, &left, SOURCE_ABSENCE, rows.value, only);
        if (err == E_OK)
            err = router_set_sort(&s->routers);
    }
    return err;
}

static bool decode_departure(struct absence_record *out, struct bytes row)
{
    struct departure_record left;
    if (departure_record_decode(&left, row) != E_OK)
        return false; /* Row 0 is not a member. */
    *out = (struct absence_record){.contact_ms = left.last_ms,
                                   .registration = {.group_id = left.group_id,
                                                    .first_ms = left.first_ms,
                                                    .last_ms = left.last_ms,
                                                    .left_ms = left.left_ms,
                                                    .addr = left.addr,
                                                    .identity = left.identity}};
    return true;
}

struct history_scan {
    struct survey *survey;
    uint32_t level; /* of the cluster */
    err_t err;
};

/* Whether an operator may have caused a departure. The history does not say why a member left. */
static bool may_be_intended(const struct history_scan *scan, const struct router *router,
                            const struct holder_record *left)
{
    struct router_settings settings;
    survey_read_settings(scan->survey, router, &settings);
    if (!branch_has_group(&settings.branch, left->group_id) ||
        lookup_barred(scan->survey->txn, left->group_id, &left->identity) ||
        (settings.branch.credential == BRANCH_ENROLMENT && !settings.has_key))
        return true;
    if (scan->level < ABSENCES_LEVEL)
        return false;
    /* Silence would have left an absence. So a branch that has changed since was removed and added again, and
     * another router that is still a member has lost its access to this group. */
    return settings.origin == ORIGIN_PROVISIONED ? settings.branch.modified_ms > left->left_ms
                                                 : router->registered != 0;
}

/* Below ABSENCES_LEVEL, and for routers that were dropped before the cluster reached it, the bounded history of
 * departures is the only record. Only expected routers are looked up. */
static bool add_departure(void *context, struct bytes key, struct bytes row)
{
    struct history_scan *scan = context;
    struct survey *s = scan->survey;
    struct absence_record left;
    (void)key;
    const struct router *router =
        decode_departure(&left, row) ? router_set_find(&s->routers, &left.registration.identity) : NULL;
    size_t group = router != NULL ? find_group(s, left.registration.group_id) : s->group_count;
    if (group == s->group_count || ((router->registered | router->absent) & group_bit(group)) != 0)
        return true;
    if (!may_be_intended(scan, router, &left.registration))
        scan->err = add_absence(s, group, &left, SOURCE_DEPARTURE, row, NULL);
    return scan->err == E_OK;
}

static err_t add_departures(struct survey *s)
{
    const struct row_key newest = audit_row_key(UINT64_MAX);
    struct history_scan scan = {s, 1, E_OK};
    struct bytes level;
    if (ks_rows_get(s->txn, TABLE_META, level_row_key(), &level) == E_OK &&
        level_record_decode(&scan.level, level) != E_OK)
        return E_CORRUPT;
    err_t err = store_each_before(s->txn, TABLE_DEPARTURE, row_key_bytes(&newest), add_departure, &scan);
    return scan.err != E_OK ? scan.err : err;
}

/* ---- The survey ---- */

static enum unconnected why_unconnected(struct survey *s, const struct router *router,
                                        const struct router_settings *settings)
{
    if (settings->is_barred)
        return UNCONNECTED_BARRED;
    if (settings->branch.credential != BRANCH_ENROLMENT)
        return UNCONNECTED_NOT_REGISTERED;
    if (!settings->has_key)
        return UNCONNECTED_NOT_ENROLLED;
    /* Its key shows that it is installed, unless it has since changed to a certificate or lost that group. */
    bool has_successor =
        settings->origin == ORIGIN_ENROLLED && router_set_find_at(&s->routers, &router->address) != NULL;
    return !has_successor && branch_has_group(&settings->branch, settings->enrolled_in)
               ? UNCONNECTED_ENROLLED
               : UNCONNECTED_NOT_REGISTERED;
}

static void judge_unconnected(struct survey *s, const struct router *router, struct health_verdict *out)
{
    struct router_settings settings;
    survey_read_settings(s, router, &settings);
    health_judge_unconnected(s->health, &router->address, why_unconnected(s, router, &settings),
                             settings.branch.modified_ms, out);
}

static void add_router(struct survey *s, struct router *router)
{
    if (router->source == SOURCE_NONE) {
        const struct identity identity = router_identity(router);
        struct health_verdict verdict;
        if (identity_addr(&identity, &router->address) != E_OK)
            router->address = (struct addr){0};
        judge_unconnected(s, router, &verdict);
        router->state = (uint8_t)verdict.state;
        router->cause = (uint8_t)verdict.cause;
        health_add_unconnected(
            s->health, &(struct health_subject){&identity, router->address, router_site(router), NULL},
            &verdict);
    }
    health_count_branch(s->health, &router->address, router->state, router->cause);
}

err_t survey_init(struct survey *s, struct store_txn *txn, struct health *health, const struct identity *only)
{
    *s = (struct survey){.txn = txn, .health = health};
    /* Only authenticated identities become keys, so the seed need not be secret. */
    router_set_init(&s->routers, (const uint64_t[2]){health_now_ms(health), (uintptr_t)s});
    err_t err = add_provisioned(s, only);
    if (err == E_OK)
        err = add_groups(s, only);
    if (err == E_OK)
        err = add_quiet_members(s, only);
    if (err == E_OK)
        err = add_enrolled(s, only);
    if (err == E_OK)
        err = add_absences(s, only);
    if (err == E_OK)
        err = add_departures(s);
    for (size_t i = 0; i < s->routers.count && err == E_OK; i++)
        add_router(s, s->routers.all[i]);
    for (size_t i = 0; i < s->group_count && err == E_OK; i++)
        health_finish_group(health, i);
    health_add_attempts(health);
    return err != E_OK ? err : s->routers.index_err;
}

void survey_close(struct survey *s)
{
    while (s->group_count > 0)
        free(s->groups[--s->group_count]);
    router_set_close(&s->routers);
    free(s->quiet);
    free(s->cas);
}

/* ---- One router ---- */

/* The survey has decoded these rows before, so they are valid. */
static bool read_absence(const struct router *router, struct absence_record *out, struct x509_path *path)
{
    if (router->source == SOURCE_ABSENCE)
        return absence_record_decode_path(out, path, router->row) == E_OK;
    return router->source == SOURCE_DEPARTURE && decode_departure(out, router->row);
}

void survey_read_registration(const struct router *router, struct router_registration *out)
{
    struct member_record member;
    struct absence_record left;
    *out = (struct router_registration){0};
    if (router->source == SOURCE_MEMBER &&
        member_record_decode_path(&member, &out->path, router->row) == E_OK) {
        out->identity = member.identity;
        out->proof = member.proof;
        out->first_ms = member.first_ms;
    } else if (read_absence(router, &left, &out->path)) {
        out->identity = left.registration.identity;
        out->proof = left.registration.proof;
        out->first_ms = left.registration.first_ms;
    }
}

static void derive_from_registrations(const struct survey *s, const struct router *router,
                                      struct branch_record *out)
{
    struct router_registration registration;
    survey_read_registration(router, &registration);
    *out = (struct branch_record){.identity = registration.identity,
                                  .credential =
                                      registration.proof == PROOF_CERT ? BRANCH_CERTIFICATE : BRANCH_PSK,
                                  .modified_ms = registration.first_ms};
    for (size_t i = 0; i < s->group_count; i++)
        if (((router->registered | router->absent) & group_bit(i)) != 0)
            out->groups[out->group_count++] = s->groups[i]->record.id;
}

void survey_read_settings(const struct survey *s, const struct router *router, struct router_settings *out)
{
    const struct identity identity = router_identity(router);
    struct psk_record key;
    bool has_row = lookup_own_key(s->txn, &identity, &key);
    out->has_key = has_row && key.psk.len != 0;
    out->enrolled_in = has_row ? key.enrolment.group_id : 0;
    if (router_read_branch(router, &out->branch)) {
        out->origin = ORIGIN_PROVISIONED;
    } else if (has_row && enrolled_branch_from_key(&key, &out->branch)) {
        out->origin = ORIGIN_ENROLLED;
        for (size_t i = 0; i < s->group_count; i++)
            enrolled_branch_add_group(&out->branch, &s->groups[i]->record);
    } else {
        out->origin = ORIGIN_POLICY;
        derive_from_registrations(s, router, &out->branch);
    }
    out->is_barred = false;
    for (size_t i = 0; i < out->branch.group_count && !out->is_barred; i++)
        out->is_barred = lookup_barred(s->txn, out->branch.groups[i], &out->branch.identity);
}

static int compare_with_member(const void *key, const void *member)
{
    return row_key_order(row_key_bytes(key), ((const struct member_rows *)member)->key);
}

static bool is_member_superseded(const struct survey *s, const struct member_record *member)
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
    bool has_report = member_judge(&s->groups[find_group(s, member->group_id)]->judge, member, report, out);
    if (is_quiet(out) && is_member_superseded(s, member))
        health_judge_superseded(out);
    return has_report;
}

void survey_judge(struct survey *s, const struct router *router, struct health_verdict *out)
{
    struct member_record member;
    struct status_record report;
    struct absence_record left;
    struct x509_path path;
    if (router->source == SOURCE_MEMBER && member_record_decode(&member, router->row) == E_OK)
        member_judge(&s->groups[find_group(s, member.group_id)]->judge, &member, &report, out);
    else if (read_absence(router, &left, &path))
        health_judge_absent(s->health, &left, router->branch.len != 0, out);
    else
        judge_unconnected(s, router, out);
    if (is_quiet(out) || out->cause == CAUSE_ABSENT)
        name_successor(s, router, &router->address, router->contact_ms, out);
}
