/* ike_long_offer.c - accounts for the half-open negotiations whose offers need memory of their own. */
#include <assert.h>

#include "server/ike/ike_work.h"

void ike_table_add_long_offer(struct ike_table *table, struct ike_sa *sa, size_t len)
{
    assert(len > SA_BODY_MAX && table->long_offer_bytes + len <= LONG_OFFER_BYTES_MAX);
    sa->half->long_offer_len = len;
    table->long_offers[table->long_offer_count++] = sa;
    table->long_offer_bytes += len;
}

void ike_long_offer_release(struct ike_table *table, struct ike_sa *sa)
{
    if (sa->half->long_offer_len == 0)
        return;
    size_t kept = 0;
    for (size_t i = 0; i < table->long_offer_count; i++)
        if (table->long_offers[i] != sa)
            table->long_offers[kept++] = table->long_offers[i];
    table->long_offer_count = kept;
    table->long_offer_bytes -= sa->half->long_offer_len;
}

static bool is_unverified(const struct ike_sa *sa, const struct addr *peer)
{
    return sa->half->crowd != NULL && (peer == NULL || addr_equal(&sa->peer, peer));
}

struct ike_sa *ike_table_unverified_long_offer(const struct ike_table *table, const struct addr *peer)
{
    for (size_t i = 0; i < table->long_offer_count; i++)
        if (is_unverified(table->long_offers[i], peer))
            return table->long_offers[i];
    return NULL;
}

size_t ike_table_unverified_long_bytes(const struct ike_table *table, const struct addr *peer)
{
    size_t bytes = 0;
    for (size_t i = 0; i < table->long_offer_count; i++)
        if (is_unverified(table->long_offers[i], peer))
            bytes += table->long_offers[i]->half->long_offer_len;
    return bytes;
}
