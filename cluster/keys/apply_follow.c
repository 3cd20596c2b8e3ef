/* apply_follow.c - changes the source of a group's TEKs, and imports upstream TEKs (tek_follow.h). */
#include <string.h>
#include <sys/param.h>

#include "cluster/keys/apply.h"
#include "cluster/keys/default_replay.h"
#include "cluster/keys/key_material.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "storage/group_setting.h"
#include "storage/record_part.h"

static bool wrapped_equal(const struct wrapped *a, const struct wrapped *b)
{
    return bytes_equal((struct bytes){a->data, a->len}, (struct bytes){b->data, b->len});
}

/* Ignores the lifetime, and the generation, which is that of the rekey that distributes the TEK. */
static bool is_same_key(const struct tek_record *a, const struct tek_record *b)
{
    return a->spi == b->spi && a->created_ms == b->created_ms && suite_equal(&a->suite, &b->suite) &&
           a->sid_bits == b->sid_bits && wrapped_equal(&a->key, &b->key) &&
           wrapped_equal(&a->integrity, &b->integrity);
}

bool apply_follow_allows(const struct ks_group *group, const struct cmd_rekey *c)
{
    if (!tek_follow_is_on(group) || !c->has_tek)
        return true;
    const struct tek_record *imported = tek_follow_find(group, c->tek.spi);
    return imported != NULL && is_same_key(imported, &c->tek) && imported->lifetime_s == c->tek.lifetime_s;
}

void apply_follow_forget(struct ks_group *group, uint32_t spi)
{
    struct upstream_record *up = &group->upstream;
    for (size_t i = up->taken_count; i-- > 0;) {
        size_t count = up->taken_count;
        if (up->taken[i].spi != spi)
            continue;
        KS_ARRAY_REMOVE(up->taken_use_ms, count, i);
        KS_ARRAY_REMOVE(up->taken, up->taken_count, i);
    }
}

static void forget_all(struct upstream_record *up)
{
    memset(up->taken, 0, sizeof(up->taken));
    memset(up->taken_use_ms, 0, sizeof(up->taken_use_ms));
    up->taken_count = 0;
}

void apply_follow_retire_local(struct ks_group *group)
{
    if (!tek_follow_is_on(group) || tek_follow_distributed(group, 0) == NULL)
        return;
    for (size_t i = 0; i < group->keys.schedule_count; i++)
        group->keys.schedules[i].delete_early |= tek_follow_find(group, group->keys.schedules[i].spi) == NULL;
}

/* ---- The source of the TEKs ---- */

static bool is_valid_transition(const struct ks_group *group, const struct cmd_group_leader *c)
{
    /* Only a cluster that generates the TEKs and has a peer can hand that role over. */
    if (c->why == LEADER_GIVEN)
        return c->leader == LEADER_OWN && !tek_follow_is_on(group) && group->upstream.coop.peer_count != 0;
    /* A cluster that took over from lost upstream servers looks for them until an operator ends that. */
    bool ends_search = group->upstream.why == LEADER_LOST && c->why == LEADER_ASKED;
    return c->leader != LEADER_OWN || tek_follow_is_on(group) || ends_search;
}

/* A follower's group reset replaces only the KEK. If it starts to generate keys before the TEKs were
 * replaced, it must do that itself. */
static void retire_exposed(struct ks_apply *a, struct ks_group *group)
{
    const struct timeline t = timeline_at(group, a->now_ms);
    for (size_t i = 0; i < t.count; i++)
        group->keys.schedules[i].delete_early |= t.teks[i].exposed;
    if (t.newest != NULL && timeline_find(&t, t.newest->spi)->exposed)
        apply_request_replace(a, group);
}

err_t ks_apply_group_leader(struct ks_apply *a, const struct cmd_group_leader *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    struct upstream_record *up = &group->upstream;
    if (c->epoch != a->state->cluster.coop_epoch || c->term != up->term + 1 || c->term == 0)
        return E_STALE;
    if (!group->has_keys || !is_valid_transition(group, c))
        return E_STATE;
    if (c->leader != LEADER_OWN && group_sharing_conflict(&group->record.config) != NULL)
        return E_UNSUPPORTED;
    if (c->leader == LEADER_OWN && tek_follow_is_on(group) && a->state->level >= PEER_SYNC_LEVEL)
        retire_exposed(a, group);
    if (c->leader == LEADER_OWN || !tek_follow_is_on(group))
        forget_all(up);
    up->group_id = c->group_id;
    up->term = c->term;
    up->leader = c->leader;
    up->why = c->why;
    up->since_ms = a->now_ms;
    default_replay_end_if_shared(group);
    if (c->leader != LEADER_OWN) {
        up->source = c->source;
        memset(group->record.runway, 0, sizeof(group->record.runway)); /* U4 in tek_follow.h */
        group->record.runway_count = 0;
    }
    a->result->changed = true;
    ks_write_group(a, group);
    return E_OK;
}

err_t ks_apply_coop_set(struct ks_apply *a, const struct cmd_coop_set *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (!group->has_keys)
        return E_STATE;
    struct upstream_record *up = &group->upstream;
    up->group_id = c->group_id;
    up->term = up->term != 0 ? up->term : 1; /* Term 0 means that there is no row. */
    up->coop = c->coop;
    default_replay_end_if_shared(group);
    a->result->changed = true;
    ks_write_group(a, group);
    return E_OK;
}

/* ---- Importing TEKs ---- */

static err_t validate_import(const struct ks_state *state, const struct ks_group *group,
                             const struct cmd_keys_taken *c, size_t at)
{
    const struct tek_record *tek = &c->teks[at];
    for (size_t i = 0; i < at; i++)
        if (c->teks[i].spi == tek->spi)
            return E_DUPLICATE;
    if (tek->spi < TEK_SPI_MIN || tek->sid_bits != 0)
        return E_RANGE;
    const struct tek_record *known = tek_follow_find(group, tek->spi);
    if (known == NULL)
        known = timeline_record(&group->record, tek->spi);
    if (known != NULL) /* Its lifetime may shrink, but not exceed what members have received. */
        return is_same_key(known, tek) && tek->lifetime_s <= known->lifetime_s ? E_OK : E_EXISTS;
    if (state->level >= PEER_SYNC_LEVEL && tek_runway_find(&group->record, tek->spi) != NULL)
        return apply_runway_allows(&group->record, tek) ? E_OK : E_STALE;
    return key_material_spi_is_used(state, tek->spi) ? E_EXISTS : E_OK;
}

/* Updates a distributed TEK that is live upstream. A retransmitted upstream rekey overstates the lifetime,
 * which a registration corrects. The TEK stays even if the cluster had marked it for deletion. */
static void refresh_distributed(struct ks_group *group, const struct tek_record *tek)
{
    for (size_t i = 0; i < group->record.tek_count; i++) {
        if (group->record.teks[i].spi != tek->spi)
            continue;
        group->record.teks[i].lifetime_s = tek->lifetime_s;
        group->keys.schedules[i].delete_early = false;
    }
}

/* Handles a TEK that the upstream servers have deleted. */
static void withdraw(struct ks_group *group, uint32_t spi)
{
    const struct tek_record *tek = timeline_record(&group->record, spi);
    if (tek != NULL)
        group->keys.schedules[tek - group->record.teks].delete_early = true;
    else
        apply_follow_forget(group, spi); /* It has been deleted here in the meantime. */
}

/* A deletion makes upstream members switch to the next TEK, however late it was scheduled. Local members
 * switch when they receive the same deletion, which is due as soon as they can all have that TEK. */
static void activate_successor(struct ks_group *group, uint64_t now_ms)
{
    const struct timeline t = timeline_at(group, now_ms);
    for (size_t i = 0; i < t.count; i++) {
        if (t.teks[i].state == TEK_EXPIRED || !tek_follow_is_shared(&t, &t.teks[i]))
            continue;
        struct tek_schedule *schedule = &group->keys.schedules[i];
        uint64_t at_ms = MAX(now_ms, t.teks[i].record->created_ms + timing_activation_ms(group));
        if (schedule->activate_ms > at_ms + KEYS_LATE_MS)
            schedule->activate_ms = schedule->adopted_ms = at_ms;
        return;
    }
}

err_t ks_apply_keys_taken(struct ks_apply *a, const struct cmd_keys_taken *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    struct upstream_record *up = &group->upstream;
    if (c->epoch != a->state->cluster.coop_epoch || c->term != up->term || !tek_follow_is_on(group))
        return E_STALE;
    err_t err = c->count <= TAKEN_MAX && c->gone_count <= TAKEN_MAX ? E_OK : E_LIMIT;
    for (size_t i = 0; i < c->count && err == E_OK; i++)
        err = validate_import(a->state, group, c, i);
    if (err != E_OK)
        return err;
    forget_all(up);
    memcpy(up->taken, c->teks, c->count * sizeof(c->teks[0]));
    memcpy(up->taken_use_ms, c->activate_ms, c->count * sizeof(c->activate_ms[0]));
    up->taken_count = c->count;
    for (size_t i = 0; i < c->count; i++)
        refresh_distributed(group, &c->teks[i]);
    for (size_t i = 0; i < c->gone_count; i++)
        withdraw(group, c->gone[i]);
    if (c->gone_count != 0 && a->state->level >= UPSTREAM_DELETION_LEVEL)
        activate_successor(group, a->now_ms);
    apply_follow_retire_local(group);
    a->result->changed = true;
    ks_write_group(a, group);
    return E_OK;
}
