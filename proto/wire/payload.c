#include "proto/wire/payload.h"

#include <stdio.h>

#include "proto/wire/unsupported.h"

struct payload payload_read(struct reader *r, uint8_t type, uint8_t *next)
{
    struct reader header = *r;
    *next = read_u8(&header);
    read_skip(&header, 1); /* RESERVED: peers err, RFC 2408 5.2 or not */
    size_t len = read_u16(&header);
    if (header.err != E_OK)
        reader_fail(r, header.err);
    else if (len < PAYLOAD_HEADER_LEN)
        reader_fail(r, E_BAD_LENGTH);

    struct bytes whole = read_bytes(r, len);
    if (r->err != E_OK)
        *next = PAYLOAD_NONE;
    return (struct payload){type, whole, bytes_slice(whole, PAYLOAD_HEADER_LEN, whole.len)};
}

err_t payload_list_decode(struct payload_list *out, uint8_t first, struct bytes body)
{
    struct reader r = reader_over(body);
    out->count = 0;
    out->consumed = 0;
    for (uint8_t type = first; type != PAYLOAD_NONE && r.err == E_OK;) {
        if (out->count == PAYLOAD_MAX) {
            reader_fail(&r, E_LIMIT);
            break;
        }
        struct payload *payload = &out->items[out->count++];
        *payload = payload_read(&r, type, &type);
        out->consumed += payload->whole.len;
    }
    if (r.err != E_OK) {
        out->count = 0;
        out->consumed = 0;
    }
    return r.err; /* what is left is padding */
}

const struct payload *payload_find(const struct payload_list *list, uint8_t type, size_t n)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].type == type && n-- == 0)
            return &list->items[i];
    return NULL;
}

size_t payload_count(const struct payload_list *list, uint8_t type)
{
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        count += list->items[i].type == type;
    return count;
}

err_t payload_rule_check(const struct payload_rule *rule, const struct payload_list *list)
{
    uint64_t seen = 0;
    for (size_t i = 0; i < list->count; i++) {
        uint8_t type = list->items[i].type;
        uint64_t bit = type < 64 ? UINT64_C(1) << type : 0;
        if (((rule->need | rule->may) & bit) == 0)
            return E_UNEXPECTED;
        if ((seen & bit & ~rule->many) != 0)
            return E_DUPLICATE;
        seen |= bit;
    }
    return (rule->need & ~seen) == 0 ? E_OK : E_MISSING;
}

bool payload_find_fault(const struct payload_rule *rule, uint8_t first, struct bytes body, struct wire_place *out)
{
    struct reader r = reader_over(body);
    uint64_t seen = 0;
    for (uint8_t type = first, count = 0; type != PAYLOAD_NONE; count++) {
        uint64_t bit = type < 64 ? UINT64_C(1) << type : 0;
        bool is_allowed = ((rule->need | rule->may) & bit & ~(seen & ~rule->many)) != 0 && count < PAYLOAD_MAX;
        wire_place_set(out, type, is_allowed ? "Payload Length" : "Payload Type", r.pos);
        if (!is_allowed)
            return true;
        if (reader_left(&r) >= PAYLOAD_HEADER_LEN)
            out->at += 2;
        seen |= bit;
        payload_read(&r, type, &type);
        if (r.err != E_OK)
            return true;
    }
    uint64_t missing = rule->need & ~seen;
    if (missing != 0)
        wire_place_set(out, (uint8_t)__builtin_ctzll(missing), "Payload Type", r.pos);
    return missing != 0;
}

err_t payload_skip(struct wire_place *place, const struct payload *payload, err_t err)
{
    char reason[UNSUPPORTED_REASON_MAX];
    snprintf(reason, sizeof(reason), "a payload of type %u is not allowed here", payload->type);
    wire_place_set(place, payload->type, "Payload Type", payload->whole.data);
    return unsupported_skip(place, err, reason);
}

err_t payload_rule_enforce(const struct payload_rule *rule, struct payload_list *list, struct wire_place *place)
{
    uint64_t allowed = rule->need | rule->may;
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        uint64_t bit = list->items[i].type < 64 ? UINT64_C(1) << list->items[i].type : 0;
        if ((allowed & bit) != 0 || payload_skip(place, &list->items[i], E_UNEXPECTED) != E_OK)
            list->items[kept++] = list->items[i];
        allowed &= ~bit | rule->many;
    }
    list->count = kept;
    return payload_rule_check(rule, list);
}

struct payload_chain payload_chain_over(struct writer *w, size_t next_at)
{
    return (struct payload_chain){w, next_at};
}

size_t payload_begin(struct payload_chain *chain, uint8_t type)
{
    writer_patch_u8(chain->w, chain->next_at, type);
    chain->next_at = write_reserve(chain->w, PAYLOAD_HEADER_LEN);
    return chain->next_at;
}

void payload_end(struct payload_chain *chain, size_t begun)
{
    size_t len = chain->w->len - begun;
    if (len > UINT16_MAX) {
        writer_fail(chain->w, E_BAD_LENGTH);
        return;
    }
    writer_patch_u16(chain->w, begun + 2, (uint16_t)len);
}

void payload_put(struct payload_chain *chain, uint8_t type, struct bytes body)
{
    size_t begun = payload_begin(chain, type);
    write_bytes(chain->w, body);
    payload_end(chain, begun);
}
