/* level1_apply.c - replays the REKEY command, which committed a rekey at cluster level 1. */
#include <string.h>

#include "cluster/keys/apply.h"
#include "cluster/keys/timeline.h"

static bool is_well_formed(const struct group_record *r, const struct cmd_rekey *c)
{
    bool needs_kek = c->kind == REKEY_INITIAL || c->kind == REKEY_KEK;
    uint32_t sid_epoch = r->sid_epoch + (c->sid_reset ? 1 : 0);
    return c->has_tek && (c->has_kek || !needs_kek) && !(c->has_kek && c->kind == REKEY_TEK) &&
           (c->push.len == 0) == (c->kind == REKEY_INITIAL) && c->tek.generation == c->generation &&
           c->tek.sid_epoch == sid_epoch && (!c->has_kek || c->kek.generation == c->generation);
}

/* Checks everything that may have changed since the primary generated the keys. */
static err_t validate(const struct ks_apply *a, const struct ks_group *group, const struct cmd_rekey *c)
{
    const struct group_record *r = &group->record;
    bool initial = c->kind == REKEY_INITIAL;
    if (c->epoch != a->state->cluster.coop_epoch || c->policy_version != r->policy_version || group->pushing)
        return E_STALE;
    if (group->has_keys)
        return E_STALE; /* The level has risen since; KEYS_MADE replaces this command. */
    if (r->seq == UINT32_MAX || r->generation == UINT32_MAX)
        return E_LIMIT;
    if (c->generation != r->generation + 1 || c->seq != r->seq + (initial ? 0 : 1))
        return E_STALE;
    if (!is_well_formed(r, c))
        return E_RANGE;
    bool kek_live = r->has_kek && kek_end_ms(&r->kek) > a->now_ms;
    if (initial ? kek_live : !r->has_kek || memcmp(c->kek_spi, r->kek.spi, KEK_SPI_LEN) != 0)
        return E_STALE;
    if (timeline_record(r, c->tek.spi) != NULL)
        return E_EXISTS;
    if (c->has_kek && c->kek.signing_version != a->state->signing.version)
        return E_STALE; /* The signing key has been replaced since. */
    return apply_runway_allows(r, &c->tek) ? E_OK : E_EXISTS;
}

err_t ks_apply_rekey(struct ks_apply *a, const struct cmd_rekey *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    err_t err = group != NULL ? validate(a, group, c) : E_UNKNOWN_GROUP;
    if (err != E_OK)
        return err;
    struct group_record *r = &group->record;
    r->generation = c->generation;
    r->seq = c->seq;
    r->distributed_version = c->policy_version;
    if (c->sid_reset) {
        r->sid_epoch++;
        r->next_sid = 0;
    }
    apply_runway_consume(r, &c->tek);
    apply_add_tek(r, &c->tek, a->now_ms);
    if (c->has_kek)
        apply_set_kek(a, r, &c->kek);
    if (c->push.len > 0)
        err = apply_push_start(a, group, c);
    ks_write_group(a, group);
    return err;
}
