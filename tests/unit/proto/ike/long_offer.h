/* long_offer.h - starts an initiator with a long offer, whose only acceptable transforms come last. */
#ifndef TESTS_UNIT_PROTO_IKE_LONG_OFFER_H
#define TESTS_UNIT_PROTO_IKE_LONG_OFFER_H

#include "tests/lib/test.h"

#include "proto/wire/attribute.h"
#include "tests/unit/proto/ike/exchange.h"

enum { FILLER_LEN = 48 };

/* A proposal with one transform, which has an unknown attribute. */
static inline void long_offer_put_filler(struct writer *w, size_t len)
{
    write_u32(w, (uint32_t)PAYLOAD_PROPOSAL << 24 | (uint32_t)len);
    write_u32(w, 0x01010001); /* number 1, ISAKMP, no SPI, one transform */
    write_u32(w, (uint32_t)len - 8);
    write_u32(w, 0x01010000);
    write_u32(w, 200u << 16 | (uint32_t)(len - 20));
    write_zeros(w, len - 20);
}

/* Writes message 1 with an SA body of exactly len bytes, which exceeds SA_BODY_MAX. */
static inline void long_offer_start(struct main_mode *mm, size_t len, struct datagram *message)
{
    struct mm_effects effects;
    assert_ok(exchange_event(mm, &(struct mm_event){.kind = MM_EVENT_START}, message, &effects));
    mm->long_sa_body = malloc(len);
    struct writer body = writer_over(mm->long_sa_body, len);
    write_bytes(&body, (struct bytes){mm->sa_body, 8});
    size_t left = len - mm->sa_body_len;
    for (size_t count = 1; count < 200 && left / 2 >= FILLER_LEN; count++, left -= FILLER_LEN)
        long_offer_put_filler(&body, FILLER_LEN);
    long_offer_put_filler(&body, left);
    write_bytes(&body, (struct bytes){mm->sa_body + 8, mm->sa_body_len - 8});
    assert_int_equal(body.len, len);
    mm->sa_body_len = len;

    struct writer w = writer_over(message->data, sizeof(message->data));
    w.len = ISAKMP_HEADER_LEN;
    struct payload_chain chain = payload_chain_over(&w, 16);
    payload_put(&chain, PAYLOAD_SA, writer_bytes(&body));
    isakmp_message_end(&w, 0);
    message->len = w.len;
}

#endif
