#include "proto/gdoi/lineage_message.h"

#include <string.h>

#include "proto/wire/numbers.h"

enum { NEXT_PAYLOAD_AT = 2 * COOKIE_LEN };

static const uint8_t tag[8] = {'q', 'u', 'o', 'r', 'a', 't', 'e', '4'};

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
