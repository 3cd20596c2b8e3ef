/* handlers_access.c - who uses this API: tokens, and who asks now. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "base/text/hex.h"
#include "base/text/text_append.h"
#include "cluster/certs/certs.h"
#include "cluster/state/ks_rows.h"
#include "storage/record_rollover.h"

void handle_user(struct call *call, struct reply *reply)
{
    const struct api_user *user = call->user;
    if (handler_refuses_query(call, reply, NULL))
        return;
    reply_json(reply, 200,
               json_pack("{s:o, s:s, s:b, s:o}", "name",
                         user->name[0] != '\0' ? view_text(user->name) : json_null(), "role",
                         access_role_name(user->role), "by_token", user->by_token, "from",
                         user->from.family != 0 ? view_addr(&user->from) : json_null()));
}

void handle_tokens(struct call *call, struct reply *reply)
{
    if (handler_refuses_query(call, reply, NULL))
        return;
    struct access_token t;
    json_t *list = json_array();
    uint64_t now_ms = api_calendar_ms(call->options->now_ms(call->options->context));
    err_t err = list != NULL ? call_read(call, reply) : E_NO_MEMORY;
    struct ks_rows rows = ks_rows_all(call->txn, TABLE_ACCESS, &err);
    while (ks_rows_next_access_record(&rows, &t)) {
        json_t *json =
            json_pack("{s:o, s:s, s:o, s:o, s:b, s:o}", "name", view_text(t.name), "role",
                      access_role_name(t.role), "created", view_date(t.created_ms), "expires",
                      view_date(t.expires_ms), "expired", t.expires_ms <= now_ms, "by", view_text(t.by));
        if (json_array_append_new(list, json) != 0)
            err = E_NO_MEMORY;
    }
    if (err == E_OK)
        reply_json(reply, 200, json_pack("{s:O}", "tokens", list));
    else
        reply_error(reply, err, "Reading the tokens");
    json_decref(list);
}

/* PEM readers skip the fingerprint line. */
static err_t append_ca(const struct ca_record *ca, char text[CERT_PEM_MAX])
{
    char digits[2 * CERT_FINGERPRINT_LEN + 1];
    uint8_t print[CERT_FINGERPRINT_LEN];
    struct cert *cert = NULL;
    err_t err = cert_open((struct bytes){ca->cert, ca->cert_len}, &cert);
    if (err != E_OK)
        return err;
    cert_fingerprint(cert, print);
    text_append(text, CERT_PEM_MAX, "SHA-256 %s\n", hex_text(digits, print, sizeof(print)));
    err = cert_pem(cert, text + strlen(text), CERT_PEM_MAX - strlen(text));
    cert_free(cert);
    return err;
}

void handle_cluster_authority(struct call *call, struct reply *reply)
{
    char text[CERT_PEM_MAX] = "";
    struct ca_record ca;
    struct ca_rollover rollover;
    if (handler_refuses_query(call, reply, NULL))
        return;
    err_t err = call_read(call, reply);
    if (err == E_OK)
        err = ks_rows_get_ca_record(call->txn, TABLE_CA, single_row_key(), &ca);
    if (err == E_OK)
        err = append_ca(&ca, text);
    if (err == E_OK)
        err = ca_rollover_get(call->txn, &rollover);
    if (err == E_OK && rollover.phase == CA_DISTRIBUTING)
        err = append_ca(&rollover.other, text);
    if (err == E_OK)
        reply_text(reply, text);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_CONFLICT, "The cluster has no CA yet, or does not need one");
    else
        reply_error(reply, err, "Cluster CA");
}
