/* flat_model.h - a model in which a policy is a flat array of independent values. */
#ifndef TESTS_UNIT_CLUSTER_POLICY_FLAT_MODEL_H
#define TESTS_UNIT_CLUSTER_POLICY_FLAT_MODEL_H

#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { GROUPS = 2, LIST_ENTRIES = 3, PEERS = 4, ANCHORS = 2 };
/* The array starts with GROUP_VALUES values for each group: whether it exists, the seconds added to its TEK
 * and KEK lifetimes, and a flag for each optional member entry and ACL entry. */
enum { EXISTS, TEK, KEK, MEMBERS, ACL = MEMBERS + LIST_ENTRIES, GROUP_VALUES = ACL + LIST_ENTRIES };
/* The secret of each peer, the certificate of each CA and the signing key size follow at these indexes.
 * Throughout the array, 0 means absent or default. */
enum { PSKS = GROUPS * GROUP_VALUES, CAS = PSKS + PEERS, SIGNING = CAS + ANCHORS, VALUES };

struct model {
    uint8_t values[VALUES];
};

static inline struct selector acl_entry(unsigned port, bool deny)
{
    struct selector selector = test_config("any", 1).selectors[0];
    selector.protocol = 17; /* UDP */
    selector.dst_port = (uint16_t)port;
    selector.deny = deny;
    return selector;
}

static inline struct member_rule host_entry(unsigned host)
{
    return (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, (uint8_t)host), 32}};
}

/* Permanent entries separate the optional ones, so that no two edits concern the same position. */
static inline void build_group(const uint8_t *values, unsigned number, struct group_config *group)
{
    *group = test_config(number == 0 ? "blue" : "red", 100 + number);
    group->tek_lifetime_s += values[TEK];
    group->kek_lifetime_s += values[KEK];
    group->selector_count = 0;
    group->rules[group->rule_count++] = host_entry(200);
    for (unsigned i = 0; i < LIST_ENTRIES; i++) {
        if (values[MEMBERS + i] != 0)
            group->rules[group->rule_count++] = host_entry(i);
        if (values[ACL + i] != 0)
            group->selectors[group->selector_count++] = acl_entry(1 + i, true);
        group->selectors[group->selector_count++] = acl_entry(100 + i, false);
    }
}

static inline struct policy *build_policy(struct ks *ks, const struct model *model)
{
    static struct group_config groups[GROUPS];
    struct policy_psk_spec psks[PEERS];
    struct anchor_record anchors[ANCHORS];
    struct policy_spec spec = {true, true, true, true, .groups = groups, .psks = psks, .anchors = anchors};
    spec.signing = (struct signing_kind){SIGN_RSA, (uint16_t)(2048 + 1024 * model->values[SIGNING])};
    for (size_t i = 0; i < GROUPS; i++)
        if (model->values[i * GROUP_VALUES] != 0)
            build_group(&model->values[i * GROUP_VALUES], (unsigned)i, &groups[spec.group_count++]);
    for (unsigned i = 0; i < PEERS; i++)
        if (model->values[PSKS + i] != 0)
            psks[spec.psk_count++] =
                (struct policy_psk_spec){host_entry(i).prefix, {&model->values[PSKS + i], 1}, NULL};
    for (unsigned i = 0; i < ANCHORS; i++)
        if (model->values[CAS + i] != 0)
            anchors[spec.anchor_count++] =
                (struct anchor_record){.name = {(char)('a' + i)}, .cert = {&model->values[CAS + i], 1}};
    struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    assert_ok(policy_make(&maker, &spec, &policy));
    return policy;
}

/* Changes one value, or adds or deletes a group. For a group's value, at - field is its EXISTS flag. */
static inline void edit_randomly(struct draw *draw, struct model *model)
{
    unsigned at = draw_below(draw, VALUES), field = at % GROUP_VALUES;
    if (at >= PSKS || (model->values[at - field] != 0 && (field == TEK || field == KEK)))
        model->values[at] = (uint8_t)((model->values[at] + 1 + draw_below(draw, 2)) % 3);
    else if (model->values[at - field] == 0)
        model->values[at - field] = 1;
    else if (field == EXISTS)
        memset(&model->values[at], 0, GROUP_VALUES);
    else
        model->values[at] ^= 1;
}

/* Counts the keys, anchors, groups and member entries that only 'to' has. */
static inline size_t count_grants(const struct model *from, const struct model *to)
{
    size_t count = 0;
    for (unsigned at = 0; at < SIGNING; at++) {
        unsigned field = at % GROUP_VALUES;
        bool admits = at >= PSKS || field == EXISTS ||
                      (field >= MEMBERS && field < ACL && from->values[at - field] != 0);
        count += admits && to->values[at] != 0 && to->values[at] != from->values[at];
    }
    return count;
}

#endif
