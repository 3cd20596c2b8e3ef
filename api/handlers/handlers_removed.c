/* handlers_removed.c - lists removed branches. */
#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/inventory/lookup.h"
#include "api/view/view_doc.h"

void handle_removed_branches(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"limit", "cursor", NULL};
    struct barred_record removal;
    struct paging paging;
    if (handler_refuses_query(call, reply, names) ||
        !paging_init(&paging, call, reply, PAGE_DEFAULT, PAGE_MAX, NULL))
        return;
    json_t *list = json_array();
    err_t err = call_read(call, reply);
    struct ks_rows rows =
        ks_rows_of_group(call->txn, TABLE_BARRED, BAR_ALL_GROUPS, paging_after(&paging), &err);
    while (ks_rows_next_barred_record(&rows, &removal) && paging_add(&paging, rows.key)) {
        json_t *json =
            json_pack("{s:o, s:o, s:b}", "identity", view_identity(&removal.identity), "removed",
                      view_time(removal.since_ms), "partly_readmitted", removal.admitted_count > 0);
        if (json_array_append_new(list, json) != 0)
            err = E_NO_MEMORY;
    }
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O, s:o}", "branches", list, "next", paging_next(&paging)));
    else
        reply_error(reply, err, "Reading the removed branches");
    json_decref(list);
}
