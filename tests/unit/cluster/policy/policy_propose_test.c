/* What an act does to the state. Every command is also loaded from its rows and compared (ks_fixture.h). */
#include "cluster/access/bars.h"
#include "cluster/state/ks_signing.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static struct policy_spec groups_of(const struct group_config *groups, size_t count)
{
    return (struct policy_spec){.has_groups = true, .groups = groups, .group_count = count};
}

static const struct ks_group *named(const struct ks *ks, const char *name)
{
    return ks_state_group_by_name(&ks->state, name);
}

static void an_act_is_one_revision(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    struct policy_spec wanted = groups_of(groups, 2);
    wanted.has_psks = true;
    wanted.psks = &psk;
    wanted.psk_count = 1;
    assert_int_equal(policy_revision(&ks->state), 1);
    struct policy_result answer = act(ks, &wanted);
    assert_ok(answer.err);
    assert_true(answer.changed);
    assert_int_equal(answer.revision, 2);
    assert_int_equal(ks->state.group_count, 2);
    struct addr member = addr_v4(10, 2, 3, 4);
    assert_non_null(ks_psk_for_peer(&ks->state, &member));
    answer = act(ks, &wanted);
    assert_ok(answer.err);
    assert_false(answer.changed);
    assert_int_equal(answer.revision, 2);
}

static void an_absent_section_says_nothing_and_an_empty_one_removes(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    assert_ok(act(ks, &wanted).err);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    wanted = (struct policy_spec){.has_psks = true, .psks = &psk, .psk_count = 1};
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(ks->state.group_count, 1);
    wanted = groups_of(NULL, 0);
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(ks->state.group_count, 0);
    assert_int_equal(ks->state.psks.count, 1);
}

static void an_act_for_an_older_revision_is_refused_with_the_present_one(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    assert_int_equal(act_for(ks, &wanted, 1).revision, 2);
    blue.tek_lifetime_s = 7200;
    struct policy_result answer = act_for(ks, &wanted, 1);
    assert_err(answer.err, E_STALE);
    assert_int_equal(answer.revision, 2);
    assert_non_null(strstr(answer.why, "revision is 2"));
    assert_int_equal(named(ks, "blue")->record.config.tek_lifetime_s, 3600);
    assert_err(act_for(ks, &wanted, 3).err, E_NO_QUORUM); /* this server is behind, and does not know */
}

/* What policy_propose looks at first is looked at again when the act is applied: another may have been faster. */
static void an_act_that_was_overtaken_is_refused_by_the_state_too(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    assert_ok(act(ks, &wanted).err);
    struct command c = {.type = CMD_POLICY_COMMIT,
                        .u.policy_commit = {.change_id = {1}, .revision = 1, .author = "eve"}};
    assert_err(apply(ks, &c), E_STALE);
    assert_int_equal(ks->result.revision, 2);
    c.u.policy_commit.revision = 2;
    c.u.policy_commit.part_count = 1;
    assert_err(apply(ks, &c), E_MISSING);
    assert_int_equal(policy_revision(&ks->state), 2);
}

static void an_act_that_is_sent_twice_gets_the_same_answer(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec wanted = groups_of(groups, 1), other = groups_of(groups, 2);
    struct policy_result first = act_as(ks, &wanted, 1, 77);
    assert_ok(act(ks, &other).err);
    struct policy_result again = act_as(ks, &wanted, 1, 77);
    assert_ok(again.err);
    assert_int_equal(again.revision, first.revision);
    assert_true(again.changed);
    assert_int_equal(ks->state.group_count, 2);
}

static void what_cannot_be_done_in_full_is_not_done_in_part(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2), test_config("red", 3)};
    struct policy_spec wanted = groups_of(groups, 3);
    struct policy_result answer = act(ks, &wanted);
    assert_err(answer.err, E_EXISTS);
    assert_string_equal(answer.why, "duplicate group name red");
    strcpy(groups[2].name, "green");
    groups[2].identity = groups[0].identity;
    answer = act(ks, &wanted);
    assert_err(answer.err, E_EXISTS);
    assert_string_equal(answer.why, "groups blue and green have the same identity");
    assert_int_equal(ks->state.group_count, 0);
    assert_int_equal(policy_revision(&ks->state), 1);
}

/* Parts as no policy_parts_make would make them. */
static err_t raw_act(struct ks *ks, struct command *subs, size_t count)
{
    static uint8_t blob[POLICY_BLOB_MAX];
    struct writer w = writer_over(blob, sizeof(blob));
    for (size_t i = 0; i < count; i++)
        assert_ok(command_encode(&w, &subs[i], CLUSTER_LEVEL));
    struct command c = {.type = CMD_POLICY_PART,
                        .u.policy_part = {.change_id = {9}, .blob = writer_bytes(&w)}};
    assert_ok(apply(ks, &c));
    c = (struct command){.type = CMD_POLICY_COMMIT,
                         .u.policy_commit = {.change_id = {9},
                                             .part_count = 1,
                                             .part_digest = ks_parts_digest(0, writer_bytes(&w)),
                                             .revision = policy_revision(&ks->state),
                                             .author = "eve"}};
    return apply(ks, &c);
}

static void parts_that_are_none_are_refused_and_forgotten(void **state)
{
    struct ks *ks = *state;
    static struct command subs[2];
    subs[0] = (struct command){.type = CMD_ELECT, .u.elect.epoch = 2};
    assert_err(raw_act(ks, subs, 1), E_RANGE);
    subs[0] = (struct command){.type = CMD_GROUP_SET,
                               .u.group_set.config = (struct group_config[]){test_config("blue", 1)}};
    subs[1] = (struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(raw_act(ks, subs, 2), E_RANGE); /* out of order */
    subs[1] = subs[0];
    assert_err(raw_act(ks, subs, 2), E_EXISTS);
    subs[0] = (struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(raw_act(ks, subs, 1), E_UNKNOWN_GROUP);
    subs[0] = (struct command){.type = CMD_PSK_SET,
                               .u.psk_set.psk = {.peer = {addr_v4(10, 0, 0, 0), 8}, .psk = {40, {1}}}};
    subs[1] = subs[0];
    assert_err(raw_act(ks, subs, 2), E_RANGE);
    subs[0] = (struct command){.type = CMD_ANCHOR_DELETE, .u.anchor_delete.name = "root"};
    assert_err(raw_act(ks, subs, 1), E_NOT_FOUND);
    assert_null(ks->state.policy.parts);
    assert_int_equal(ks->state.policy.revision_count, 0);
}

static void parts_of_an_act_that_never_came_make_room(void **state)
{
    struct ks *ks = *state;
    static uint8_t blob[POLICY_BLOB_MAX];
    struct command c = {.type = CMD_POLICY_PART, .u.policy_part.blob = BYTES_OF(blob)};
    size_t room = PARTS_BYTES_MAX / POLICY_BLOB_MAX;
    ks->quick = true; /* 16 MB are not compared each time */
    for (size_t i = 0; i < room; i++) {
        c.u.policy_part.change_id[0] = (uint8_t)(i / POLICY_PART_MAX);
        c.u.policy_part.index = (uint16_t)(i % POLICY_PART_MAX);
        assert_ok(apply(ks, &c));
    }
    c.u.policy_part.change_id[0] = 200;
    assert_err(apply(ks, &c), E_FULL);
    ks->now_ms += PARTS_LIFETIME_MS;
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.policy.part_bytes, sizeof(blob));
    ks->quick = false;
    assert_ok(apply(ks, &c));
}

static void a_renamed_group_is_the_same_one(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec wanted = groups_of(groups, 2);
    key_all(ks);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_ok(join(ks, 1, 7));
    strcpy(groups[0].name, "red");
    strcpy(groups[1].name, "blue");
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(named(ks, "red")->record.id, 1);
    assert_int_equal(named(ks, "blue")->record.id, 2);
    assert_true(named(ks, "red")->record.has_kek);
    assert_non_null(member_of(ks, 1, 7));
    assert_int_equal(ks->state.policy.removed_count, 0);
}

static void an_identity_moves_to_another_name_in_one_act(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec wanted = groups_of(groups, 2);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 2));
    struct group_config blue = test_config("blue", 2); /* 1 goes, 2 is called blue */
    wanted = groups_of(&blue, 1);
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(ks->state.group_count, 1);
    assert_int_equal(named(ks, "blue")->record.id, 2);
    assert_true(named(ks, "blue")->record.has_kek);
}

static void a_removed_group_rests_and_goes_on_where_it_stood(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1), none = groups_of(NULL, 0);
    key_all(ks);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_ok(join(ks, 1, 7));
    assert_ok(new_keys(ks, 1)); /* its push is under way */
    struct group_record before = group_of(ks, 1)->record;
    struct policy_result answer = act(ks, &none);
    assert_int_equal(answer.hits.by_group, 1);
    assert_null(ks_state_group_by_identity(&ks->state, &blue.identity));
    assert_int_equal(ks->state.policy.removed_count, 1);
    ks->now_ms += 60000;
    strcpy(blue.name, "azure");
    assert_ok(act(ks, &wanted).err);
    const struct ks_group *after = named(ks, "azure");
    assert_int_equal(after->record.id, 1);
    assert_int_equal(after->record.seq, before.seq);
    assert_int_equal(after->record.pseudotime_base_ms, before.pseudotime_base_ms);
    assert_int_equal(after->record.tek_count, before.tek_count);
    assert_memory_equal(after->record.kek.spi, before.kek.spi, KEK_SPI_LEN);
    assert_non_null(member_of(ks, 1, 7));
    /* Who had the push and who had not are made equal by the next one. */
    assert_false(after->pushing);
    assert_true(after->record.distributed_version != after->record.policy_version);
    assert_ok(new_keys(ks, 1));
}

/* Its members verify what the key before has signed. */
static void a_group_that_comes_back_finds_the_signing_key_of_its_kek(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1), none = groups_of(NULL, 0);
    key_all(ks);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    uint32_t version = ks->state.signing.version;
    assert_ok(set_signing(ks, version + 1));
    assert_err(set_signing(ks, version + 2), E_STATE);
    assert_ok(act(ks, &none).err);
    assert_non_null(ks_signing_of(&ks->state, version));
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, version);
    assert_non_null(ks_signing_of(&ks->state, version));
    assert_ok(act(ks, &none).err);
    assert_ok(set_signing(ks, version + 2)); /* nobody waits for a group that is gone */
}

static void a_group_is_gone_when_its_last_key_has_ended(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1), none = groups_of(NULL, 0);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_ok(join(ks, 1, 7));
    assert_ok(new_keys(ks, 1));
    uint32_t seq = group_of(ks, 1)->record.seq;
    assert_ok(act(ks, &none).err);
    ks->now_ms = kek_end_ms(&ks->state.policy.removed[0]->record.kek) - 1;
    assert_ok(elect(ks, 2));
    assert_int_equal(ks->state.policy.removed_count, 1);
    ks->now_ms += 1;
    assert_ok(elect(ks, 3));
    assert_int_equal(ks->state.policy.removed_count, 0);
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(named(ks, "blue")->record.id, 2);
    assert_false(named(ks, "blue")->record.has_kek);
    assert_int_equal(named(ks, "blue")->record.seq, seq); /* its first push is the next one */
}

static void a_group_without_keys_does_not_rest(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1), none = groups_of(NULL, 0);
    assert_ok(act(ks, &wanted).err);
    assert_ok(act(ks, &none).err);
    assert_int_equal(ks->state.policy.removed_count, 0);
}

static void the_answer_counts_the_members_that_an_act_hits(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 2, 0), 24}, bytes_of_text("one"), NULL},
                                     {{addr_v4(10, 2, 2, 7), 32}, bytes_of_text("two"), NULL}};
    struct policy_spec wanted = groups_of(&blue, 1);
    wanted.has_psks = true;
    wanted.psks = psks;
    wanted.psk_count = 2;
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    for (uint8_t n = 5; n < 10; n++)
        assert_ok(join(ks, 1, n));
    wanted.psk_count = 1; /* member 7 falls back to the key of all */
    assert_int_equal(act(ks, &wanted).hits.by_key, 1);
    blue.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 8), 31}};
    blue.rule_count = 1; /* 8 and 9 */
    struct policy_result answer = act(ks, &wanted);
    assert_int_equal(answer.hits.by_list, 3);
    assert_int_equal(answer.hits.by_key, 0);
}

static void who_is_left_out_by_an_act_is_out_with_it(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), NULL},
                                     {{addr_v4(10, 2, 2, 6), 32}, bytes_of_text("two"), NULL},
                                     {{addr_v4(10, 2, 2, 7), 32}, bytes_of_text("three"), NULL}};
    struct policy_spec wanted = groups_of(&blue, 1);
    wanted.has_psks = true;
    wanted.psks = psks;
    wanted.psk_count = 3;
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    for (uint8_t n = 5; n < 8; n++)
        assert_ok(join(ks, 1, n));
    wanted.psk_count = 2;
    blue.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 6), 31}};
    blue.rule_count = 1; /* 6 and 7 */
    assert_ok(act(ks, &wanted).err);
    assert_null(member_of(ks, 1, 5));
    assert_non_null(member_of(ks, 1, 6));
    assert_null(member_of(ks, 1, 7));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET)); /* the others begin anew */
}

static void who_was_put_out_stays_out_of_a_group_that_comes_back(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1), none = groups_of(NULL, 0);
    key_all(ks);
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_ok(join(ks, 1, 4));
    assert_ok(join(ks, 1, 5));
    struct command c = {.type = CMD_MEMBER_BARRED,
                        .u.member_barred = {.group_id = 1, .identity = member_id(4)}};
    assert_ok(apply(ks, &c));
    assert_ok(act(ks, &none).err);
    ks->now_ms += 40 * 86400000ull;
    assert_ok(elect(ks, 2));
    assert_ok(act(ks, &wanted).err);
    const struct ks_group *group = named(ks, "blue");
    struct identity four = member_id(4);
    assert_true(bars_has_identity(&ks->state, group->record.id, &four));
    assert_int_equal(group->members.count, 0); /* what they had has ended */
    assert_ok(new_keys(ks, group->record.id));
}

static void the_kind_of_the_signing_key_is_policy(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    assert_int_equal(ks_signing_kind(&ks->state).alg, SIGN_RSA); /* as it is */
    wanted.has_signing = true;
    wanted.signing = (struct signing_kind){SIGN_ECDSA_384, 0};
    struct policy_result answer = act(ks, &wanted);
    assert_err(answer.err, E_CONFIG);
    assert_non_null(strstr(answer.why, "group blue: kek.hash"));
    wanted.signing.alg = SIGN_ECDSA_256;
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(ks_signing_kind(&ks->state).alg, SIGN_ECDSA_256);
    assert_false(act(ks, &wanted).changed);
    struct command c = {.type = CMD_SIGNING_KIND, .u.signing_kind.kind = {SIGN_RSA, 4096}};
    assert_err(apply(ks, &c), E_STATE);
}

static void policy_changes_by_acts_alone_once_there_is_a_revision(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    assert_ok(set_group(ks, &blue));
    blue.tek_lifetime_s = 7200;
    assert_ok(act(ks, &wanted).err);
    ks->now_ms += 1000; /* the refused one moves the state's time, and its row */
    assert_err(set_group(ks, &blue), E_STATE);
    struct command c = {.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(apply(ks, &c), E_STATE);
}

static void below_level_2_there_are_no_acts(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = groups_of(&blue, 1);
    struct policy_result answer = act(ks, &wanted);
    assert_err(answer.err, E_UNSUPPORTED);
    assert_int_equal(answer.revision, 0);
    assert_int_equal(ks->state.group_count, 0);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        CASE(an_act_is_one_revision),
        CASE(an_absent_section_says_nothing_and_an_empty_one_removes),
        CASE(an_act_for_an_older_revision_is_refused_with_the_present_one),
        CASE(an_act_that_was_overtaken_is_refused_by_the_state_too),
        CASE(an_act_that_is_sent_twice_gets_the_same_answer),
        CASE(what_cannot_be_done_in_full_is_not_done_in_part),
        CASE(parts_that_are_none_are_refused_and_forgotten),
        CASE(parts_of_an_act_that_never_came_make_room),
        CASE(a_renamed_group_is_the_same_one),
        CASE(an_identity_moves_to_another_name_in_one_act),
        CASE(a_removed_group_rests_and_goes_on_where_it_stood),
        CASE(a_group_that_comes_back_finds_the_signing_key_of_its_kek),
        CASE(a_group_is_gone_when_its_last_key_has_ended),
        CASE(a_group_without_keys_does_not_rest),
        CASE(the_answer_counts_the_members_that_an_act_hits),
        CASE(who_is_left_out_by_an_act_is_out_with_it),
        CASE(who_was_put_out_stays_out_of_a_group_that_comes_back),
        CASE(the_kind_of_the_signing_key_is_policy),
        CASE(policy_changes_by_acts_alone_once_there_is_a_revision),
        cmocka_unit_test_setup_teardown(below_level_2_there_are_no_acts, ks_setup_ready, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
