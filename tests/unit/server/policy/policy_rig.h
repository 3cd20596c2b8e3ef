/* policy_rig.h - the rig with a node table, for tests of its policy. */
#ifndef TESTS_UNIT_SERVER_POLICY_POLICY_RIG_H
#define TESTS_UNIT_SERVER_POLICY_POLICY_RIG_H

#include "server/policy/policy_parts.h"
#include "tests/unit/server/rig.h"

static inline void apply_now(struct rig *rig, const struct command *command)
{
    rig_apply(rig, command, NULL, NULL);
}

static inline void add_node(struct rig *rig, uint8_t id, struct addr addr)
{
    struct command set = {.type = CMD_NODE_SET, .time_ms = rig_wall(rig)};
    struct node_record *node = &set.u.node_set.node;
    memset(node->id, id, NODE_ID_LEN);
    node->role = NODE_VOTER;
    node->priority = 100;
    node->address = addr;
    node->cluster = (struct endpoint){addr, 8481};
    apply_now(rig, &set);
}

/* A cluster that this server founded a moment ago; others may have joined since. */
static inline struct rig *founded_with(uint8_t others)
{
    struct rig *rig = rig_new();
    rig->config.has_anchors = rig->config.has_signing = false; /* The file has only groups and keys. */
    add_node(rig, 0x11, addr_v4(10, 1, 11, 2));
    for (uint8_t i = 0; i < others; i++)
        add_node(rig, (uint8_t)(0x22 + i), addr_v4(10, 1, 12, (uint8_t)(2 + i)));
    events_mark();
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    return rig;
}

static inline struct rig *founded(void)
{
    return founded_with(0);
}

static inline uint64_t revision(const struct rig *rig)
{
    return policy_revision(&rig->state);
}

#endif
