#include "proto/group/lineage.h"

#include <string.h>

#include "proto/wire/numbers.h"

enum { NEXT_PAYLOAD_AT = 2 * COOKIE_LEN };

static const uint8_t tag[8] = {'q', 'u', 'o', 'r', 'a', 't', 'e', '4'};

bool lineage_is_known(const struct lineage *lineage)
{
    static const uint8_t none[LINEAGE_ID_LEN];
    return memcmp(lineage->id, none, LINEAGE_ID_LEN) != 0;
}

static bool descends_from(const struct lineage *lineage, const uint8_t id[LINEAGE_ID_LEN])
{
    for (size_t i = 0; i < lineage->predecessor_count; i++)
        if (memcmp(lineage->predecessors[i], id, LINEAGE_ID_LEN) == 0)
            return true;
    return false;
}

bool lineage_supersedes(const struct lineage *a, const struct lineage *b)
{
    bool related = false;
    if (descends_from(a, b->id) || descends_from(b, a->id))
        return !descends_from(b, a->id);
    for (size_t i = 0; i < a->predecessor_count; i++)
        related = related || descends_from(b, a->predecessors[i]);
    if (a->since_ms != b->since_ms)
        return related && a->since_ms > b->since_ms;
    return related && memcmp(a->id, b->id, LINEAGE_ID_LEN) > 0;
}

void lineage_write(struct writer *w, const struct lineage *lineage)
{
    write_bytes(w, BYTES_OF(lineage->id));
    write_u64(w, lineage->since_ms);
    write_u8(w, lineage->predecessor_count);
    for (size_t i = 0; i < lineage->predecessor_count; i++)
        write_bytes(w, BYTES_OF(lineage->predecessors[i]));
}

void lineage_read(struct reader *r, struct lineage *out)
{
    memset(out, 0, sizeof(*out));
    read_into(r, out->id, LINEAGE_ID_LEN);
    out->since_ms = read_u64(r);
    uint8_t count = read_u8(r);
    reader_require(r, count <= LINEAGE_DEPTH);
    while (out->predecessor_count < count && r->err == E_OK)
        read_into(r, out->predecessors[out->predecessor_count++], LINEAGE_ID_LEN);
    reader_require(r, !descends_from(out, out->id));
}

void lineage_put(struct payload_chain *chain, uint8_t vendor_type, const struct lineage *lineage)
{
    if (!lineage_is_known(lineage))
        return;
    size_t begun = payload_begin(chain, vendor_type);
    write_bytes(chain->w, BYTES_OF(tag));
    lineage_write(chain->w, lineage);
    payload_end(chain, begun);
}

struct lineage lineage_find(const struct payload_list *payloads, uint8_t vendor_type)
{
    for (const struct payload *p = payloads->items; p < payloads->items + payloads->count; p++) {
        struct lineage lineage;
        struct reader r = reader_over(p->body);
        if (p->type != vendor_type || !bytes_equal(read_bytes(&r, sizeof(tag)), BYTES_OF(tag)))
            continue;
        lineage_read(&r, &lineage); /* A later release may append fields. */
        if (r.err == E_OK)
            return lineage;
    }
    return (struct lineage){0};
}

void lineage_query_encode(struct writer *w, enum lineage_question question, const uint8_t cookie[COOKIE_LEN],
                          const struct lineage *lineage)
{
    struct isakmp_header header = {
        .version = ISAKMP_VERSION, .exchange = EXCHANGE_SUCCESSOR, .message_id = question};
    size_t start = w->len;
    memcpy(header.cookie_i, cookie, COOKIE_LEN);
    isakmp_header_encode(w, &header);
    struct payload_chain chain = payload_chain_over(w, start + NEXT_PAYLOAD_AT);
    if (lineage != NULL)
        lineage_put(&chain, PAYLOAD_VENDOR, lineage);
    isakmp_message_end(w, start);
}

struct lineage lineage_query_decode(const struct isakmp_header *header, struct bytes body)
{
    struct payload_list payloads;
    if (payload_list_decode(&payloads, header->next_payload, body) != E_OK)
        return (struct lineage){0};
    return lineage_find(&payloads, PAYLOAD_VENDOR);
}
