#include "api/handlers/paging.h"

#include <inttypes.h>
#include <string.h>

#include "base/text/hex.h"

bool paging_read_limit(const struct call *call, struct reply *reply, uint64_t max, uint64_t *limit)
{
    if (request_number(call->request, "limit", 1, max, limit) == E_OK)
        return true;
    reply_problem(reply, PROBLEM_BAD_REQUEST, "limit: expected a number from 1 to %" PRIu64, max);
    return false;
}

bool paging_reject_cursor(struct reply *reply)
{
    reply_problem(reply, PROBLEM_BAD_REQUEST, "cursor: expected the value of next from the previous page");
    return false;
}

bool paging_parse_key(const char *text, struct row_key *key)
{
    const size_t digits = strlen(text), len = key->len + (digits / 2);
    if (digits == 0 || digits % 2 != 0 || len > ROW_KEY_MAX ||
        !hex_read(key->data + key->len, (const uint8_t *)text, digits / 2))
        return false;
    key->len = (uint16_t)len;
    return true;
}

bool paging_init(struct paging *out, const struct call *call, struct reply *reply, uint64_t limit,
                 uint64_t max, const struct row_key *prefix)
{
    const char *cursor = request_parameter(call->request, "cursor");
    *out = (struct paging){.limit = limit, .prefix_len = prefix != NULL ? prefix->len : 0};
    if (cursor != NULL && prefix != NULL)
        out->after = *prefix;
    if (cursor != NULL && !paging_parse_key(cursor, &out->after))
        return paging_reject_cursor(reply);
    return paging_read_limit(call, reply, max, &out->limit);
}

const struct row_key *paging_after(const struct paging *paging)
{
    return paging->after.len != 0 ? &paging->after : NULL;
}

bool paging_add(struct paging *paging, struct bytes key)
{
    paging->has_more = paging->count == paging->limit;
    if (paging->has_more)
        return false;
    paging->count++;
    paging->last.len = (uint16_t)key.len;
    memcpy(paging->last.data, key.data, key.len);
    return true;
}

json_t *paging_next(const struct paging *paging)
{
    char text[(2 * ROW_KEY_MAX) + 1];
    if (!paging->has_more)
        return json_null();
    hex_text(text, paging->last.data + paging->prefix_len, paging->last.len - paging->prefix_len);
    return json_string(text);
}
