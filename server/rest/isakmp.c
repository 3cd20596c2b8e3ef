/* isakmp.c - lists this server's IKEv1 and IKEv2 SAs. */
#include <stdlib.h>

#include "api/handlers/paging.h"
#include "api/handlers/router_call.h"
#include "api/view/isakmp_row.h"
#include "server/rest/rest.h"

struct sa_filter {
    struct addr peer;
    uint64_t limit;
};

static void parse(struct op *op, struct call *call)
{
    struct sa_filter *filter = op->data;
    filter->limit = ISAKMP_ROW_DEFAULT;
    if (paging_read_limit(call, &op->reply, ISAKMP_ROW_MAX, &filter->limit))
        router_call_filter(&filter->peer, call, &op->reply, "peer");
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

static err_t run(struct op *op)
{
    const struct sa_filter *filter = op->data;
    struct isakmp_row *rows = NULL;
    size_t count = 0, all = core_sa_count(op->core) + core_half_open(op->core);
    json_t *list = json_array();
    err_t err = core_isakmp_sas(op->core, &filter->peer, filter->limit, &rows, &count);
    for (size_t i = 0; i < count && err == E_OK; i++)
        if (json_array_append_new(list, row_json(&rows[i])) != 0)
            err = E_NO_MEMORY;
    free(rows);
    reply_json(&op->reply, 200, json_pack("{s:I, s:o}", "count", (json_int_t)all, "sas", list));
    return op_finish_now(op, err);
}

const struct op_def op_isakmp_sas = {
    .subject = "Cluster",
    .size = sizeof(struct sa_filter),
    .query = (const char *const[]){"peer", "limit", NULL},
    .parse = parse,
    .run = run,
};

static json_t *ikev2_row_json(const struct ikev2_row *row)
{
    bool up = row->established;
    return json_pack("{s:I, s:o, s:s, s:s?, s:s?, s:b, s:o, s:I}", "conn_id", (json_int_t)row->conn_id,
                     "peer", view_endpoint(&row->peer), "state", up ? "READY" : "IN-NEG", "suite",
                     up ? row->suite : NULL, "authentication",
                     !up                   ? NULL
                     : row->by_certificate ? "certificate"
                                           : "psk",
                     "ppk", row->has_ppk, "identity", up ? view_identity(&row->identity) : json_null(),
                     "idle_s", (json_int_t)row->idle_s);
}

static err_t run_ikev2(struct op *op)
{
    const struct sa_filter *filter = op->data;
    struct ikev2_row *rows = calloc(filter->limit, sizeof(*rows));
    size_t count = rows != NULL ? core_ikev2_sas(op->core, &filter->peer, rows, filter->limit) : 0;
    json_t *list = json_array();
    err_t err = rows != NULL ? E_OK : E_NO_MEMORY;
    for (size_t i = 0; i < count && err == E_OK; i++)
        if (json_array_append_new(list, ikev2_row_json(&rows[i])) != 0)
            err = E_NO_MEMORY;
    free(rows);
    reply_json(&op->reply, 200,
               json_pack("{s:I, s:o}", "count", (json_int_t)core_ikev2_sa_count(op->core), "sas", list));
    return op_finish_now(op, err);
}

const struct op_def op_ikev2_sas = {
    .subject = "Cluster",
    .size = sizeof(struct sa_filter),
    .query = (const char *const[]){"peer", "limit", NULL},
    .parse = parse,
    .run = run_ikev2,
};
