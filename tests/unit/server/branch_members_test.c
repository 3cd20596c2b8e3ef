/* A new branch must not silently disconnect a member that presents another name of its certificate. */
#include "server/rest/branch_members.h"

#include "tests/unit/cluster/keys/keys_fixture.h"

static void count(void *context, const struct branch_input *input, const struct ks_group *group,
                  const struct member_record *member)
{
    (void)input;
    assert_int_equal(member->group_id, group->record.id);
    ++*(unsigned *)context;
}

static bool disconnects(const struct ks *ks, const char *name, enum branch_credential credential,
                        const char *group)
{
    json_t *groups = json_pack("[s]", group);
    struct branch_input input = {.credential = credential, .groups = groups};
    unsigned found = 0;
    assert_true(branch_identity_parse(&input.identity, name));
    branch_members_check(&ks->state, &input, 1, count, &found);
    json_decref(groups);
    return found > 0;
}

static void a_branch_with_another_name_of_the_certificate_must_admit_the_member(void **state)
{
    struct ks *ks = *state;
    struct identity name;
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = HOLDERS_LEVEL};
    assert_ok(apply(ks, &c));
    c = (struct command){.type = CMD_MEMBER_ADMITTED,
                         .u.member_admitted = {.registered = {.group_id = 1,
                                                              .identity = member_id(1),
                                                              .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                                              .offered_generation = 1},
                                               .proof = PROOF_CERT,
                                               .path.until_s = UINT32_MAX}};
    assert_true(branch_identity_parse(&name, "shop.example.net"));
    x509_names_add(&c.u.member_admitted.path.names, &name);
    assert_ok(apply(ks, &c));
    assert_true(disconnects(ks, "SHOP.example.net", BRANCH_CERTIFICATE, "red"));
    assert_true(disconnects(ks, "shop.example.net", BRANCH_PSK, "blue"));
    assert_false(disconnects(ks, "shop.example.net", BRANCH_CERTIFICATE, "blue"));
    assert_false(disconnects(ks, "depot.example.net", BRANCH_CERTIFICATE, "red"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test_setup_teardown(
        a_branch_with_another_name_of_the_certificate_must_admit_the_member, keys_setup, ks_teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
