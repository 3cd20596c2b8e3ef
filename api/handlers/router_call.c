#include "api/handlers/router_call.h"

#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"

static json_t *candidate_json(const struct router_candidate *router)
{
    return json_pack("{s:o, s:o, s:s%}", "identity", view_identity(&router->identity), "address",
                     router->address.family != 0 ? view_addr(&router->address) : json_null(), "site",
                     router->site.len != 0 ? (const char *)router->site.data : "", router->site.len);
}

static json_t *others_json(const struct router_match *match)
{
    json_t *list = json_array();
    for (size_t i = 0; i < match->other_count && i < ROUTER_CANDIDATES_MAX; i++)
        list = view_append(list, candidate_json(&match->others[i]));
    return list;
}

static void reject_ambiguous(struct reply *reply, const struct router_match *match)
{
    char first[ID_TEXT_MAX], second[ID_TEXT_MAX];
    reply_problem(reply, PROBLEM_AMBIGUOUS_NAME,
                  "\"%s\" is ambiguous; use the identity of one of these routers: %s, %s%s", match->name.text,
                  identity_format(&match->others[0].identity, first),
                  identity_format(&match->others[1].identity, second),
                  match->other_count > 2 ? " and others" : "");
    reply_add(reply, "count", json_integer((json_int_t)match->other_count));
    reply_add(reply, "candidates", others_json(match));
}

/* Returns NULL if the name is the router's identity and matches no other router. */
static json_t *resolved_json(const struct router_match *match)
{
    struct router_candidate selected = {match->identity, .address = match->address};
    if (match->router != NULL) {
        selected.identity = router_identity(match->router);
        selected.site = router_site(match->router);
    }
    if (!match->is_known || (match->other_count == 0 && router_name_is(&match->name, &selected.identity)))
        return NULL;
    json_t *json = candidate_json(&selected);
    json_object_set_new(json, "name", view_text(match->name.text));
    json_object_set_new(json, "others", others_json(match));
    return json;
}

bool router_call_resolve(struct router_match *out, struct call *call, struct reply *reply,
                         struct router_query query)
{
    out->survey = (struct survey){0};
    err_t err = call_read(call, reply);
    if (err == E_OK)
        err = router_resolve(out, call->options, call->txn, query);
    if (out->survey.health != NULL || query.group_id == 0)
        reply->tag[0] = '\0'; /* The response depends on more than the store. */
    if (err != E_OK)
        reply_error(reply, err, "Finding the router");
    else if (out->is_ambiguous)
        reject_ambiguous(reply, out);
    else if (call->method != METHOD_GET)
        call->resolved = resolved_json(out);
    return err == E_OK && !out->is_ambiguous;
}

bool router_call_address(struct addr *out, struct call *call, struct reply *reply, const char *label,
                         struct router_query query)
{
    struct router_match match;
    if (query.text == NULL || addr_parse(out, query.text) == E_OK)
        return true;
    if (router_call_resolve(&match, call, reply, query)) {
        *out = match.name.address; /* It is set if the text is an address with a port. */
        /* A named router's last address may be another router's by now, so a change does not use it. */
        if (out->family == 0 && identity_addr(&match.identity, out) != E_OK && query.use == ROUTER_READ)
            *out = match.address;
        if (out->family == 0)
            reply_problem(reply, PROBLEM_BAD_REQUEST,
                          "%s: expected an address, or the name of a router whose %s", label,
                          query.use == ROUTER_READ ? "address is known" : "identity is an address");
    }
    router_match_close(&match);
    return !reply->is_problem;
}

bool router_call_filter(struct addr *out, struct call *call, struct reply *reply, const char *parameter)
{
    const struct router_query query = {request_parameter(call->request, parameter), .use = ROUTER_READ};
    return router_call_address(out, call, reply, parameter, query);
}
