/* handlers_explain.c - gathers what is stored about one router, for the steps of its diagnosis. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/router_call.h"
#include "api/health/explain.h"
#include "cluster/state/ks_rows.h"

/* What an explain_subject points to. */
struct subject_rows {
    struct health_verdict verdict;
    struct member_record member;
    struct status_record report;
    struct barred_record bar;
};

static err_t read_bar(const struct router_match *match, struct subject_rows *rows,
                      struct explain_subject *out)
{
    err_t err = E_OK;
    struct ks_rows bars = ks_rows_all(match->survey.txn, TABLE_BARRED, &err);
    while (out->bar == NULL && ks_rows_next_barred_record(&bars, &rows->bar)) {
        if (rows->bar.admitted_count > 0 || !identity_alike(&rows->bar.identity, &match->identity))
            continue;
        for (size_t i = 0; i < match->survey.group_count; i++)
            if (match->survey.groups[i]->record.id == rows->bar.group_id)
                out->bar_group = match->survey.groups[i]->record.config.name;
        if (out->bar_group != NULL || rows->bar.group_id == BAR_ALL_GROUPS)
            out->bar = &rows->bar;
    }
    return err;
}

/* Selects the named group, or else the one in which the router has its worst verdict. E_UNKNOWN_GROUP. */
static err_t read_member(struct router_match *match, const char *group_name, struct subject_rows *rows,
                         struct explain_subject *out)
{
    struct survey *survey = &match->survey;
    const struct router *router = match->router;
    struct router_registration registration = {0};
    uint32_t worst_id = 0;
    if (router != NULL)
        survey_read_registration(router, &registration);
    if (router != NULL && router->source == SOURCE_MEMBER &&
        member_record_decode(&rows->member, router->row) == E_OK)
        worst_id = rows->member.group_id;
    for (size_t i = 0; i < survey->group_count; i++) {
        const struct group_record *group = &survey->groups[i]->record;
        struct health_verdict verdict;
        if (group_name != NULL ? strcmp(group->config.name, group_name) != 0 : group->id != worst_id)
            continue;
        out->group = &group->config;
        err_t err = ks_rows_get_member_record(
            survey->txn, TABLE_MEMBER, member_row_key(group->id, &registration.identity), &rows->member);
        if (err != E_OK || router == NULL || (router->registered >> i & 1) == 0)
            return err != E_NOT_FOUND ? err : E_OK;
        out->member = &rows->member;
        if (member_judge(&survey->groups[i]->judge, &rows->member, &rows->report,
                         group->id == worst_id ? &verdict : &rows->verdict))
            out->report = &rows->report.status;
        return E_OK;
    }
    return group_name != NULL ? E_UNKNOWN_GROUP : E_OK;
}

/* The problems are those of the key servers, the groups and the subject's address. */
static err_t reply_steps(struct call *call, struct reply *reply, const struct explain_subject *subject)
{
    const struct addr only = subject->address.family != 0 ? subject->address : addr_v4(0, 0, 0, 0);
    struct health *health = health_open(call->options, &only);
    struct survey survey = {0};
    if (health == NULL)
        return E_NO_MEMORY;
    err_t err = call->txn != NULL ? survey_init(&survey, call->txn, health, NULL) : E_OK;
    if (err == E_OK)
        reply_json(reply, 200, health_explain_json(health, subject));
    survey_close(&survey);
    health_free(health);
    return err;
}

static err_t explain_match(struct call *call, struct reply *reply, struct router_match *match,
                           const char *group)
{
    struct subject_rows rows;
    struct health_verdict listed;
    struct explain_subject subject = {.address = match->address};
    if (match->router != NULL) {
        survey_judge(&match->survey, match->router, &listed);
        rows.verdict = listed;
        subject.verdict = &rows.verdict;
    } else if (subject.address.family == 0) {
        subject.address = health_find_refused(call->params[0]);
    }
    err_t err = read_member(match, group, &rows, &subject);
    if (err == E_OK && subject.member == NULL)
        err = read_bar(match, &rows, &subject);
    if (err == E_OK && subject.verdict == NULL && subject.bar == NULL && subject.address.family == 0)
        reply_problem(reply, PROBLEM_NO_SUCH_BRANCH, "no router is known by the name %s", call->params[0]);
    else if (err == E_OK)
        err = reply_steps(call, reply, &subject);
    if (err == E_OK && match->router != NULL)
        reply_add(reply, "health",
                  health_verdict_json(match->survey.health, &listed, &match->router->address));
    return err;
}

void handle_explain(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"group", NULL};
    const char *group = request_parameter(call->request, "group");
    struct router_match match = {0};
    err_t err = E_OK;
    if (handler_refuses_query(call, reply, names))
        return;
    if (call->options->store == NULL)
        err = reply_steps(call, reply, &(struct explain_subject){0});
    else if (router_call_resolve(&match, call, reply,
                                 (struct router_query){call->params[0], .use = ROUTER_SHOW}))
        err = explain_match(call, reply, &match, group);
    if (err == E_UNKNOWN_GROUP && group != NULL)
        reply_problem(reply, PROBLEM_NO_SUCH_GROUP, "%s", group);
    else if (err != E_OK)
        reply_error(reply, err, "Diagnosing the router");
    router_match_close(&match);
}
