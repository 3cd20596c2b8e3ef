/* handlers_barred.c - lists the identities that are barred from a group: its own bars, then the removed branches. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/inventory/lookup.h"

/* The size of a page if the request sets no limit. */
enum { BARRED_PAGE_MAX = BARRED_FIRST };

struct page {
    uint32_t group_id;
    const char *query; /* NULL: all rows */
    struct paging paging;
    json_t *rows;
};

static json_t *view_barred(const struct barred_record *bar)
{
    char text[ADDR_TEXT_MAX];
    return json_pack("{s:o, s:s, s:o, s:o, s:s, s:s}", "identity", view_identity(&bar->identity),
                     "identity_type", id_type_name(bar->identity.type), "address",
                     bar->addr.family != 0 ? json_string(addr_format(&bar->addr, text)) : json_null(),
                     "since", view_time(bar->since_ms), "by", bar->by, "kind",
                     bar->group_id == BAR_ALL_GROUPS ? "removed-branch" : "member");
}

static bool matches_query(const struct barred_record *bar, const char *query)
{
    char name[ID_TEXT_MAX], address[ADDR_TEXT_MAX];
    return query == NULL || strcasestr(identity_format(&bar->identity, name), query) != NULL ||
           (bar->addr.family != 0 &&
            strncasecmp(addr_format(&bar->addr, address), query, strlen(query)) == 0);
}

static err_t add_rows(struct store_txn *txn, struct page *page, uint32_t group_id,
                      const struct row_key *after)
{
    struct barred_record bar;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_BARRED, group_id, after, &err);
    while (ks_rows_next_barred_record(&rows, &bar)) {
        if (!barred_record_applies(&bar, page->group_id) || !matches_query(&bar, page->query))
            continue;
        if (!paging_add(&page->paging, rows.key))
            break;
        err = json_array_append_new(page->rows, view_barred(&bar)) == 0 ? E_OK : E_NO_MEMORY;
    }
    return err;
}

static bool starts_with_group(const struct row_key *key, uint32_t group_id)
{
    const struct row_key prefix = group_row_key(group_id);
    return key->len > prefix.len && memcmp(key->data, prefix.data, prefix.len) == 0;
}

static void reply_page(struct call *call, struct reply *reply, struct page *page, const struct row_key *after)
{
    bool in_removals = after != NULL && starts_with_group(after, BAR_ALL_GROUPS);
    page->rows = json_array();
    err_t err = page->rows != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK && !in_removals)
        err = add_rows(call->txn, page, page->group_id, after);
    if (err == E_OK && !page->paging.has_more)
        err = add_rows(call->txn, page, BAR_ALL_GROUPS, in_removals ? after : NULL);
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:s, s:O, s:o}", "group", call->params[0], "barred", page->rows, "next",
                             paging_next(&page->paging)));
    else
        reply_error(reply, err, "Reading the barred members");
    json_decref(page->rows);
}

void handle_barred(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", "q", NULL};
    struct page page = {.query = request_parameter(call->request, "q")};
    if (handler_refuses_query(call, reply, names) ||
        !handler_group_id(call, reply, call->params[0], &page.group_id) ||
        !paging_init(&page.paging, call, reply, BARRED_PAGE_MAX, BARRED_PAGE_MAX, NULL))
        return;
    const struct row_key *after = paging_after(&page.paging);
    if (after != NULL && !starts_with_group(after, page.group_id) &&
        !starts_with_group(after, BAR_ALL_GROUPS))
        paging_reject_cursor(reply);
    else
        reply_page(call, reply, &page, after);
}
