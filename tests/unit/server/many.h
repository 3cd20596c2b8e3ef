/* many.h - a push run alone, without the core around it, to as many members as a test likes. */
#ifndef TESTS_UNIT_SERVER_MANY_H
#define TESTS_UNIT_SERVER_MANY_H

#include "cluster/keys/key_material.h"
#include "server/group/delivery.h"
#include "tests/unit/server/member.h"

enum { MANY = 3000 };

static const uint64_t seed[2] = {9, 10};
static const struct endpoint group = {{AF_INET, {239, 1, 1, 1}}, 848};

/* A group that is pushing to 'count' members at 10.2.0.0/16. */
struct many {
    struct rig *rig;
    struct delivery *run;
    struct push_ack_key key;
    struct rng_seeded dice_state;
    struct rng dice;
    size_t limit; /* of one send_many */
    size_t datagrams[MANY];
    size_t calls;
    size_t to_group;
    bool full;
    size_t largest;
};

static inline struct endpoint at(size_t i)
{
    return (struct endpoint){addr_v4(10, 2, (uint8_t)(i >> 8), (uint8_t)i), 848};
}

static inline size_t take(void *context, const struct addr *local, struct bytes datagram,
                          const struct endpoint *to, size_t count)
{
    struct many *m = context;
    assert_int_equal(local->bytes[0], 10);
    if (m->full)
        return 0;
    assert_true(datagram.len > ISAKMP_HEADER_LEN);
    if (m->limit != 0 && count > m->limit)
        count = m->limit;
    for (size_t i = 0; i < count; i++) {
        if (endpoint_equal(&to[i], &group)) {
            m->to_group++;
            continue;
        }
        size_t n = (size_t)to[i].addr.bytes[2] << 8 | to[i].addr.bytes[3];
        assert_true(n < MANY);
        m->datagrams[n]++;
    }
    m->calls++;
    if (count > m->largest)
        m->largest = count;
    return count;
}

static inline void register_one(struct rig *rig, size_t i, uint32_t seq)
{
    struct endpoint endpoint = at(i);
    struct command command = {.type = CMD_MEMBER_REGISTERED,
                              .time_ms = rig_wall(rig),
                              .u.member_registered = {.group_id = rig_g1(rig)->record.id,
                                                      .identity = identity_from_addr(&endpoint.addr),
                                                      .endpoint = endpoint,
                                                      .offered_generation = rig_g1(rig)->record.generation,
                                                      .offered_seq = seq}};
    size_t before = rig_registrations(rig);
    rig_apply(rig, &command, NULL, NULL);
    assert_int_equal(rig_registrations(rig), before + 1);
}

/* The push, under a KEK whose pushes go there. */
static inline void many_open_to(struct many *m, size_t count, const struct endpoint *to, enum kek_ack want)
{
    struct kek under;
    memset(m, 0, sizeof(*m));
    m->rig = rig_ready();
    m->dice = rng_seeded_init(&m->dice_state, 77);
    for (size_t i = 0; i < count; i++)
        register_one(m->rig, i, 0);
    m->rig->many_limit = 1; /* the core's own run gets nowhere: this test has one of its own */
    assert_ok(rig_rekey(m->rig));
    rig_settle(m->rig);
    assert_true(rig_g1(m->rig)->pushing);
    assert_ok(key_material_open_kek(&m->rig->state, rig_g1(m->rig), &rig_g1(m->rig)->record.kek,
                                    &m->rig->wrap, rig_wall(m->rig), &under));
    assert_ok(push_ack_key_derive(&m->key, &under));
    static struct ks_group pushing;
    pushing = *rig_g1(m->rig);
    pushing.record.kek.group = *to;
    under.ack = want;
    assert_ok(delivery_open(&m->run, &pushing, &under, seed, m->rig->mono_ms));
    m->run->pacer.datagram_bits = 1; /* These tests are about rounds; delivery_sim_test.c covers pacing. */
    secret_close(&under.iv_key);
}

static inline void many_open(struct many *m, size_t count)
{
    many_open_to(m, count, &(struct endpoint){0}, KEK_ACK_SHA256);
    assert_int_equal(m->run->count, count);
}

static inline void many_close(struct many *m)
{
    delivery_free(m->run);
    push_ack_key_close(&m->key);
    rig_free(m->rig);
}

static inline void step(struct many *m)
{
    struct delivery_sink sink = {m, take};
    delivery_step(m->run, &sink, m->rig->mono_ms);
}

/* Until the run says over, or the time is up. */
static inline void steps(struct many *m, uint64_t ms)
{
    uint64_t end = m->rig->mono_ms + ms;
    step(m);
    while (m->run->phase != PUSH_OVER && m->run->next_ms <= end) {
        if (m->run->next_ms > m->rig->mono_ms)
            m->rig->mono_ms = m->run->next_ms;
        step(m);
    }
    m->rig->mono_ms = m->run->phase == PUSH_OVER ? m->rig->mono_ms : end;
}

static inline err_t ack(struct many *m, size_t i)
{
    uint8_t buf[PUSH_ACK_LEN_MAX];
    struct push_ack decoded;
    struct endpoint from = at(i);
    struct writer w = writer_over(buf, sizeof(buf));
    assert_ok(push_ack_build(&m->key, m->run->seq, &from.addr, false, &w));
    assert_ok(push_ack_decode(&decoded, writer_bytes(&w)));
    return gdoi_ack(m->run, &m->key, &from, &decoded, writer_bytes(&w), m->rig->mono_ms);
}

static inline bool lost(struct many *m, unsigned percent)
{
    uint8_t dice[2];
    assert_ok(rng_fill(&m->dice, dice, sizeof(dice)));
    return (unsigned)(dice[0] << 8 | dice[1]) % 100 < percent;
}

#endif
