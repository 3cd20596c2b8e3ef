/* survey_router.c - reads the settings, the registration and the full verdict of one surveyed router. */
#include "api/inventory/enrolled_branch.h"
#include "api/inventory/lookup.h"
#include "api/inventory/survey_internal.h"

bool survey_decode_departure(struct absence_record *out, struct bytes row)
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

/* The survey has decoded these rows before, so they are valid. */
static bool read_absence(const struct router *router, struct absence_record *out, struct x509_path *path)
{
    if (router->source == SOURCE_ABSENCE)
        return absence_record_decode_path(out, path, router->row) == E_OK;
    return router->source == SOURCE_DEPARTURE && survey_decode_departure(out, router->row);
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

struct identity survey_member_identity(const struct survey *s, const struct router *router)
{
    struct router_registration registration;
    struct member_record member;
    struct bytes row;
    if (router->source != SOURCE_MEMBER && router->registered != 0 &&
        store_get(s->txn, TABLE_MEMBER, router->member_key, &row) == E_OK &&
        member_record_decode(&member, row) == E_OK)
        return member.identity;
    survey_read_registration(router, &registration);
    return registration.identity;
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
            enrolled_branch_add_group(&out->branch, &key, &s->groups[i]->record,
                                      ((router->registered | router->absent) & group_bit(i)) != 0);
    } else {
        out->origin = ORIGIN_POLICY;
        derive_from_registrations(s, router, &out->branch);
    }
    out->is_barred = false;
    for (size_t i = 0; i < out->branch.group_count && !out->is_barred; i++)
        out->is_barred = lookup_barred(s->txn, out->branch.groups[i], &out->branch.identity);
}

bool survey_is_in_group(const struct survey *s, const struct router *router, uint32_t group_id)
{
    struct router_settings settings;
    if (group_id == 0)
        return true;
    survey_read_settings(s, router, &settings);
    return branch_has_group(&settings.branch, group_id);
}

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

void survey_judge(struct survey *s, const struct router *router, struct health_verdict *out)
{
    struct member_record member;
    struct status_record report;
    struct absence_record left;
    struct x509_path path;
    if (router->source == SOURCE_MEMBER && member_record_decode(&member, router->row) == E_OK)
        member_judge(&s->groups[survey_find_group(s, member.group_id)]->judge, &member, &report, out);
    else if (read_absence(router, &left, &path))
        health_judge_absent(s->health, &left, router->branch.len != 0, out);
    else
        judge_unconnected(s, router, out);
    if (health_is_quiet(out) || out->cause == CAUSE_ABSENT)
        standing_name_successor(s, router, &router->address, router->contact_ms, out);
}

bool survey_refresh(struct survey *s, struct router *router)
{
    static const enum store_table tables[] = {[SOURCE_MEMBER] = TABLE_MEMBER,
                                              [SOURCE_ABSENCE] = TABLE_ABSENCE,
                                              [SOURCE_DEPARTURE] = TABLE_DEPARTURE};
    struct health_verdict verdict;
    if ((router->branch.len != 0 &&
         store_get(s->txn, TABLE_BRANCH, router_key(router), &router->branch) != E_OK) ||
        (router->source != SOURCE_NONE &&
         store_get(s->txn, tables[router->source], router->row_key, &router->row) != E_OK))
        return false;
    survey_judge(s, router, &verdict);
    return verdict.state == router->state && verdict.cause == router->cause;
}
