/* A member is removed at a random point of a random series of key operations. Another member confirms nothing and
 * misses most rekeys. Every TEK that the removed member can obtain must be deleted
 * early enough for the others to reject it within the deadline. */
#include "base/ignore.h"
#include "cluster/keys/inband.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_claim.h"
#include "proto/wire/vendor_id.h"
#include "tests/unit/cluster/keys/keys_fixture.h"
#include "tests/unit/storage/random_record.h"

enum {
    SEEDS = 200,
    DEADLINE_MS = 120000,
    TICK_MS = 500,
    HISTORY_MS = 90000, /* before the removal */
    MEMBERS = 3,        /* The first is removed, and the second is silent. */
};

struct run {
    struct ks *ks;
    struct draw d;
    struct group_config config;
    bool in_band;
    uint8_t peer_level;
    uint32_t known_generation; /* of the last rekey that the removed member can read; 0 before the removal */
    bool follows_rekeys;
    bool is_acknowledged; /* The silent member has answered this push. */
};

static const struct ks_group *group(const struct run *run)
{
    return group_of(run->ks, 1);
}

static void admit(struct run *run, uint8_t n)
{
    const struct group_record *r = &group(run)->record;
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    struct cmd_member_admitted *m = &c.u.member_admitted;
    *m = (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                     .identity = member_id(n),
                                                     .endpoint = {addr_v4(10, 2, 2, n), 848},
                                                     .sid_request = run->config.sid_bits != 0,
                                                     .offered_generation = r->generation,
                                                     .offered_seq = r->seq},
                                      .proof = PROOF_PSK,
                                      .peer_level = run->peer_level,
                                      .protocol.gikev2 = run->in_band};
    m->proof_tag = ks_claim_tag(&run->ks->state, m->proof, &m->registered.endpoint.addr);
    assert_ok(apply(run->ks, &c));
}

/* Does what the primary does in one tick. A push with a silent member lasts as long as it may. */
static void tick(struct run *run)
{
    struct ks *ks = run->ks;
    struct rekey_due due;
    uint64_t push_ms = 1000 * (uint64_t)run->config.retransmit_s * (run->config.retransmit_count + 1);
    ks->now_ms += TICK_MS;
    if (group(run)->pushing &&
        (run->is_acknowledged || ks->now_ms >= group(run)->rekey.created_ms + push_ms ||
         schedule_is_waiting(&ks->state, group(run), ks->now_ms)))
        finish_acked_push(ks);
    while (is_rekey_due(ks, &due)) {
        struct cmd_keys_made made = commit_due_rekey(ks);
        run->is_acknowledged = draw_below(&run->d, 4) == 0;
        run->follows_rekeys &= !made.is_reset;
        if (run->follows_rekeys)
            run->known_generation = made.rekey.generation;
        if (made.is_reset)
            admit(run, MEMBERS);
        if (made.is_reset && run->known_generation == 0)
            admit(run, 1);
    }
}

/* A reset that is in progress at the removal extends the deadline, so most runs have none before it. */
static void operate(struct run *run, unsigned per_minute, bool after_removal)
{
    struct ks *ks = run->ks;
    if (draw_below(&run->d, 60000 / TICK_MS) >= per_minute)
        return;
    switch (draw_below(&run->d, after_removal ? 7 : 5)) {
    case 0:
        assert_ok(request_keys(ks, REQUEST_REKEY));
        break;
    case 1:
        assert_ok(request_keys(ks, REQUEST_REPLACE));
        break;
    case 2:
        /* It is refused while a group uses the previous one. */
        IGNORE(set_signing_key(ks, ks->state.signing.version + 1));
        break;
    case 3:
        run->config.selectors[0].dst.addr.bytes[0]++;
        assert_ok(set_group(ks, &run->config));
        break;
    case 4:
        run->config.sid_bits = run->config.sid_bits == 0 ? 0 : 24 - run->config.sid_bits; /* 8 or 16 */
        assert_ok(set_group(ks, &run->config));
        break;
    case 5:
        run->config.rekey_group = (struct endpoint){addr_v4(239, 1, 1, 1), 848};
        assert_ok(set_group(ks, &run->config));
        break;
    default:
        assert_ok(request_keys(ks, REQUEST_RESET));
        break;
    }
}

static bool has_known_tek(const struct run *run)
{
    const struct group_record *r = &group(run)->record;
    for (size_t i = 0; i < r->tek_count; i++)
        if (r->teks[i].generation <= run->known_generation && tek_end_ms(&r->teks[i]) > run->ks->now_ms)
            return true;
    return false;
}

static struct run open_run(uint64_t seed, bool in_band, uint8_t peer_level)
{
    void *ks = NULL;
    if (ks_setup_ready(&ks) != 0 || raise_to_keys_level(ks) != 0)
        abort();
    struct run run = {
        .ks = ks, .config = test_config("blue", 3333), .in_band = in_band, .peer_level = peer_level};
    draw_init(&run.d, seed);
    run.ks->skip_reload_check = true;
    run.config.protocol = in_band ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    run.config.tek_lifetime_s = draw_below(&run.d, 2) ? 3600 : 180 + draw_below(&run.d, 300);
    if (draw_below(&run.d, 2)) {
        run.config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
        run.config.sid_bits = 8;
    }
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CLUSTER_LEVEL}));
    assert_ok(set_group(ks, &run.config));
    commit_due_rekey(ks);
    for (unsigned n = 1; n <= MEMBERS; n++)
        admit(&run, (uint8_t)n);
    return run;
}

static void close_run(struct run *run)
{
    void *ks = run->ks;
    ks_teardown(&ks);
}

static void remove_member(struct run *run)
{
    run->known_generation = group(run)->record.generation;
    run->follows_rekeys = !run->in_band;
    assert_ok(apply(run->ks,
                    &(struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {1, member_id(1), ""}}));
}

/* The same for a member with a replaced credential. A KEK renewal requests this reset too. */
static void clear_members(struct run *run)
{
    run->known_generation = group(run)->record.generation;
    run->follows_rekeys = true;
    assert_ok(request_keys(run->ks, REQUEST_RESET));
}

static void check_deadline(uint64_t seed)
{
    struct run run = open_run(seed, seed % 4 != 1, PEER_LEVEL);
    unsigned per_minute = 1 + draw_below(&run.d, 6);
    for (uint64_t passed_ms = 0; passed_ms < HISTORY_MS; passed_ms += TICK_MS) {
        operate(&run, per_minute, false);
        tick(&run);
    }
    /* A reset for a new sender ID length may be in progress, and must end first. */
    uint64_t deadline_ms = group(&run)->keys.reset_seq != 0 ? 2 * DEADLINE_MS : DEADLINE_MS;
    if (seed % 3 == 0)
        clear_members(&run);
    else
        remove_member(&run);
    /* Members accept a deleted TEK until the last awaited copy of the deletion has been sent. */
    uint64_t last_ms = run.ks->now_ms + deadline_ms - timing_deletion_ms(group(&run));
    while (has_known_tek(&run)) {
        if (run.ks->now_ms >= last_ms)
            fail_msg("seed %llu misses the deadline", (unsigned long long)seed);
        operate(&run, per_minute, true);
        tick(&run);
    }
    close_run(&run);
}

static void other_key_operations_do_not_delay_a_removal(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        check_deadline(seed);
}

/* It keeps the TEKs that its registration omits, and has no IKE SA when the deletion is sent. */
static void an_older_agent_learns_of_a_deletion_during_a_reset(void **state)
{
    (void)state;
    static struct inband_update update;
    struct inband_held held;
    struct run run = open_run(1, true, PEER_CONFIRMS - 1);
    struct ks *ks = run.ks;
    uint32_t spi = group(&run)->record.teks[0].spi;
    remove_member(&run);
    while (!group(&run)->pushing)
        tick(&run);
    assert_ok(request_keys(ks, REQUEST_RESET));
    while (has_known_tek(&run))
        tick(&run);
    assert_true(ks->now_ms < timeline_reset_end_ms(group(&run)));
    inband_init(&held, group(&run), &update.policy, group(&run)->record.seq, ks->now_ms);
    assert_ok(inband_next(&ks->state, group(&run), &ks->wrap, CONTACT_WHOLE, ks->now_ms, &held, &update));
    assert_int_equal(update.content.delete_count, 1);
    assert_int_equal(update.content.deletes[0].tek_spi, spi);
    group_policy_close(&update.policy);
    close_run(&run);
}

/* The first recipient of the deletion would reject the old TEK before the last one has stopped sending with it. */
static void a_replacement_awaits_late_members_if_its_deletion_is_slow(void **state)
{
    (void)state;
    struct run run = open_run(1, false, PEER_LEVEL);
    run.config.retransmit_s = 30;
    run.config.tek_lifetime_s = 3600;
    assert_ok(set_group(run.ks, &run.config));
    assert_ok(request_keys(run.ks, REQUEST_REPLACE));
    while (!group(&run)->pushing)
        tick(&run);
    assert_true(group(&run)->keys.replacement.expedited);
    run.ks->now_ms += 60000;
    finish_acked_push(run.ks);
    const struct timeline t = timeline_at(group(&run), run.ks->now_ms);
    assert_true(t.teks[0].superseded_ms >= t.teks[t.count - 1].activate_ms + 60000);
    close_run(&run);
}

static void an_in_band_eviction_shortens_a_reset_and_awaits_no_late_member(void **state)
{
    (void)state;
    struct run run = open_run(1, true, PEER_LEVEL);
    run.ks->now_ms += 10000;
    const uint64_t window_ms = timing_reset_window_ms(group(&run), run.ks->now_ms);
    remove_member(&run);
    assert_true(timing_reset_window_ms(group(&run), run.ks->now_ms) < window_ms);
    commit_due_rekey(run.ks);
    const uint64_t superseded_ms = timeline_at(group(&run), run.ks->now_ms).teks[0].superseded_ms;
    run.ks->now_ms += 20000;
    finish_acked_push(run.ks);
    assert_int_equal(timeline_at(group(&run), run.ks->now_ms).teks[0].superseded_ms, superseded_ms);
    close_run(&run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(other_key_operations_do_not_delay_a_removal),
        cmocka_unit_test(an_older_agent_learns_of_a_deletion_during_a_reset),
        cmocka_unit_test(a_replacement_awaits_late_members_if_its_deletion_is_slow),
        cmocka_unit_test(an_in_band_eviction_shortens_a_reset_and_awaits_no_late_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
