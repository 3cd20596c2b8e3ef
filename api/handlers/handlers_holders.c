/* handlers_holders.c - who held a group's keys at a given time: the history of members that left, then the former
 * members that still hold keys, then the registered members. */
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/http/api_calendar.h"
#include "api/inventory/lookup.h"
#include "base/text/hex.h"
#include "storage/record_departure.h"
#include "storage/record_holder.h"

static const uint64_t AT_MS_MAX = 253402300799999; /* the end of the year 9999 */

enum { CURSOR_MAX = 2 * ROW_KEY_MAX + 2 };

struct holders {
    const char *group;
    uint32_t group_id; /* 0: there is none of that name any more */
    uint64_t at_ms, since_ms;
    uint64_t calendar_s;
    bool unknown; /* Parties that are not recorded may hold the current keys. */
    size_t limit;
    json_t *array;
    char last[CURSOR_MAX]; /* 'l' (history), 'f' (former member) or 'm' (member), and the key of a row */
    bool more;
    err_t err;
};

static json_t *view_holder(const struct identity *identity, const struct addr *addr, uint64_t first_ms,
                           uint64_t last_ms, uint64_t left_ms, uint64_t keys_end_ms)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o}", "identity", view_identity(identity), "address",
                     view_addr(addr), "first_registered", view_time(first_ms), "last_registered",
                     view_time(last_ms), "left", view_time(left_ms), "keys_end", view_time(keys_end_ms));
}

static json_t *with_credential(const struct holders *h, json_t *holder, struct key_ref key,
                               uint64_t cert_until_s)
{
    static const char *const names[] = {[CREDENTIAL_CURRENT] = "current",
                                        [CREDENTIAL_REPLACED] = "replaced",
                                        [CREDENTIAL_EXPIRED] = "expired"};
    json_object_set_new(holder, "credential",
                        json_string(names[credential_age(key, cert_until_s, h->calendar_s)]));
    return holder;
}

/* false: the page is full, or it failed. */
static bool add(struct holders *h, char kind, struct bytes key, json_t *holder)
{
    if (json_array_append_new(h->array, holder) != 0)
        h->err = E_NO_MEMORY;
    h->last[0] = kind;
    hex_text(h->last + 1, key.data, key.len);
    return h->err == E_OK;
}

static bool is_full(struct holders *h, struct bytes key)
{
    if (key.len > ROW_KEY_MAX)
        h->err = E_CORRUPT;
    h->more = json_array_size(h->array) == h->limit;
    return h->more || h->err != E_OK;
}

static bool add_left(void *context, struct bytes key, struct bytes value)
{
    struct holders *h = context;
    struct departure_record r;
    struct row_key since = audit_row_key(0);
    if (bytes_equal(key, (struct bytes){since.data, since.len})) {
        h->err = departure_since_decode(&h->since_ms, value) == E_OK ? E_OK : E_CORRUPT;
        return h->err == E_OK;
    }
    if (departure_record_decode(&r, value) != E_OK) {
        h->err = E_CORRUPT;
        return false;
    }
    uint64_t until_ms = r.keys_end_ms > r.left_ms ? r.keys_end_ms : r.left_ms;
    bool ours = h->group_id != 0 ? r.group_id == h->group_id : strcmp(r.group, h->group) == 0;
    if (!ours || r.first_ms > h->at_ms || r.from_ms > h->at_ms || until_ms <= h->at_ms)
        return true;
    return !is_full(h, key) &&
           add(h, 'l', key,
               view_holder(&r.identity, &r.addr, r.first_ms, r.last_ms, r.left_ms, r.keys_end_ms));
}

static void add_former_members(struct store_txn *txn, struct holders *h, const struct row_key *after)
{
    struct holder_record r;
    struct x509_path path;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_HOLDER, h->group_id, after, &h->err);
    while (!h->more && ks_rows_next(&rows) &&
           ks_rows_check(&rows, holder_record_decode_path(&r, &path, rows.value)))
        if (r.from_ms <= h->at_ms && !is_full(h, rows.key))
            add(h, 'f', rows.key,
                with_credential(h, view_holder(&r.identity, &r.addr, r.first_ms, r.last_ms, r.left_ms, 0),
                                r.key, path.until_s));
}

static void add_members(struct store_txn *txn, struct holders *h, const struct row_key *after)
{
    struct member_record m;
    struct ks_rows rows = ks_rows_of_group(txn, TABLE_MEMBER, h->group_id, after, &h->err);
    while (!h->more && ks_rows_next_member_record(&rows, &m))
        if (m.first_ms <= h->at_ms && !is_full(h, rows.key))
            add(h, 'm', rows.key,
                with_credential(h, view_holder(&m.identity, &m.endpoint.addr, m.first_ms, m.last_ms, 0, 0),
                                m.key, m.cert_until_s));
}

static bool read_cursor(const char *text, char *kind, struct row_key *out)
{
    *kind = text[0];
    return *kind != '\0' && strchr("lfm", *kind) != NULL && paging_parse_key(text + 1, out);
}

/* from: the cursor's; kind 0: from the beginning. */
static err_t read_rows(struct call *call, struct holders *h, char kind, const struct row_key *from)
{
    static const uint8_t first_key[8] = {[7] = 0};
    uint8_t start[ROW_KEY_MAX + 1] = {0};
    struct bytes rows = {first_key, sizeof(first_key)};
    struct bytes since;
    err_t err = store_get(call->txn, TABLE_DEPARTURE, rows, &since);
    if (err == E_OK)
        add_left(h, rows, since);
    if (kind == 'l') {
        memcpy(start, from->data, from->len);
        rows = (struct bytes){start, (size_t)from->len + 1}; /* the least key behind it */
    }
    err = err == E_NOT_FOUND ? E_OK : err;
    if (err == E_OK && h->err == E_OK && (kind == 0 || kind == 'l'))
        err = store_each(call->txn, TABLE_DEPARTURE, rows, add_left, h);
    if (err == E_OK && h->group_id != 0 && kind != 'm')
        add_former_members(call->txn, h, kind == 'f' ? from : NULL);
    if (err == E_OK && h->group_id != 0)
        add_members(call->txn, h, kind == 'm' ? from : NULL);
    return err != E_OK ? err : h->err;
}

/* Whether a group that no longer has this name has left a record. */
static bool has_history(struct store_txn *txn, const char *name, err_t *err)
{
    struct former_group former;
    struct departure_record left;
    struct ks_rows rows = ks_rows_all(txn, TABLE_FORMER, err);
    while (ks_rows_next_former_group(&rows, &former))
        if (strcmp(former.name, name) == 0)
            return true;
    rows = ks_rows_from(txn, TABLE_DEPARTURE, audit_row_key(1), err); /* Row 0 is not a member. */
    while (ks_rows_next_departure_record(&rows, &left))
        if (strcmp(left.group, name) == 0)
            return true;
    return false;
}

static err_t find_group(struct call *call, struct holders *h)
{
    struct group_record *group = malloc(sizeof(*group));
    err_t err = group != NULL ? lookup_group(call->txn, h->group, group) : E_NO_MEMORY;
    if (err == E_OK)
        h->group_id = group->id;
    free(group);
    struct holders_record holders;
    struct bytes row;
    if (err == E_OK &&
        (err = ks_rows_get(call->txn, TABLE_HOLDERS, group_row_key(h->group_id), &row)) == E_OK)
        h->unknown = holders_record_decode(&holders, row) != E_OK || holders.unknown;
    return err == E_NOT_FOUND ? E_OK : err;
}

/* Whoever asks wants to know whether this is all of them: before since_ms some may have left that nobody remembers. */
static void tell(struct reply *reply, const struct holders *h)
{
    reply_json(reply, 200,
               json_pack("{s:o, s:o, s:o, s:b, s:b, s:O, s:o}", "group", view_text(h->group), "at",
                         view_time(h->at_ms), "known_since", view_time(h->since_ms), "complete",
                         h->since_ms != 0 && h->since_ms <= h->at_ms, "holders_unknown", h->unknown,
                         "holders", h->array, "next", h->more ? json_string(h->last) : json_null()));
}

void handle_audit_holders(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"group", "at_ms", "limit", "cursor", NULL};
    const char *cursor = request_parameter(call->request, "cursor");
    struct holders h = {.group = request_parameter(call->request, "group"),
                        .at_ms = api_calendar_ms(call->options->now_ms(call->options->context))};
    uint64_t limit = PAGE_DEFAULT;
    struct row_key from = {0};
    char kind = 0;
    if (handler_refuses_query(call, reply, names) || !paging_read_limit(call, reply, PAGE_MAX, &limit))
        return;
    if (h.group == NULL || request_number(call->request, "at_ms", 1, AT_MS_MAX, &h.at_ms) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "Expected group (a name) and at_ms (Unix time in ms)");
        return;
    }
    if (cursor != NULL && !read_cursor(cursor, &kind, &from)) {
        paging_reject_cursor(reply);
        return;
    }
    h.calendar_s = h.at_ms / 1000;
    h.at_ms = api_key_time_ms(h.at_ms);
    h.limit = (size_t)limit;
    h.array = json_array();
    err_t err = h.array != NULL ? call_read(call, reply) : E_NO_MEMORY;
    if (err == E_OK)
        err = find_group(call, &h);
    if (err == E_OK)
        err = read_rows(call, &h, kind, &from);
    bool is_known = h.group_id != 0 || (err == E_OK && has_history(call->txn, h.group, &err));
    if (err != E_OK)
        reply_error(reply, err, "Reading the key holders");
    else if (is_known || handler_group_id(call, reply, h.group, &h.group_id))
        tell(reply, &h);
    json_decref(h.array);
}
