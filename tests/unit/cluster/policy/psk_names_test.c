/* The policy lists the names that the users of a pre-shared key may claim. */
#include "cluster/state/ks_claim.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

/* ks_claim_tag identifies the key that authenticated an IKE SA. The SA is valid while the tag is
 * unchanged. */
static void changing_the_names_of_a_key_keeps_its_ike_sas_valid(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), "vault.example.net"};
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1};
    spec.has_psks = true;
    spec.psks = &psk;
    spec.psk_count = 1;
    assert_ok(change_policy(ks, &spec).err);
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_PSK, &psk.peer.addr),
             revision = ks_revision_now(&ks->state);
    assert_string_equal(ks_psk_for_peer(&ks->state, &psk.peer.addr)->names, psk.names);
    assert_ok(change_policy(ks, &spec).err); /* Repeating the change creates no revision. */
    assert_int_equal(ks_revision_now(&ks->state), revision);
    psk.names = "*.example.net";
    assert_ok(change_policy(ks, &spec).err);
    assert_string_equal(ks_psk_for_peer(&ks->state, &psk.peer.addr)->names, psk.names);
    assert_int_equal(ks_claim_tag(&ks->state, PROOF_PSK, &psk.peer.addr), tag);
    assert_int_equal(ks_revision_now(&ks->state), revision + 1);
}

static err_t register_with_name(struct ks *ks, const char *name, uint8_t host)
{
    const struct group_record *record = &group_of(ks, 1)->record;
    struct addr addr = addr_v4(10, 2, 2, host);
    struct command command = {.type = CMD_MEMBER_ADMITTED};
    command.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .endpoint = {addr, 848},
                                                    .offered_generation = record->generation,
                                                    .offered_seq = record->seq},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &addr)};
    assert_ok(identity_from_text(&command.u.member_admitted.registered.identity, ID_FQDN, name));
    return apply(ks, &command);
}

static void a_member_that_loses_its_name_is_evicted_and_counted(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {
        {addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), "vault.example.net safe.example.net"};
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1};
    spec.has_psks = true;
    spec.psks = &psk;
    spec.psk_count = 1;
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_err(register_with_name(ks, "another.example.net", 5), E_STALE);
    assert_ok(register_with_name(ks, "vault.example.net", 5));
    psk.names = "vault.example.net";
    assert_int_equal(change_policy(ks, &spec).evictions.by_key, 0);
    assert_int_equal(group_of(ks, 1)->members.count, 1);
    psk.names = "safe.example.net";
    assert_int_equal(change_policy(ks, &spec).evictions.by_key, 1);
    assert_int_equal(group_of(ks, 1)->members.count, 0);
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

static void a_named_member_is_found_at_its_latest_address(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 0), 24}, bytes_of_text("one"), "*.example.net"};
    struct policy_spec spec = {.has_groups = true,
                               .groups = &blue,
                               .group_count = 1,
                               .has_psks = true,
                               .psks = &psk,
                               .psk_count = 1};
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    assert_ok(register_with_name(ks, "a.example.net", 5));
    assert_ok(register_with_name(ks, "a.example.net", 6));
    assert_ok(register_with_name(ks, "b.example.net", 5)); /* Member a has left this address. */
    assert_int_equal(group_of(ks, 1)->members.count, 2);
    assert_ok(register_with_name(ks, "c.example.net", 6)); /* Member c replaces member a. */
    assert_int_equal(group_of(ks, 1)->members.count, 2);

    /* With two members at one address, every replica must replace the same one. */
    assert_ok(register_with_name(ks, "c.example.net", 5));
    assert_ok(register_with_name(ks, "d.example.net", 5));
    struct identity b;
    assert_ok(identity_from_text(&b, ID_FQDN, "b.example.net"));
    assert_null(ks_group_member(group_of(ks, 1), &b));
    assert_int_equal(group_of(ks, 1)->members.count, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(changing_the_names_of_a_key_keeps_its_ike_sas_valid),
        POLICY_TEST(a_member_that_loses_its_name_is_evicted_and_counted),
        POLICY_TEST(a_named_member_is_found_at_its_latest_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
