/* upstream_sim.c - a cluster beside another key server (docs/cisco/migrate.md), whatever operators, networks and crashes do. The other one is the product as well;
 * nothing in the messages tells it apart from another make. Its primary, whose place another one takes when it dies, is the core with its replicated state.
 * Checked after each step: the rules U1 to U5 of tek_follow.h, and that members of both sides read each other.
 *   upstream_sim --seeds A..B | --seed N [--trace] | --plant U1..U5|read (found within these seeds, or it fails)
 *                [--settings shipped|shortened|varied] */
#include "tests/sim/upstream/upstream_sim.h"

#include <stdarg.h>

#include "cluster/keys/tek_follow.h"

enum {
    RUN_MS = 90 * 60 * 1000,
    APART_MS = 120000, /* until all know the first key of theirs, after whatever parted the two */
    UNTOLD_MS = 90000,
    LOST_REKEY_MS = 25000,
    RETRANSMITTED_MS = 11000,
    ROUNDS = 12,
};

uint32_t below(struct sim *s, uint32_t bound)
{
    uint32_t value = 0;
    assert_ok(rng_fill(&s->rng, (uint8_t *)&value, sizeof(value)));
    return value % bound;
}

void say(const struct sim *s, const char *format, ...)
{
    va_list args;
    if (!s->trace)
        return;
    printf("%8.2f  ", (double)(s->now_ms - RIG_START_MS) / 1000);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
}

static bool plants(const struct sim *s, const char *rule)
{
    return strcmp(s->plant, rule) == 0;
}

static struct ks_group *group_here(const struct sim *s)
{
    return s->here->state.groups[0];
}

static void later(uint64_t *at_ms, uint64_t until_ms)
{
    *at_ms = until_ms > *at_ms ? until_ms : *at_ms;
}

/* ---- the two key servers ---- */

static struct rig *open_at(struct addr at, uint64_t seed, struct upstream_source *source)
{
    struct rig *rig = rig_new();
    rig->rng = rng_seeded_init(&rig->seeded, seed);
    struct group_config *group = &rig->groups[0];
    *group = settings_group(LIFE_S);
    group->replay_attribute = SAT_ATTR_REPLAY_DEFAULT; /* A group that shares its keys opts out. */
    if (settings_are(SETTINGS_VARIED))
        group->kek_lifetime_s = 3 * LIFE_S;
    settings_note_group(group);
    rig->config.listen.addr = at;
    rig->config.upstreams = source;
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    return rig;
}

static const struct addr *address_of(const struct rig *rig)
{
    return &rig->config.listen.addr;
}

/* U2: an acknowledgement says that the key is committed. */
static void check_ack(struct sim *s, struct bytes datagram)
{
    struct push_ack ack;
    const struct ks_group *there = s->there->state.groups[0];
    const struct tek_record *newest = &there->record.teks[there->record.tek_count - 1];
    if (s->now_ms < s->gap_until_ms) /* a deletion of all keys has the number behind its own */
        return;
    if (push_ack_decode(&ack, datagram) != E_OK || ack.seq != there->rekey.seq ||
        newest->generation != there->record.generation || there->rekey.kind == REKEY_DELETE ||
        there->rekey.kind == REKEY_RESET)
        return;
    if (tek_follow_find(group_here(s), newest->spi) == NULL && group_here(s)->upstream.leader == LEADER_THERE)
        FAIL(s, "U2", "rekey %u is acknowledged, and its key is not committed", ack.seq);
}

/* Was there anything? */
static bool carry(struct sim *s, struct rig *from, struct rig *to)
{
    bool any = false;
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct endpoint source = {*address_of(from), GDOI_PORT}, target = {*address_of(to), GDOI_PORT};
    while (rig_out(from, &target, buf, &datagram)) {
        if (from == s->here && s->now_ms < s->minority_until_ms && !s->asks &&
            buf[18] != EXCHANGE_INFORMATIONAL)
            FAIL(s, "U5", "a server without a quorum talks to the other key server");
        if (from == s->here && datagram.len > 18 && buf[18] == EXCHANGE_PUSH_ACK)
            check_ack(s, datagram);
        bool lost = s->now_ms < s->cut_until_ms || is_lost(s, &s->lost, datagram);
        say(s, "%s, exchange %u%s", from == s->here ? "to there" : "to here", datagram.len > 18 ? buf[18] : 0,
            lost ? ", lost" : "");
        if (!lost)
            rig_in(to, &source, datagram);
        any = true;
    }
    return any;
}

static bool is_there(const struct sim *s, const struct rig *from, const struct endpoint *peer)
{
    const struct rig *other = from == s->here ? s->there : s->here;
    bool found = endpoint_equal(peer, &(struct endpoint){*address_of(other), GDOI_PORT});
    for (unsigned i = 0; i < MEMBERS; i++)
        found |= s->members[i].here == (from == s->here) && endpoint_equal(peer, &s->members[i].m.at);
    return found;
}

/* What goes to where a member, or our last primary, is not any more. The rest is of a rekey that began as the last member had answered the one
 * before it: it arrives with the next step. */
static void drop_strays(const struct sim *s, struct rig *from)
{
    size_t kept = 0;
    for (size_t i = 0; i < from->wire_count; i++) {
        if (is_there(s, from, &from->wire[i].path.peer))
            from->wire[kept++] = from->wire[i];
        else
            free(from->wire[i].data);
    }
    from->wire_count = kept;
}

/* Proposals of ours under the planted bugs: a key is taken for committed that is not, or never told.
 * "read": after an outage, the keys that a registration brings are discarded. */
static void spoil_proposals(struct sim *s)
{
    struct rig *rig = s->here;
    for (size_t i = 0; i < rig->proposal_count;) {
        struct rig_proposal p = rig->proposals[i];
        bool taken = p.encoded[0] == CMD_KEYS_TAKEN &&
                     (plants(s, "U2") ||
                      (plants(s, "read") && s->cut_until_ms != 0 && !s->there->state.groups[0]->pushing));
        bool made = p.encoded[0] == CMD_KEYS_MADE && plants(s, "U3") && s->follows;
        if (!taken && !made) {
            i++;
            continue;
        }
        memmove(&rig->proposals[i], &rig->proposals[i + 1], (--rig->proposal_count - i) * sizeof(p));
        struct apply_result result = {.err = taken ? E_OK : E_STALE, .group = group_here(s), .group_id = 1};
        p.done(p.context, &result);
        free(p.encoded);
    }
}

static void run_servers(struct sim *s)
{
    bool busy = true;
    rig_pass(s->there, STEP_MS);
    s->here->commit = RIG_HOLD;
    rig_pass(s->here, STEP_MS);
    for (int i = 0; i < ROUNDS && busy; i++) {
        busy = carry(s, s->here, s->there);
        rig_settle(s->there);
        busy |= carry(s, s->there, s->here);
        rig_settle(s->here);
        busy |= s->here->proposal_count != 0;
        spoil_proposals(s);
        rig_commit_all(s->here, s->now_ms < s->minority_until_ms);
        rig_settle(s->here);
    }
    s->here->commit = s->now_ms < s->minority_until_ms ? RIG_LOSE : RIG_COMMIT;
}

/* ---- what happens to them ---- */

static void on_answer(void *context, err_t err, const char *why)
{
    ((struct sim *)context)->asks = false;
    say(context, "the operator is answered: %s", err == E_OK ? "done" : why);
}

/* Another server of the cluster takes over, with what is committed. */
static void fail_over(struct sim *s)
{
    say(s, "the primary dies");
    rig_kill_core(s->here);
    s->here->config.listen.addr = addr_v4(10, 1, MEMBER_NET, (uint8_t)(2 + below(s, 8)));
    rig_open_core(s->here);
    core_ready(s->here->core, s->now_ms >= s->minority_until_ms);
    for (unsigned i = 0; i < MEMBERS; i++) {
        struct sim_member *m = &s->members[i];
        const struct identity identity = identity_from_addr(&m->m.at.addr);
        const struct ks_member *known = ks_group_member(group_here(s), &identity);
        m->forgotten |= m->here && m->by_minority &&
                        (known == NULL || !timeline_holds_kek(group_here(s), &known->record)); /* of before */
    }
}

static void lose_quorum(struct sim *s)
{
    s->minority_until_ms = s->now_ms + 5000 + below(s, 200000);
    say(s, "no quorum for %u s", (unsigned)(s->minority_until_ms - s->now_ms) / 1000);
    later(&s->apart_until_ms, s->minority_until_ms + APART_MS);
    if (group_here(s)->pushing || timeline_reset_end_ms(group_here(s)) >
                                      rig_wall(s->here)) /* whoever lost the first copy gets no other */
        later(&s->gap_until_ms, s->minority_until_ms + APART_MS);
    s->here->contact = CONTACT_MINORITY;
    s->here->primary = plants(s, "U5");
    core_ready(s->here->core, plants(s, "U5"));
    rig_wire_clear(s->here); /* what it sent before */
}

static void regain_quorum(struct sim *s)
{
    if (s->here->contact != CONTACT_MINORITY || s->now_ms < s->minority_until_ms)
        return;
    if (timeline_at(group_here(s), rig_wall(s->here) + APART_MS).newest ==
        NULL) /* too late for a quiet change */
        later(&s->gap_until_ms, s->now_ms + APART_MS);
    s->here->contact = CONTACT_WHOLE;
    s->here->commit = RIG_COMMIT;
    s->here->primary = true;
    core_ready(s->here->core, true);
}

static void ask(struct sim *s, struct rig *rig, enum key_request kind)
{
    err_t err = core_ask_keys(rig->core, "G1", &(struct core_key_request){.what = kind}, NULL, NULL);
    say(s, "wish %d %s: %s", (int)kind, rig == s->here ? "here" : "there", err_text(err));
    if (kind == REQUEST_RESET_NOW && err == E_OK)
        later(&s->gap_until_ms, s->now_ms + APART_MS);
}

static void cut(struct sim *s)
{
    s->cut_until_ms = s->now_ms + below(s, 3 * 500 * LIFE_S);
    s->source.holds = below(s, 3) == 0;
    say(s, "the two are cut off for %u s", (unsigned)(s->cut_until_ms - s->now_ms) / 1000);
    later(&s->apart_until_ms, s->cut_until_ms + APART_MS);
}

/* A longer outage is noticed, and so ends with a registration. This one only loses every copy of a rekey. */
static void lose_rekey(struct sim *s)
{
    say(s, "a rekey is lost");
    later(&s->cut_until_ms, s->now_ms + LOST_REKEY_MS);
    later(&s->apart_until_ms, s->cut_until_ms + APART_MS);
    ask(s, s->there, below(s, 2) == 0 ? REQUEST_REKEY : REQUEST_REPLACE);
}

static void act(struct sim *s)
{
    err_t err = E_OK;
    switch (below(s, 13)) {
    case 0:
    case 1:
        s->asks = true;
        err = core_follow(s->here->core, "G1", on_answer, s);
        s->asks = s->asks && err == E_OK;
        say(s, "follow: %s", err_text(err));
        break;
    case 2:
        err = core_lead(s->here->core, "G1", on_answer, s);
        say(s, "lead: %s", err_text(err));
        break;
    case 3:
    case 4:
        fail_over(s);
        break;
    case 5:
        lose_quorum(s);
        break;
    case 6:
        cut(s);
        break;
    case 7:
        ask(s, s->there, below(s, 8) == 0 ? REQUEST_RESET_NOW : below(s, REQUEST_RESET_NOW));
        break;
    case 8:
        ask(s, s->here, REQUEST_RESET);
        break;
    case 9:
        lose_rekey(s);
        break;
    default:
        member_move(s, &s->members[below(s, MEMBERS)], below(s, 2) == 0);
    }
}

/* ---- the rules ---- */

static bool is_theirs(const struct sim *s, uint32_t spi)
{
    for (size_t i = 0; i < s->known_count && i < ARRAY_LEN(s->known); i++)
        if (s->known[i] == spi)
            return true;
    return false;
}

static void note_theirs(struct sim *s)
{
    const struct group_record *r = &s->there->state.groups[0]->record;
    for (size_t i = 0; i < r->tek_count; i++)
        if (!is_theirs(s, r->teks[i].spi))
            s->known[s->known_count++ % ARRAY_LEN(s->known)] = r->teks[i].spi;
}

/* The keys of both, whenever one was made or deleted. */
static void say_keys(const struct sim *s, const struct rig *rig, uint32_t *sum)
{
    const struct ks_group *group = rig->state.groups[0];
    const struct group_record *r = &group->record;
    uint32_t now = r->generation * 64 + (uint32_t)r->tek_count * 8 + (uint32_t)group->upstream.taken_count;
    if (!s->trace || now == *sum)
        return;
    *sum = now;
    printf("%8.2f  %s, rekey %u:", (double)(s->now_ms - RIG_START_MS) / 1000,
           rig == s->here ? "here" : "there", r->seq);
    for (size_t i = 0; i < r->tek_count; i++)
        printf(
            " %08x (%d s, in use in %d s%s)", r->teks[i].spi,
            (int)((int64_t)(r->teks[i].created_ms + 1000ull * r->teks[i].lifetime_s -
                            rig_wall((void *)(uintptr_t)rig)) /
                  1000),
            (int)((int64_t)(group->keys.schedules[i].activate_ms - rig_wall((void *)(uintptr_t)rig)) / 1000),
            group->keys.schedules[i].delete_early ? ", leaves" : "");
    printf("; %zu taken\n", group->upstream.taken_count);
}

static void look_at_leader(struct sim *s, uint32_t *term, uint32_t *generation)
{
    const struct ks_group *group = group_here(s);
    if (group->upstream.term == *term)
        return;
    *term = group->upstream.term;
    *generation = group->record.generation;
    s->follows = tek_follow_is_on(group);
    say(s, "the keys are made %s", s->follows ? "there" : "here");
}

static void plant_state(struct sim *s)
{
    struct ks_group *group = group_here(s);
    if (plants(s, "U1") && s->follows && below(s, 2000) == 0)
        group->upstream.leader = LEADER_OWN;
    if (plants(s, "U4") && s->follows && below(s, 2000) == 0)
        group->record.runway_count = 1;
}

/* An upstream TEK waits while a key that members need is retransmitted ("Limitations" in docs/cisco/migrate.md). */
static bool pushes_needed_key(const struct ks_group *group)
{
    if (!group->pushing || group->rekey.kind == REKEY_DELETE || group->keys.schedule_count == 0)
        return false;
    return group->rekey.kind == REKEY_KEK ||
           !group->keys.schedules[group->keys.schedule_count - 1].delete_early;
}

static void check_rules(struct sim *s, uint32_t generation, uint64_t *untold_ms)
{
    const struct ks_group *group = group_here(s);
    const struct group_record *r = &group->record;
    uint64_t now_ms = rig_wall(s->here);
    bool untold = s->follows && tek_follow_next(group, now_ms) != NULL && s->now_ms >= s->minority_until_ms;
    for (size_t i = 0; i < r->tek_count && s->follows; i++)
        if (r->teks[i].generation > generation && !is_theirs(s, r->teks[i].spi))
            FAIL(s, "U1", "key %08x of ours is committed while the group follows", r->teks[i].spi);
    if (s->follows && r->runway_count != 0)
        FAIL(s, "U4", "keys of ours are made ahead while the group follows");
    if (timeline_at(group, now_ms).newest == NULL) /* on_loss = "hold", or no quorum for too long */
        later(&s->gap_until_ms, s->now_ms + APART_MS);
    if (untold && pushes_needed_key(group))
        later(&s->apart_until_ms, s->now_ms + RETRANSMITTED_MS);
    if (!untold)
        *untold_ms = s->now_ms;
    if (s->now_ms > *untold_ms + UNTOLD_MS)
        FAIL(s, "U3", "one of %zu upstream TEKs was not distributed for %d s", group->upstream.taken_count,
             UNTOLD_MS / 1000);
    if (!s->follows || tek_follow_distributed(group, now_ms) == NULL)
        later(&s->apart_until_ms, s->now_ms + APART_MS);
}

/* ---- a run ---- */

static void open_sim(struct sim *s, uint64_t seed, const char *plant, bool trace)
{
    *s = (struct sim){.seed = seed, .plant = plant, .trace = trace, .now_ms = RIG_START_MS};
    settings_begin(seed);
    settings_note("upstream", "configured");
    s->rng = rng_seeded_init(&s->seeded, seed * 3 + 1);
    s->source = (struct upstream_source){
        .servers = {addr_v4(10, 2, 0, 9)}, .server_count = 1, .identity = identity_from_number(3333)};
    s->there = open_at(addr_v4(10, 2, 0, 9), seed * 3 + 2, NULL);
    s->here = open_at(addr_v4(10, 1, MEMBER_NET, 2), seed * 3 + 3, below(s, 2) == 0 ? &s->source : NULL);
    s->here->config.upstreams = &s->source;
    s->now_ms = s->here->mono_ms;
    for (unsigned i = 0; i < MEMBERS; i++) {
        s->members[i].index = i;
        member_move(s, &s->members[i], below(s, 2) == 0);
    }
}

static void close_sim(struct sim *s)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        member_close(&s->members[i].m);
        tek_table_clear(&s->members[i].teks);
    }
    rig_free(s->here);
    rig_free(s->there);
}

/* True: all held. */
static bool run(uint64_t seed, const char *plant, bool trace, struct sim *s)
{
    open_sim(s, seed, plant, trace);
    uint32_t term = 0, generation = 0, sums[2] = {0};
    uint64_t untold_ms = s->now_ms, end_ms = s->now_ms + RUN_MS;
    while (s->now_ms < end_ms && s->why == NULL) {
        run_servers(s);
        s->now_ms = s->here->mono_ms;
        regain_quorum(s);
        note_theirs(s);
        say_keys(s, s->there, &sums[0]);
        say_keys(s, s->here, &sums[1]);
        look_at_leader(s, &term, &generation);
        for (unsigned i = 0; i < MEMBERS; i++)
            member_act(s, &s->members[i]);
        drop_strays(s, s->here);
        drop_strays(s, s->there);
        look_at_leader(s, &term, &generation);
        check_rules(s, generation, &untold_ms);
        check_members(s);
        plant_state(s);
        if (below(s, 400) == 0)
            act(s);
    }
    s->taken = (unsigned)rig_metric(s->here, METRIC_UPSTREAM_KEYS);
    close_sim(s);
    return s->why == NULL;
}

static int find_planted(const char *rule, uint64_t first, uint64_t last)
{
    static struct sim s;
    for (uint64_t seed = first; seed <= last; seed++) {
        if (run(seed, rule, false, &s) || strcmp(s.why, rule) != 0)
            continue;
        printf("planted %s is found, seed %llu: %s\n", rule, (unsigned long long)seed, s.text);
        return 0;
    }
    printf("planted %s is not found\n", rule);
    return 1;
}

int main(int argc, char **argv)
{
    static struct sim s;
    unsigned long long first = 1, last = 20, pairs = 0, registrations = 0;
    const char *plant = "";
    bool trace = false;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--trace") == 0)
            trace = true;
        else if (i + 1 < argc && strcmp(argv[i], "--plant") == 0)
            plant = argv[++i];
        else if (i + 1 < argc && strcmp(argv[i], "--settings") == 0 && settings_force(argv[i + 1]))
            i++;
        else if (i + 1 < argc && strcmp(argv[i], "--seeds") == 0 &&
                 sscanf(argv[++i], "%llu..%llu", &first, &last) == 2)
            continue;
        else if (i + 1 < argc && strcmp(argv[i], "--seed") == 0 && sscanf(argv[++i], "%llu", &first) == 1)
            last = first;
        else
            return 2;
    }
    if (*plant != '\0')
        return find_planted(plant, first, last);
    for (unsigned long long seed = first; seed <= last; seed++) {
        if (!run(seed, plant, trace, &s)) {
            printf("seed %llu, %.2f s: %s: %s\n", seed, (double)(s.now_ms - RIG_START_MS) / 1000, s.why,
                   s.text);
            settings_print();
            return 1;
        }
        pairs += s.pairs;
        registrations += s.registrations;
    }
    printf("seeds %llu to %llu: %llu pairs read each other, %llu registrations\n", first, last, pairs,
           registrations);
    return 0;
}
