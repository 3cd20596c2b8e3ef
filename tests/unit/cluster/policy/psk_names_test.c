/* policy_names_test.c - the names that pre-shared keys may claim, as a part of the policy. */
#include "cluster/state/ks_claim.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static void names_of_a_key_travel_with_it_and_leave_its_proof_alone(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), "vault.example.net"};
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1};
    wanted.has_psks = true;
    wanted.psks = &psk;
    wanted.psk_count = 1;
    assert_ok(act(ks, &wanted).err);
    uint64_t tag = ks_claim_tag(&ks->state, PROOF_PSK, &psk.peer.addr),
             revision = ks_revision_now(&ks->state);
    assert_string_equal(ks_psk_for_peer(&ks->state, &psk.peer.addr)->names, psk.names);
    assert_ok(act(ks, &wanted).err); /* the same: no revision */
    assert_int_equal(ks_revision_now(&ks->state), revision);
    psk.names = "*.example.net";
    assert_ok(act(ks, &wanted).err);
    assert_string_equal(ks_psk_for_peer(&ks->state, &psk.peer.addr)->names, psk.names);
    assert_int_equal(ks_claim_tag(&ks->state, PROOF_PSK, &psk.peer.addr), tag);
    assert_int_equal(ks_revision_now(&ks->state), revision + 1);
}

static err_t join_at(struct ks *ks, const char *name, uint8_t host)
{
    const struct group_record *r = &group_of(ks, 1)->record;
    struct addr addr = addr_v4(10, 2, 2, host);
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .endpoint = {addr, 848},
                                                    .offered_generation = r->generation,
                                                    .offered_seq = r->seq},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &addr)};
    assert_ok(identity_from_text(&c.u.member_admitted.registered.identity, ID_FQDN, name));
    return apply(ks, &c);
}

static void who_loses_its_name_is_out_and_counted(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {
        {addr_v4(10, 2, 2, 5), 32}, bytes_of_text("one"), "vault.example.net safe.example.net"};
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1};
    wanted.has_psks = true;
    wanted.psks = &psk;
    wanted.psk_count = 1;
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_err(join_at(ks, "another.example.net", 5), E_STALE);
    assert_ok(join_at(ks, "vault.example.net", 5));
    psk.names = "vault.example.net";
    assert_int_equal(act(ks, &wanted).evictions.by_key, 0);
    assert_int_equal(group_of(ks, 1)->members.count, 1);
    psk.names = "safe.example.net";
    assert_int_equal(act(ks, &wanted).evictions.by_key, 1);
    assert_int_equal(group_of(ks, 1)->members.count, 0);
    assert_true(timeline_has_request(group_of(ks, 1), REQUEST_RESET));
}

static void a_named_member_is_found_at_its_latest_address(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 0), 24}, bytes_of_text("one"), "*.example.net"};
    struct policy_spec wanted = {.has_groups = true,
                                 .groups = &blue,
                                 .group_count = 1,
                                 .has_psks = true,
                                 .psks = &psk,
                                 .psk_count = 1};
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    assert_ok(join_at(ks, "a.example.net", 5));
    assert_ok(join_at(ks, "a.example.net", 6));
    assert_ok(join_at(ks, "b.example.net", 5)); /* a has left this address */
    assert_int_equal(group_of(ks, 1)->members.count, 2);
    assert_ok(join_at(ks, "c.example.net", 6)); /* replaces a */
    assert_int_equal(group_of(ks, 1)->members.count, 2);

    /* With two members at one address, every replica must replace the same one. */
    assert_ok(join_at(ks, "c.example.net", 5));
    assert_ok(join_at(ks, "d.example.net", 5));
    struct identity b;
    assert_ok(identity_from_text(&b, ID_FQDN, "b.example.net"));
    assert_null(ks_group_member(group_of(ks, 1), &b));
    assert_int_equal(group_of(ks, 1)->members.count, 2);
}

static void a_kept_key_is_the_latest_committed_one(void **state)
{
    struct ks *ks = *state;
    struct policy_psk_spec psk = {{addr_v4(10, 2, 2, 5), 32}, {0}, NULL};
    struct policy_spec wanted = {.has_psks = true, .psks = &psk, .psk_count = 1};
    static const struct {
        const char *secret, *names;
        bool changes;
    } steps[] = {{"one", NULL, true},       {NULL, NULL, false},         {"two", NULL, true},
                 {NULL, "a.example", true}, {"two", "a.example", false}, {NULL, NULL, true},
                 {"one", NULL, true}};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        psk.secret = steps[i].secret != NULL ? bytes_of_text(steps[i].secret) : (struct bytes){0};
        psk.names = steps[i].names;
        struct policy_result answer = act(ks, &wanted);
        assert_ok(answer.err);
        assert_int_equal(answer.changed, steps[i].changes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(names_of_a_key_travel_with_it_and_leave_its_proof_alone, policy_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(who_loses_its_name_is_out_and_counted, policy_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_named_member_is_found_at_its_latest_address, policy_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_kept_key_is_the_latest_committed_one, policy_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
