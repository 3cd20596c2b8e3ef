/* A group with more members than cluster level 2 allows. */
#include "server/group/delivery_tally.h"
#include "server/group/group_internal.h"
#include "tests/unit/server/many.h"

enum { MEMBERS = GROUP_MEMBER_FIRST + 10, ACKED = 3, STEPS_MAX = 100000 };

static size_t discard(void *context, const struct addr *local, struct bytes datagram,
                      const struct endpoint *to, size_t count)
{
    (void)context;
    (void)local;
    (void)datagram;
    (void)to;
    return count;
}

/* Commits one round of proposals. The first ACKED members acknowledge. */
static void turn(struct rig *rig, bool lose)
{
    rig->core->ports.send_many = discard;
    rig->mono_ms += 20;
    core_tick(rig->core);
    struct delivery *run = delivery_find(rig->core, rig_g1(rig)->rekey.kek_spi);
    for (size_t i = 0; run != NULL && i < ACKED; i++) {
        struct endpoint from = at(i);
        struct delivery_target *target = delivery_sender(run, &from, &from.addr);
        if (!target->acked)
            delivery_acked(run, target, rig->mono_ms);
    }
    rig_run_jobs(rig);
    rig_commit_all(rig, lose);
}

static void every_member_is_counted_once_despite_a_restart_and_a_lost_batch(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    const struct ks_group *g1 = rig_g1(rig);
    const struct ks_member *member;
    assert_int_equal(rig->state.psks.max, PSK_ROW_MAX);
    for (size_t i = 0; i < MEMBERS; i++)
        register_one(rig, i, 0);
    assert_ok(rig_rekey(rig));
    for (size_t i = 0; i < STEPS_MAX && g1->rekey.silent == 0; i++)
        turn(rig, false);
    assert_int_equal(g1->rekey.acked + g1->rekey.silent, TALLY_BATCH_MEMBERS);

    delivery_driver_stop(group_task_find(rig->core, g1->record.id)); /* A new primary starts over. */
    for (size_t i = 0; i < STEPS_MAX && g1->rekey.silent < TALLY_BATCH_MEMBERS; i++)
        turn(rig, false);
    turn(rig, true);
    assert_true(g1->pushing);
    for (size_t i = 0; i < STEPS_MAX && g1->pushing; i++)
        turn(rig, false);
    assert_false(g1->pushing);
    assert_int_equal(g1->rekey.acked, ACKED);
    assert_int_equal(g1->rekey.silent, MEMBERS - ACKED); /* more than PUSH_DONE can list */
    size_t retries = 0;
    for (size_t i = 0; (member = map_next(&g1->members, &i)) != NULL;) {
        assert_int_equal(member->record.acks + member->record.missed, 1);
        retries += member->record.retries;
    }
    assert_int_equal(retries, (size_t)(MEMBERS - ACKED) * g1->record.config.retransmit_count);
    rig_free(rig);
}

/* A router that changes its identity leaves an entry with the same endpoint. */
static void an_acknowledgement_counts_for_the_latest_registration_at_its_endpoint(void **state)
{
    (void)state;
    enum { ROUTERS = ACKED };
    struct rig *rig = rig_ready();
    const struct group_record *g1 = &rig_g1(rig)->record;
    for (size_t i = 0; i < ROUTERS; i++)
        register_one(rig, i, 0);
    for (uint8_t name = 'a'; name <= (uint8_t)'d'; name++) {
        for (uint8_t i = 0; i < (uint8_t)ROUTERS; i++) {
            struct command command = {CMD_MEMBER_REGISTERED,
                                      rig_wall(rig) + (2000 * (uint64_t)(name - 'a' + 1)),
                                      .u.member_registered = {g1->id,
                                                              {ID_FQDN, 3, {name, '.', (uint8_t)('a' + i)}},
                                                              at(i),
                                                              .offered_generation = g1->generation}};
            rig_apply(rig, &command, NULL, NULL);
        }
    }
    assert_int_equal(rig_g1(rig)->members.count, 5 * ROUTERS);
    assert_ok(rig_rekey(rig));
    for (size_t i = 0; i < STEPS_MAX && rig_g1(rig)->rekey.acked == 0; i++)
        turn(rig, false);
    const struct ks_member *member;
    for (size_t at = 0; (member = map_next(&rig_g1(rig)->members, &at)) != NULL;)
        assert_int_equal(member->record.acks, member->record.identity.data[0] == 'd');
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_member_is_counted_once_despite_a_restart_and_a_lost_batch),
        cmocka_unit_test(an_acknowledgement_counts_for_the_latest_registration_at_its_endpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
