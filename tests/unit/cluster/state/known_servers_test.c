/* Third-party routers register while key servers join, move and leave at random. The oracle remembers the
 * address at which each router registered, and expects a warning exactly while no server is there. */
#include "cluster/state/known_servers.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { SERVERS = 3, ADDRESSES = 5, ROUTERS = 4, STEPS = 400 };

/* Addresses are given by their last byte, and 0 means none. */
struct model {
    struct node_record servers[SERVERS];
    uint8_t server_at[SERVERS], router_used[ROUTERS];
};

static uint8_t below(struct ks *ks, unsigned limit)
{
    uint8_t byte;
    assert_ok(rng_fill(&ks->rng, &byte, 1));
    return (uint8_t)(byte % limit);
}

static void join_or_move(struct ks *ks, struct model *model, size_t server)
{
    struct node_record *node = &model->servers[server];
    if (model->server_at[server] == 0) {
        *node = (struct node_record){.role = NODE_VOTER, .priority = 1};
        assert_ok(rng_fill(&ks->rng, node->id, NODE_ID_LEN));
    }
    model->server_at[server] = 1 + below(ks, ADDRESSES);
    node->address = addr_v4(10, 1, 21, model->server_at[server]);
    node->cluster = (struct endpoint){node->address, 8481};
    assert_ok(apply(ks, &(struct command){.type = CMD_NODE_SET, .u.node_set.node = *node}));
}

static void leave(struct ks *ks, struct model *model, size_t server)
{
    struct command c = {.type = CMD_NODE_REMOVE};
    memcpy(c.u.node_remove.id, model->servers[server].id, NODE_ID_LEN);
    assert_ok(apply(ks, &c));
    model->server_at[server] = 0;
}

static void register_router(struct ks *ks, struct model *model, size_t server, uint8_t router)
{
    const struct group_record *group = &group_of(ks, 1)->record;
    struct command c = {.type = CMD_MEMBER_REGISTERED,
                        .u.member_registered = {.group_id = 1,
                                                .identity = member_id(router),
                                                .endpoint = {addr_v4(10, 2, 2, router), GDOI_PORT},
                                                .offered_generation = group->generation,
                                                .offered_seq = group->seq}};
    memcpy(c.u.member_registered.key_server, model->servers[server].id, NODE_ID_LEN);
    assert_ok(apply(ks, &c));
    model->router_used[router] = model->server_at[server];
}

/* Returns the number of warnings. */
static unsigned check_routers(const struct ks *ks, const struct model *model)
{
    struct current_servers current = {0};
    unsigned warnings = 0;
    for (size_t i = 0; i < ks->state.node_count; i++)
        known_servers_add_node(&current, &ks->state.nodes[i]);
    for (unsigned router = 0; router < ROUTERS; router++) {
        if (model->router_used[router] == 0)
            continue;
        bool is_vacant = memchr(model->server_at, model->router_used[router], SERVERS) == NULL;
        assert_int_equal(known_servers_judge(&current, member_of(ks, 1, (uint8_t)router), NULL),
                         is_vacant ? KNOWN_SERVERS_UNVERIFIED : KNOWN_SERVERS_ENOUGH);
        warnings += is_vacant;
    }
    return warnings;
}

static void a_router_is_unverified_while_its_servers_address_is_vacant(void **state)
{
    struct ks *ks = *state;
    struct model model = {0};
    unsigned warnings = 0;
    assert_ok(ks_raise_level(ks, KNOWN_SERVERS_LEVEL));
    for (unsigned step = 0; step < STEPS; step++) {
        size_t server = below(ks, SERVERS), action = below(ks, 3);
        if (action == 0 || model.server_at[server] == 0)
            join_or_move(ks, &model, server);
        else if (action == 1 && ks->state.node_count > 1)
            leave(ks, &model, server);
        else
            register_router(ks, &model, server, below(ks, ROUTERS));
        warnings += check_routers(ks, &model);
    }
    assert_int_not_equal(warnings, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_router_is_unverified_while_its_servers_address_is_vacant,
                                        ks_setup_group, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
