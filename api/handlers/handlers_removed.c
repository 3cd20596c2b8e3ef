/* handlers_removed.c - lists removed branches. */
#include "api/handlers/handlers.h"
#include "api/handlers/lookup.h"
#include "api/view/view_doc.h"
#include "base/text/hex.h"

#include <string.h>

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

struct listing {
    uint64_t limit;
    json_t *rows;
    struct row_key last;
    bool has_more;
    err_t err;
};

static bool add_removal(void *context, struct bytes key, struct bytes value)
{
    struct listing *list = context;
    struct barred_record removal;
    (void)key;
    list->has_more = json_array_size(list->rows) == list->limit;
    if (list->has_more)
        return false;
    if (barred_record_decode(&removal, value) != E_OK) {
        list->err = E_CORRUPT;
        return false;
    }
    list->last = member_row_key(removal.group_id, &removal.identity);
    list->rows = view_append(
        list->rows, json_pack("{s:o, s:o, s:b}", "identity", view_identity(&removal.identity), "removed",
                              view_time(removal.since_ms), "partly_readmitted", removal.admitted_count > 0));
    list->err = list->rows != NULL ? E_OK : E_NO_MEMORY;
    return list->err == E_OK;
}

static bool parse_cursor(const char *text, struct row_key *out)
{
    size_t len = strlen(text);
    out->len = (uint16_t)(len / 2);
    return len > 0 && len % 2 == 0 && len / 2 <= ROW_KEY_MAX &&
           hex_read(out->data, (const uint8_t *)text, len / 2);
}

void handle_removed_branches(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", NULL};
    const char *cursor = request_parameter(call->request, "cursor");
    struct listing list = {.limit = PAGE_DEFAULT};
    struct row_key after;
    char next[2 * ROW_KEY_MAX + 1];
    if (handler_refuses_query(call, reply, names))
        return;
    if (request_number(call->request, "limit", 1, PAGE_MAX, &list.limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
    else if (cursor != NULL && !parse_cursor(cursor, &after))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
    if (reply->is_problem)
        return;
    list.rows = json_array();
    err_t err = call_read(call, reply);
    if (err == E_OK)
        err = lookup_rows(call->txn, TABLE_BARRED, BAR_ALL_GROUPS, cursor != NULL ? &after : NULL,
                          add_removal, &list);
    if (err == E_OK && list.err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:O, s:s?}", "branches", list.rows, "next",
                             list.has_more ? hex_text(next, list.last.data, list.last.len) : NULL));
    else
        reply_error(reply, err != E_OK ? err : list.err, "Reading the removed branches");
    json_decref(list.rows);
}
