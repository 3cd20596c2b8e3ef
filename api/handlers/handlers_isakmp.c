/* handlers_isakmp.c - phase-1 SAs. They are the loop's alone, so it is asked for them. */
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/view/isakmp_row.h"
#include "api/view/view.h"

void handle_isakmp_sas(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"peer", "limit", NULL};
    uint64_t limit = ISAKMP_ROW_DEFAULT;
    if (handler_refuses_query(call, reply, names))
        return;
    const char *peer = request_parameter(call->request, "peer");
    handler_defer(reply, MAIL_ISAKMP_SAS);
    if (request_number(call->request, "limit", 1, ISAKMP_ROW_MAX, &limit) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %d", ISAKMP_ROW_MAX);
    else if (peer != NULL && addr_parse(&reply->mail.member, peer) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "peer: expected an address");
    reply->deferred = !reply->is_problem;
    reply->mail.number = (uint32_t)limit;
}

static json_t *row_json(const struct isakmp_row *row)
{
    static const char *const states[] = {
        [ISAKMP_SA_SETUP] = "MM_SA_SETUP", [ISAKMP_KEY_EXCH] = "MM_KEY_EXCH", [ISAKMP_IDLE] = "GDOI_IDLE"};
    char suite[IKE_SUITE_TEXT_MAX];
    bool agreed = row->suite.cipher != 0;
    return json_pack("{s:I, s:o, s:s, s:I, s:o, s:o, s:o}", "conn_id", (json_int_t)row->conn_id, "peer",
                     view_addr(&row->peer), "state", states[row->state], "remaining_s",
                     (json_int_t)row->remaining_s, "suite",
                     agreed ? json_string(ike_suite_format(&row->suite, suite)) : json_null(),
                     "authentication", agreed ? json_string(ike_auth_name(row->suite.auth)) : json_null(),
                     "identity", row->identity.len != 0 ? view_identity(&row->identity) : json_null());
}

json_t *isakmp_answer(const struct mail_answer *answer)
{
    json_t *rows = json_array();
    for (size_t at = 0; at + sizeof(struct isakmp_row) <= answer->octets_len;
         at += sizeof(struct isakmp_row)) {
        struct isakmp_row row;
        memcpy(&row, answer->octets + at, sizeof(row));
        if (json_array_append_new(rows, row_json(&row)) != 0) {
            json_decref(rows);
            return NULL;
        }
    }
    return json_pack("{s:I, s:o}", "count", (json_int_t)answer->seq, "sas", rows);
}
