/* policy_fixture.h - policy changes on the state of ks_fixture.h. Each proposal is applied immediately. */
#ifndef TESTS_UNIT_CLUSTER_POLICY_POLICY_FIXTURE_H
#define TESTS_UNIT_CLUSTER_POLICY_POLICY_FIXTURE_H

#include "base/ignore.h"
#include "cluster/policy/policy_preview.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_staging.h"
#include "tests/lib/policy_submit.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

static inline err_t port_propose(void *context, const struct command *command, cluster_done_fn done,
                                 void *done_context)
{
    struct ks *ks = context;
    struct command copy = *command;
    IGNORE(apply(ks, &copy)); /* ks->result has the error. */
    struct apply_result result = ks->result;
    done(done_context, &result);
    return E_OK;
}

static inline const struct ks_state *port_state(void *context)
{
    return &((struct ks *)context)->state;
}

static inline const struct wrap_key *port_wrap(void *context)
{
    return &((struct ks *)context)->wrap;
}

static inline uint64_t port_now(void *context)
{
    return ((struct ks *)context)->now_ms;
}

static inline const uint8_t *port_node(void *context)
{
    (void)context;
    return this_node;
}

static inline struct policy_port port_of(struct ks *ks)
{
    return (struct policy_port){ks, port_propose, port_state, port_wrap, port_now, port_node, &ks->rng};
}

static inline struct policy_maker maker_of(struct ks *ks)
{
    return (struct policy_maker){&ks->state, &ks->wrap, &ks->rng};
}

static inline void save_apply_result(void *context, const struct apply_result *result)
{
    ((struct ks *)context)->result = *result;
}

static inline void save_policy_result(void *context, const struct policy_result *result)
{
    *(struct policy_result *)context = *result;
}

/* Proposes a change, and checks its dry run. Revision 0 means the current one, and ID 0 a random one. */
static inline struct policy_result change_policy_with_id(struct ks *ks, const struct policy_spec *spec,
                                                         uint64_t revision, uint8_t id)
{
    struct policy_port port = port_of(ks);
    struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    struct policy_result result = {.err = E_INTERNAL};
    assert_ok(policy_make(&maker, spec, &policy));
    struct eviction_counts predicted = policy_preview(&ks->state, policy, ks->now_ms, NULL, NULL);
    unsigned removed = ks->removed;
    struct policy_submission submission = {
        .id = {id}, .revision = revision, .origin = POLICY_BY_KSCTL, .author = "ada", .policy = policy};
    assert_ok(policy_submit(&port, &submission, save_policy_result, &result));
    policy_free(policy);
    if (result.err != E_OK || !result.changed || id != 0)
        return result;
    /* The dry run predicts the evictions at every cluster level. Below HOLDERS_LEVEL the result has only an
     * estimate, so the prediction is compared with the members that were actually removed. */
    assert_int_equal(result.evictions.by_group, predicted.by_group);
    if (ks->state.level >= HOLDERS_LEVEL)
        assert_memory_equal(&result.evictions, &predicted, sizeof(predicted));
    else
        assert_int_equal(ks->removed - removed, predicted.by_list + predicted.by_key);
    return result;
}

static inline struct policy_result change_policy_from(struct ks *ks, const struct policy_spec *spec,
                                                      uint64_t revision)
{
    return change_policy_with_id(ks, spec, revision, 0);
}

static inline struct policy_result change_policy(struct ks *ks, const struct policy_spec *spec)
{
    return change_policy_with_id(ks, spec, 0, 0);
}

/* Commits the rekey that is due. If none is due, this requests a rekey and advances the clock to it. */
static inline err_t commit_next_rekey(struct ks *ks, uint32_t group_id)
{
    struct rekey_due due;
    struct command command = {.type = CMD_KEYS_ASKED,
                              .u.keys_asked = {.group_id = group_id, .kind = REQUEST_REKEY}};
    if (group_of(ks, group_id)->pushing)
        assert_ok(push_done(ks, group_id, group_of(ks, group_id)->record.seq, NULL, 0));
    uint64_t at_ms = schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due);
    if (at_ms > ks->now_ms) {
        assert_ok(apply(ks, &command));
        at_ms = schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due);
    }
    if (at_ms > ks->now_ms) {
        ks->now_ms = at_ms;
        assert_int_equal(schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due), at_ms);
    }
    return commit_rekey_as(ks, &due, &command);
}

/* Adds a key for all members without creating a revision. A change evicts members that have no key. */
static inline void add_shared_key(struct ks *ks)
{
    struct prefix peer = {addr_v4(10, 2, 0, 0), 16};
    struct command command = {.type = CMD_PSK_SET};
    assert_ok(
        ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("all"), &command.u.psk_set.psk));
    assert_ok(apply(ks, &command));
}

static inline struct policy *policy_with_groups(struct ks *ks, const struct group_config *groups,
                                                size_t count)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_spec spec = {
        .has_groups = true, .groups = groups, .group_count = count, .has_psks = true, .has_anchors = true};
    struct policy *policy;
    assert_ok(policy_make(&maker, &spec, &policy));
    return policy;
}

static inline void add_member_subnet(struct group_config *group, uint8_t subnet)
{
    group->rules[group->rule_count++] =
        (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, subnet, 0), 24}};
}

static inline struct policy_text *describe_grants(const struct policy *from, const struct policy *to)
{
    struct policy_diff diff;
    struct policy_text *text;
    assert_ok(policy_diff_init(&diff, from, to));
    assert_ok(policy_text_grants(&diff, &text));
    policy_diff_close(&diff);
    return text;
}

static inline struct policy_result commit_and_free(struct ks *ks, struct policy *policy)
{
    struct policy_port port = port_of(ks);
    struct policy_result result = {.err = E_INTERNAL};
    assert_ok(policy_submit(&port, &(struct policy_submission){.origin = POLICY_BY_KSCTL, .policy = policy},
                            save_policy_result, &result));
    policy_free(policy);
    return result;
}

/* Sets up a cluster of level 2 that has a primary and a signing key. */
static inline int policy_setup(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    return apply(*state, &command) == E_OK ? 0 : -1;
}

#define POLICY_TEST(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)

#endif
