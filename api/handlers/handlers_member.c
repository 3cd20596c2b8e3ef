/* handlers_member.c - the members of a group, page by page, and one of them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/router_call.h"
#include "api/inventory/lookup.h"
#include "api/inventory/router_history.h"
#include "base/text/hex.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000, CURSOR_MAX = 2 * ROW_KEY_MAX + 1 };

struct page {
    uint32_t group_id;
    size_t limit;
    json_t *array;
    uint8_t node_id[NODE_ID_LEN];
};

/* A cursor is the row key of the last member shown, without the group, in hexadecimal. */
static void cursor_text(struct bytes key, char out[CURSOR_MAX])
{
    size_t head = group_row_key(0).len;
    hex_text(out, key.data + head, key.len - head);
}

static bool parse_cursor(const char *text, uint32_t group_id, struct row_key *out)
{
    *out = group_row_key(group_id);
    size_t len = strlen(text);
    if (len == 0 || len % 2 != 0 || len / 2 > (size_t)ROW_KEY_MAX - out->len ||
        strspn(text, "0123456789abcdef") != len)
        return false;
    for (size_t i = 0; i < len; i += 2) {
        char digits[3] = {text[i], text[i + 1], '\0'};
        out->data[out->len++] = (uint8_t)strtoul(digits, NULL, 16);
    }
    return true;
}

/* The caller owns it; NULL: out of memory, or a row that cannot be read. */
static json_t *member_view(struct store_txn *txn, const struct member_record *member,
                           const uint8_t node_id[NODE_ID_LEN])
{
    struct status_record row;
    err_t err = ks_rows_get_status_record(txn, TABLE_REPORT,
                                          member_row_key(member->group_id, &member->identity), &row);
    if (err != E_OK && err != E_NOT_FOUND)
        return NULL;
    return view_member(member, err == E_OK ? &row.status : NULL, node_id);
}

static void reply_page(struct call *call, struct reply *reply, struct page *page, const struct row_key *after)
{
    char cursor[CURSOR_MAX] = "";
    struct member_record member;
    page->array = json_array();
    err_t err = page->array != NULL ? E_OK : E_NO_MEMORY;
    struct ks_rows rows = ks_rows_of_group(call->txn, TABLE_MEMBER, page->group_id, after, &err);
    while (json_array_size(page->array) < page->limit && ks_rows_next_member_record(&rows, &member)) {
        cursor_text(rows.key, cursor);
        if (json_array_append_new(page->array, member_view(call->txn, &member, page->node_id)) != 0)
            err = E_NO_MEMORY;
    }
    bool more = ks_rows_next(&rows);
    if (err == E_OK) {
        reply_json(reply, 200,
                   json_pack("{s:s, s:O, s:o}", "group", call->params[0], "members", page->array, "next",
                             more ? json_string(cursor) : json_null()));
    } else {
        reply_error(reply, err, "Reading the members");
    }
    json_decref(page->array);
}

void handle_members(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", NULL};
    struct group_record *group;
    struct row_key after;
    uint64_t limit = PAGE_DEFAULT;
    if (handler_refuses_query(call, reply, names))
        return;
    if (request_number(call->request, "limit", 1, PAGE_MAX, &limit) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", PAGE_MAX);
        return;
    }
    if (handler_group(call, reply, &group) != E_OK)
        return;
    struct page page = {.group_id = group->id, .limit = (size_t)limit};
    free(group);
    handler_node_id(call, page.node_id);
    const char *cursor = request_parameter(call->request, "cursor");
    if (cursor != NULL && !parse_cursor(cursor, page.group_id, &after)) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "cursor: expected the value of next from the previous page");
        return;
    }
    reply_page(call, reply, &page, cursor != NULL ? &after : NULL);
}

void handle_member(struct call *call, struct reply *reply)
{
    struct group_record *group;
    struct member_record member;
    uint8_t node_id[NODE_ID_LEN];
    if (handler_refuses_query(call, reply, NULL) || handler_group(call, reply, &group) != E_OK)
        return;
    const struct router_query query = {call->params[1], ROUTER_READ, group->id};
    struct router_match match;
    bool is_resolved = router_call_resolve(&match, call, reply, query);
    router_match_close(&match);
    free(group);
    if (!is_resolved)
        return;
    err_t err = router_history_find_member(call->txn, query.group_id, &match.identity, &member);
    handler_node_id(call, node_id);
    if (err == E_OK)
        reply_json(reply, 200, member_view(call->txn, &member, node_id));
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_NO_SUCH_MEMBER, "%s in group %s", call->params[1], call->params[0]);
    else
        reply_error(reply, err, "Reading the member");
}
