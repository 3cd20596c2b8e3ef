/* handlers_enrolments.c - lists enrolled keys and unused enrolment tokens, without their secrets. */
#include <stdlib.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/view/view.h"
#include "cluster/state/ks_rows.h"

struct listing {
    struct call *call;
    uint64_t limit, now_ms;
    json_t *rows;
    char next[ADDR_TEXT_MAX];  /* the first address of the next page, or empty */
    struct group_record group; /* the group that was looked up last */
    bool has_group;
};

/* JSON null if the group has been deleted. */
static json_t *group_name(struct listing *list, uint32_t id)
{
    if (!list->has_group || list->group.id != id)
        list->has_group =
            ks_rows_get_group_record(list->call->txn, TABLE_GROUP, group_row_key(id), &list->group) == E_OK;
    return list->has_group ? view_text(list->group.config.name) : json_null();
}

static json_t *enrolment_json(struct listing *list, const struct psk_record *psk)
{
    char member[ADDR_TEXT_MAX];
    const struct enrolment *e = &psk->enrolment;
    const char *unused = e->expires_ms > list->now_ms ? "unused" : "expired";
    return json_pack("{s:s, s:o, s:b, s:s, s:o}", "member", addr_format(&psk->peer.addr, member), "group",
                     group_name(list, e->group_id), "has_key", psk->psk.len != 0, "token_state",
                     e->used ? "used" : unused, "token_expires", view_time(e->used ? 0 : e->expires_ms));
}

static err_t add_rows(struct listing *list, struct row_key start)
{
    struct psk_record psk;
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_from(list->call->txn, TABLE_PSK, start, &err);
    while (list->next[0] == '\0' && ks_rows_next_psk_record(&rows, &psk)) {
        if (!psk.enrolment.is_set)
            continue;
        if (json_array_size(list->rows) == list->limit)
            addr_format(&psk.peer.addr, list->next);
        else if (json_array_append_new(list->rows, enrolment_json(list, &psk)) != 0)
            err = E_NO_MEMORY;
    }
    return err;
}

static bool read_query(const struct call *call, struct reply *reply, uint64_t *limit, struct row_key *start)
{
    static const char *const names[] = {"limit", "cursor", NULL};
    const char *cursor = request_parameter(call->request, "cursor");
    struct prefix first;
    if (handler_refuses_query(call, reply, names) || !paging_read_limit(call, reply, PAGE_MAX, limit))
        return false;
    if (cursor != NULL && prefix_parse(&first, cursor) != E_OK)
        paging_reject_cursor(reply);
    else if (cursor != NULL)
        *start = psk_row_key(&first);
    return !reply->is_problem;
}

void handle_enrolments(struct call *call, struct reply *reply)
{
    uint64_t limit = PAGE_DEFAULT;
    struct row_key start = {0};
    if (!read_query(call, reply, &limit, &start))
        return;
    struct listing *list = calloc(1, sizeof(*list));
    json_t *rows = json_array();
    err_t err = list != NULL && rows != NULL ? call_read(call, reply) : E_NO_MEMORY;
    reply->tag[0] = '\0'; /* A token expires without a change to the store. */
    if (err == E_OK) {
        list->call = call;
        list->limit = limit;
        list->now_ms = call->options->now_ms(call->options->context);
        list->rows = rows;
        err = add_rows(list, start);
    }
    if (err == E_OK)
        reply_json(
            reply, 200,
            json_pack("{s:O, s:s?}", "enrolments", rows, "next", list->next[0] != '\0' ? list->next : NULL));
    else
        reply_error(reply, err, "Reading the enrolments");
    json_decref(rows);
    free(list);
}
