/* handlers_audit.c - the audit trail: who did and tried what by this API. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/view/view.h"
#include "base/text/hex.h"
#include "base/text/redact.h"
#include "storage/audit_chain.h"

enum { AUDIT_LIMIT = 100, AUDIT_LIMIT_MAX = 1000 };

static const char *const filters[] = {"after", "before",  "limit",    "who", "kind",
                                      "what",  "from_ms", "until_ms", NULL};

struct trail {
    const struct request *request;
    json_t *array;
    uint64_t after, limit, from_ms, until_ms, last, more;
    err_t err;
};

static json_t *view_hash(const uint8_t hash[ACCESS_HASH_LEN])
{
    char text[2 * ACCESS_HASH_LEN + 1];
    return json_string(hex_text(text, hash, ACCESS_HASH_LEN));
}

static json_t *view_audit(const struct audit_record *a)
{
    return json_pack("{s:I, s:o, s:s, s:o, s:o, s:s, s:o, s:o, s:o, s:I, s:o, s:o}", "number",
                     (json_int_t)a->number, "time", view_date(a->time_ms), "kind", audit_kind_name(a->kind),
                     "about", a->about != 0 ? json_integer((json_int_t)a->about) : json_null(), "who",
                     a->who[0] != '\0' ? view_text(a->who) : json_null(), "role", access_role_name(a->role),
                     "from", a->from.family != 0 ? view_addr(&a->from) : json_null(), "node_id",
                     view_hex(a->node_id, NODE_ID_LEN, ""), "what", view_text(a->what), "policy_revision",
                     (json_int_t)a->revision, "text", view_text(a->text), "previous", view_hash(a->previous));
}

static bool fits(const struct trail *t, const struct audit_record *a)
{
    const char *who = request_parameter(t->request, "who"), *kind = request_parameter(t->request, "kind");
    const char *what = request_parameter(t->request, "what");
    return (who == NULL || strcmp(who, a->who) == 0) &&
           (kind == NULL || strcmp(kind, audit_kind_name(a->kind)) == 0) &&
           (what == NULL || strstr(a->what, what) != NULL) && a->time_ms >= t->from_ms &&
           a->time_ms <= t->until_ms;
}

static bool add_record(void *context, struct bytes key, struct bytes value)
{
    struct trail *t = context;
    struct audit_record a;
    struct reader number = reader_over(key);
    if (read_u64(&number) <= t->after) /* This also stops before row 0, which is not a record. */
        return false;
    if (audit_record_decode(&a, value) != E_OK) {
        t->err = E_CORRUPT;
        return false;
    }
    if (!a.sealed) { /* may have been stored without redaction */
        redact_credentials(a.what);
        redact_credentials(a.text);
    }
    if (!fits(t, &a))
        return true;
    if (json_array_size(t->array) == t->limit) {
        t->more = t->last;
        return false;
    }
    t->last = a.number;
    if (json_array_append_new(t->array, view_audit(&a)) != 0)
        t->err = E_NO_MEMORY;
    return t->err == E_OK;
}

void handle_audit(struct call *call, struct reply *reply)
{
    struct trail t = {.request = call->request, .limit = AUDIT_LIMIT, .until_ms = UINT64_MAX};
    uint64_t before = 0;
    if (handler_refuses_query(call, reply, filters) ||
        !paging_read_limit(call, reply, AUDIT_LIMIT_MAX, &t.limit))
        return;
    if (request_number(call->request, "after", 0, UINT64_MAX - 1, &t.after) != E_OK ||
        request_number(call->request, "before", 1, UINT64_MAX, &before) != E_OK ||
        request_number(call->request, "from_ms", 0, UINT64_MAX, &t.from_ms) != E_OK ||
        request_number(call->request, "until_ms", 0, UINT64_MAX, &t.until_ms) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "after, before, from_ms, until_ms: expected numbers");
        return;
    }
    t.array = json_array();
    struct row_key start = audit_row_key(before != 0 ? before : t.after + 1);
    err_t err = t.array != NULL ? call_read(call, reply) : E_NO_MEMORY;
    if (err == E_OK)
        err = (before != 0 ? store_each_before : store_each)(
            call->txn, TABLE_AUDIT, (struct bytes){start.data, start.len}, add_record, &t);
    if (err == E_OK)
        err = t.err;
    if (err == E_OK)
        reply_json(reply, 200,
                   json_pack("{s:O, s:o}", "records", t.array, "next",
                             t.more != 0 ? json_integer((json_int_t)t.more) : json_null()));
    else
        reply_error(reply, err, "Cannot read the audit log");
    json_decref(t.array);
}

static char *json_lines(const json_t *array)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL)
        return NULL;
    bool written = true;
    for (size_t i = 0; written && i < json_array_size(array); i++)
        written = json_dumpf(json_array_get(array, i), out, JSON_COMPACT) == 0 && fputc('\n', out) != EOF;
    if (fclose(out) == 0 && written)
        return text;
    free(text);
    return NULL;
}

void handle_audit_export(struct call *call, struct reply *reply)
{
    handle_audit(call, reply);
    if (reply->is_problem)
        return;
    char *text = json_lines(json_object_get(reply->body, "records"));
    reply_text(reply, text);
    reply->is_json_lines = reply->is_text;
    free(text);
}

static json_t *view_retention(const struct audit_archive *archive)
{
    return json_pack("{s:i, s:i, s:I, s:I}", "days", archive->days, "max_mib", archive->max_mib, "used_bytes",
                     (json_int_t)archive->bytes, "deleted_early", (json_int_t)archive->evicted);
}

void handle_audit_check(struct call *call, struct reply *reply)
{
    struct audit_report r = {0};
    if (handler_refuses_query(call, reply, NULL))
        return;
    err_t err = call_read(call, reply);
    if (err == E_OK)
        err = audit_chain_verify(call->txn, &r);
    if (err != E_OK) {
        reply_error(reply, err, "Cannot read the audit log");
        return;
    }
    reply_json(reply, 200,
               json_pack("{s:b, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:I, s:o}", "whole", r.broken_at == 0,
                         "records", (json_int_t)r.count, "first", (json_int_t)r.first, "last",
                         (json_int_t)r.last, "broken_at",
                         r.broken_at != 0 ? json_integer((json_int_t)r.broken_at) : json_null(), "hash",
                         r.count != 0 ? view_hash(r.hash) : json_null(), "first_time", view_date(r.first_ms),
                         "last_time", view_date(r.last_ms), "complete_from", (json_int_t)r.complete_from,
                         "retention", view_retention(&r.archive)));
}
