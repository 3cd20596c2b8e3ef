/* Matching peers against a group's member list. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_member_list_matches_names_domains_and_prefixes(void **state)
{
    (void)state;
    static struct ks_group group;
    struct group_config *c = &group.record.config;
    struct identity branch, other;
    assert_ok(identity_from_text(&branch, ID_FQDN, "branch7.example.net"));
    assert_ok(identity_from_text(&other, ID_FQDN, "other.example.net"));
    struct addr inside = addr_v4(10, 1, 2, 3), outside = addr_v4(10, 9, 2, 3);
    assert_ok(ks_group_list_allows(c, &other, NULL, &outside));
    c->rules[c->rule_count++].identity = branch;
    assert_ok(ks_group_list_allows(c, &branch, NULL, &outside));
    assert_ok(identity_from_text(&branch, ID_FQDN, "Branch7.Example.net"));
    assert_ok(ks_group_list_allows(c, &branch, NULL, &outside));
    assert_err(ks_group_list_allows(c, &other, NULL, &inside), E_BAD_ID);
    assert_ok(identity_from_text(&c->rules[1].identity, ID_FQDN, "*.example.net")); /* a whole domain */
    c->rule_count = 2;
    assert_int_equal(group_config_level(c), 2);
    assert_ok(ks_group_list_allows(c, &other, NULL, &outside));
    assert_ok(identity_from_text(&branch, ID_FQDN, "example.net"));
    assert_err(ks_group_list_allows(c, &branch, NULL, &outside), E_BAD_ID);
    c->rule_count = 1;
    c->rules[c->rule_count++] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 1, 0, 0), 16}};
    assert_ok(ks_group_list_allows(c, &other, NULL, &inside));
    assert_err(ks_group_list_allows(c, &other, NULL, &outside), E_NOT_AUTHORIZED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_list_matches_names_domains_and_prefixes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
