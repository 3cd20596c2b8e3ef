/* handlers_removed.c - lists removed branches. */
#include "api/handlers/handlers.h"
#include "api/inventory/lookup.h"
#include "api/view/view_doc.h"
#include "base/text/hex.h"

#include <string.h>

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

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
    uint64_t limit = PAGE_DEFAULT;
    struct barred_record removal;
    struct row_key after;
    char next[2 * ROW_KEY_MAX + 1];
    if (handler_refuses_query(call, reply, names))
        return;
    if (request_number(call->request, "limit", 1, PAGE_MAX, &limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
    else if (cursor != NULL && !parse_cursor(cursor, &after))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
    if (reply->is_problem)
        return;
    json_t *list = json_array();
    err_t err = call_read(call, reply);
    struct ks_rows rows =
        ks_rows_of_group(call->txn, TABLE_BARRED, BAR_ALL_GROUPS, cursor != NULL ? &after : NULL, &err);
    while (json_array_size(list) < limit && ks_rows_next_barred_record(&rows, &removal)) {
        hex_text(next, rows.key.data, rows.key.len);
        json_t *json =
            json_pack("{s:o, s:o, s:b}", "identity", view_identity(&removal.identity), "removed",
                      view_time(removal.since_ms), "partly_readmitted", removal.admitted_count > 0);
        if (json_array_append_new(list, json) != 0)
            err = E_NO_MEMORY;
    }
    bool has_more = ks_rows_next(&rows);
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O, s:s?}", "branches", list, "next", has_more ? next : NULL));
    else
        reply_error(reply, err, "Reading the removed branches");
    json_decref(list);
}
