#include "api/inventory/router_resolve.h"

#include "api/inventory/lookup.h"
#include "api/inventory/router_entries.h"

/* How a router that has left matches the name, from the weakest match to the strongest. */
enum former_match { FORMER_NONE, FORMER_LOCATION, FORMER_BARRED, FORMER_CREDENTIAL, FORMER_IDENTITY };

struct resolver {
    struct router_match *match;
    const struct api_options *server;
    struct store_txn *txn;
    struct router_query query;
    const struct router *other; /* a listed router that matches by another name than its identity */
    enum former_match former_match;
    struct router_candidate former;
};

static void select_identity(struct router_match *match, const struct identity *identity,
                            const struct addr *address)
{
    match->is_known = true;
    match->identity = *identity;
    if (address->family != 0)
        match->address = *address;
}

static void select_router(struct router_match *match, const struct router *router)
{
    struct router_settings settings; /* It has the identity in its original letter case. */
    survey_read_settings(&match->survey, router, &settings);
    select_identity(match, &settings.branch.identity, &router->address);
    match->router = router;
}

static void add_other(struct router_match *match, struct router_candidate candidate)
{
    if (match->other_count < ROUTER_CANDIDATES_MAX)
        match->others[match->other_count] = candidate;
    match->other_count++;
}

static err_t run_survey(struct resolver *r, const struct identity *only)
{
    router_match_close(r->match);
    struct health *health = health_open(r->server, NULL);
    return health != NULL ? survey_init(&r->match->survey, r->txn, health, only) : E_NO_MEMORY;
}

/* ---- Exact identities ---- */

/* A branch without a problem is judged without reading the others. Any other verdict can depend on them all. */
static err_t find_exact_entry(struct resolver *r)
{
    struct router_match *match = r->match;
    struct router_settings settings;
    err_t err = run_survey(r, &match->name.identity);
    const struct router *router =
        err == E_OK ? router_set_find(&match->survey.routers, &match->name.identity) : NULL;
    if (router == NULL || health_needs_attention(router->state, router->cause))
        return err;
    survey_read_settings(&match->survey, router, &settings);
    if (settings.origin != ORIGIN_POLICY)
        select_router(match, router);
    return E_OK;
}

/* Within a group, the identity of a member is exact. Elsewhere the member may represent a branch. */
static void check_member(void *context, const struct router_entry *entry)
{
    struct resolver *r = context;
    struct branch_record branch;
    struct identity alias;
    if (r->match->is_known || !router_name_is(&r->match->name, entry->claim.identity))
        return;
    for (size_t at = 0; r->query.group_id == 0 && router_name_next_alias(&entry->claim, &at, &alias);)
        if (lookup_branch(r->txn, &alias, &branch))
            return;
    select_identity(r->match, entry->claim.identity, entry->claim.peer);
}

static err_t find_exact(struct resolver *r)
{
    struct router_match *match = r->match;
    const struct identity *identity = &match->name.identity;
    const uint32_t group_id = r->query.group_id;
    struct branch_record branch;
    struct psk_record key;
    if (r->query.use == ROUTER_SHOW)
        return identity->len != 0 ? find_exact_entry(r) : E_OK;
    if (group_id != 0)
        match->is_known =
            ks_rows_get(r->txn, TABLE_MEMBER, member_row_key(group_id, identity), NULL) == E_OK ||
            (r->query.use == ROUTER_ADMIT &&
             ks_rows_get(r->txn, TABLE_BARRED, member_row_key(group_id, identity), NULL) == E_OK) ||
            (match->address.family != 0 && lookup_branch(r->txn, identity, &branch) &&
             branch_has_group(&branch, group_id));
    else if (r->query.use == ROUTER_REMOVE)
        match->is_known = lookup_branch(r->txn, identity, &branch) ||
                          (lookup_own_key(r->txn, identity, &key) && key.enrolment.is_set);
    return match->is_known ? E_OK : router_entries_each(r->txn, TABLE_MEMBER, group_id, check_member, r);
}

/* ---- Listed routers ---- */

static bool is_candidate(const struct resolver *r, const struct router *router)
{
    return router->name_kind != NAME_NONE && survey_is_in_group(&r->match->survey, router, r->query.group_id);
}

static void collect_candidates(struct resolver *r)
{
    struct router_match *match = r->match;
    const struct router_set *routers = &match->survey.routers;
    for (size_t i = 0; i < routers->count; i++) {
        const struct router *router = routers->all[i];
        if (!is_candidate(r, router))
            continue;
        if (router->name_kind == NAME_IDENTITY) {
            select_router(match, router);
            continue;
        }
        add_other(match,
                  (struct router_candidate){router_identity(router), router->address, router_site(router)});
        if (r->other == NULL || router->name_kind > r->other->name_kind)
            r->other = router;
    }
}

static err_t find_listed(struct resolver *r)
{
    struct router_match *match = r->match;
    struct router_set *routers = &match->survey.routers;
    err_t err = run_survey(r, NULL);
    if (err != E_OK)
        return err;
    const struct router *exact =
        r->query.use == ROUTER_SHOW ? router_set_find(routers, &match->name.identity) : NULL;
    if (exact != NULL) {
        select_router(match, exact);
        return E_OK;
    }
    err = router_name_mark(&match->name, &match->survey);
    collect_candidates(r);
    return err;
}

/* ---- Routers that have left ---- */

/* A departure lacks the certificate that links a member to its branch. It belongs to the branch that now
 * registers under the same identity, unless it is older than that branch. */
static bool is_own_departure(const struct router *router, const struct router_entry *entry)
{
    struct router_registration registration;
    struct branch_record branch;
    if (router == NULL || entry->table != TABLE_DEPARTURE || !router_read_branch(router, &branch))
        return false;
    survey_read_registration(router, &registration);
    return identity_alike(&registration.identity, entry->claim.identity) &&
           entry->time_ms >= branch.modified_ms;
}

/* If one of the entry's names is barred or removed, puts it in *out and returns true. */
static bool find_barred_name(struct store_txn *txn, const struct router_entry *entry, struct identity *out)
{
    struct identity name = *entry->claim.identity;
    for (size_t at = 0; !lookup_barred(txn, entry->group_id, &name);)
        if (!router_name_next_alias(&entry->claim, &at, &name))
            return false;
    *out = name;
    return true;
}

/* Whether a provisioned branch authenticates with the name. Removing a former identity of that name would evict the
 * branch but leave it listed. A bar is meant to do just that. */
static bool is_branch_alias(const struct resolver *r)
{
    return r->query.use != ROUTER_BAR && r->other != NULL && r->other->name_kind == NAME_CREDENTIAL &&
           r->other->branch.len != 0;
}

static void check_former(void *context, const struct router_entry *entry)
{
    struct resolver *r = context;
    const enum name_kind kind = router_name_match(&r->match->name, &entry->claim);
    if (kind == NAME_NONE || is_own_departure(r->other, entry))
        return;
    const bool is_bar = entry->table == TABLE_BARRED;
    const struct router *owner =
        router_set_find_claimed(&r->match->survey.routers, &entry->claim, entry->group_id);
    struct identity identity =
        owner != NULL && owner->branch.len != 0 && !is_bar ? router_identity(owner) : *entry->claim.identity;
    const bool is_barred = is_bar || find_barred_name(r->txn, entry, &identity);
    enum former_match match = kind == NAME_LOCATION ? FORMER_LOCATION : FORMER_CREDENTIAL;
    if (router_name_is(&r->match->name, &identity) && (is_barred || !is_branch_alias(r)))
        match = FORMER_IDENTITY;
    else if (owner != NULL && (is_candidate(r, owner) || (owner->registered != 0 && !is_barred)))
        return; /* That router is a candidate already, or it has only changed its address or certificate. */
    else if (is_barred)
        match = FORMER_BARRED;
    if (match > r->former_match) {
        r->former_match = match;
        r->former = (struct router_candidate){identity, .address = *entry->claim.peer};
    }
}

static err_t find_former(struct resolver *r)
{
    static const enum store_table tables[] = {TABLE_BARRED, TABLE_MEMBER, TABLE_HOLDER, TABLE_DEPARTURE};
    err_t err = E_OK;
    for (size_t i = 0; i < ARRAY_LEN(tables) && err == E_OK; i++)
        err = router_entries_each(r->txn, tables[i], r->query.group_id, check_former, r);
    return err;
}

/* ---- The decision ---- */

static void select_former(struct resolver *r)
{
    struct router_match *match = r->match;
    match->router = router_set_find(&match->survey.routers, &r->former.identity);
    /* Several former routers can share a credential's name, and a bar or removal of that name covers them all. */
    bool keeps_name = r->former_match == FORMER_CREDENTIAL && match->name.identity.len != 0 &&
                      (match->router == NULL || r->query.use == ROUTER_BAR);
    select_identity(match, keeps_name ? &match->name.identity : &r->former.identity, &r->former.address);
    if (r->query.use == ROUTER_ADMIT)
        match->address = (struct addr){0}; /* Another router may have it now. */
}

/* Nothing matches in the group, but a router of another group can be barred in advance. A bar on its site or its
 * source address would have no effect. */
static void search_other_groups(struct resolver *r)
{
    const struct router_set *routers = &r->match->survey.routers;
    for (size_t i = 0; i < routers->count; i++)
        if (routers->all[i]->name_kind > NAME_LOCATION)
            return;
    r->query.group_id = 0;
    collect_candidates(r);
}

static void decide(struct resolver *r)
{
    struct router_match *match = r->match;
    if (r->query.use == ROUTER_ADMIT && r->former_match != FORMER_IDENTITY)
        r->former_match = FORMER_NONE;
    if (r->former_match == FORMER_IDENTITY || (r->other == NULL && r->former_match > FORMER_LOCATION)) {
        select_former(r);
        return;
    }
    if (r->other == NULL && r->query.use != ROUTER_READ)
        search_other_groups(r);
    if (r->other == NULL)
        return;
    if (r->former_match != FORMER_NONE)
        add_other(match, r->former);
    match->is_ambiguous = match->other_count > 1;
    if (match->is_ambiguous)
        return;
    match->other_count = 0;
    select_router(match, r->other);
    if (r->query.use == ROUTER_BAR && r->other->name_kind == NAME_CREDENTIAL && match->name.identity.len != 0)
        match->identity = match->name.identity;
}

err_t router_resolve(struct router_match *out, const struct api_options *server, struct store_txn *txn,
                     struct router_query query)
{
    struct resolver r = {out, server, txn, .query = query};
    const bool is_read = query.use == ROUTER_SHOW || query.use == ROUTER_READ;
    struct endpoint endpoint;
    char address[ADDR_TEXT_MAX];
    *out = (struct router_match){0};
    /* Logs print ADDRESS:PORT. A change does not accept it, because behind a NAT the address can be another router's. */
    bool has_port = is_read && endpoint_parse(&endpoint, query.text, 0) == E_OK;
    router_name_init(&out->name, has_port ? addr_format(&endpoint.addr, address) : query.text);
    out->name.text = query.text;
    out->identity = out->name.identity;
    out->address = out->name.address;
    if (query.use == ROUTER_ADMIT && out->address.family != 0)
        return E_OK;
    err_t err = find_exact(&r);
    if (err == E_OK && !out->is_known)
        err = find_listed(&r);
    if (err != E_OK || out->is_known)
        return err;
    if (!is_read || r.other == NULL)
        err = find_former(&r);
    if (err == E_OK)
        decide(&r);
    return err;
}

void router_match_close(struct router_match *match)
{
    health_free(match->survey.health);
    survey_close(&match->survey);
    match->survey = (struct survey){0};
}
