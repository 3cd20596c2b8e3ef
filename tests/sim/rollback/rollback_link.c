/* Connections between processes. Of two with one ID the first wins, as in raft_transport_slot.c and clone.c. */
#include "tests/sim/rollback/rollback_sim.h"

static void part(struct server *a, struct server *b)
{
    struct sim *sim = a->sim;
    size_t kept = 0;
    a->with[b->at] = b->with[a->at] = NULL;
    a->introduced[b->at] = b->introduced[a->at] = false;
    for (size_t i = 0; i < sim->letter_count; i++) {
        struct letter letter = sim->letters[i];
        if ((letter.from == a && letter.to == b) || (letter.from == b && letter.to == a))
            free(letter.body);
        else
            sim->letters[kept++] = letter;
    }
    sim->letter_count = kept;
}

void link_end(struct server *s)
{
    for (unsigned i = 0; i < s->sim->count; i++)
        if (s->with[i] != NULL)
            part(s, s->with[i]);
}

/* True if another live process with p's ID is connected to by. */
static bool has_twin(const struct server *by, const struct server *p)
{
    const struct server *first = by->with[p->at];
    return first != NULL && first != p && by->sim->now_ms - by->heard_ms[p->at] < TWIN_MS &&
           !first->rolled_back && by->sim->plant != PLANT_NEWER;
}

static void refuse(struct server *p, const struct server *by)
{
    uint64_t now_ms = p->sim->now_ms;
    if (p != &p->sim->servers[p->sim->count])
        sim_fail(p->sim, "an original gives way to its clone");
    if (p->twin_ms != 0) {
        p->left = now_ms - p->twin_ms >= TWIN_SURE_MS && p->sim->plant != PLANT_TRIES;
        return;
    }
    p->twin_ms = now_ms;
    p->twin_by = by->at;
    p->sim->refused++;
    raft_node_silence(p->raft, true);
    sim_tell(p, "is refused, as its twin lives");
}

static void welcome(struct server *p, const struct server *by)
{
    if (p->twin_ms == 0 || p->twin_by != by->at)
        return;
    p->twin_ms = 0;
    raft_node_silence(p->raft, p->rolled_back);
    sim_tell(p, "is taken in the place of its twin");
}

static void meet(struct server *a, struct server *b)
{
    bool not_a = has_twin(b, a), not_b = has_twin(a, b);
    if (not_a)
        refuse(a, b);
    if (not_b)
        refuse(b, a);
    if (not_a || not_b)
        return;
    if (a->with[b->at] != NULL)
        part(a, a->with[b->at]);
    if (b->with[a->at] != NULL)
        part(b, b->with[a->at]);
    a->with[b->at] = b;
    b->with[a->at] = a;
    a->heard_ms[b->at] = b->heard_ms[a->at] = a->sim->now_ms;
    welcome(a, b);
    welcome(b, a);
    world_sign(a, b->at); /* before any Raft message */
    world_sign(b, a->at);
}

static bool calls(const struct server *s)
{
    return s->up && !s->left && s->id == s->sim->servers[s->at].id;
}

void link_step(struct sim *sim)
{
    for (unsigned i = 0; i <= sim->count; i++)
        for (unsigned j = i + 1; j <= sim->count; j++) {
            struct server *a = &sim->servers[i], *b = &sim->servers[j];
            if (a->at != b->at && calls(a) && calls(b) && a->with[b->at] != b &&
                !sim->cut[a->place][b->place] && !sim->cut[b->place][a->place])
                meet(a, b);
        }
}

/* ---- A clone: a current or older copy of a machine that runs alongside it ---- */

/* A clone with its own address may reach servers that are cut off from its original. The leader is never among
 * them, because the clone would acknowledge its entries: this model omits cluster/node/location.c. */
static void split(struct sim *sim, const struct server *of)
{
    bool there[SERVER_MAX + 1] = {false};
    unsigned others = sim->count / 2;
    there[sim->count] = true;
    for (unsigned i = 0; i < sim->count && others > 0; i++)
        if (&sim->servers[i] != of && !raft_node_is_leader(sim->servers[i].raft)) {
            there[i] = true;
            others--;
        }
    for (unsigned i = 0; i <= sim->count; i++)
        for (unsigned j = 0; j <= sim->count; j++)
            sim->cut[i][j] = there[i] != there[j];
}

void clone_start(struct sim *sim, struct server *of)
{
    struct server *clone = &sim->servers[sim->count];
    clone->sim = sim;
    clone->at = of->at;
    clone->place = sim->count;
    clone->id = of->id;
    clone->address = of->address + (unsigned)sim_below(sim, 2);
    kept_copy(&clone->disk, of->has_copy && sim_below(sim, 2) == 0 ? &of->copy : &of->disk);
    clone->has_copy = true; /* it may have forgotten what its original promised */
    clone->rolled_back = clone->left = false;
    clone->twin_ms = 0;
    sim->cloned++;
    sim->quiet_ms = sim->now_ms + TWIN_SURE_MS + 2 * TWIN_MS;
    sim->clone_ms = sim->quiet_ms + sim_below(sim, 4000);
    if (clone->address != of->address && sim_below(sim, 2) == 0) {
        split(sim, of);
        sim->clone_ms = sim->quiet_ms;
    }
    sim_tell(clone, "is a clone, at %s address%s", clone->address == of->address ? "the same" : "another",
             sim->clone_ms == sim->quiet_ms ? ", behind a split" : "");
    server_boot(clone);
}

void clone_stop(struct sim *sim)
{
    struct server *clone = &sim->servers[sim->count];
    if (!clone->up)
        return;
    server_crash(clone, true);
    memset(sim->cut, 0, sizeof(sim->cut));
}
