/* handlers_trust.c - whose certificates prove members, and what this server shows to them. */
#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "cluster/state/ks_rows.h"

/* null without one. */
static err_t own_json(const struct call *call, json_t **out)
{
    struct x509_own *own = call->options->own != NULL ? call->options->own(call->options->context) : NULL;
    *out = json_null();
    err_t err = own != NULL ? view_cert(x509_own_cert(own, 0), out) : E_OK;
    x509_own_free(own);
    return err;
}

void handle_trust_anchors(struct call *call, struct reply *reply)
{
    struct anchor_record anchor;
    json_t *list = json_array();
    json_t *own = NULL;
    if (handler_refuses_query(call, reply, NULL)) {
        json_decref(list);
        return;
    }
    err_t err = list != NULL ? call_read(call, reply) : E_NO_MEMORY;
    reply->tag[0] = '\0'; /* our own certificate is in no row: it may change and the index not */
    struct ks_rows rows = ks_rows_all(call->txn, TABLE_ANCHOR, &err);
    while (ks_rows_next_anchor_record(&rows, &anchor)) {
        json_t *json = NULL;
        err = view_anchor(&anchor, &json);
        if (err == E_OK && json_array_append_new(list, json) != 0)
            err = E_NO_MEMORY;
    }
    if (err == E_OK)
        err = own_json(call, &own);
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O, s:o}", "trust_anchors", list, "own", own));
    else
        reply_error(reply, err, "Reading the trust anchors");
    json_decref(list);
}
