/* names_test.c - a pre-shared key opens no door by a name that was not given to it, and takes nobody's place. */
#include "tests/unit/server/member.h"

#define VAULT "vault.example.net"

static struct identity named(const char *name)
{
    struct identity identity;
    assert_ok(identity_from_text(&identity, ID_FQDN, name));
    return identity;
}

/* Group G1 is for whom the list names, or for everybody. */
static struct rig *open_rig(const char *listed)
{
    struct rig *rig = rig_new();
    if (listed != NULL) {
        rig->groups[0].rules[0].identity = named(listed);
        rig->groups[0].rule_count = 1;
    }
    core_ready(rig->core, true);
    rig_settle(rig);
    rig_pass(rig, 2000);
    events_mark();
    return rig;
}

static err_t join_as(struct rig *rig, struct rig_member *m, uint8_t c, uint8_t d, const char *name)
{
    member_init(rig, m, c, d, RIG_PSK);
    m->mm.sa.local_id = named(name);
    assert_ok(member_phase1(rig, m));
    return member_pull(rig, m, 3333);
}

static const struct ks_member *found(struct rig *rig, const struct identity *identity)
{
    return ks_group_member(rig_g1(rig), identity);
}

static void a_name_that_is_not_the_keys_opens_no_group(void **state)
{
    (void)state;
    struct rig *rig = open_rig(VAULT);
    struct rig_member m;
    assert_int_not_equal(join_as(rig, &m, 14, 7, VAULT), E_OK);
    assert_int_equal(rig_g1(rig)->members.count, 0);
    assert_int_equal(events_since(KS_GM_NAME_NOT_GIVEN), 1);
    rig_set_psk_names(rig, 1, "printer.example.net " VAULT);
    assert_ok(member_pull(rig, &m, 3333)); /* under the phase-1 SA that it has */
    struct identity vault = named(VAULT);
    assert_non_null(found(rig, &vault));
    member_close(&m);
    rig_free(rig);
}

static void nor_takes_the_place_of_its_holder(void **state)
{
    (void)state;
    struct rig *rig = open_rig(NULL);
    struct rig_member vault, thief;
    struct identity name = named(VAULT);
    rig_set_psk_names(rig, 0, VAULT);
    assert_ok(join_as(rig, &vault, 13, 2, VAULT));
    assert_ok(join_as(rig, &thief, 14, 7, VAULT)); /* the group takes everybody */
    assert_true(endpoint_equal(&found(rig, &name)->record.endpoint, &vault.at));
    struct identity address = identity_from_addr(&thief.at.addr);
    assert_non_null(found(rig, &address));
    assert_int_equal(rig_g1(rig)->members.count, 2);
    member_close(&thief);
    member_close(&vault);
    rig_free(rig);
}

static void one_key_takes_one_place_under_all_its_names(void **state)
{
    (void)state;
    struct rig *rig = open_rig(NULL);
    rig_set_psk_names(rig, 0, "*.example.net");
    for (unsigned i = 0; i < 12; i++) {
        struct rig_member m;
        char name[32];
        snprintf(name, sizeof(name), "m%u.example.%s", i, i % 3 == 0 ? "org" : "net");
        rig_pass(rig, 1000);
        assert_ok(join_as(rig, &m, 13, 2, name));
        assert_int_equal(rig_g1(rig)->members.count, 1);
        member_close(&m);
    }
    rig_free(rig);
}

/* Below the level names were believed, and who is registered so stays: until it comes again, and has one place then too. */
static void who_registered_by_a_name_before_comes_by_its_address(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    struct identity name = named("branch13.example.net");
    const struct group_record *g1 = &rig_g1(rig)->record;
    rig_apply_at(rig, 1,
                 &(struct command){CMD_MEMBER_REGISTERED, rig_wall(rig),
                                   .u.member_registered = {g1->id,
                                                           name,
                                                           {addr_v4(10, 1, 13, 2), GDOI_PORT},
                                                           .offered_generation = g1->generation}});
    rig_settle(rig);
    assert_non_null(found(rig, &name));
    assert_ok(join_as(rig, &m, 13, 2, "branch13.example.net"));
    struct identity address = identity_from_addr(&m.at.addr);
    assert_non_null(found(rig, &address));
    assert_null(found(rig, &name));
    member_close(&m);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_that_is_not_the_keys_opens_no_group),
        cmocka_unit_test(nor_takes_the_place_of_its_holder),
        cmocka_unit_test(one_key_takes_one_place_under_all_its_names),
        cmocka_unit_test(who_registered_by_a_name_before_comes_by_its_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
