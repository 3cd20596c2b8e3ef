/* announce_pair.h - two clusters that announce themselves to each other: both in one process, with whatever comes in between. */
#ifndef TESTS_UNIT_SERVER_ANNOUNCE_PAIR_H
#define TESTS_UNIT_SERVER_ANNOUNCE_PAIR_H

#include "cluster/access/bars.h"
#include "proto/coop/codec.h"
#include "tests/unit/server/rig_keys.h"

#define THERE addr_v4(10, 2, 0, 9) /* both have a pre-shared key for the other's address */
#define HERE addr_v4(10, 1, 14, 7)

enum { LIFE_S = 60, STEP_MS = 50, KEPT_MAX = 400 };

struct kept {
    size_t len;
    uint8_t data[4096];
};

struct pair {
    struct rig *here, *there;
    struct coop_config coop_here, coop_there;
    bool cut;                   /* nothing passes between the two */
    bool deaf_here, deaf_there; /* or one way alone */
    bool loses;                 /* every tenth datagram, by chance */
    bool spoils;                /* each datagram comes a second time, with another octet */
    bool hurries;               /* the clock there gains a millisecond each second */
    struct rng_seeded seeded;
    struct rng rng;
    uint64_t carried, carried_octets; /* datagrams both ways, lost ones too */
    size_t kept;                      /* datagrams from there, for later */
    struct kept recorded[KEPT_MAX];
};

static uint32_t life_s = LIFE_S, reserve_s;
static uint8_t cluster_id = 0x33;
static uint64_t ahead_ms; /* so much the next one's clock is */

static inline struct coop_config coop_of(uint8_t priority, struct addr peer)
{
    return (struct coop_config){.priority = priority,
                                .refresh_s = 2,
                                .patience_s = 5,
                                .retries = 1,
                                .peers = {{{peer}, 1}},
                                .peer_count = 1};
}

/* differs: its entries are others; more: so many of them. */
static inline struct rig *open_with(struct addr at, uint64_t seed, struct coop_config *coop, uint8_t differs,
                                    size_t more)
{
    struct rig *rig = rig_new();
    memset(rig->state.cluster.cluster_id, cluster_id, CLUSTER_ID_LEN);
    rig->rng = rng_seeded_init(&rig->seeded, seed);
    rig->mono_ms += ahead_ms;
    rig->groups[0].short_lifetimes = true;
    rig->groups[0].tek_lifetime_s = life_s;
    if (rig->groups[0].kek_lifetime_s < 2 * life_s)
        rig->groups[0].kek_lifetime_s = 2 * life_s;
    rig->groups[0].reserve_s = reserve_s;
    rig->groups[0].retransmit_s = 1;
    rig->groups[0].runway = 2;
    rig->groups[0].selectors[0].dst.addr.bytes[1] ^= differs;
    for (size_t i = 0; i < more; i++) {
        struct selector *entry = &rig->groups[0].selectors[rig->groups[0].selector_count++];
        *entry = rig->groups[0].selectors[0];
        entry->src = entry->dst = (struct prefix){addr_v4(172, 16, (uint8_t)i, 0), 24};
    }
    rig->config.listen.addr = at;
    rig->config.coops = coop;
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    rig_wire_clear(rig);
    return rig;
}

static inline struct rig *open_at(struct addr at, uint64_t seed, struct coop_config *coop)
{
    return open_with(at, seed, coop, 0, 0);
}

static inline void hand_over(struct rig *to, struct addr from, struct bytes datagram)
{
    const struct endpoint source = {from, GDOI_PORT};
    rig_in(to, &source, datagram);
    rig_settle(to);
}

static inline void carry(struct pair *p, struct rig *from, struct rig *to, struct addr sender,
                         struct addr receiver)
{
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct endpoint target = {receiver, GDOI_PORT};
    while (rig_out(from, &target, buf, &datagram)) {
        uint8_t dice = 255;
        assert_ok(rng_fill(&p->rng, &dice, 1));
        p->carried++;
        p->carried_octets += datagram.len;
        bool deaf = from == p->there ? p->deaf_here : p->deaf_there;
        if (p->cut || deaf || (p->loses && dice < 26))
            continue;
        if (from == p->there && p->kept < KEPT_MAX && datagram.len <= sizeof(p->recorded[0].data)) {
            struct kept *kept = &p->recorded[p->kept++];
            kept->len = datagram.len;
            memcpy(kept->data, datagram.data, datagram.len);
        }
        hand_over(to, sender, datagram);
        if (p->spoils && datagram.len > 60 && buf[18] == EXCHANGE_INFORMATIONAL) {
            buf[28 + datagram.len % 31] ^= 1;
            hand_over(to, sender, datagram);
        }
    }
}

static inline void pass(struct pair *p, uint64_t ms)
{
    for (uint64_t gone = 0; gone < ms; gone += STEP_MS) {
        for (int i = 0; i < 20 && p->here->wire_count + p->there->wire_count != 0; i++) {
            const uint64_t carried = p->carried;
            carry(p, p->here, p->there, HERE, THERE);
            carry(p, p->there, p->here, THERE, HERE);
            if (p->here->wire_count > 200)
                rig_wire_clear(p->here); /* to nobody */
            if (p->carried == carried)
                break; /* The remaining datagrams have other destinations. */
        }
        rig_pass(p->here, STEP_MS);
        rig_pass(p->there, STEP_MS + (p->hurries && gone % 1000 == 0));
    }
}

static inline struct pair *pair_open(void)
{
    struct pair *p = calloc(1, sizeof(*p));
    p->rng = rng_seeded_init(&p->seeded, 3);
    p->coop_here = coop_of(50, THERE);
    p->coop_there = coop_of(100, HERE);
    p->here = open_at(HERE, 99, &p->coop_here);
    p->there = open_at(THERE, 7, &p->coop_there);
    events_mark();
    return p;
}

static inline void pair_close(struct pair *p)
{
    rig_free(p->here);
    rig_free(p->there);
    free(p);
}

/* 10.9.x.y, which has no pre-shared key at either of the two. */
static inline struct endpoint branch(size_t i)
{
    return (struct endpoint){addr_v4(10, 9, (uint8_t)(i >> 8), (uint8_t)i), GDOI_PORT};
}

static inline void register_at(struct rig *rig, size_t i)
{
    const struct endpoint at = branch(i);
    const struct command command = {
        .type = CMD_MEMBER_REGISTERED,
        .time_ms = rig_wall(rig),
        .u.member_registered = {.group_id = rig_g1(rig)->record.id,
                                .identity = identity_from_addr(&at.addr),
                                .endpoint = at,
                                .offered_generation = rig_g1(rig)->record.generation,
                                .offered_seq = rig_g1(rig)->record.seq}};
    size_t before = rig_registrations(rig);
    rig_apply(rig, &command, NULL, NULL);
    assert_int_equal(rig_registrations(rig), before + 1);
}

static inline void set_barred(struct rig *rig, size_t i, bool barred)
{
    const struct endpoint at = branch(i);
    struct command command = {.type = barred ? CMD_MEMBER_BARRED : CMD_MEMBER_READMITTED,
                              .time_ms = rig_wall(rig)};
    if (barred)
        command.u.member_barred =
            (struct cmd_member_barred){rig_g1(rig)->record.id, identity_from_addr(&at.addr), ""};
    else
        command.u.member_readmitted =
            (struct cmd_member_readmitted){rig_g1(rig)->record.id, identity_from_addr(&at.addr)};
    rig_apply(rig, &command, NULL, NULL);
}

static inline bool is_barred(const struct rig *rig, size_t i)
{
    const struct endpoint at = branch(i);
    const struct identity identity = identity_from_addr(&at.addr);
    return bars_has_identity(&rig->state, rig_g1(rig)->record.id, &identity);
}

static inline size_t elsewhere(struct rig *rig, struct core_elsewhere out[ELSEWHERE_MAX])
{
    const struct identity first = {0};
    bool hears;
    size_t count = core_elsewhere(rig->core, rig_g1(rig), &first, out, &hears);
    assert_true(hears);
    return count;
}

#endif
