/* A replaced key ends its holder's access, and the other agents lose no traffic. */
#include "cluster/keys/old_credentials.h"
#include "cluster/state/ks_psk.h"
#include "tests/unit/server/group/network.h"

enum { SECOND_DEADLINE_MS = 15 * 60000 };

static struct psk_record seal_key(struct rig *rig, struct prefix peer, const char *secret)
{
    struct psk_record key;
    assert_ok(ks_psk_seal(&rig->state, &rig->wrap, &rig->rng, &peer, bytes_of_text(secret), &key));
    return key;
}

static void enrol(struct network *n, size_t site, const char *secret)
{
    struct rig *rig = n->rig;
    const struct prefix peer = {n->sites[site].config.local.addr, 32};
    struct command set = {.type = CMD_ENROL_SET, .time_ms = rig_wall(rig)};
    struct command used = {.type = CMD_ENROL_USED, .time_ms = rig_wall(rig)};
    set.u.enrol_set =
        (struct cmd_enrol_set){peer, .enrolment = {.group_id = 1, .expires_ms = set.time_ms + 1}};
    used.u.enrol_used = (struct cmd_enrol_used){peer, .psk = seal_key(rig, peer, secret).psk};
    rig_apply(rig, &set, NULL, NULL);
    rig_apply(rig, &used, NULL, NULL);
    assert_int_not_equal(ks_psk_enrolled(&rig->state, &peer.addr)->psk.len, 0);
}

static void restart_with_key(struct network *n, struct test_site *site, const char *secret)
{
    agent_close(&site->agent);
    secret_close(&site->config.psk);
    assert_ok(secret_set(&site->config.psk, bytes_of_text(secret)));
    agent_init(&site->agent, &site->config, &n->rig->rng, accept_policy);
    step(n->rig, site, (struct agent_event){.kind = AGENT_EVENT_START});
    for (int i = 0; i < 2000 / TICK_MS; i++)
        tick(n);
    assert_int_not_equal(site->agent.keys.teks.out_spi, 0);
}

static void a_new_enrolment_ends_the_old_key_in_120_s_and_the_next_in_15_minutes(UNUSED void **state)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    for (size_t i = 0; i < AGENTS; i++)
        enrol(n, i, RIG_PSK);
    network_start(n);
    events_mark();
    n->sites[0].offline = n->sites[3].offline =
        true; /* Site 3 is authorized, and never confirms the reset. */
    const uint64_t first_ms = n->rig->mono_ms;
    enrol(n, 0, "the key of the first spare router");
    run(n, FAST_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 1);

    const uint64_t second_ms = n->rig->mono_ms;
    enrol(n, 1, "the key of the second spare router");
    assert_true(FAST_MS + await_cut_off(n, 0) <= DEADLINE_MS);

    rig_kill_core(n->rig); /* The next primary has only the replicated state. */
    rig_open_core(n->rig);
    core_ready(n->rig->core, true);
    run(n, first_ms + OLD_CREDENTIALS_GAP_MS - n->rig->mono_ms);
    assert_int_equal(events_since(KS_GROUP_RESET), 1);
    n->sites[1].offline = true;
    assert_true(shares_a_key(n, &n->sites[1]));
    await_cut_off(n, 1);
    assert_false(shares_a_key(n, &n->sites[1]));
    assert_true(n->rig->mono_ms - second_ms <= SECOND_DEADLINE_MS - FAST_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 2);
    network_close(n);
}

static void set_secret(struct rig *rig, size_t key, const char *secret)
{
    secret_close(&rig->psks[key].secret);
    assert_ok(secret_set(&rig->psks[key].secret, bytes_of_text(secret)));
    rig_reload(rig);
}

static void a_new_secret_for_one_address_ends_the_old_one_in_120_s(UNUSED void **state)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->psks[0].peer = (struct prefix){n->sites[0].config.local.addr, 32};
    set_secret(n->rig, 0, RIG_PSK);
    network_start(n);
    n->sites[0].offline = true;
    set_secret(n->rig, 0, "the next secret of this router");
    assert_true(await_cut_off(n, 0) <= DEADLINE_MS);
    network_close(n);
}

static void a_shared_secret_ends_when_the_last_member_has_the_new_one(UNUSED void **state)
{
    static const char secret[] = "the next secret of all branches";
    struct network *n = network_open(CLUSTER_LEVEL);
    events_mark();
    set_secret(n->rig, 1, secret); /* the key for 10.1.14.0/24 */
    for (size_t i = 0; i < AGENTS; i++) {
        run(n, DEADLINE_MS);
        assert_int_equal(events_since(KS_GROUP_RESET), 0);
        restart_with_key(n, &n->sites[i], secret);
    }
    run(n, DEADLINE_MS);
    assert_int_equal(events_since(KS_GROUP_RESET), 1);
    assert_false(old_credentials_hold_kek(&n->rig->state, rig_g1(n->rig), rig_wall(n->rig)));
    network_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_enrolment_ends_the_old_key_in_120_s_and_the_next_in_15_minutes),
        cmocka_unit_test(a_new_secret_for_one_address_ends_the_old_one_in_120_s),
        cmocka_unit_test(a_shared_secret_ends_when_the_last_member_has_the_new_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
