/* Two clusters that announce themselves to each other, each the whole core of a key server, under a random operator and a network that loses, cuts
 * and repeats what somebody recorded. Speakers change, commits are lost, clocks differ. After each storm there is a calm: then one side makes the
 * keys of both, whatever is sent on is known on the other side, and each lists the other's members. Each rule is broken once, and must be missed.
 * No evicted member then holds a live key. Odd seeds use keys that outlive the run, because a renewal would hide a failure to converge.
 * ANNOUNCE_SEED=n shows one run; with ANNOUNCE_SEEDS=m it is the first of so many. */
#include "base/ignore.h"
#include "cluster/keys/key_material.h"
#include "cluster/keys/tek_follow.h"
#include "server/announce/announce_parts.h"
#include "tests/sim/settings.h"
#include "tests/unit/server/announce_pair.h"

enum {
    SEEDS = 6,
    PLANT_SEEDS = 120,
    STORM_MS = 120000,
    SETTLE_MS = 75000,           /* phase 1 anew, a search, a commit, and a rekey */
    EVICTION_SETTLE_MS = 300000, /* Each side may queue one group reset after another. */
    FIRST_EVICTED = 5000,
    CALM_MS = 90000, /* the keys change meanwhile */
    GLANCE_MS = 500,
    SPIS_MAX = 512,
};

enum plant {
    NONE,
    TWO_PRIMARIES,
    OLD_EPOCH,
    LATE_KEY,
    LIST_LOST,
    EARLY_KEY,
    SEQUENCE_BACK,
    MERGE_SKIPS_KEYS,
    BAR_LOST,
    BAR_KEEPS_KEYS,
    PLANTS
};
static const char *const plants[] = {
    [NONE] = "none",
    [TWO_PRIMARIES] = "a primary does not yield to a better one",
    [OLD_EPOCH] = "an old sequence is taken",
    [LATE_KEY] = "a key is announced later than it is used",
    [LIST_LOST] = "a list counts as taken that is not there",
    [EARLY_KEY] = "a key is announced that was not committed",
    [SEQUENCE_BACK] = "a speaker's sequence goes back",
    [MERGE_SKIPS_KEYS] = "the yielding side does not fetch keys again",
    [BAR_LOST] = "a list of barred members is acknowledged but not applied",
    [BAR_KEEPS_KEYS] = "an eviction changes no keys",
};

/* All keys that a side has ever committed. */
struct committed {
    uint32_t spis[SPIS_MAX];
    size_t count;
};

struct world {
    struct pair *p;
    struct committed here, there;
    enum plant plant;
    bool trace;
    size_t members, evicted;
    struct committed leaked;  /* the keys that an evicted member can have obtained */
    uint32_t leaked_reset[2]; /* per side, the last group reset whose KEK it can have obtained */
    bool merged;
    const char *wrong;
};

static uint64_t dice(struct world *w, uint64_t below)
{
    uint64_t value;
    assert_ok(rng_fill(&w->p->rng, (uint8_t *)&value, sizeof(value)));
    return value % below;
}

static void violated(struct world *w, const char *rule)
{
    if (w->trace)
        printf("%8.3f VIOLATED %s\n", (double)w->p->here->mono_ms / 1000, rule);
    if (w->wrong == NULL)
        w->wrong = rule;
}

static struct concert *concert(struct rig *rig)
{
    struct announcer *a = rig->core->announcer;
    return a != NULL && a->concerts[0].used ? &a->concerts[0] : NULL;
}

static void tell(struct rig *rig, const char *name)
{
    const struct concert *c = concert(rig);
    const struct ks_group *group = rig_g1(rig);
    for (size_t i = 0; i < group->record.tek_count; i++)
        printf("%08x%s%s ", group->record.teks[i].spi,
               group->keys.schedules[i].delete_early ? " (leaves)" : "",
               group->record.teks[i].generation < group->keys.reset_generation ? " (exposed)" : "");
    if (c != NULL)
        printf("%8.3f %s: state %d primary %d wanted %d committed %d, peer %s, rests %.1f s, peer rests %.1f "
               "s%s\n",
               (double)rig->mono_ms / 1000, name, (int)c->e.state, c->e.primary, c->e.wanted, c->e.committed,
               c->e.peers[0].alive ? "alive" : "dead", ((double)c->e.rests_ms - (double)rig->mono_ms) / 1000,
               ((double)c->e.peers[0].rests_ms - (double)rig->mono_ms) / 1000,
               c->alone      ? ", alone"
               : c->proposed ? ", proposed"
                             : "");
}

/* ---- what is broken ---- */

/* Members of the other side send on a key before this one takes any. */
static void take_late(struct rig *rig, struct rig *other)
{
    bool knows_it = sent_on(other) == 0 || knows(rig, sent_on(other));
    concert(rig)->e.peers[0].taken = knows_it ? UINT64_MAX : 0;
}

/* It has one key more, which nobody committed, for as long as it takes to tell it. */
static void tell_early(struct pair *p, struct rig *rig)
{
    struct ks_group *group = rig->state.groups[0];
    struct group_record *r = &group->record;
    struct tek clear;
    if (tek_follow_is_on(group) || r->tek_count == 0 || r->tek_count == GROUP_TEK_MAX ||
        rig->mono_ms % 8000 >= GLANCE_MS)
        return;
    struct tek_record *drawn = &r->teks[r->tek_count];
    assert_ok(key_material_new_tek(&rig->state, group, false, &rig->wrap, &rig->rng, drawn, &clear));
    secret_close(&clear.key);
    secret_close(&clear.integrity);
    drawn->created_ms = rig_wall(rig);
    r->tek_count++;
    r->seq++;
    pass(p, STEP_MS);
    r->tek_count--;
    r->seq--;
}

static void sabotage(struct world *w)
{
    struct concert *here = concert(w->p->here), *there = concert(w->p->there);
    if (here == NULL || there == NULL)
        return;
    if (w->plant == TWO_PRIMARIES) { /* it holds on to the role, whoever is heard */
        here->e.peers[0].word.role = COOP_SECONDARY;
        here->e.terms.priority = 255;
    }
    if (w->plant == LATE_KEY) {
        take_late(w->p->here, w->p->there);
        take_late(w->p->there, w->p->here);
    }
    if (w->plant == EARLY_KEY)
        tell_early(w->p, w->p->there);
    if (w->plant == SEQUENCE_BACK) /* each other moment it is that of a clock an hour ahead */
        w->p->there->core->announcer->sequence =
            w->p->there->mono_ms % 60000 < 30000 ? 0 : (rig_wall(w->p->there) + 3600000) * 1000;
    if (w->plant == MERGE_SKIPS_KEYS) {
        w->merged |= here->e.peers[0].taken != 0 && here->e.state == ELECTION_PRIMARY;
        here->voices[0].taking = w->merged;
    }
    if (w->plant == BAR_LOST) {
        bars_update(w->p->there->core, there);
        here->voices[0].bars_applied = there->voices[0].sync.bars_applied = there->bars;
    }
    if (w->plant == BAR_KEEPS_KEYS)
        w->p->here->state.groups[0]->keys.requests[REQUEST_RESET] = 0;
    if (w->plant == LIST_LOST)
        here->voices[0].lists.theirs.number = there->members.number + 1000000000;
}

/* ---- what somebody recorded ---- */

static void replay(struct world *w)
{
    struct pair *p = w->p;
    struct concert *c = concert(p->here);
    if (p->kept == 0 || c == NULL)
        return;
    size_t from = (size_t)dice(w, p->kept), count = 1 + (size_t)dice(w, 30);
    uint64_t highest = c->e.peers[0].word.sequence;
    if (w->plant == OLD_EPOCH) {
        c->e.peers[0].word.sequence = 0;
        c->voices[0].old = c->voices[0].older = 0;
    }
    for (size_t i = from; i < from + count && i < p->kept; i++)
        hand_over(p->here, THERE, (struct bytes){p->recorded[i].data, p->recorded[i].len});
    c = concert(p->here);
    if (c != NULL && c->e.peers[0].word.sequence < highest)
        violated(w, "what was said before moves nothing");
}

/* ---- trouble ---- */

static void fail_over(struct rig *rig)
{
    rig_kill_core(rig);
    rig_open_core(rig);
    core_ready(rig->core, true);
}

static void on_keys(void *context, err_t err, const struct core_keys *keys)
{
    (void)context, (void)err, (void)keys;
}

static void on_answer(void *context, err_t err, const char *why)
{
    (void)context, (void)err, (void)why;
}

/* ---- at any time ---- */

static void note_keys(struct committed *c, const struct rig *rig)
{
    const struct group_record *r = &rig_g1(rig)->record;
    for (size_t i = 0; i < r->tek_count; i++) {
        size_t at = 0;
        while (at < c->count && c->spis[at] != r->teks[i].spi)
            at++;
        if (at == c->count && c->count < SPIS_MAX)
            c->spis[c->count++] = r->teks[i].spi;
    }
}

static bool all_known(const struct rig *rig, const struct committed *there)
{
    const struct upstream_record *up = &rig_g1(rig)->upstream;
    for (size_t i = 0; i < up->taken_count; i++) {
        bool known = false;
        for (size_t k = 0; k < there->count && !known; k++)
            known = there->spis[k] == up->taken[i].spi;
        if (!known)
            return false;
    }
    return true;
}

/* An evicted member registers wherever it is not yet barred, and reads rekeys until the next group reset. */
static void note_leaks(struct world *w, const struct rig *rig, bool admits)
{
    uint32_t reset = rig_g1(rig)->keys.reset_generation, *leaked = &w->leaked_reset[rig == w->p->here];
    for (size_t i = 0; i < w->evicted; i++)
        admits |= !is_barred(rig, FIRST_EVICTED + i);
    if (admits)
        *leaked = reset;
    if (*leaked == reset)
        note_keys(&w->leaked, rig);
}

static bool accepts_leaked_key(const struct world *w, struct rig *rig)
{
    const struct group_record *r = &rig_g1(rig)->record;
    for (size_t i = 0; i < r->tek_count; i++)
        for (size_t k = 0; k < w->leaked.count; k++)
            if (r->teks[i].spi == w->leaked.spis[k] && tek_end_ms(&r->teks[i]) > rig_wall(rig))
                return true;
    return false;
}

static void go_on(struct world *w)
{
    sabotage(w);
    pass(w->p, GLANCE_MS);
    note_leaks(w, w->p->here, false);
    note_leaks(w, w->p->there, false);
    note_keys(&w->here, w->p->here);
    note_keys(&w->there, w->p->there);
    if (!all_known(w->p->here, &w->there) || !all_known(w->p->there, &w->here))
        violated(w, "a key is committed before others hear of it");
}

static void trouble(struct world *w)
{
    struct pair *p = w->p;
    struct rig *rig = dice(w, 2) == 0 ? p->here : p->there;
    uint64_t what = dice(w, 13);
    if (w->trace)
        printf("%8.3f trouble %d at %s\n", (double)p->here->mono_ms / 1000, (int)what,
               rig == p->here ? "here" : "there");
    switch (what) {
    case 0:
        p->cut = true;
        break;
    case 1:
        (rig == p->here ? (p->deaf_here = true) : (p->deaf_there = true));
        break;
    case 2:
    case 3:
        p->cut = p->deaf_here = p->deaf_there = false;
        break;
    case 4:
        p->loses = !p->loses;
        break;
    case 5:
    case 6:
        fail_over(rig);
        break;
    case 7:
        rig->commit = rig->commit == RIG_COMMIT ? RIG_LOSE : RIG_COMMIT;
        break;
    case 8:
        IGNORE(
            core_ask_keys(rig->core, "G1", &(struct core_key_request){.what = REQUEST_REKEY}, on_keys, NULL));
        break;
    case 9:
        IGNORE(core_follow(rig->core, "G1", on_answer, NULL));
        break;
    case 10:
        if (rig->commit == RIG_COMMIT)
            for (int i = 0; i < 5; i++)
                register_at(rig, w->members++);
        break;
    case 11:
        note_leaks(w, p->here, true);
        note_leaks(w, p->there, true);
        set_barred(rig, FIRST_EVICTED + w->evicted++, true);
        break;
    default:
        replay(w);
    }
}

static void storm(struct world *w)
{
    uint64_t next_ms = 0;
    for (uint64_t gone = 0; gone < STORM_MS && w->wrong == NULL; gone += GLANCE_MS) {
        if (gone >= next_ms) {
            trouble(w);
            next_ms = gone + 1000 + dice(w, 12000);
        }
        go_on(w);
    }
    w->p->cut = w->p->deaf_here = w->p->deaf_there = w->p->loses = false;
    w->p->here->commit = w->p->there->commit = RIG_COMMIT;
}

/* ---- calm ---- */

static void look(struct world *w)
{
    struct pair *p = w->p;
    unsigned leaders =
        (rig_g1(p->here)->upstream.leader == LEADER_OWN) + (rig_g1(p->there)->upstream.leader == LEADER_OWN);
    uint32_t here = sent_on(p->here), there = sent_on(p->there);
    if (leaders != 1)
        violated(w, leaders == 0 ? "somebody makes the keys" : "one makes the keys");
    else if (here == 0 || there == 0)
        violated(w, "everybody has a key");
    else if (!knows(p->here, there) || !knows(p->there, here))
        violated(w, "what is sent on is known on the other side");
    else if (accepts_leaked_key(w, p->here) || accepts_leaked_key(w, p->there))
        violated(w, "no evicted member holds a live key");
}

static bool lists_agree(struct rig *rig, struct rig *other)
{
    static struct core_elsewhere rows[ELSEWHERE_MAX];
    const struct identity first = {0};
    bool hears;
    size_t count = core_elsewhere(rig->core, rig_g1(rig), &first, rows, &hears);
    bool agree = hears && count == rig_g1(other)->members.count;
    for (size_t i = 0; i < count && agree; i++)
        agree = ks_group_member(rig_g1(other), &rows[i].identity) != NULL;
    return agree;
}

static void calm(struct world *w)
{
    bool listed = false;
    uint64_t settle_ms = w->evicted != 0 ? EVICTION_SETTLE_MS : SETTLE_MS;
    for (uint64_t gone = 0; gone < settle_ms + CALM_MS && w->wrong == NULL; gone += GLANCE_MS) {
        go_on(w);
        if (gone % 10000 == 0)
            replay(w);
        if (w->trace && gone % 5000 == 0) {
            tell(w->p->here, "here");
            tell(w->p->there, "there");
        }
        if (gone >= settle_ms)
            look(w);
        if (gone >= SETTLE_MS - 20000) /* members leave at any time, and that is told within 5 s */
            listed = listed || (lists_agree(w->p->here, w->p->there) && lists_agree(w->p->there, w->p->here));
    }
    if (!listed)
        violated(w, "each lists the other's members");
}

static const char *simulate(uint64_t seed, enum plant plant, bool trace)
{
    struct world w = {.plant = plant, .trace = trace};
    w.p = calloc(1, sizeof(*w.p));
    w.p->rng = rng_seeded_init(&w.p->seeded, seed);
    life_s = seed % 2 != 0 ? 3600 : LIFE_S;
    settings_begin(seed);
    const struct group_config config = settings_group(life_s);
    life_s = config.tek_lifetime_s;
    reserve_s = config.reserve_s;
    settings_note("coop", "configured");
    settings_note_group(&config);
    w.p->hurries = dice(&w, 2) == 0;
    w.p->coop_here = coop_of((uint8_t)(1 + dice(&w, 3)), THERE);
    w.p->coop_there = coop_of((uint8_t)(1 + dice(&w, 3)), HERE);
    w.p->here = open_at(HERE, 2 * seed, &w.p->coop_here);
    ahead_ms = dice(&w, 7200000);
    w.p->there = open_at(THERE, 2 * seed + 1, &w.p->coop_there);
    ahead_ms = 0;
    storm(&w);
    calm(&w);
    rig_free(w.p->here);
    rig_free(w.p->there);
    free(w.p);
    return w.wrong;
}

static void after_each_storm_the_two_are_one_group(void **state)
{
    (void)state;
    const char *one = getenv("ANNOUNCE_SEED"), *many = getenv("ANNOUNCE_SEEDS");
    uint64_t first = one != NULL ? strtoull(one, NULL, 10) : 1, failed = 0;
    uint64_t count = many != NULL ? strtoull(many, NULL, 10) : one != NULL ? 1 : SEEDS;
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *wrong = simulate(seed, NONE, count == 1);
        if (wrong != NULL) {
            printf("seed %llu: %s\n", (unsigned long long)seed, wrong);
            settings_print();
        }
        failed += wrong != NULL;
    }
    assert_int_equal(failed, 0);
}

static void each_broken_rule_is_missed(void **state)
{
    (void)state;
    for (enum plant plant = NONE + 1; plant < PLANTS; plant++) {
        uint64_t seed = 1;
        const char *wrong = NULL;
        while (seed <= PLANT_SEEDS && (wrong = simulate(seed, plant, false)) == NULL)
            seed++;
        if (wrong == NULL)
            fail_msg("\"%s\" is not found", plants[plant]);
        printf("\"%s\" is found with seed %llu: %s\n", plants[plant], (unsigned long long)seed, wrong);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_each_storm_the_two_are_one_group),
        cmocka_unit_test(each_broken_rule_is_missed),
    };
    if (getenv("ANNOUNCE_SEED") != NULL)
        cmocka_set_test_filter("after_each_storm_the_two_are_one_group");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
