/* policy_rig.h - helpers for tests of policy changes. They use the rig, a key server core with a simulated
 * cluster and clock (tests/unit/server/rig.h). After bootstrap(), the policy is at revision 2 and has the
 * group G1, with a TEK lifetime of 7200 s and a KEK lifetime of 86400 s. */
#ifndef TESTS_UNIT_SERVER_POLICY_POLICY_RIG_H
#define TESTS_UNIT_SERVER_POLICY_POLICY_RIG_H

#include "cluster/state/ks_revision.h"
#include "tests/unit/server/rig.h"

static inline void apply_now(struct rig *rig, const struct command *command)
{
    rig_apply(rig, command, NULL, NULL);
}

static inline void add_node(struct rig *rig, uint8_t id, struct addr addr)
{
    struct command command = {.type = CMD_NODE_SET, .time_ms = rig_wall(rig)};
    struct node_record *node = &command.u.node_set.node;
    memset(node->id, id, NODE_ID_LEN);
    node->role = NODE_VOTER;
    node->priority = 100;
    node->address = addr;
    node->cluster = (struct endpoint){addr, 8481};
    apply_now(rig, &command);
}

/* Returns a cluster that this server has just bootstrapped, and that joined_count other servers have
 * joined. */
static inline struct rig *bootstrap_with(struct rig *rig, uint8_t joined_count)
{
    rig->config.has_anchors = rig->config.has_signing = false; /* The file has only groups and keys. */
    add_node(rig, 0x11, addr_v4(10, 1, 11, 2));                /* The rig fills its own node ID with 0x11. */
    for (uint8_t i = 0; i < joined_count; i++)
        add_node(rig, (uint8_t)(0x22 + i), addr_v4(10, 1, 12, (uint8_t)(2 + i)));
    events_mark();
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    return rig;
}

static inline struct rig *bootstrap(void)
{
    return bootstrap_with(rig_new(), 0);
}

static inline uint64_t revision(const struct rig *rig)
{
    return ks_revision_now(&rig->state);
}

static inline void drop_result(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

/* Commits the change that RIG_HOLD has held back, but tells its proposer that quorum was lost. */
static inline void commit_but_lose_result(struct rig *rig)
{
    uint64_t before = revision(rig);
    while (revision(rig) == before) {
        assert_int_equal(rig->proposal_count, 1);
        const struct rig_proposal proposal = rig->proposals[0];
        rig->proposals[0].done = drop_result;
        rig_commit_all(rig, false);
        rig->propose_error = revision(rig) == before ? E_OK : E_NO_QUORUM;
        proposal.done(proposal.context, &(struct apply_result){.err = rig->propose_error});
    }
    rig->propose_error = E_OK;
}

/* Makes G1 obtain its TEKs from an upstream key server. */
static inline void follow_upstream(struct rig *rig)
{
    const struct ks_group *group = rig_g1(rig);
    const struct command follow = {
        .type = CMD_GROUP_LEADER,
        .u.group_leader = {.group_id = group->record.id,
                           .epoch = rig->state.cluster.coop_epoch,
                           .term = group->upstream.term + 1,
                           .leader = LEADER_THERE,
                           .source = {.servers = {addr_v4(10, 9, 0, 1)}, .server_count = 1}}};
    rig_apply(rig, &follow, NULL, NULL);
    assert_int_equal(group->upstream.leader, LEADER_THERE);
}

#endif
