/* handlers_paths.c - lists the paths that sites probe routinely, the worst first. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/handlers/router_call.h"
#include "api/handlers/survey_call.h"
#include "api/http/api_calendar.h"
#include "api/inventory/router_sites.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"

enum { STATE_COUNT = PATH_BROKEN + 1 };

struct path_list {
    struct survey survey;
    unsigned states;   /* a set of enum path_state; 0: any */
    uint32_t group_id; /* 0: any */
    uint64_t limit;
    struct identity branch; /* len 0: any */
    const struct router *router;
    const struct path_site *sites[GROUP_MAX * SITE_FAMILIES]; /* of that branch */
    size_t site_count;
    json_t *rows;
};

static bool read_states(unsigned *out, const char *list)
{
    for (size_t len; list != NULL; list = list[len] == ',' ? list + len + 1 : NULL) {
        len = strcspn(list, ",");
        const struct bytes word = {(const uint8_t *)list, len};
        unsigned state = 0;
        while (state < STATE_COUNT && !bytes_equal(word, bytes_of_text(path_state_name(state))))
            state++;
        if (state == STATE_COUNT)
            return false;
        *out |= 1U << state;
    }
    return true;
}

static bool read_branch(struct identity *out, struct call *call, struct reply *reply, const char *name)
{
    struct router_match match;
    if (router_call_resolve(&match, call, reply, (struct router_query){name, .use = ROUTER_SHOW})) {
        if (match.router != NULL)
            *out = router_identity(match.router);
        else
            reply_problem(reply, PROBLEM_NO_SUCH_BRANCH, "%s", name);
    }
    router_match_close(&match);
    return !reply->is_problem;
}

/* Returns false after putting a problem in the reply. */
static bool read_query(struct path_list *list, struct call *call, struct reply *reply)
{
    static const char *const names[] = {"state", "group", "branch", "limit", NULL};
    const char *branch = request_parameter(call->request, "branch");
    if (handler_refuses_query(call, reply, names) || !paging_read_limit(call, reply, PAGE_MAX, &list->limit))
        return false;
    if (!read_states(&list->states, request_parameter(call->request, "state"))) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "state: expected broken, limited, accepted, unverified or works, or several of them "
                      "separated by commas");
        return false;
    }
    return handler_group_id(call, reply, request_parameter(call->request, "group"), &list->group_id) &&
           (branch == NULL || read_branch(&list->branch, call, reply, branch));
}

static void find_branch_sites(struct path_list *list)
{
    struct survey *survey = &list->survey;
    struct status_record report;
    list->router = router_set_find(&survey->routers, &list->branch);
    for (size_t group = 0; list->router != NULL && group < survey->group_count; group++) {
        if (!router_sites_read(survey, list->router, group, &report))
            continue;
        for (size_t i = 0; i < SITE_FAMILIES; i++)
            list->sites[list->site_count++] = path_map_find(health_path_map(survey->health), report.group_id,
                                                            &report.status.site.addresses[i]);
    }
}

static bool is_branch_site(const struct path_list *list, const struct path_site *site)
{
    for (size_t i = 0; i < list->site_count; i++)
        if (list->sites[i] == site)
            return true;
    return false;
}

/* The map can be slightly older than the transaction, so a site's routers and even its group can be gone. */
static json_t *end_json(struct path_list *list, const struct path_site *site)
{
    char network[PREFIX_TEXT_MAX];
    struct router_settings settings;
    const struct router *router =
        is_branch_site(list, site) ? list->router : router_sites_representative(&list->survey, site);
    if (router != NULL)
        survey_read_settings(&list->survey, router, &settings);
    else
        settings.branch = (struct branch_record){.identity = path_router_identity(site->routers)};
    const struct bytes name = settings.branch.site;
    return json_pack("{s:o, s:s%, s:s}", "branch", view_identity(&settings.branch.identity), "site",
                     name.len != 0 ? (const char *)name.data : "", name.len, "network",
                     prefix_format(&site->lan, network));
}

static json_t *path_json(struct path_list *list, const struct path_site *to, const struct path *path)
{
    const bool has_fault = path->state >= PATH_ACCEPTED;
    const char *group = "";
    for (size_t i = 0; i < list->survey.group_count; i++)
        if (list->survey.groups[i]->record.id == to->group_id)
            group = list->survey.groups[i]->record.config.name;
    return json_pack("{s:o, s:o, s:o, s:s, s:o, s:o, s:b}", "group", view_text(group), "from",
                     end_json(list, path->from), "to", end_json(list, to), "state",
                     path_state_name(path->state), "largest_packet",
                     has_fault && path->longest != 0 ? json_integer(path->longest) : json_null(), "since",
                     view_time(has_fault ? api_report_key_time_ms(path->fault_s * UINT64_C(1000)) : 0),
                     "site_fault", path->is_attributed);
}

static bool is_wanted(const struct path_list *list, enum path_state state)
{
    return list->states == 0 || (list->states & (1U << state)) != 0;
}

/* Lists the paths of one kind while there is room, and returns how many there are. */
static json_int_t add_paths(struct path_list *list, enum path_state state, bool is_attributed)
{
    const struct path_map *map = health_path_map(list->survey.health);
    json_int_t count = 0;
    for (size_t i = 0; map != NULL && i < map->site_count; i++) {
        const struct path_site *to = &map->sites[i];
        if (list->group_id != 0 && to->group_id != list->group_id)
            continue;
        for (const struct path *path = to->paths; path < to->paths + to->path_count; path++) {
            if (path->state != state || path->is_attributed != is_attributed ||
                (list->branch.len != 0 && !is_branch_site(list, to) && !is_branch_site(list, path->from)))
                continue;
            count++;
            if (is_wanted(list, state) && json_array_size(list->rows) < list->limit)
                list->rows = view_append(list->rows, path_json(list, to, path));
        }
    }
    return count;
}

static json_t *list_json(struct path_list *list)
{
    static const enum path_state order[STATE_COUNT] = {PATH_BROKEN, PATH_LIMITED, PATH_ACCEPTED,
                                                       PATH_UNVERIFIED, PATH_WORKS};
    json_t *counts = json_object();
    json_int_t total = 0;
    list->rows = json_array();
    if (list->branch.len != 0)
        find_branch_sites(list);
    for (size_t i = 0; i < STATE_COUNT; i++) {
        /* Faults that no site explains come first, because the branch list does not show them. */
        json_int_t count = add_paths(list, order[i], false);
        count += add_paths(list, order[i], true);
        total += is_wanted(list, order[i]) ? count : 0;
        json_object_set_new(counts, path_state_name(order[i]), json_integer(count));
    }
    return json_pack("{s:I, s:o, s:o}", "total", total, "counts", counts, "paths", list->rows);
}

void handle_paths(struct call *call, struct reply *reply)
{
    struct path_list list = {.limit = PAGE_DEFAULT};
    if (!read_query(&list, call, reply))
        return;
    const err_t err = survey_call_init(&list.survey, call, reply);
    if (err == E_OK)
        reply_json(reply, 200, list_json(&list));
    else
        reply_error(reply, err, "Reading the paths");
    survey_call_close(&list.survey);
}
