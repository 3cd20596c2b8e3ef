/* upstream_take_test.c - what another key server may tell, and what of it is taken: all of a message, or nothing and the reason. */
#include "cluster/keys/tek_follow.h"
#include "server/upstream/take.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { SPI = 0x10000, LIFE_S = 3000 };

static struct tek told_tek(uint32_t spi, uint8_t octet)
{
    struct tek tek = {.spi = spi, .suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256}, .lifetime_s = LIFE_S};
    tek.key.len = (uint16_t)esp_key_len(&tek.suite);
    tek.integrity.len = (uint16_t)esp_integrity_len(&tek.suite);
    memset(tek.key.data, octet, tek.key.len);
    memset(tek.integrity.data, octet, tek.integrity.len);
    return tek;
}

/* What the group's own members could be told. */
static struct group_policy *told(struct ks *ks, size_t teks)
{
    static struct group_policy policy;
    const struct group_config *config = &group_of(ks, 1)->record.config;
    policy =
        (struct group_policy){.has_kek = true, .tek_count = teks, .selector_count = config->selector_count};
    memcpy(policy.selectors, config->selectors, sizeof(policy.selectors));
    for (size_t i = 0; i < teks; i++)
        policy.teks[i] = told_tek(SPI + (uint32_t)i, (uint8_t)i);
    return &policy;
}

static err_t take(struct ks *ks, const struct group_policy *policy, const struct push_received *push,
                  struct taken *out)
{
    err_t err =
        upstream_take(&ks->state, group_of(ks, 1), policy, push, &ks->wrap, &ks->rng, ks->now_ms, out);
    return err == E_OK && out->changes ? apply(ks, &out->command) : err;
}

static void refuses(struct ks *ks, const struct group_policy *policy, const char *words)
{
    struct taken taken;
    size_t before = group_of(ks, 1)->upstream.taken_count;
    assert_err(take(ks, policy, NULL, &taken), E_REFUSED);
    if (strstr(taken.why, words) == NULL)
        fail_msg("%s", taken.why);
    assert_int_equal(group_of(ks, 1)->upstream.taken_count, before);
}

static int follow_setup(void **state)
{
    if (keys_setup(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct command c = {.type = CMD_GROUP_LEADER,
                        .u.group_leader = {.group_id = 1,
                                           .epoch = ks->state.cluster.coop_epoch,
                                           .term = 1,
                                           .leader = LEADER_THERE,
                                           .source = {.servers = {addr_v4(10, 9, 0, 1)},
                                                      .server_count = 1,
                                                      .identity = identity_from_number(3333)}}};
    return apply(ks, &c) == E_OK ? 0 : -1;
}

static void what_cannot_be_handed_on_is_refused_by_name(void **state)
{
    struct ks *ks = *state;
    struct group_policy *policy = told(ks, 2);
    policy->teks[1].covers[0] = 2; /* of two keys, one for the second entry alone */
    refuses(ks, policy, "different ACL entries");
    policy = told(ks, 2);
    policy->teks[1].suite = (struct esp_suite){ESP_3DES, 192, AUTH_HMAC_SHA1};
    refuses(ks, policy, "3DES");
    policy = told(ks, 1);
    policy->teks[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    refuses(ks, policy, "sender IDs");
    policy = told(ks, 1);
    policy->time.attribute = SAT_ATTR_REPLAY_DEFAULT;
    refuses(ks, policy, "anti-replay");
    policy = told(ks, 1);
    policy->selectors[0].dst.bits = 9;
    refuses(ks, policy, "ACL differs");
    policy = told(ks, 1);
    policy->has_kek = false;
    refuses(ks, policy, "no KEK");
}

static void a_key_that_collides_takes_the_others_with_it(void **state)
{
    struct ks *ks = *state;
    struct taken taken;
    struct group_policy *policy = told(ks, 2);
    policy->teks[1].spi = group_of(ks, 1)->record.teks[0].spi; /* of ours */
    refuses(ks, policy, "a different key for an SPI");
    assert_ok(take(ks, told(ks, 1), NULL, &taken));
    assert_int_equal(taken.fresh, 1);
    policy = told(ks, 2);
    policy->teks[0].key.data[5] ^= 1; /* theirs, and another one now */
    refuses(ks, policy, "a different key for an SPI");
    struct group_config config = test_config("red", 4444);
    struct rekey_due due;
    struct command c;
    assert_ok(set_group(ks, &config));
    while (is_rekey_due(ks, &due) && due.group_id == 1) {
        commit_due_rekey(ks);
        finish_acked_push(ks);
    }
    assert_ok(commit_rekey_as(ks, &due, &c));
    policy = told(ks, 2);
    policy->teks[1].spi = c.u.keys_made.rekey.tek.spi;
    refuses(ks, policy, "by this cluster");
}

static void the_same_again_is_no_command(void **state)
{
    struct ks *ks = *state;
    struct taken taken;
    assert_ok(take(ks, told(ks, 2), NULL, &taken));
    assert_ok(take(ks, told(ks, 2), NULL, &taken));
    assert_false(taken.changes);
    ks->now_ms += 100000;
    struct group_policy *policy = told(ks, 2);
    policy->teks[0].lifetime_s = policy->teks[1].lifetime_s = LIFE_S - 100;
    assert_ok(take(ks, policy, NULL, &taken));
    assert_false(taken.changes);
    policy->teks[1].lifetime_s = 1000; /* it ends sooner than it was told */
    assert_ok(take(ks, policy, NULL, &taken));
    assert_true(taken.changes);
    assert_int_equal(taken.fresh, 0);
    assert_in_range(tek_end_ms(tek_follow_find(group_of(ks, 1), SPI + 1)) - ks->now_ms, 999000, 1001000);
    policy->teks[1].lifetime_s = 2000; /* but never later */
    assert_ok(take(ks, policy, NULL, &taken));
    assert_false(taken.changes);
}

static void a_key_that_was_deleted_there_rests(void **state)
{
    struct ks *ks = *state;
    struct taken taken;
    assert_ok(take(ks, told(ks, 1), NULL, &taken));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    struct push_received push = {.deletes = {{.protocol = SAT_ESP, .tek_spi = SPI}}, .delete_count = 1};
    assert_ok(take(ks, NULL, &push, &taken));
    assert_int_equal(taken.command.u.keys_taken.gone[0], SPI);
    assert_in_range(tek_follow_expire_ms(group_of(ks, 1)) - ks->now_ms, 89000, 151000);
    struct group_policy *next = told(ks, 1); /* A later rekey must not revive it. */
    next->teks[0] = told_tek(SPI + 1, 1);
    assert_ok(take(ks, next, &(struct push_received){0}, &taken));
    const struct timeline timeline = timeline_at(group_of(ks, 1), ks->now_ms);
    assert_true(timeline_find(&timeline, SPI)->delete_early);
}

static void there_is_room_for_the_latest(void **state)
{
    struct ks *ks = *state;
    struct taken taken;
    struct group_policy *policy = told(ks, POLICY_TEK_MAX);
    for (size_t i = 0; i < POLICY_TEK_MAX; i++)
        policy->teks[i].lifetime_s = 1000 + 100 * (uint32_t)((i * 3) % POLICY_TEK_MAX);
    assert_ok(take(ks, policy, NULL, &taken));
    const struct upstream_record *up = &group_of(ks, 1)->upstream;
    assert_int_equal(up->taken_count, TAKEN_MAX);
    for (size_t i = 0; i < TAKEN_MAX; i++)
        assert_int_equal(up->taken[i].lifetime_s, 1000 + 100 * (POLICY_TEK_MAX - TAKEN_MAX + i));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_cannot_be_handed_on_is_refused_by_name, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_key_that_collides_takes_the_others_with_it, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(the_same_again_is_no_command, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_key_that_was_deleted_there_rests, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(there_is_room_for_the_latest, follow_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
