/* follow_fixture.h - extends keys_fixture.h with external key servers that generate the TEKs of group 1. */
#ifndef TESTS_UNIT_CLUSTER_KEYS_FOLLOW_FIXTURE_H
#define TESTS_UNIT_CLUSTER_KEYS_FOLLOW_FIXTURE_H

#include "cluster/keys/key_material.h"
#include "cluster/keys/timeline.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { FIRST_SPI = 0x10000 };

static inline struct upstream_record *upstream_of(struct ks *ks)
{
    return &ks->state.groups[0]->upstream;
}

static inline err_t set_source(struct ks *ks, enum key_leader leader, uint32_t term)
{
    struct command c = {.type = CMD_GROUP_LEADER,
                        .u.group_leader = {.group_id = 1,
                                           .epoch = ks->state.cluster.coop_epoch,
                                           .term = term,
                                           .leader = leader,
                                           .source = {.servers = {addr_v4(10, 9, 0, 1)},
                                                      .server_count = 1,
                                                      .identity = identity_from_number(3333)}}};
    return apply(ks, &c);
}

/* Returns an upstream TEK, wrapped with the cluster's key. */
static inline struct tek_record upstream_tek(struct ks *ks, uint32_t spi, uint32_t left_s)
{
    struct tek clear;
    struct tek_record tek;
    assert_ok(key_material_new_tek(&ks->state, group_of(ks, 1), false, &ks->wrap, &ks->rng, &tek, &clear));
    tek.spi = clear.spi = spi;
    assert_ok(key_material_wrap_tek(&ks->state, 1, &ks->wrap, &ks->rng, &clear, &tek));
    secret_close(&clear.key);
    secret_close(&clear.integrity);
    tek.created_ms = ks->now_ms;
    tek.lifetime_s = left_s;
    return tek;
}

static inline err_t import_teks(struct ks *ks, const struct tek_record *teks, size_t count)
{
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1, ks->state.cluster.coop_epoch, ks->state.groups[0]->upstream.term,
                                         .count = count}};
    memcpy(c.u.keys_taken.teks, teks, count * sizeof(teks[0]));
    return apply(ks, &c);
}

static inline uint32_t newest_spi(struct ks *ks)
{
    return timeline_at(group_of(ks, 1), ks->now_ms).newest->spi;
}

/* Checks that a TEK which upstream members cannot read is deleted when no local member sends with it, and
 * no sooner. A member that missed the rekey would still use it, and a new member would not receive it. */
static inline void check_deletion(struct ks *ks, uint32_t spi)
{
    struct rekey_due due;
    assert_false(is_rekey_due(ks, &due));
    const struct keys_record *keys = &group_of(ks, 1)->keys;
    ks->now_ms = keys->schedules[keys->schedule_count - 1].adopted_ms;
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.kind, REKEY_DELETE);
    assert_int_equal(made.delete_count, 1);
    assert_int_equal(made.deletes[0], spi);
    finish_acked_push(ks);
}

static inline int follow_setup(void **state)
{
    return keys_setup(state) != 0 || set_source(*state, LEADER_THERE, 1) != E_OK ? -1 : 0;
}

#endif
