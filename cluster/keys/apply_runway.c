/* apply_runway.c - changes to a group's runway (tek_runway.h). */
#include <string.h>

#include "cluster/keys/apply.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"

static bool spis_are_unique(const struct group_record *r, const struct cmd_runway_set *c)
{
    for (size_t i = 0; i < c->count; i++) {
        for (size_t k = 0; k < i; k++)
            if (c->teks[k].spi == c->teks[i].spi)
                return false;
        if (timeline_record(r, c->teks[i].spi) != NULL)
            return false;
    }
    return true;
}

/* A following group accepts only an announcing peer's runway, whose keys have start times. */
static bool is_from_peer(const struct ks_state *state, const struct ks_group *group,
                         const struct cmd_runway_set *c)
{
    for (size_t i = 0; i < c->count && i < RUNWAY_MAX; i++)
        if (c->teks[i].created_ms == 0 || tek_follow_find(group, c->teks[i].spi) != NULL)
            return false;
    return state->level >= PEER_SYNC_LEVEL && group->upstream.leader == LEADER_ANNOUNCED;
}

err_t ks_apply_runway_set(struct ks_apply *a, const struct cmd_runway_set *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    struct group_record *r = &group->record;
    if (tek_follow_is_on(group) && !is_from_peer(a->state, group, c))
        return E_FOLLOWS;
    if (c->epoch != a->state->cluster.coop_epoch || c->generation != r->generation ||
        c->policy_version != r->policy_version)
        return E_STALE;
    if (c->count > RUNWAY_MAX)
        return E_LIMIT;
    if (!spis_are_unique(r, c))
        return E_EXISTS;
    memset(r->runway, 0, sizeof(r->runway));
    memcpy(r->runway, c->teks, c->count * sizeof(c->teks[0]));
    r->runway_count = c->count;
    ks_write_group(a, group);
    return E_OK;
}

bool apply_runway_allows(const struct group_record *r, const struct tek_record *tek)
{
    const struct tek_record *known = tek_runway_find(r, tek->spi);
    return known == NULL || bytes_equal((struct bytes){known->key.data, known->key.len},
                                        (struct bytes){tek->key.data, tek->key.len});
}

void apply_runway_consume(struct group_record *r, const struct tek_record *tek)
{
    const struct tek_record *known = tek_runway_find(r, tek->spi);
    size_t used = known != NULL ? (size_t)(known - r->runway) + 1 : r->runway_count;
    r->runway_count -= used;
    memmove(r->runway, r->runway + used, r->runway_count * sizeof(r->runway[0]));
    memset(r->runway + r->runway_count, 0, (RUNWAY_MAX - r->runway_count) * sizeof(r->runway[0]));
}
