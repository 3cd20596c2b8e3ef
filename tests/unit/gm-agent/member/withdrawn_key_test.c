/* withdrawn_key_test.c - which registrations make a member stop accepting a TEK that they do not list.
 *
 * The runway is the series of future TEKs with which servers continue when they have no quorum.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. The group's first TEK has
 * SPI 0x1001 and lasts 3600 s. world_tek() takes an SPI and a lifetime in seconds. */
#include "tests/unit/gm-agent/world.h"

enum { OLD_SPI = 0x1001, NEW_SPI = 0x1002, KEEP_MS = 1000 * TEK_DELETED_KEEP_S_MIN, START_SEQ = 7 };

static struct world *registered_member(bool third_party)
{
    struct world *w = world_open(1, 2);
    w->seq = START_SEQ;
    w->ks[0].third_party = w->ks[1].third_party = third_party;
    world_start(w);
    world_run(w, 2000);
    assert_true(world_accepts_spi(w, OLD_SPI));
    return w;
}

/* The member registers with a server that is at that sequence number and lists only NEW_SPI. */
static void register_again(struct world *w, uint32_t seq)
{
    uint32_t before = w->agent.stats.registrations;
    w->seq = seq;
    w->policy.teks[0] = world_tek(w, NEW_SPI, 3600);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_NEEDS_SIDS});
    for (int i = 0; i < 600 && w->agent.stats.registrations == before; i++)
        world_run(w, 100);
    assert_int_equal(w->agent.stats.registrations, before + 1);
    assert_int_equal(w->out_spi, NEW_SPI);
}

static void expect_kept(struct world *w)
{
    world_run(w, 1000 * (uint64_t)TEK_DELETED_KEEP_S + KEEP_MS);
    assert_true(world_accepts_spi(w, OLD_SPI));
    world_close(w);
}

static void expect_retired(struct world *w)
{
    world_run(w, KEEP_MS - 500);
    assert_true(world_accepts_spi(w, OLD_SPI)); /* Another member may not have received the deletion yet. */
    world_run(w, 500);
    assert_false(world_accepts_spi(w, OLD_SPI));
    world_close(w);
}

static void a_newer_offer_retires_the_teks_that_it_omits(void **state)
{
    (void)state;
    struct world *w = registered_member(false);
    register_again(w, START_SEQ + 2);
    expect_retired(w);
}

static void another_server_of_the_cluster_also_retires_teks(void **state)
{
    (void)state;
    struct world *w = registered_member(false);
    w->ks[0].dead = true;
    register_again(w, START_SEQ + 2);
    expect_retired(w);
}

/* With the same sequence number, the key can only have come from the runway of a partitioned server. */
static void a_server_that_is_not_ahead_retires_nothing(void **state)
{
    (void)state;
    for (uint32_t seq = START_SEQ - 1; seq <= START_SEQ; seq++) {
        struct world *w = registered_member(false);
        register_again(w, seq);
        expect_kept(w);
    }
}

static void a_third_party_server_retires_nothing(void **state)
{
    (void)state;
    struct world *w = registered_member(true);
    register_again(w, START_SEQ + 2);
    expect_kept(w);
}

static void another_cluster_retires_nothing(void **state)
{
    (void)state;
    uint8_t private_key[SIGN_PRIVATE_MAX];
    size_t private_len;
    struct world *w = registered_member(false);
    assert_ok(sign_key_make(SIGN_ECDSA_256, 0, private_key, &private_len, w->public_key, &w->public_len));
    w->policy.kek = world_kek(w, 86400);
    w->ks[0].dead = true;
    register_again(w, START_SEQ + 2);
    expect_kept(w);
}

static void keys_that_are_not_installed_are_not_confirmed(void **state)
{
    (void)state;
    struct world *w = registered_member(false);
    assert_true(key_status_proves(&w->ks[0].report.keys, &w->policy.teks[0]));
    w->apply_err = E_IO;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS}); /* Force a data path update. */
    world_run(w, GM_REPORT_GAP_MS + 1000);
    assert_int_equal(w->ks[0].report.keys.proven_spi, 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newer_offer_retires_the_teks_that_it_omits),
        cmocka_unit_test(another_server_of_the_cluster_also_retires_teks),
        cmocka_unit_test(a_server_that_is_not_ahead_retires_nothing),
        cmocka_unit_test(a_third_party_server_retires_nothing),
        cmocka_unit_test(another_cluster_retires_nothing),
        cmocka_unit_test(keys_that_are_not_installed_are_not_confirmed),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
