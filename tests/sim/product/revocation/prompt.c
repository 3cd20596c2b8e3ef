/* prompt.c - checks the expected time of an eviction: "With all key servers up and at least half of the members
 * reachable, a removed router is out within 15 s, even if a site is offline." So are the old keys after "clear".
 * Where these conditions do not hold, only the deadline in oracle.c applies. */
#include <stdlib.h>

#include "tests/sim/product/revocation/world.h"

struct eviction {
    struct world *world;
    const struct party *removed; /* NULL: the operator has cleared the group */
    const char *action;
    int group;
    uint64_t start_ms;
    size_t old_keys;    /* They are the first ones in the keyring. */
    unsigned reachable; /* parties, by bit */
    uint64_t boots;     /* of all servers */
};

/* Returns 0 if a server is down. */
static uint64_t server_boots(const struct sim *sim)
{
    uint64_t boots = 0;
    for (const struct sim_server *s = sim->servers; s < sim->servers + sim->server_count; s++) {
        if (!s->up || !s->ready)
            return 0;
        boots += s->lifetime;
    }
    return boots;
}

/* Returns why the expected time does not apply, or NULL. */
static const char *exception(const struct eviction *e)
{
    const struct world *w = e->world;
    int reachable = 0, others = 0;
    if (e->boots == 0 || e->boots != server_boots(w->sim) || w->recovered_ms + LOOK_MS >= e->start_ms ||
        w->servers_expired)
        return "a server was unavailable";
    if (w->groups[e->group].numbered_ms >= e->start_ms)
        return "the group was deleted or renumbered";
    if (e->removed != NULL && e->removed->standing != WITHDRAWN)
        return "the router was readmitted";
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        const bool was_reachable = (e->reachable >> i & 1) != 0;
        if (p->group != e->group || !p->has_held_keys || p->standing == WITHDRAWN)
            continue;
        if (p->host.latency_ms != 0)
            return "a member has a slow link";
        if (was_reachable && (!p->host.running || !party_is_online(p) || p->reachable_ms > e->start_ms))
            return "a member failed meanwhile";
        reachable += was_reachable;
        others += !was_reachable;
    }
    return reachable == 0 || reachable < others ? "most members were unreachable" : NULL;
}

static void check_key(const struct eviction *e, const struct party *member, const struct known_key *key)
{
    if (key == NULL)
        return;
    const bool is_exposed = e->removed != NULL ? (key->holders >> e->removed->index & 1) != 0
                                               : key < e->world->keyring.keys + e->old_keys;
    SIM_CHECK(e->world->sim, "out promptly", !is_exposed, "party %d still has key %08x after %s at %llu ms",
              member->index, key->spi, e->action, (unsigned long long)e->start_ms);
}

static void on_due([[maybe_unused]] struct sim *sim, void *arg, bool live)
{
    struct eviction *e = arg;
    const char *why = live ? exception(e) : "the run ended";
    tally("expected time", why != NULL ? why : "checked");
    for (int i = 0; why == NULL && i < e->world->party_count; i++) {
        const struct party *member = e->world->parties[i];
        if ((e->reachable >> i & 1) == 0 || member->standing != AUTHORIZED)
            continue;
        for (size_t k = 0; k < member->accept_count; k++)
            check_key(e, member, member->accepts[k]);
        check_key(e, member, member->kek);
    }
    free(e);
}

void prompt_expect(struct world *w, int group, const struct party *removed)
{
    if (w->sim->now_ms <= w->groups[group].busy_until_ms) {
        tally("expected time", "another reset may be in progress");
        return;
    }
    struct eviction *e = sim_alloc(sizeof(*e));
    *e = (struct eviction){.world = w,
                           .removed = removed,
                           .action = w->action,
                           .group = group,
                           .start_ms = w->sim->now_ms,
                           .old_keys = w->keys_before_request,
                           .boots = server_boots(w->sim)};
    for (int i = 0; i < w->party_count; i++)
        e->reachable |= (unsigned)(w->parties[i]->group == group && w->parties[i]->steady) << i;
    sim_at(w->sim, e->start_ms + PROMPT_MS, -1, on_due, e);
}
