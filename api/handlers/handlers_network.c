/* handlers_network.c - a summary of the network whose size does not depend on the number of branches. Its nodes are
 * the areas of one label, followed by a few branches. Its links count the faulty paths between the nodes. */
#include "api/handlers/handlers.h"
#include "api/handlers/survey_call.h"
#include "api/inventory/router_labels.h"
#include "api/inventory/router_sites.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"

enum {
    NAMED_MAX = 24,   /* A network of this size has a node for every branch. */
    FAULTY_MAX = 12,  /* A larger one has nodes for this many branches with problems, */
    PATH_END_MAX = 8, /* of which these can be the ends of faulty paths. */
    NETWORK_NODE_MAX = AREA_MAX + NAMED_MAX,
};

struct network {
    struct survey survey;
    struct areas areas;
    const struct router *branches[NAMED_MAX];
    size_t branch_count;
    struct link {
        unsigned broken, limited;
        bool has_own_fault; /* The fault of a site does not cover all of its paths. */
    } links[NETWORK_NODE_MAX][NETWORK_NODE_MAX];
};

typedef void (*fault_fn)(struct network *network, const struct path *path, const struct router *from,
                         const struct router *to);

static void each_fault(struct network *network, bool with_attributed, fault_fn visit)
{
    const struct path_map *map = health_path_map(network->survey.health);
    for (size_t i = 0; map != NULL && i < map->site_count; i++) {
        const struct path_site *site = &map->sites[i];
        for (const struct path *path = site->paths; path < site->paths + site->path_count; path++) {
            if (path->state < PATH_LIMITED || (path->is_attributed && !with_attributed))
                continue;
            const struct router *from = router_sites_representative(&network->survey, path->from);
            const struct router *to = router_sites_representative(&network->survey, site);
            if (from != NULL && to != NULL)
                visit(network, path, from, to);
        }
    }
}

/* Returns branch_count if the router has no node of its own. */
static size_t find_branch(const struct network *network, const struct router *router)
{
    size_t at = 0;
    while (at < network->branch_count && network->branches[at] != router)
        at++;
    return at;
}

static void add_branch(struct network *network, const struct router *router)
{
    if (find_branch(network, router) == network->branch_count)
        network->branches[network->branch_count++] = router;
}

static void add_ends(struct network *network, const struct path *path, const struct router *from,
                     const struct router *to)
{
    (void)path;
    if (network->branch_count + 2 > PATH_END_MAX)
        return;
    add_branch(network, from);
    add_branch(network, to);
}

static void select_branches(struct network *network)
{
    const struct router_set *routers = &network->survey.routers;
    if (routers->count <= NAMED_MAX) {
        for (size_t i = 0; i < routers->count; i++)
            add_branch(network, routers->all[i]);
        return;
    }
    each_fault(network, false, add_ends);
    for (enum health_state state = HEALTH_FAILED; state >= HEALTH_UNKNOWN; state--)
        for (size_t i = 0; i < routers->count && network->branch_count < FAULTY_MAX; i++)
            if (routers->all[i]->state == state && health_needs_attention(state, routers->all[i]->cause))
                add_branch(network, routers->all[i]);
}

static size_t node_of(const struct network *network, const struct router *router)
{
    const size_t at = find_branch(network, router);
    return at < network->branch_count ? network->areas.count + at
                                      : router_labels_find_area(&network->areas, router);
}

static void add_link(struct network *network, const struct path *path, const struct router *from,
                     const struct router *to)
{
    struct link *link = &network->links[node_of(network, from)][node_of(network, to)];
    link->broken += path->state == PATH_BROKEN;
    link->limited += path->state == PATH_LIMITED;
    link->has_own_fault |= !path->is_attributed;
}

static json_t *text_json(struct bytes text)
{
    return json_stringn(text.len != 0 ? (const char *)text.data : "", text.len);
}

static json_t *branch_json(struct network *network, const struct router *router)
{
    struct router_settings settings;
    struct router_networks reported;
    router_sites_read_networks(&network->survey, router, &reported);
    survey_read_settings(&network->survey, router, &settings);
    return json_pack("{s:i, s:i, s:o, s:o, s:s, s:s, s:i}", "node", (int)node_of(network, router), "area",
                     (int)router_labels_find_area(&network->areas, router), "identity",
                     view_identity(&settings.branch.identity), "site", text_json(router_site(router)),
                     "host_name", reported.host_name, "state", health_state_name(router->state),
                     "faulty_paths", (int)reported.faulty_paths);
}

static json_t *links_json(const struct network *network)
{
    json_t *links = json_array();
    for (int from = 0; from < NETWORK_NODE_MAX; from++) {
        for (int to = 0; to < NETWORK_NODE_MAX; to++) {
            const struct link *link = &network->links[from][to];
            if (link->broken + link->limited != 0)
                links = view_append(links, json_pack("{s:i, s:i, s:i, s:i, s:b}", "from", from, "to", to,
                                                     "broken", (int)link->broken, "limited",
                                                     (int)link->limited, "site_fault", !link->has_own_fault));
        }
    }
    return links;
}

static json_t *network_json(struct network *network, const struct label_keys *keys)
{
    json_t *labels = json_array(), *areas = json_array(), *branches = json_array();
    select_branches(network);
    each_fault(network, true, add_link);
    for (size_t i = 0; i < keys->count; i++)
        labels = view_append(labels, text_json(keys->keys[i]));
    for (size_t i = 0; i < network->areas.count; i++) {
        const struct area *area = &network->areas.all[i];
        areas = view_append(areas, json_pack("{s:i, s:o, s:i, s:o}", "node", (int)i, "value",
                                             text_json(area->value), "values", (int)area->value_count,
                                             "counts", health_counts_json(&area->counts)));
    }
    for (size_t i = 0; i < network->branch_count; i++)
        branches = view_append(branches, branch_json(network, network->branches[i]));
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "label", text_json(network->areas.key), "labels", labels,
                     "areas", areas, "branches", branches, "links", links_json(network));
}

void handle_network(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"label", NULL};
    const char *label = request_parameter(call->request, "label");
    struct network network = {0};
    struct label_keys keys;
    if (handler_refuses_query(call, reply, names))
        return;
    err_t err = survey_call_init(&network.survey, call, reply);
    if (err == E_OK) {
        router_labels_find_keys(&network.survey.routers, &keys);
        err = router_labels_divide(&network.survey.routers, label != NULL ? bytes_of_text(label) : keys.best,
                                   &network.areas);
    }
    if (err == E_OK)
        reply_json(reply, 200, network_json(&network, &keys));
    else
        reply_error(reply, err, "Reading the branches");
    survey_call_close(&network.survey);
}
