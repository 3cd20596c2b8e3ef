/* Tests what a proposed policy change does to the replicated state. After every command, the fixture also
 * reloads the state from its rows and compares the two (ks_fixture.h). register_member(ks, g, n) registers
 * member n, at 10.2.2.n, in the group with ID g. */
#include "cluster/access/bars.h"
#include "cluster/state/ks_signing.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static struct policy_spec groups_of(const struct group_config *groups, size_t count)
{
    return (struct policy_spec){.has_groups = true, .groups = groups, .group_count = count};
}

static const struct ks_group *find_group(const struct ks *ks, const char *name)
{
    return ks_state_group_by_name(&ks->state, name);
}

static void a_change_creates_one_revision(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    struct policy_spec spec = groups_of(groups, 2);
    spec.has_psks = true;
    spec.psks = &psk;
    spec.psk_count = 1;
    assert_int_equal(ks_revision_now(&ks->state), 1);
    struct policy_result result = change_policy(ks, &spec);
    assert_ok(result.err);
    assert_true(result.changed);
    assert_int_equal(result.revision, 2);
    assert_int_equal(ks->state.group_count, 2);
    struct addr member = addr_v4(10, 2, 3, 4);
    assert_non_null(ks_psk_for_peer(&ks->state, &member));
    result = change_policy(ks, &spec);
    assert_ok(result.err);
    assert_false(result.changed);
    assert_int_equal(result.revision, 2);
}

static void an_omitted_section_is_kept_and_an_empty_one_is_cleared(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    assert_ok(change_policy(ks, &spec).err);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    spec = (struct policy_spec){.has_psks = true, .psks = &psk, .psk_count = 1};
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(ks->state.group_count, 1);
    spec = groups_of(NULL, 0);
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(ks->state.group_count, 0);
    assert_int_equal(ks->state.psks.count, 1);
}

static void an_outdated_change_is_rejected_with_the_current_revision(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    assert_int_equal(change_policy_from(ks, &spec, 1).revision, 2);
    blue.tek_lifetime_s = 7200;
    struct policy_result result = change_policy_from(ks, &spec, 1);
    assert_err(result.err, E_STALE);
    assert_int_equal(result.revision, 2);
    assert_non_null(strstr(result.why, "revision is 2"));
    /* The lifetime is still the default of test_config(). */
    assert_int_equal(find_group(ks, "blue")->record.config.tek_lifetime_s, 3600);
    assert_err(change_policy_from(ks, &spec, 3).err, E_NO_QUORUM); /* This server has not seen revision 3. */
}

/* Another change can be committed between the proposer's check and apply. */
static void apply_also_rejects_an_outdated_or_incomplete_change(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    assert_ok(change_policy(ks, &spec).err);
    struct command command = {.type = CMD_POLICY_COMMIT,
                              .u.policy_commit = {.change_id = {1}, .revision = 1, .author = "eve"}};
    assert_err(apply(ks, &command), E_STALE);
    assert_int_equal(ks->result.revision, 2);
    command.u.policy_commit.revision = 2;
    command.u.policy_commit.part_count = 1;
    assert_err(apply(ks, &command), E_MISSING);
    assert_int_equal(ks_revision_now(&ks->state), 2);
}

static void a_repeated_change_returns_the_first_result(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec spec = groups_of(groups, 1), other = groups_of(groups, 2);
    struct policy_result first = change_policy_with_id(ks, &spec, 1, 77);
    assert_ok(change_policy(ks, &other).err);
    struct policy_result repeated = change_policy_with_id(ks, &spec, 1, 77);
    assert_ok(repeated.err);
    assert_int_equal(repeated.revision, first.revision);
    assert_true(repeated.changed);
    assert_int_equal(ks->state.group_count, 2);
}

static void no_part_of_an_invalid_change_is_applied(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2), test_config("red", 3)};
    struct policy_spec spec = groups_of(groups, 3);
    struct policy_result result = change_policy(ks, &spec);
    assert_err(result.err, E_EXISTS);
    assert_string_equal(result.why, "duplicate group name red");
    strcpy(groups[2].name, "green");
    groups[2].identity = groups[0].identity;
    result = change_policy(ks, &spec);
    assert_err(result.err, E_EXISTS);
    assert_string_equal(result.why, "groups blue and green have the same identity");
    assert_int_equal(ks->state.group_count, 0);
    assert_int_equal(ks_revision_now(&ks->state), 1);
}

/* Stages and commits arbitrary commands, including combinations that policy_propose never sends. */
static err_t apply_as_change(struct ks *ks, struct command *commands, size_t count)
{
    static uint8_t blob[POLICY_BLOB_MAX];
    struct writer writer = writer_over(blob, sizeof(blob));
    for (size_t i = 0; i < count; i++)
        assert_ok(command_encode(&writer, &commands[i], CLUSTER_LEVEL));
    struct command command = {.type = CMD_POLICY_PART,
                              .u.policy_part = {.change_id = {9}, .blob = writer_bytes(&writer)}};
    assert_ok(apply(ks, &command));
    command = (struct command){.type = CMD_POLICY_COMMIT,
                               .u.policy_commit = {.change_id = {9},
                                                   .part_count = 1,
                                                   .part_digest = ks_staging_digest(0, writer_bytes(&writer)),
                                                   .revision = ks_revision_now(&ks->state),
                                                   .author = "eve"}};
    return apply(ks, &command);
}

static void malformed_parts_are_rejected_and_discarded(void **state)
{
    struct ks *ks = *state;
    static struct command commands[2];
    commands[0] = (struct command){.type = CMD_ELECT, .u.elect.epoch = 2};
    assert_err(apply_as_change(ks, commands, 1), E_RANGE);
    commands[0] = (struct command){.type = CMD_GROUP_SET,
                                   .u.group_set.config = (struct group_config[]){test_config("blue", 1)}};
    commands[1] = (struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(apply_as_change(ks, commands, 2), E_RANGE); /* out of order */
    commands[1] = commands[0];
    assert_err(apply_as_change(ks, commands, 2), E_EXISTS);
    commands[0] = (struct command){.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(apply_as_change(ks, commands, 1), E_UNKNOWN_GROUP);
    commands[0] = (struct command){.type = CMD_PSK_SET,
                                   .u.psk_set.psk = {.peer = {addr_v4(10, 0, 0, 0), 8}, .psk = {40, {1}}}};
    commands[1] = commands[0];
    assert_err(apply_as_change(ks, commands, 2), E_RANGE);
    commands[0] = (struct command){.type = CMD_ANCHOR_DELETE, .u.anchor_delete.name = "root"};
    assert_err(apply_as_change(ks, commands, 1), E_NOT_FOUND);
    assert_null(ks->state.policy.parts);
    assert_int_equal(ks->state.policy.revision_count, 0);
}

static void the_parts_of_an_abandoned_change_expire(void **state)
{
    struct ks *ks = *state;
    static uint8_t blob[POLICY_BLOB_MAX];
    struct command command = {.type = CMD_POLICY_PART, .u.policy_part.blob = BYTES_OF(blob)};
    size_t capacity = PARTS_BYTES_MAX / POLICY_BLOB_MAX;
    ks->skip_reload_check = true; /* Skip comparing 16 MB of rows after each command. */
    for (size_t i = 0; i < capacity; i++) {
        command.u.policy_part.change_id[0] = (uint8_t)(i / POLICY_PART_MAX);
        command.u.policy_part.index = (uint16_t)(i % POLICY_PART_MAX);
        assert_ok(apply(ks, &command));
    }
    command.u.policy_part.change_id[0] = 200;
    assert_err(apply(ks, &command), E_FULL);
    ks->now_ms += PARTS_LIFETIME_MS;
    assert_ok(apply(ks, &command));
    assert_int_equal(ks->state.policy.part_bytes, sizeof(blob));
    ks->skip_reload_check = false;
    assert_ok(apply(ks, &command));
}

static void a_renamed_group_keeps_its_keys_and_members(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec spec = groups_of(groups, 2);
    add_shared_key(ks);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_ok(register_member(ks, 1, 7));
    strcpy(groups[0].name, "red");
    strcpy(groups[1].name, "blue");
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(find_group(ks, "red")->record.id, 1);
    assert_int_equal(find_group(ks, "blue")->record.id, 2);
    assert_true(find_group(ks, "red")->record.has_kek);
    assert_non_null(member_of(ks, 1, 7));
    assert_int_equal(ks->state.policy.removed_count, 0);
}

static void a_group_can_take_the_name_of_one_that_is_deleted(void **state)
{
    struct ks *ks = *state;
    struct group_config groups[] = {test_config("blue", 1), test_config("red", 2)};
    struct policy_spec spec = groups_of(groups, 2);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 2));
    struct group_config blue = test_config("blue", 2); /* Group 1 is deleted and group 2 renamed. */
    spec = groups_of(&blue, 1);
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(ks->state.group_count, 1);
    assert_int_equal(find_group(ks, "blue")->record.id, 2);
    assert_true(find_group(ks, "blue")->record.has_kek);
}

static void a_restored_group_resumes_with_its_keys_and_members(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1), none = groups_of(NULL, 0);
    add_shared_key(ks);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_ok(register_member(ks, 1, 7));
    assert_ok(commit_next_rekey(ks, 1)); /* The rekey is still being sent. */
    struct group_record before = group_of(ks, 1)->record;
    struct policy_result result = change_policy(ks, &none);
    assert_int_equal(result.evictions.by_group, 1);
    assert_null(ks_state_group_by_identity(&ks->state, &blue.identity));
    assert_int_equal(ks->state.policy.removed_count, 1);
    ks->now_ms += 60000;
    strcpy(blue.name, "azure");
    assert_ok(change_policy(ks, &spec).err);
    const struct ks_group *after = find_group(ks, "azure");
    assert_int_equal(after->record.id, 1);
    assert_int_equal(after->record.seq, before.seq);
    assert_int_equal(after->record.pseudotime_base_ms, before.pseudotime_base_ms);
    assert_int_equal(after->record.tek_count, before.tek_count);
    assert_memory_equal(after->record.kek.spi, before.kek.spi, KEK_SPI_LEN);
    assert_non_null(member_of(ks, 1, 7));
    /* Some members missed the interrupted rekey, so another one is due. */
    assert_false(after->pushing);
    assert_true(after->record.distributed_version != after->record.policy_version);
    assert_ok(commit_next_rekey(ks, 1));
}

/* The group's members know only the signing key that they received with the KEK, even after a rotation. */
static void a_restored_group_still_has_the_signing_key_of_its_kek(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1), none = groups_of(NULL, 0);
    add_shared_key(ks);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    uint32_t version = ks->state.signing.version;
    assert_ok(set_signing_key(ks, version + 1));
    assert_err(set_signing_key(ks, version + 2), E_STATE);
    assert_ok(change_policy(ks, &none).err);
    assert_non_null(ks_signing_of(&ks->state, version));
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, version);
    assert_non_null(ks_signing_of(&ks->state, version));
    assert_ok(change_policy(ks, &none).err);
    assert_ok(set_signing_key(ks, version + 2)); /* A deleted group does not delay a rotation. */
}

static void a_deleted_group_is_discarded_when_its_last_key_expires(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1), none = groups_of(NULL, 0);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_ok(register_member(ks, 1, 7));
    assert_ok(commit_next_rekey(ks, 1));
    uint32_t seq = group_of(ks, 1)->record.seq;
    assert_ok(change_policy(ks, &none).err);
    ks->now_ms = kek_end_ms(&ks->state.policy.removed[0]->record.kek) - 1;
    assert_ok(elect(ks, 2)); /* This command only advances the cluster time. */
    assert_int_equal(ks->state.policy.removed_count, 1);
    ks->now_ms += 1;
    assert_ok(elect(ks, 3));
    assert_int_equal(ks->state.policy.removed_count, 0);
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(find_group(ks, "blue")->record.id, 2);
    assert_false(find_group(ks, "blue")->record.has_kek);
    assert_int_equal(find_group(ks, "blue")->record.seq, seq); /* The sequence numbers continue. */
}

static void a_deleted_group_without_keys_is_discarded_at_once(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1), none = groups_of(NULL, 0);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(change_policy(ks, &none).err);
    assert_int_equal(ks->state.policy.removed_count, 0);
}

static void the_result_counts_the_members_that_lose_access(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 2, 0), 24}, bytes_of_text("one"), NULL},
                                     {{addr_v4(10, 2, 2, 7), 32}, bytes_of_text("two"), NULL}};
    struct policy_spec spec = groups_of(&blue, 1);
    spec.has_psks = true;
    spec.psks = psks;
    spec.psk_count = 2;
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    for (uint8_t n = 5; n < 10; n++)
        assert_ok(register_member(ks, 1, n));
    spec.psk_count = 1; /* Member 7 falls back to the key of the /24. */
    assert_int_equal(change_policy(ks, &spec).evictions.by_key, 1);
    blue.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 8), 31}};
    blue.rule_count = 1; /* The list admits members 8 and 9. */
    struct policy_result result = change_policy(ks, &spec);
    assert_int_equal(result.evictions.by_list, 3);
    assert_int_equal(result.evictions.by_key, 0);
}

static void a_change_evicts_the_members_that_lose_access(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), NULL},
                                     {{addr_v4(10, 2, 2, 6), 32}, bytes_of_text("two"), NULL},
                                     {{addr_v4(10, 2, 2, 7), 32}, bytes_of_text("three"), NULL}};
    struct policy_spec spec = groups_of(&blue, 1);
    spec.has_psks = true;
    spec.psks = psks;
    spec.psk_count = 3;
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    for (uint8_t n = 5; n < 8; n++)
        assert_ok(register_member(ks, 1, n));
    spec.psk_count = 2;
    blue.rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 6), 31}};
    blue.rule_count = 1; /* The list admits members 6 and 7. */
    assert_ok(change_policy(ks, &spec).err);
    assert_null(member_of(ks, 1, 5));
    assert_non_null(member_of(ks, 1, 6));
    assert_null(member_of(ks, 1, 7));
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET)); /* Member 6 must register again. */
}

static void a_bar_survives_deleting_and_restoring_its_group(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1), none = groups_of(NULL, 0);
    add_shared_key(ks);
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_ok(register_member(ks, 1, 4));
    assert_ok(register_member(ks, 1, 5));
    struct command command = {.type = CMD_MEMBER_BARRED,
                              .u.member_barred = {.group_id = 1, .identity = member_id(4)}};
    assert_ok(apply(ks, &command));
    assert_ok(change_policy(ks, &none).err);
    ks->now_ms += 40 * 86400000ull;
    assert_ok(elect(ks, 2));
    assert_ok(change_policy(ks, &spec).err);
    const struct ks_group *group = find_group(ks, "blue");
    struct identity barred = member_id(4);
    assert_true(bars_has_identity(&ks->state, group->record.id, &barred));
    assert_int_equal(group->members.count, 0); /* The members' keys have expired. */
    assert_ok(commit_next_rekey(ks, group->record.id));
}

static void the_signing_key_type_is_part_of_the_policy(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    assert_int_equal(ks_signing_kind(&ks->state).alg, SIGN_RSA); /* the type of the existing key */
    spec.has_signing = true;
    spec.signing = (struct signing_kind){SIGN_ECDSA_384, 0};
    struct policy_result result = change_policy(ks, &spec);
    assert_err(result.err, E_CONFIG);
    assert_non_null(strstr(result.why, "group blue: kek.hash"));
    spec.signing.alg = SIGN_ECDSA_256;
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(ks_signing_kind(&ks->state).alg, SIGN_ECDSA_256);
    assert_false(change_policy(ks, &spec).changed);
    struct command command = {.type = CMD_SIGNING_KIND, .u.signing_kind.kind = {SIGN_RSA, 4096}};
    assert_err(apply(ks, &command), E_STATE);
}

static void level_1_policy_commands_are_rejected_after_the_first_revision(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    assert_ok(set_group(ks, &blue));
    blue.tek_lifetime_s = 7200;
    assert_ok(change_policy(ks, &spec).err);
    ks->now_ms += 1000; /* Even a rejected command advances the stored cluster time. */
    assert_err(set_group(ks, &blue), E_STATE);
    struct command command = {.type = CMD_GROUP_DELETE, .u.group_delete.name = "blue"};
    assert_err(apply(ks, &command), E_STATE);
}

static void revisions_require_cluster_level_2(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = groups_of(&blue, 1);
    struct policy_result result = change_policy(ks, &spec);
    assert_err(result.err, E_UNSUPPORTED);
    assert_int_equal(result.revision, 0);
    assert_int_equal(ks->state.group_count, 0);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        CASE(a_change_creates_one_revision),
        CASE(an_omitted_section_is_kept_and_an_empty_one_is_cleared),
        CASE(an_outdated_change_is_rejected_with_the_current_revision),
        CASE(apply_also_rejects_an_outdated_or_incomplete_change),
        CASE(a_repeated_change_returns_the_first_result),
        CASE(no_part_of_an_invalid_change_is_applied),
        CASE(malformed_parts_are_rejected_and_discarded),
        CASE(the_parts_of_an_abandoned_change_expire),
        CASE(a_renamed_group_keeps_its_keys_and_members),
        CASE(a_group_can_take_the_name_of_one_that_is_deleted),
        CASE(a_restored_group_resumes_with_its_keys_and_members),
        CASE(a_restored_group_still_has_the_signing_key_of_its_kek),
        CASE(a_deleted_group_is_discarded_when_its_last_key_expires),
        CASE(a_deleted_group_without_keys_is_discarded_at_once),
        CASE(the_result_counts_the_members_that_lose_access),
        CASE(a_change_evicts_the_members_that_lose_access),
        CASE(a_bar_survives_deleting_and_restoring_its_group),
        CASE(the_signing_key_type_is_part_of_the_policy),
        CASE(level_1_policy_commands_are_rejected_after_the_first_revision),
        cmocka_unit_test_setup_teardown(revisions_require_cluster_level_2, ks_setup_ready, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
