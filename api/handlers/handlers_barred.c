/* handlers_barred.c - lists the identities that are barred from a group: its own bars, then the removed branches. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/inventory/lookup.h"
#include "base/text/hex.h"

/* Without a limit, one page holds every bar that a cluster below REMOVALS_LEVEL can have. */
enum { PAGE_MAX = BARRED_FIRST };

struct page {
    uint32_t group_id;
    const char *query; /* NULL: all rows */
    uint64_t limit;
    json_t *rows;
    char cursor[2 * ROW_KEY_MAX + 1]; /* the key of the last row, in hexadecimal */
    bool more;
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
        page->more = json_array_size(page->rows) == page->limit;
        if (page->more)
            break;
        hex_text(page->cursor, rows.key.data, rows.key.len);
        err = json_array_append_new(page->rows, view_barred(&bar)) == 0 ? E_OK : E_NO_MEMORY;
    }
    return err;
}

static bool starts_with_group(const struct row_key *key, uint32_t group_id)
{
    const struct row_key prefix = group_row_key(group_id);
    return key->len > prefix.len && memcmp(key->data, prefix.data, prefix.len) == 0;
}

static bool parse_cursor(const char *text, uint32_t group_id, struct row_key *out)
{
    size_t len = strlen(text);
    if (len % 2 != 0 || len / 2 > ROW_KEY_MAX || strspn(text, "0123456789abcdef") != len)
        return false;
    for (out->len = 0; out->len < len / 2; out->len++, text += 2)
        out->data[out->len] = (uint8_t)strtoul((char[]){text[0], text[1], '\0'}, NULL, 16);
    return starts_with_group(out, group_id) || starts_with_group(out, BAR_ALL_GROUPS);
}

static void reply_page(struct call *call, struct reply *reply, struct page *page, const struct row_key *after)
{
    bool in_removals = after != NULL && starts_with_group(after, BAR_ALL_GROUPS);
    page->rows = json_array();
    err_t err = page->rows != NULL ? E_OK : E_NO_MEMORY;
    if (err == E_OK && !in_removals)
        err = add_rows(call->txn, page, page->group_id, after);
    if (err == E_OK && !page->more)
        err = add_rows(call->txn, page, BAR_ALL_GROUPS, in_removals ? after : NULL);
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:s, s:O, s:s?}", "group", call->params[0], "barred", page->rows, "next",
                             page->more ? page->cursor : NULL));
    else
        reply_error(reply, err, "Reading the barred members");
    json_decref(page->rows);
}

void handle_barred(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", "q", NULL};
    struct group_record *group;
    struct row_key after;
    if (handler_refuses_query(call, reply, names) || handler_group(call, reply, &group) != E_OK)
        return;
    struct page page = {
        .group_id = group->id, .query = request_parameter(call->request, "q"), .limit = PAGE_MAX};
    const char *cursor = request_parameter(call->request, "cursor");
    free(group);
    if (request_number(call->request, "limit", 1, PAGE_MAX, &page.limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
    else if (cursor != NULL && !parse_cursor(cursor, page.group_id, &after))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
    else
        reply_page(call, reply, &page, cursor != NULL ? &after : NULL);
}
