/* handlers_branch.c - the branch list: every router with its settings and its verdict. */
#include <string.h>

#include "api/handlers/branch_listings.h"
#include "api/handlers/handlers.h"
#include "api/handlers/router_call.h"
#include "api/inventory/router_sites.h"
#include "api/inventory/verified_sites.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"

static json_t *labels_json(struct bytes encoded)
{
    char text[BRANCH_LABELS_MAX + 1], *rest = text;
    json_t *labels = json_object();
    snprintf(text, sizeof(text), "%.*s", (int)encoded.len, (const char *)encoded.data);
    for (const char *key; (key = strsep(&rest, "=")) != NULL && rest != NULL;)
        json_object_set_new(labels, key, json_string(strsep(&rest, "\n")));
    return labels;
}

static json_t *networks_json(const struct router_networks *networks)
{
    char text[PREFIX_TEXT_MAX];
    json_t *lists[] = {json_array(), json_array(), json_array()};
    for (const struct site_network *n = networks->all; n < networks->all + networks->count; n++)
        lists[n->protection] =
            view_append(lists[n->protection], json_string(prefix_format(&n->prefix, text)));
    return json_pack("{s:o, s:o, s:o, s:i}", "encrypted", lists[SITE_ENCRYPTED], "partly_encrypted",
                     lists[SITE_PARTLY_ENCRYPTED], "cleartext", lists[SITE_CLEARTEXT], "omitted",
                     (int)networks->omitted);
}

static json_t *status_json(struct survey *survey, const struct router *router,
                           const struct router_settings *settings)
{
    static const char *const origins[] = {"provisioned", "enrolled", "policy"};
    const struct identity member = survey_member_identity(survey, router);
    struct router_networks networks;
    json_t *registered = json_array();
    for (size_t i = 0; i < survey->group_count; i++)
        if ((router->registered >> i & 1) != 0)
            registered = view_append(registered, json_string(survey->groups[i]->record.config.name));
    bool must_enrol = settings->branch.credential == BRANCH_ENROLMENT && !settings->has_key;
    const char *state = router->registered != 0 ? "registered"
                        : settings->is_barred   ? "barred"
                        : must_enrol            ? "not-enrolled"
                                                : "not-registered";
    router_sites_read_networks(survey, router, &networks);
    const bool has_site = networks.host_name[0] != '\0';
    return json_pack(
        "{s:s, s:o, s:b, s:b, s:s, s:o, s:o, s:s*, s:o*, s:o*}", "state", state, "registered_in", registered,
        "has_key", settings->has_key, "provisioned", settings->origin == ORIGIN_PROVISIONED, "origin",
        origins[settings->origin], "member", member.len != 0 ? view_identity(&member) : json_null(),
        "modified", view_time(settings->branch.modified_ms), "host_name",
        has_site ? networks.host_name : NULL, "networks", has_site ? networks_json(&networks) : NULL,
        "faulty_paths", has_site ? json_integer(networks.faulty_paths) : NULL);
}

static json_t *branch_json(struct survey *survey, const struct router *router,
                           const struct router_settings *settings)
{
    const struct branch_record *branch = &settings->branch;
    const uint8_t *version = router->version;
    const bool has_reported = router->backend[0] != '\0';
    struct health_verdict verdict;
    json_t *groups = json_array();
    for (size_t i = 0; i < survey->group_count; i++)
        if (branch_has_group(branch, survey->groups[i]->record.id))
            groups = view_append(groups, json_string(survey->groups[i]->record.config.name));
    survey_judge(survey, router, &verdict);
    return json_pack(
        "{s:o, s:s%, s:o, s:o, s:s?, s:o, s:o, s:s, s:o, s:o, s:o}", "identity",
        view_identity(&branch->identity), "site", branch->site.len > 0 ? (const char *)branch->site.data : "",
        branch->site.len, "health", health_verdict_json(survey->health, &verdict, &router->address),
        "address", router->address.family != 0 ? view_addr(&router->address) : json_null(), "backend",
        has_reported ? router->backend : NULL, "version",
        has_reported ? json_sprintf("%u.%u.%u", version[0], version[1], version[2]) : json_null(),
        "last_contact", view_time(router->contact_ms), "credential",
        branch_credential_name(branch->credential), "groups", groups, "labels",
        branch->labels.len > 0 ? labels_json(branch->labels) : json_object(), "status",
        status_json(survey, router, settings));
}

static void reply_branch(struct call *call, struct reply *reply, struct router_match *match)
{
    struct router_settings settings;
    if (match->router == NULL) {
        reply_problem(reply, PROBLEM_NO_SUCH_BRANCH, "%s", call->params[0]);
        return;
    }
    survey_read_settings(&match->survey, match->router, &settings);
    if (settings.origin != ORIGIN_POLICY)
        snprintf(reply->tag, sizeof(reply->tag), "\"%llu\"", (unsigned long long)settings.branch.modified_ms);
    call->if_none_match = NULL; /* The tag does not cover the status. */
    reply_json(reply, 200, branch_json(&match->survey, match->router, &settings));
}

void handle_branch(struct call *call, struct reply *reply)
{
    struct router_match match;
    if (handler_refuses_query(call, reply, NULL))
        return;
    if (router_call_resolve(&match, call, reply, (struct router_query){call->params[0], .use = ROUTER_SHOW}))
        reply_branch(call, reply, &match);
    router_match_close(&match);
}

static json_t *page_json(struct survey *survey, const struct branch_query *query,
                         const struct branch_page *page)
{
    struct router_settings settings;
    json_t *rows = json_array();
    for (size_t i = 0; i < page->count && i < query->limit; i++) {
        const struct router *router = page->places[i].router;
        survey_read_settings(survey, router, &settings);
        json_t *row = branch_json(survey, router, &settings);
        if (query->is_unverified)
            json_object_set_new(json_object_get(row, "status"), "unverified_reason",
                                json_string(verified_sites_reason(router)));
        rows = view_append(rows, row);
    }
    return json_pack("{s:I, s:o, s:o, s:o}", "total", (json_int_t)page->total, "counts",
                     health_counts_json(&page->counts), "branches", rows, "next",
                     page->count > query->limit ? branch_query_cursor(query, &page->places[query->limit])
                                                : json_null());
}

void handle_branches(struct call *call, struct reply *reply)
{
    struct branch_query query;
    json_t *page = NULL;
    if (!branch_query_read(&query, call, reply))
        return;
    err_t err = call_read(call, reply);
    reply->tag[0] = '\0'; /* Evidence ages without any change to the store. */
    if (err == E_OK)
        err = branch_listings_page(call, &query, page_json, &page);
    if (err == E_OK)
        reply_json(reply, 200, page);
    else
        reply_error(reply, err, "Reading the branches");
}
