/* policy_fixture.h - acts on the state of ks_fixture.h: what is proposed is applied at once. */
#ifndef TESTS_UNIT_CLUSTER_POLICY_POLICY_FIXTURE_H
#define TESTS_UNIT_CLUSTER_POLICY_POLICY_FIXTURE_H

#include "cluster/policy/policy_preview.h"
#include "cluster/state/ks_parts.h"
#include "cluster/state/ks_psk.h"
#include "tests/lib/policy_submit.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

static inline err_t port_propose(void *context, const struct command *command, cluster_done_fn done,
                                 void *done_context)
{
    struct ks *ks = context;
    struct command copy = *command;
    apply(ks, &copy);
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

static inline void keep_result(void *context, const struct apply_result *result)
{
    ((struct ks *)context)->result = *result;
}

static inline void keep_answer(void *context, const struct policy_result *answer)
{
    *(struct policy_result *)context = *answer;
}

/* Proposes for that revision, 0: the present one, under that id, 0: a fresh one. */
static inline struct policy_result act_as(struct ks *ks, const struct policy_spec *wanted, uint64_t revision,
                                          uint8_t id)
{
    struct policy_port port = port_of(ks);
    struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    struct policy_result answer = {.err = E_INTERNAL};
    assert_ok(policy_make(&maker, wanted, &policy));
    struct eviction_counts ahead = policy_preview(&ks->state, policy, ks->now_ms, NULL, NULL);
    unsigned removed = ks->removed;
    struct policy_submission ask = {
        .id = {id}, .revision = revision, .origin = POLICY_BY_KSCTL, .author = "ada", .policy = policy};
    assert_ok(policy_submit(&port, &ask, keep_answer, &answer));
    policy_free(policy);
    if (answer.err != E_OK || !answer.changed || id != 0)
        return answer;
    /* The dry run predicts the evictions at every level, but older levels store an estimate. */
    assert_int_equal(answer.evictions.by_group, ahead.by_group);
    if (ks->state.level >= HOLDERS_LEVEL)
        assert_memory_equal(&answer.evictions, &ahead, sizeof(ahead));
    else
        assert_int_equal(ks->removed - removed, ahead.by_list + ahead.by_key);
    return answer;
}

static inline struct policy_result act_for(struct ks *ks, const struct policy_spec *wanted, uint64_t revision)
{
    return act_as(ks, wanted, revision, 0);
}

static inline struct policy_result act(struct ks *ks, const struct policy_spec *wanted)
{
    return act_as(ks, wanted, 0, 0);
}

/* What is due for that group is made; if nothing is, a fresh key as soon as there may be one. */
static inline err_t new_keys(struct ks *ks, uint32_t group_id)
{
    struct rekey_due due;
    struct command c = {.type = CMD_KEYS_ASKED, .u.keys_asked = {group_id, REQUEST_REKEY}};
    if (group_of(ks, group_id)->pushing)
        assert_ok(push_done(ks, group_id, group_of(ks, group_id)->record.seq, NULL, 0));
    uint64_t at_ms = schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due);
    if (at_ms > ks->now_ms) {
        assert_ok(apply(ks, &c));
        at_ms = schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due);
    }
    if (at_ms > ks->now_ms) {
        ks->now_ms = at_ms;
        assert_int_equal(schedule_group(&ks->state, group_of(ks, group_id), ks->now_ms, &due), at_ms);
    }
    return keys_make_as(ks, &due, &c);
}

/* A key for all members, from before revisions: an act drops whom nothing proves. */
static inline void key_all(struct ks *ks)
{
    struct prefix peer = {addr_v4(10, 2, 0, 0), 16};
    struct command c = {.type = CMD_PSK_SET};
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("all"), &c.u.psk_set.psk));
    assert_ok(apply(ks, &c));
}

/* A cluster of level 2, named, with a primary and a signing key. */
static inline int policy_setup(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    return apply(*state, &c) == E_OK ? 0 : -1;
}

#endif
