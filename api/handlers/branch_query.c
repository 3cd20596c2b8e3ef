#include "api/handlers/branch_query.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/inventory/router_labels.h"
#include "api/inventory/router_name.h"
#include "api/inventory/router_sites.h"
#include "api/inventory/verified_sites.h"
#include "api/view/view.h"
#include "base/text/hex.h"

enum { ATTENTION_BIT = 1 << HEALTH_STATE_COUNT };
enum { CURSOR_MARK = '~' }; /* begins an encoded place, and no identity */

/* ---- Parameters ---- */

/* A form sends its empty fields too. */
static const char *parameter(const struct call *call, const char *name)
{
    const char *value = request_parameter(call->request, name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool read_states(unsigned *out, const char *list)
{
    for (size_t len; list != NULL; list = list[len] == ',' ? list + len + 1 : NULL) {
        len = strcspn(list, ",");
        const struct bytes word = {(const uint8_t *)list, len};
        enum health_state state = 0;
        while (state < HEALTH_STATE_COUNT && !bytes_equal(word, bytes_of_text(health_state_name(state))))
            state++;
        if (state == HEALTH_STATE_COUNT && !bytes_equal(word, bytes_of_text("attention")))
            return false;
        *out |= 1U << state;
    }
    return true;
}

static bool read_sort(struct branch_query *query, const char *text)
{
    static const char *const names[SORT_COUNT] = {"identity", "site",    "state",
                                                  "backend",  "version", "last_contact"};
    if (text == NULL)
        return true;
    query->descending = text[0] == '-';
    while (query->sort < SORT_COUNT && strcmp(text + query->descending, names[query->sort]) != 0)
        query->sort++;
    return query->sort < SORT_COUNT;
}

static bool read_cursor(struct branch_query *query, const char *text)
{
    struct identity identity;
    if (text == NULL)
        return true;
    if (text[0] != CURSOR_MARK) {
        if (query->sort != SORT_IDENTITY || !branch_identity_parse(&identity, text))
            return false;
        const struct row_key key = branch_row_key(&identity);
        query->first.key = (struct bytes){memcpy(query->cursor, key.data, key.len), key.len};
        return true;
    }
    size_t digits = strlen(++text);
    if (digits % 2 != 0 || digits / 2 > sizeof(query->cursor) ||
        !hex_read(query->cursor, (const uint8_t *)text, digits / 2))
        return false;
    struct reader r = reader_over((struct bytes){query->cursor, digits / 2});
    query->first.number = read_u64(&r);
    query->first.text = read_bytes(&r, read_u8(&r));
    query->first.key = read_rest(&r);
    return reader_end(&r) == E_OK && query->first.key.len != 0;
}

json_t *branch_query_cursor(const struct branch_query *query, const struct branch_place *place)
{
    char text[MAX(ID_TEXT_MAX, 2 * BRANCH_PLACE_MAX + 2)];
    uint8_t encoded[BRANCH_PLACE_MAX];
    struct identity identity = router_identity(place->router), parsed;
    if (query->sort == SORT_IDENTITY && branch_identity_parse(&parsed, identity_format(&identity, text)) &&
        identity_equal(&parsed, &identity))
        return json_string(text);
    struct writer w = writer_over(encoded, sizeof(encoded));
    write_u64(&w, place->number);
    write_u8(&w, (uint8_t)place->text.len);
    write_bytes(&w, place->text);
    write_bytes(&w, place->key);
    text[0] = CURSOR_MARK;
    hex_text(text + 1, encoded, w.len);
    return json_string(text);
}

bool branch_query_read(struct branch_query *out, struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", "group", "q",     "name", "state",
                                        "cause", "sort",   "label", "paths", NULL};
    const char *cause = parameter(call, "cause"), *paths = parameter(call, "paths");
    *out = (struct branch_query){.text = parameter(call, "q"),
                                 .name = request_parameter(call->request, "name"),
                                 .label = parameter(call, "label"),
                                 .cause = cause != NULL ? health_cause_find(cause) : CAUSE_NONE,
                                 .is_unverified = paths != NULL,
                                 .limit = PAGE_DEFAULT};
    if (handler_refuses_query(call, reply, names) || !paging_read_limit(call, reply, PAGE_MAX, &out->limit))
        return false;
    if (!read_states(&out->states, parameter(call, "state")))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "state: expected attention, healthy, inactive, unknown, degraded or failed, or several "
                      "of them separated by commas");
    else if (cause != NULL && out->cause == CAUSE_NONE)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cause: expected the name of a health cause, such as absent");
    else if (paths != NULL && strcmp(paths, "unverified") != 0)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "paths: expected unverified");
    else if (out->label != NULL && strchr(out->label, '=') == NULL)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "label: expected key=value, or key= for the routers without that label");
    else if (!read_sort(out, parameter(call, "sort")))
        reply_problem(
            reply, PROBLEM_BAD_REQUEST,
            "sort: expected identity, site, state, backend, version or last_contact, with a leading "
            "- for the reverse order");
    else if (!read_cursor(out, request_parameter(call->request, "cursor")))
        paging_reject_cursor(reply);
    return !reply->is_problem &&
           handler_group_id(call, reply, request_parameter(call->request, "group"), &out->group_id);
}

/* ---- Filters ---- */

static const char *address_text(const struct router *router, char out[ADDR_TEXT_MAX])
{
    return router->address.family != 0 ? addr_format(&router->address, out) : "";
}

static bool has_text(const struct router *router, const char *wanted)
{
    char text[2 * ID_TEXT_MAX + BRANCH_SITE_MAX + BRANCH_LABELS_MAX + ADDR_TEXT_MAX + 3];
    char name[ID_TEXT_MAX], member[ID_TEXT_MAX] = "", address[ADDR_TEXT_MAX];
    const struct identity identity = router_identity(router);
    struct router_registration registration;
    struct branch_record branch;
    survey_read_registration(router, &registration);
    if (registration.identity.len != 0 && !identity_alike(&registration.identity, &identity))
        identity_format(&registration.identity, member);
    struct writer w = writer_over((uint8_t *)text, sizeof(text));
    if (router_read_branch(router, &branch)) {
        write_bytes(&w, branch.labels);
        write_bytes(&w, branch.site);
    }
    snprintf(text + w.len, sizeof(text) - w.len, "\n%s\n%s\n%s", identity_format(&identity, name), member,
             address_text(router, address));
    return strcasestr(text, wanted) != NULL;
}

static bool has_label(const struct router *router, const char *label)
{
    const struct bytes key = {(const uint8_t *)label, strcspn(label, "=")};
    return bytes_equal(router_label(router, key), bytes_of_text(label + key.len + 1));
}

static bool is_selected(const struct branch_query *query, const struct survey *survey,
                        const struct router *router)
{
    return (query->name == NULL || router->name_kind != NAME_NONE) &&
           (query->text == NULL || router->is_site_match || has_text(router, query->text)) &&
           (query->label == NULL || has_label(router, query->label)) &&
           survey_is_in_group(survey, router, query->group_id);
}

static bool has_wanted_verdict(const struct branch_query *query, const struct router *router)
{
    unsigned states = 1U << router->state;
    if (health_needs_attention(router->state, router->cause))
        states |= ATTENTION_BIT;
    return (query->states == 0 || (query->states & states) != 0) &&
           (query->cause == CAUSE_NONE || query->cause == router->cause) &&
           (!query->is_unverified || verified_sites_reason(router) != NULL);
}

/* ---- Order ---- */

static struct branch_place place_of(struct router *router, enum branch_sort sort)
{
    struct branch_place place = {.key = router_key(router), .router = router};
    switch (sort) {
    case SORT_SITE:
        place.text = router_site(router);
        place.number = place.text.len == 0; /* Routers without a value come last. */
        break;
    case SORT_BACKEND:
        place.text = bytes_of_text(router->backend);
        place.number = place.text.len == 0;
        break;
    case SORT_STATE:
        place.number = UINT8_MAX - health_rank(router->state, router->cause);
        break;
    case SORT_VERSION:
        place.number = router->backend[0] == '\0';
        for (size_t i = 0; i < sizeof(router->version); i++)
            place.number = place.number << 8 | router->version[i];
        break;
    case SORT_CONTACT:
        place.number = router->contact_ms;
        break;
    default:
        break;
    }
    return place;
}

static int compare_places(const void *first, const void *second)
{
    const struct branch_place *a = first, *b = second;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    for (size_t i = 0; i < a->text.len && i < b->text.len; i++)
        if (tolower(a->text.data[i]) != tolower(b->text.data[i]))
            return tolower(a->text.data[i]) - tolower(b->text.data[i]);
    if (a->text.len != b->text.len)
        return a->text.len < b->text.len ? -1 : 1;
    return row_key_order(a->key, b->key);
}

static int compare_reversed(const void *a, const void *b)
{
    return compare_places(b, a);
}

err_t branch_query_run(const struct branch_query *query, struct survey *survey, struct branch_page *out)
{
    int (*compare)(const void *, const void *) = query->descending ? compare_reversed : compare_places;
    struct router_name name;
    *out = (struct branch_page){.places = malloc((survey->routers.count + 1) * sizeof(*out->places))};
    err_t err = out->places != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK && query->name != NULL) {
        router_name_init(&name, query->name);
        err = router_name_mark(&name, survey);
    }
    if (err == E_OK && query->text != NULL)
        err = router_sites_mark(survey, query->text);
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < survey->routers.count; i++) {
        struct router *r = survey->routers.all[i];
        if (!is_selected(query, survey, r))
            continue;
        health_counts_add(&out->counts, r->state, r->cause);
        if (!has_wanted_verdict(query, r))
            continue;
        out->total++;
        out->places[out->count] = place_of(r, query->sort);
        out->count += query->first.key.len == 0 || compare(&out->places[out->count], &query->first) >= 0;
    }
    if (query->sort != SORT_IDENTITY || query->descending) /* The set is in that order. */
        qsort(out->places, out->count, sizeof(*out->places), compare);
    return E_OK;
}
