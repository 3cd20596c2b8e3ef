/* delivery_sim_test.c - the server core rekeys thousands of members through the simulator's bottleneck link.
 * A member is reduced to its round-trip time and a real acknowledgement. */
#include <sys/param.h>

#include "cluster/keys/key_download.h"
#include "cluster/keys/key_material.h"
#include "cluster/state/ks_claim.h"
#include "server/group/delivery.h"
#include "tests/sim/product/uplink.h"
#include "tests/unit/server/member.h"

enum { MEMBERS_MAX = 10000, WHEEL_MS = 1 << 16, ACKS_MAX = 8 * MEMBERS_MAX, RUN_MS = 400000 };
enum plant { PLANT_NONE, PLANT_UNPACED, PLANT_FIXED_ACTIVATION };

struct scenario {
    const char *name;
    unsigned members, entries, kbit_s, rtt_ms;
    unsigned rtt_spread_ms, queue_ms, loss_percent, offline_percent, mute_percent, max_rate_kbps;
    bool no_acks;
};

static struct world {
    struct scenario s;
    enum plant plant;
    struct rig *rig;
    struct sim_uplink link;
    struct push_ack_key key;
    uint64_t random, wire_len, last_ms;
    unsigned missing, sent, ack_count;
    bool has_key[MEMBERS_MAX];
    unsigned wheel[WHEEL_MS]; /* acknowledgements by arrival time, as index + 1 */
    struct {
        unsigned member, next;
    } acks[ACKS_MAX];
} w;

static struct endpoint endpoint_of(unsigned i)
{
    return (struct endpoint){addr_v4(10, 2, (uint8_t)(i >> 8), (uint8_t)i), GDOI_PORT};
}

static bool is_lost(void)
{
    w.random = w.random * 6364136223846793005u + 1442695040888963407u;
    return (w.random >> 33) % 100 < w.s.loss_percent;
}

static void transmit(unsigned i)
{
    unsigned rtt_ms = w.s.rtt_ms + i * 7919 % (w.s.rtt_spread_ms + 1);
    uint64_t at_ms = uplink_send(&w.link, w.rig->mono_ms, w.wire_len);
    w.sent++;
    if (at_ms == 0 || i % 100 < w.s.offline_percent || is_lost())
        return;
    if (!w.has_key[i]) {
        w.has_key[i] = true;
        w.missing--;
        w.last_ms = MAX(w.last_ms, at_ms + rtt_ms / 2);
    }
    if (w.s.no_acks || i % 100 < w.s.mute_percent || is_lost())
        return;
    unsigned *slot = &w.wheel[(at_ms + rtt_ms) % WHEEL_MS];
    assert_true(w.ack_count < ACKS_MAX);
    w.acks[w.ack_count].member = i;
    w.acks[w.ack_count].next = *slot;
    *slot = ++w.ack_count;
}

static size_t send_many(void *context, const struct addr *local, struct bytes datagram,
                        const struct endpoint *to, size_t count)
{
    (void)context;
    (void)local;
    w.wire_len = datagram.len + 8 + 34 * howmany(datagram.len + 8, 1480);
    for (size_t i = 0; i < count; i++)
        transmit((unsigned)to[i].addr.bytes[2] << 8 | to[i].addr.bytes[3]);
    return count;
}

static void step(void)
{
    const struct ks_group *group = rig_g1(w.rig);
    for (unsigned *slot = &w.wheel[++w.rig->mono_ms % WHEEL_MS]; *slot != 0; *slot = w.acks[*slot - 1].next) {
        uint8_t buffer[PUSH_ACK_LEN_MAX];
        struct writer out = writer_over(buffer, sizeof(buffer));
        struct ike_path path = {.peer = endpoint_of(w.acks[*slot - 1].member)};
        assert_ok(push_ack_build(&w.key, group->record.seq, &path.peer.addr, false, &out));
        core_datagram(w.rig->core, &path, writer_bytes(&out));
    }
    if (w.plant == PLANT_UNPACED)
        delivery_find(w.rig->core, group->rekey.kek_spi)->pacer.min_kbps = 10000000;
    if (core_wake_ms(w.rig->core) <= w.rig->mono_ms)
        rig_settle(w.rig);
}

static void world_open(const struct scenario *s, enum plant plant)
{
    memset(&w, 0, sizeof(w));
    w.s = *s;
    w.plant = plant;
    struct rig *rig = w.rig = rig_new();
    struct group_config *config = &rig->groups[0];
    config->ack = s->no_acks ? KEK_ACK_NONE : KEK_ACK_SHA256;
    config->max_rate_kbps = s->max_rate_kbps;
    config->selector_count = s->entries;
    for (unsigned i = 0; i < s->entries; i++)
        config->selectors[i] = (struct selector){.src = {addr_v4(192, 168, (uint8_t)i, 0), 24},
                                                 .dst = {addr_v4(192, 168, 0, 0), 16}};
    rig->psks[0].peer = (struct prefix){addr_v4(10, 2, 0, 0), 16};
    rig->config.psk_count = 1;
    core_ready(rig->core, true);
    rig_pass(rig, 3000);
    rig->core->ports.send_many = send_many;
    const struct ks_group *group = rig_g1(rig);
    struct command command = {.type = CMD_MEMBER_ADMITTED, .time_ms = rig_wall(rig)};
    for (unsigned i = 0; i < s->members; i++) {
        struct endpoint at = endpoint_of(i);
        command.u.member_admitted =
            (struct cmd_member_admitted){.registered = {.group_id = group->record.id,
                                                        .identity = identity_from_addr(&at.addr),
                                                        .endpoint = at,
                                                        .offered_generation = group->record.generation},
                                         .proof = PROOF_PSK,
                                         .proof_tag = ks_claim_tag(&rig->state, PROOF_PSK, &at.addr),
                                         .peer_level = i % 100 < s->mute_percent ? PEER_FOREIGN : PEER_LEVEL};
        rig_apply(rig, &command, NULL, NULL);
    }
    assert_int_equal(group->members.count, s->members);
    struct kek kek;
    assert_ok(key_material_open_kek(&rig->state, group, &group->record.kek, &rig->wrap, rig_wall(rig), &kek));
    if (!s->no_acks)
        assert_ok(push_ack_key_derive(&w.key, &kek));
    if (plant == PLANT_FIXED_ACTIVATION)
        rig->state.groups[0]->rekey_len = 0;
}

struct outcome {
    bool in_time; /* Every member had the key before the first one used it. */
    uint64_t took_ms, ideal_ms, activation_ms;
};

static struct outcome rekey(void)
{
    const struct ks_group *group = rig_g1(w.rig);
    uint64_t start_ms = w.rig->mono_ms;
    memset(w.has_key, 0, sizeof(w.has_key));
    memset(w.wheel, 0, sizeof(w.wheel));
    w.sent = w.ack_count = 0;
    w.missing = w.s.members * (100 - w.s.offline_percent) / 100;
    w.link = (struct sim_uplink){.kbit_s = w.s.kbit_s, .queue_ms = w.s.queue_ms != 0 ? w.s.queue_ms : 50};
    assert_ok(
        core_ask_keys(w.rig->core, "G1", &(struct core_key_request){.what = REQUEST_REKEY}, NULL, NULL));
    rig_settle(w.rig);
    assert_true(group->pushing);
    struct outcome o = {.activation_ms = group->keys.schedules[group->keys.schedule_count - 1].activate_ms -
                                         rig_wall(w.rig)};
    while (group->pushing && w.rig->mono_ms < start_ms + RUN_MS)
        step();
    assert_false(group->pushing);
    assert_null(core_engine_fault(w.rig->core));
    o.took_ms = w.last_ms - start_ms;
    o.ideal_ms = 8 * w.wire_len * w.s.members / w.s.kbit_s + (w.s.rtt_ms + w.s.rtt_spread_ms) / 2;
    o.in_time = w.missing == 0 && o.took_ms < o.activation_ms;
    print_message(
        "%-18s %6u ms, minimum %6u, activation %3u s, %5u sent, %5u dropped, %u missing, %u kbit/s\n",
        w.s.name, (unsigned)o.took_ms, (unsigned)o.ideal_ms, (unsigned)o.activation_ms / 1000, w.sent,
        (unsigned)w.link.dropped, w.missing, group->record.delivery_kbps);
    rig_pass(w.rig, o.activation_ms + KEYS_SETTLE_MS);
    return o;
}

static struct outcome rekey_once(struct scenario s, enum plant plant)
{
    world_open(&s, plant);
    struct outcome o = rekey();
    rig_free(w.rig);
    return o;
}

static const struct scenario slow_links[] = {
    {"reference", 10000, 20, 10000, 40, .rtt_spread_ms = 110, .loss_percent = 1},
    {"short ACL", 4000, 1, 10000, .rtt_ms = 40},
    {"long ACL", 2000, 250, 10000, .rtt_ms = 40},
    {"1 Mbit/s", 1000, 20, 1000, .rtt_ms = 40},
    {"100 Mbit/s", 4000, 60, 100000, .rtt_ms = 40},
    {"satellite", 3000, 60, 10000, .rtt_ms = 600},
    {"mixed distances", 3000, 60, 10000, 10, .rtt_spread_ms = 600},
    {"deep queue", 2000, 20, 10000, 40, .queue_ms = 3000},
    {"20% offline", 2000, 20, 10000, 40, .offline_percent = 20},
};

static void delivery_takes_at_most_half_longer_than_the_link_needs(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(slow_links); i++) {
        world_open(&slow_links[i], PLANT_NONE);
        for (int measured = 0; measured < 2; measured++) {
            struct outcome o = rekey();
            assert_true(o.in_time && 2 * o.took_ms <= 3 * o.ideal_ms);
        }
        rig_free(w.rig);
    }
}

static void a_fast_link_is_used_and_may_become_slow(void **state)
{
    (void)state;
    world_open(&(struct scenario){"LAN", 5000, 1, 10000000, .rtt_ms = 1}, PLANT_NONE);
    assert_true(rekey().took_ms <= 5000 / PUSH_BATCH + 4);
    assert_true(rekey().activation_ms == 21000);
    assert_true(w.sent == 5000);
    w.s.kbit_s = 10000;
    w.s.rtt_ms = 40;
    struct outcome o = rekey();
    assert_true(o.in_time && 2 * o.took_ms <= 3 * o.ideal_ms);
    assert_true(timing_delivery_kbps(rig_g1(w.rig)) > KEYS_DEFAULT_KBPS);
    struct command elect = {
        .type = CMD_ELECT, .time_ms = rig_wall(w.rig), .u.elect.epoch = w.rig->state.cluster.coop_epoch + 1};
    rig_apply(w.rig, &elect, NULL, NULL);
    assert_int_equal(timing_delivery_kbps(rig_g1(w.rig)), KEYS_DEFAULT_KBPS);
    rig_free(w.rig);
}

static void the_default_rate_and_the_limit_overflow_no_queue(void **state)
{
    (void)state;
    static const struct scenario all[] = {
        {"no acks", 1000, 20, 5000, 40, .no_acks = true},
        {"request ignored", 1000, 20, 5000, 40, .mute_percent = 100},
        {"80% never answer", 1000, 20, 5000, 40, .mute_percent = 80},
        {"30% never answer", 2000, 20, 10000, 40, .mute_percent = 30},
        {"limit", 1000, 20, 3000, 40, .max_rate_kbps = 2900},
        {"low limit", 26, 1, 96, 40, .max_rate_kbps = 64, .queue_ms = 200},
        {"limit, no acks", 1000, 20, 3000, 40, .max_rate_kbps = 2900, .no_acks = true},
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        assert_true(rekey_once(all[i], PLANT_NONE).in_time);
        assert_true(w.link.dropped == 0 || all[i].mute_percent % 100 != 0); /* A mixed group is probed. */
    }
}

static void renewal_ends_before_routers_register_again(void **state)
{
    (void)state;
    world_open(&(struct scenario){"renewal", 1000, 20, 5000, 40, .max_rate_kbps = 200, .no_acks = true},
               PLANT_NONE);
    const struct ks_group *group = rig_g1(w.rig);
    const struct tek_record *tek = &group->record.teks[0];
    w.missing = w.s.members;
    rig_pass(w.rig, tek->created_ms + 900 * (uint64_t)tek->lifetime_s - rig_wall(w.rig));
    assert_int_equal(w.missing, 0);
    assert_true(w.sent >= 2 * w.s.members);
    struct group_policy policy;
    assert_ok(key_download_build(&w.rig->state, group, NULL, NULL, PEER_LEVEL, CONTACT_WHOLE, rig_wall(w.rig),
                                 &policy));
    assert_true(policy.deactivation_s > policy.activation_s + timing_delivery_s(group));
    rig_free(w.rig);
}

static void planted_faults_are_found(void **state)
{
    (void)state;
    assert_false(rekey_once(slow_links[0], PLANT_UNPACED).in_time);
    assert_false(rekey_once(slow_links[2], PLANT_FIXED_ACTIVATION).in_time);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(delivery_takes_at_most_half_longer_than_the_link_needs),
        cmocka_unit_test(a_fast_link_is_used_and_may_become_slow),
        cmocka_unit_test(the_default_rate_and_the_limit_overflow_no_queue),
        cmocka_unit_test(renewal_ends_before_routers_register_again),
        cmocka_unit_test(planted_faults_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
