/* handlers_member.c - the members of a group, page by page, and one of them. */
#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/handlers/router_call.h"
#include "api/inventory/lookup.h"
#include "api/inventory/router_history.h"

/* Returns NULL if there is no memory, or if the report cannot be read. */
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

void handle_members(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", NULL};
    struct member_record member;
    struct paging paging;
    uint8_t node_id[NODE_ID_LEN];
    uint32_t group_id;
    if (handler_refuses_query(call, reply, names) ||
        !handler_group_id(call, reply, call->params[0], &group_id))
        return;
    const struct row_key prefix = group_row_key(group_id);
    if (!paging_init(&paging, call, reply, PAGE_DEFAULT, PAGE_MAX, &prefix))
        return;
    handler_node_id(call, node_id);
    json_t *list = json_array();
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_of_group(call->txn, TABLE_MEMBER, group_id, paging_after(&paging), &err);
    while (ks_rows_next_member_record(&rows, &member) && paging_add(&paging, rows.key))
        if (json_array_append_new(list, member_view(call->txn, &member, node_id)) != 0)
            err = E_NO_MEMORY;
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:s, s:O, s:o}", "group", call->params[0], "members", list, "next",
                             paging_next(&paging)));
    else
        reply_error(reply, err, "Reading the members");
    json_decref(list);
}

void handle_member(struct call *call, struct reply *reply)
{
    struct router_query query = {call->params[1], .use = ROUTER_READ};
    struct member_record member;
    uint8_t node_id[NODE_ID_LEN];
    if (handler_refuses_query(call, reply, NULL) ||
        !handler_group_id(call, reply, call->params[0], &query.group_id))
        return;
    struct router_match match;
    bool is_resolved = router_call_resolve(&match, call, reply, query);
    router_match_close(&match);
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
