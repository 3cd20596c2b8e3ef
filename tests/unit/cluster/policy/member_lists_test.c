/* The sorted indexes in member_set.c and policy_names.c give the same answers as comparing every pair. */
#include <stdio.h>
#include <string.h>

#include "cluster/policy/member_set.h"
#include "cluster/policy/policy_names.h"
#include "cluster/state/ks_psk.h"
#include "storage/record_part.h"
#include "tests/lib/seeded.h"

enum { ROUNDS = 500, RULES = 12, KEYS = 3, NAME_TEXT_MAX = 32 };

static const char *random_name(char out[NAME_TEXT_MAX])
{
    static const char *const labels[] = {"a", "A", "b", "ab"};
    char *end = stpcpy(out, seeded_below(4) == 0 ? "*." : "");
    for (size_t left = 1 + seeded_below(3); left > 0; left--)
        end = stpcpy(stpcpy(end, labels[seeded_below(ARRAY_LEN(labels))]), left > 1 ? "." : "");
    return out;
}

static struct member_rule random_rule(void)
{
    char name[NAME_TEXT_MAX];
    struct member_rule rule = {.is_prefix = seeded_below(3) == 0};
    if (rule.is_prefix)
        rule.prefix =
            (struct prefix){addr_v4(10, (uint8_t)seeded_below(3), 0, 0), (uint8_t)(16 + seeded_below(2))};
    else
        assert_ok(identity_from_text(&rule.identity, ID_FQDN, random_name(name)));
    return rule;
}

static struct group_config *random_group(void)
{
    static struct group_config group;
    group.rule_count = seeded_below(RULES + 1);
    for (size_t i = 0; i < group.rule_count; i++)
        group.rules[i] = random_rule();
    return &group;
}

static void a_member_set_has_exactly_the_entries_of_its_list(void **state)
{
    (void)state;
    for (size_t round = 0; round < ROUNDS; round++) {
        const struct group_config *group = random_group();
        const struct member_rule rule = random_rule();
        struct member_set set;
        bool is_listed = false;
        member_set_init(&set, group);
        for (size_t i = 0; i < group->rule_count; i++)
            is_listed = is_listed || member_rule_equal(&group->rules[i], &rule);
        seeded_check(member_set_has(&set, &rule) == is_listed, "round %zu", round);
    }
}

static bool mark_reported(void *reported, const struct group_config *group, const struct identity *name)
{
    for (size_t i = 0; i < group->rule_count; i++)
        ((bool *)reported)[i] |= name == &group->rules[i].identity;
    return true;
}

/* The last key is not in the policy. Its names are passed as other_names instead. */
static void a_name_is_reported_if_no_key_authorizes_it(void **state)
{
    (void)state;
    for (size_t round = 0; round < ROUNDS; round++) {
        char first[NAME_TEXT_MAX], second[NAME_TEXT_MAX];
        bool reported[RULES] = {false};
        struct policy_psk keys[KEYS] = {0};
        for (size_t i = 0; i < KEYS; i++)
            snprintf(keys[i].names, sizeof(keys[i].names), "%s %s", random_name(first), random_name(second));
        const struct policy policy = {.groups = random_group(), .group_count = 1},
                            current = {.psks = keys, .psk_count = KEYS - 1};
        assert_ok(
            policy_names_find_unauthorized(&policy, &current, keys[KEYS - 1].names, mark_reported, reported));
        for (size_t i = 0; i < policy.groups->rule_count; i++) {
            const struct member_rule *rule = &policy.groups->rules[i];
            bool expected = !rule->is_prefix && rule->identity.data[0] != '*';
            for (size_t k = 0; k < KEYS; k++)
                expected = expected && !ks_psk_names_cover(keys[k].names, &rule->identity);
            seeded_check(reported[i] == expected, "round %zu, rule %zu", round, i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_member_set_has_exactly_the_entries_of_its_list, seeded_setup),
        cmocka_unit_test_setup(a_name_is_reported_if_no_key_authorizes_it, seeded_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
