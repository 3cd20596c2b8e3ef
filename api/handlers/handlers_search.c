/* handlers_search.c - searches the members of all groups by name, site, address, group or health cause. */
#include <string.h>
#include <strings.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/handlers/survey_call.h"
#include "api/inventory/lookup.h"
#include "api/inventory/router_name.h"
#include "api/inventory/router_sites.h"

struct search {
    struct call *call;
    const char *text; /* "": any */
    bool only_trouble, any_trouble;
    struct survey survey;
    enum health_cause trouble;
    uint32_t group_id; /* 0: any */
    struct paging paging;
    uint32_t found; /* on all pages */
    json_t *array;
    uint8_t node_id[NODE_ID_LEN];
};

static const struct router *find_owner(struct survey *survey, const struct member_record *member)
{
    const struct ks_claim claim = ks_claim_of(member);
    return router_set_find_claimed(&survey->routers, &claim, member->group_id);
}

static const char *site_of(const struct router *router, char out[BRANCH_SITE_MAX + 1])
{
    const struct bytes site = router != NULL ? router_site(router) : (struct bytes){0};
    if (site.len == 0)
        return "";
    snprintf(out, BRANCH_SITE_MAX + 1, "%.*s", (int)site.len, (const char *)site.data);
    return out;
}

static bool has_text(struct search *s, const struct member_record *member)
{
    char text[ID_TEXT_MAX], addr[ADDR_TEXT_MAX], site[BRANCH_SITE_MAX + 1];
    if (s->text[0] == '\0' || strcasestr(identity_format(&member->identity, text), s->text) != NULL ||
        strncasecmp(addr_format(&member->endpoint.addr, addr), s->text, strlen(s->text)) == 0)
        return true;
    const struct router *router = find_owner(&s->survey, member);
    if (router == NULL)
        return false;
    const struct identity branch = router_identity(router);
    return router->name_kind != NAME_NONE || router->is_site_match ||
           strcasestr(site_of(router, site), s->text) != NULL ||
           (branch.type == ID_FQDN && strcasestr(identity_format(&branch, text), s->text) != NULL);
}

static bool is_wanted(struct search *s, const struct member_record *member)
{
    struct status_record report;
    struct health_verdict trouble;
    if (!has_text(s, member))
        return false;
    if (!s->only_trouble)
        return true;
    survey_judge_member(&s->survey, member, &report, &trouble);
    return s->any_trouble ? health_needs_attention(trouble.state, trouble.cause)
                          : trouble.cause == s->trouble;
}

/* Adds the group, the site and the verdict to the member's view. Returns NULL if there is no memory. */
static json_t *member_found(struct survey *survey, const struct member_record *member, const char *group,
                            const uint8_t node_id[NODE_ID_LEN])
{
    struct status_record report;
    struct health_verdict trouble;
    char site[BRANCH_SITE_MAX + 1];
    bool has_report = survey_judge_member(survey, member, &report, &trouble);
    json_t *what = !health_needs_attention(trouble.state, trouble.cause)
                       ? json_null()
                       : json_pack("{s:s, s:o, s:o}", "trouble", health_cause_name(trouble.cause), "since",
                                   view_time(trouble.since_ms), "detail", view_text(trouble.reason));
    json_t *more = json_pack("{s:o, s:o, s:o, s:s}", "group", view_text(group), "attention", what, "health",
                             health_verdict_json(survey->health, &trouble, &member->endpoint.addr), "site",
                             site_of(find_owner(survey, member), site));
    json_t *json = view_member(member, has_report ? &report.status : NULL, node_id);
    if (json != NULL && (more == NULL || json_object_update(json, more) != 0)) {
        json_decref(json);
        json = NULL;
    }
    json_decref(more);
    return json;
}

static err_t search_group(struct search *s, const struct group_record *group)
{
    struct member_record member;
    struct x509_path path;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(s->call->txn, TABLE_MEMBER, group->id, NULL, &err);
    while (ks_rows_next(&rows) &&
           ks_rows_check(&rows, member_record_decode_path(&member, &path, rows.value))) {
        if (!is_wanted(s, &member))
            continue;
        s->found++;
        if (row_key_order(rows.key, row_key_bytes(&s->paging.after)) <= 0)
            continue; /* An earlier page listed this member. */
        if (!paging_add(&s->paging, rows.key))
            continue;
        json_t *json = member_found(&s->survey, &member, group->config.name, s->node_id);
        if (json_array_append_new(s->array, json) != 0)
            return E_NO_MEMORY;
    }
    return err;
}

/* Returns false after putting a problem in the reply. */
static bool read_query(struct call *call, struct reply *reply, struct search *s)
{
    static const char *const names[] = {"q", "group", "trouble", "limit", "cursor", NULL};
    const char *trouble = request_parameter(call->request, "trouble");
    const char *group = request_parameter(call->request, "group");
    if (handler_refuses_query(call, reply, names))
        return false;
    s->text = request_parameter(call->request, "q");
    s->text = s->text != NULL ? s->text : "";
    s->only_trouble = trouble != NULL && *trouble != '\0';
    s->any_trouble = s->only_trouble && strcmp(trouble, "any") == 0;
    if (s->only_trouble && !s->any_trouble && (s->trouble = health_cause_find(trouble)) == CAUSE_NONE)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "trouble: expected any, datapath, policy, silent, clock or another health cause");
    return !reply->is_problem && paging_init(&s->paging, call, reply, PAGE_DEFAULT, PAGE_MAX, NULL) &&
           handler_group_id(call, reply, group != NULL && *group != '\0' ? group : NULL, &s->group_id);
}

void handle_search(struct call *call, struct reply *reply)
{
    struct search s = {.call = call};
    if (!read_query(call, reply, &s))
        return;
    s.array = json_array();
    handler_node_id(call, s.node_id);
    err_t err = survey_call_init(&s.survey, call, reply);
    struct router_name name;
    router_name_init(&name, s.text);
    if (err == E_OK && name.identity.len != 0)
        err = router_name_mark(&name, &s.survey);
    if (err == E_OK && s.text[0] != '\0')
        err = router_sites_mark(&s.survey, s.text);
    for (size_t i = 0; i < s.survey.group_count && err == E_OK; i++) {
        const struct group_record *record = &s.survey.groups[i]->record;
        if (s.group_id == 0 || record->id == s.group_id)
            err = search_group(&s, record);
    }
    survey_call_close(&s.survey);
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:I, s:O, s:o}", "found", (json_int_t)s.found, "members", s.array, "next",
                             paging_next(&s.paging)));
    else
        reply_error(reply, err, "Reading the members");
    json_decref(s.array);
}
