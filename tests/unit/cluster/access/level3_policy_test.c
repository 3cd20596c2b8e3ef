/* At level 3, a member survives the deletion of its key only if the same change adds one for its address. */
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_staging.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static const struct prefix host = {{AF_INET, {10, 2, 2, 1}}, 32}, subnet = {{AF_INET, {10, 2, 2, 0}}, 24};

static struct command set_key(struct prefix peer, uint8_t secret)
{
    return (struct command){.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = peer, .psk = {40, {secret}}}};
}

static void commit_revision(struct ks *ks, const struct command *commands, size_t count)
{
    uint8_t buffer[1024];
    struct writer w = writer_over(buffer, sizeof(buffer));
    for (size_t i = 0; i < count; i++)
        assert_ok(command_encode(&w, &commands[i], ks->state.level));
    struct cmd_policy_commit commit = {.part_count = 1,
                                       .part_digest = ks_staging_digest(0, writer_bytes(&w)),
                                       .revision = ks_revision_now(&ks->state),
                                       .author = "test"};
    assert_ok(apply(ks, &(struct command){.type = CMD_POLICY_PART, .u.policy_part.blob = writer_bytes(&w)}));
    assert_ok(apply(ks, &(struct command){.type = CMD_POLICY_COMMIT, .u.policy_commit = commit}));
}

/* Member 1 registers with a key for its own address. */
static int setup(void **state)
{
    if (ks_setup_group(state) != 0)
        return -1;
    struct ks *ks = *state;
    const struct command own_key = set_key(host, 1);
    assert_ok(ks_raise_level(ks, REVOCATION_LEVEL));
    commit_revision(ks, &own_key, 1);
    struct cmd_member_admitted c = {.registered = {.group_id = 1,
                                                   .identity = member_id(1),
                                                   .endpoint = {host.addr, 848},
                                                   .offered_generation = group_of(ks, 1)->record.generation},
                                    .proof = PROOF_PSK,
                                    .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &host.addr)};
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
    return 0;
}

static void replace_host_key_with_subnet_key(struct ks *ks)
{
    const struct command change[] = {set_key(subnet, 2), {.type = CMD_PSK_DELETE, .u.psk_delete.peer = host}};
    commit_revision(ks, change, ARRAY_LEN(change));
}

static void a_key_that_the_change_adds_replaces_the_deleted_one(void **state)
{
    replace_host_key_with_subnet_key(*state);
    assert_non_null(member_of(*state, 1, 1));
}

static void an_older_key_is_no_replacement_even_with_a_new_secret(void **state)
{
    const struct command older_key = set_key(subnet, 3);
    commit_revision(*state, &older_key, 1);
    assert_non_null(member_of(*state, 1, 1));
    replace_host_key_with_subnet_key(*state);
    assert_null(member_of(*state, 1, 1));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_key_that_the_change_adds_replaces_the_deleted_one),
        TEST(an_older_key_is_no_replacement_even_with_a_new_secret),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
