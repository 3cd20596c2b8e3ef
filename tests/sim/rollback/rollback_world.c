#include "tests/sim/rollback/rollback_sim.h"

/* ---- Messages: ordered on each connection, as with TLS ---- */

static struct letter *post(struct server *s, unsigned to)
{
    struct sim *sim = s->sim;
    struct server *peer = s->with[to];
    if (peer == NULL || sim->cut[s->place][peer->place] || sim->letter_count == LETTER_MAX)
        return NULL;
    uint64_t at_ms = sim->now_ms + 1 + sim_below(sim, 8);
    for (size_t i = 0; i < sim->letter_count; i++)
        if (sim->letters[i].from == s && sim->letters[i].to == peer && sim->letters[i].at_ms > at_ms)
            at_ms = sim->letters[i].at_ms;
    struct letter *letter = &sim->letters[sim->letter_count++];
    *letter = (struct letter){.at_ms = at_ms, .from = s, .to = peer};
    return letter;
}

void world_send(struct server *s, const struct raft_node_message *message)
{
    unsigned to = 0;
    while (to < s->sim->count && s->sim->servers[to].id != message->to)
        to++;
    struct letter *letter = to < s->sim->count ? post(s, to) : NULL;
    if (letter == NULL)
        return;
    letter->with_snapshot = message->with_snapshot;
    letter->state = s->disk.state;
    letter->len = message->body.len;
    letter->body = malloc(letter->len);
    if (letter->body == NULL)
        abort();
    memcpy(letter->body, message->body.data, letter->len);
}

void world_sign(struct server *s, unsigned to)
{
    struct letter *letter = post(s, to);
    if (letter == NULL)
        return;
    letter->sign = true;
    letter->applied = s->state.index;
    letter->of_you = s->remembered[s->sim->servers[to].id];
    if (s->rolled_back && s->sim->plant != PLANT_ANSWERS)
        return;
    if (s->sim->plant == PLANT_LAST)
        raft_node_kept(s->raft, &letter->own);
    else
        raft_node_promised(s->raft, &letter->own);
}

static void deliver(struct sim *sim)
{
    for (size_t i = 0; i < sim->letter_count;) {
        struct letter letter = sim->letters[i];
        if (letter.at_ms > sim->now_ms) {
            i++;
            continue;
        }
        memmove(&sim->letters[i], &sim->letters[i + 1], (--sim->letter_count - i) * sizeof(letter));
        server_hear(letter.to, &letter);
        free(letter.body);
    }
}

/* ---- Membership: models cluster/services/membership.c ---- */

static bool hears(const struct server *leader, const struct server *s)
{
    return s->up && (s == leader || leader->sim->now_ms - leader->heard_ms[s->at] < 2 * SIGN_MS + 50);
}

/* Would a majority of the voters be live, with id as a voter or not? */
static bool keeps_quorum(const struct server *leader, uint64_t id, bool votes)
{
    uint64_t ids[RAFT_MEMBER_MAX];
    enum raft_member roles[RAFT_MEMBER_MAX];
    size_t count = raft_node_members(leader->raft, ids, roles), voters = 0, live = 0;
    for (size_t i = 0; i < count; i++) {
        if (ids[i] == id ? !votes : roles[i] != MEMBER_VOTER)
            continue;
        voters++;
        for (unsigned j = 0; j < leader->sim->count; j++) {
            const struct server *s = &leader->sim->servers[j];
            live += s->id == ids[i] && !s->rolled_back && hears(leader, s);
        }
    }
    return live > voters / 2;
}

static const struct server *find(const struct sim *sim, uint64_t id)
{
    for (unsigned i = 0; i < sim->count; i++)
        if (sim->servers[i].id == id)
            return &sim->servers[i];
    return NULL;
}

static bool change(struct server *leader, uint64_t id, enum raft_member role)
{
    struct raft_node_update update;
    if (raft_node_change(leader->raft, leader->sim->now_ms, id, role, &update) != E_OK)
        return false;
    sim_tell(leader, "makes id %llu %s at %llu", (unsigned long long)id,
             role == MEMBER_NONE    ? "no member"
             : role == MEMBER_VOTER ? "a voter"
                                    : "a standby",
             (unsigned long long)raft_node_last(leader->raft));
    server_take(leader, &update);
    server_settle(leader);
    return true;
}

/* Commits the new address of a server that has moved. */
static bool keep_addresses(struct server *leader)
{
    struct raft_node_update update;
    for (unsigned i = 0; i < leader->sim->count; i++) {
        const struct server *s = i == leader->at ? leader : leader->with[i];
        if (s == NULL || !hears(leader, s) || s->rolled_back || leader->state.address[s->id] == s->address)
            continue;
        struct move move = {s->id, s->address};
        if (raft_node_submit(leader->raft, leader->sim->now_ms, ENTRY_COMMAND,
                             (struct bytes){(const uint8_t *)&move, sizeof(move)}, &update) != E_OK)
            return false;
        server_take(leader, &update);
        server_settle(leader);
        return true;
    }
    return false;
}

static void keep_members(struct server *leader)
{
    uint64_t ids[RAFT_MEMBER_MAX];
    enum raft_member roles[RAFT_MEMBER_MAX];
    size_t count = raft_node_members(leader->raft, ids, roles);
    for (size_t i = 0; i < count; i++)
        if (find(leader->sim, ids[i]) == NULL && keeps_quorum(leader, ids[i], false) &&
            change(leader, ids[i], MEMBER_NONE))
            return;
    for (unsigned j = 0; j < leader->sim->count; j++) {
        const struct server *s = &leader->sim->servers[j];
        size_t i = 0;
        while (i < count && ids[i] != s->id)
            i++;
        bool ready = leader->applied_there[s->at] + 16 >= raft_node_commit(leader->raft) && hears(leader, s);
        if (s->rolled_back ||
            (i < count && (roles[i] == MEMBER_VOTER || !ready || !keeps_quorum(leader, s->id, true))))
            continue;
        if (change(leader, s->id, i < count ? MEMBER_VOTER : MEMBER_STANDBY))
            return;
    }
}

/* The server rejoins under a new ID if the others have a quorum without it. */
static void come_back(struct server *s)
{
    struct sim *sim = s->sim;
    for (unsigned i = 0; i < sim->count; i++) {
        struct server *leader = &sim->servers[i];
        if (leader == s || !leader->up || !raft_node_is_leader(leader->raft) ||
            !keeps_quorum(leader, s->id, true) || sim->next_id == ID_MAX)
            continue;
        server_crash(s, false);
        if (sim->servers[sim->count].at == s->at)
            clone_stop(sim);
        s->flawed = false;
        memset(&s->disk, 0, offsetof(struct kept, entries));
        s->disk.first = 1;
        s->disk.term = 1;
        s->id = sim->next_id++;
        s->rolled_back = s->has_copy = false;
        s->back_ms = 0;
        sim->patient = NULL;
        memset(s->heard_ms, 0, sizeof(s->heard_ms));
        for (unsigned j = 0; j < sim->count; j++)
            sim->servers[j].heard_ms[s->at] = sim->servers[j].applied_there[s->at] = 0;
        sim->rejoined++;
        return;
    }
}

/* ---- faults ---- */

/* True if every server is a committed voter. A second rollback must wait until the first server has rejoined. */
static bool is_whole(const struct sim *sim)
{
    uint64_t ids[RAFT_MEMBER_MAX];
    enum raft_member roles[RAFT_MEMBER_MAX];
    for (unsigned i = 0; i < sim->count; i++) {
        const struct server *leader = &sim->servers[i];
        size_t count = raft_node_is_leader(leader->raft) ? raft_node_members(leader->raft, ids, roles) : 0;
        size_t voters = 0;
        for (size_t j = 0; j < count; j++)
            voters += roles[j] == MEMBER_VOTER && find(sim, ids[j]) != NULL;
        if (count == sim->count && voters == sim->count && !raft_node_is_changing(leader->raft))
            return true;
    }
    return false;
}

static bool is_steady(const struct sim *sim)
{
    for (unsigned i = 0; i < sim->count; i++) {
        const struct server *s = &sim->servers[i];
        if (!s->up || s->rolled_back || s->disk.home != s->address)
            return false;
        for (unsigned j = 0; j < sim->count; j++)
            if (sim->cut[i][j])
                return false;
    }
    return sim->now_ms - sim->changed_ms > STEADY_MS && is_whole(sim);
}

/* Rolls a server back just after a leadership transfer, to a fresh copy that lacks only the last vote. The leader
 * is exempt, because its peers learn of its own entries only from its next heartbeat. */
static void elect(struct sim *sim)
{
    struct raft_node_update update;
    struct server *leader = sim->servers, *to, *deaf;
    while (!raft_node_is_leader(leader->raft))
        leader++;
    do {
        to = &sim->servers[sim_below(sim, sim->count)];
        deaf = &sim->servers[sim_below(sim, sim->count)];
    } while (to == leader || to == sim->patient || deaf == to || deaf == sim->patient);
    for (unsigned i = 0; i < sim->count; i++)
        sim->cut[i][deaf->at] = true;
    if (sim->patient != leader && sim_below(sim, 2) == 0)
        kept_copy(&sim->patient->copy, &sim->patient->disk);
    sim->strike_ms = sim->now_ms + 8 + sim_below(sim, 24);
    if (raft_node_transfer(leader->raft, sim->now_ms, to->id, &update) == E_OK) {
        server_take(leader, &update);
        server_settle(leader);
    }
}

/* Peers learn of a leader's own entries only from its heartbeats. It may have stepped down since it was cut off. */
static bool is_isolated_leader(const struct server *s)
{
    bool is_cut = false;
    for (unsigned i = 0; i < s->sim->count; i++)
        is_cut |= s->sim->cut[s->place][i];
    return is_cut && s->disk.vote == s->id;
}

/* Rolls a server back to a copy of any age. Undetectable cases are excluded: all peers are up and have heard its
 * promises, and no fault occurs until they have had time to report them. */
static void roll_back(struct sim *sim)
{
    struct server *s = sim->patient;
    if (sim->now_ms < sim->strike_ms)
        return;
    if (sim->strike_ms == 0 && is_isolated_leader(s))
        sim->changed_ms = sim->now_ms;
    memset(sim->cut, 0, sizeof(sim->cut));
    if (sim->strike_ms == 0 && (!is_steady(sim) || sim->now_ms - s->copied_ms <= 2 * SIGN_MS))
        return;
    if (s->back_ms != 0) { /* The rollback is complete, and nothing was lost. */
        s->has_copy = false;
        s->back_ms = 0;
        sim->patient = NULL;
        return;
    }
    if (sim->strike_ms == 0 && sim_below(sim, 2) == 0) {
        elect(sim);
        return;
    }
    uint64_t way = sim->strike_ms != 0 ? 1 : sim_below(sim, 3);
    sim->strike_ms = 0;
    sim->lost_unannounced |= s->up && raft_node_is_leader(s->raft) && s->outgrown_ms + SIGN_MS >= sim->now_ms;
    server_crash(s, false);
    kept_copy(&s->disk, &s->copy);
    sim_tell(s, "is put back: term %llu, last entry %llu", (unsigned long long)s->disk.term,
             (unsigned long long)(s->disk.first + s->disk.count - 1));
    s->up_ms = sim->now_ms + 20;
    for (unsigned i = 0; i < sim->count && way != 0;
         i++) { /* The peers stop too, and restart either first or at the same time. */
        struct server *other = &sim->servers[i];
        if (other != s)
            server_crash(other, true);
        if (way == 1)
            other->up_ms = sim->now_ms + 20 + sim_below(sim, TOGETHER_MS);
    }
    if (way == 2)
        s->up_ms = sim->now_ms + 1600;
    s->back_ms = sim->now_ms;
    sim->rollbacks++;
}

static void fault(struct sim *sim)
{
    struct server *s = &sim->servers[sim_below(sim, sim->count)];
    switch (sim_below(sim, 11)) {
    case 0:
    case 1:
        if (s->up)
            server_crash(s, sim_below(sim, 2) == 0);
        return;
    case 2:
        for (unsigned a = 0; a < sim->count; a++)
            for (unsigned b = 0; b < sim->count; b++)
                sim->cut[a][b] = a != b && sim_below(sim, 100) < 30;
        sim->changed_ms = sim->now_ms;
        return;
    case 3:
    case 4:
        memset(sim->cut, 0, sizeof(sim->cut));
        sim->changed_ms = sim->now_ms;
        return;
    case 5:
        sim->disk_ms = (unsigned)sim_below(sim, 2) * 400 + 10;
        return;
    case 6:
        if (s->up && !s->has_copy && !s->rolled_back) {
            kept_copy(&s->copy, &s->disk);
            s->copied_ms = sim->now_ms;
            s->outgrown_ms = 0;
            s->has_copy = true;
        }
        return;
    case 7:
        if (s->up)
            server_fail_sync(s);
        return;
    case 8: /* One at a time, because three servers cannot lose two votes. */
        if (!is_steady(sim))
            return;
        server_crash(s, false);
        s->address++;
        sim_tell(s, "moves to address %u", s->address);
        sim->moved++;
        return;
    case 9: /* The clone runs alongside its original; the platform must prevent a replacement. */
        if (!sim->servers[sim->count].up && is_steady(sim))
            clone_start(sim, s);
        return;
    default:
        sim->patient = s->has_copy ? s : NULL;
    }
}

/* ---- time ---- */

static void propose(struct server *s)
{
    struct raft_node_update update;
    uint64_t value = sim_below(s->sim, UINT64_MAX);
    if (raft_node_submit(s->raft, s->sim->now_ms, ENTRY_COMMAND,
                         (struct bytes){(const uint8_t *)&value, sizeof(value)}, &update) != E_OK)
        return;
    server_take(s, &update);
    server_settle(s);
}

static void one_ms(struct sim *sim)
{
    deliver(sim);
    if (sim->now_ms % CALL_MS == 0)
        link_step(sim);
    struct server *clone = &sim->servers[sim->count];
    if (clone->up && sim->now_ms >= sim->clone_ms)
        clone_stop(sim);
    if (clone->up)
        server_step(clone);
    for (unsigned i = 0; i < sim->count; i++) {
        struct server *s = &sim->servers[i];
        if (!s->up && s->up_ms <= sim->now_ms)
            server_boot(s);
        if (s->up)
            server_step(s);
        if (s->up && raft_node_is_leader(s->raft) && sim_below(sim, 40) == 0)
            propose(s);
        if (s->up && raft_node_is_leader(s->raft) && sim->now_ms % 50 == 0 && !keep_addresses(s))
            keep_members(s);
        if (s->up && s->rolled_back && sim->now_ms - s->back_ms > 700 && sim->now_ms % 100 == 0)
            come_back(s);
    }
    if (sim->now_ms < sim->quiet_ms)
        ;
    else if (sim->patient != NULL && !sim->patient->rolled_back)
        roll_back(sim);
    else if (!sim->calm && sim_below(sim, 1000) < 8)
        fault(sim);
    sim->now_ms++;
}

void world_open(struct sim *sim)
{
    uint64_t ids[SERVER_MAX];
    uint8_t *conf;
    size_t len;
    for (unsigned i = 0; i < sim->count; i++)
        ids[i] = sim->next_id++;
    if (raft_node_bootstrap(ids, sim->count, &conf, &len) != E_OK)
        abort();
    for (unsigned i = 0; i < sim->count; i++) {
        struct server *s = &sim->servers[i];
        s->sim = sim;
        s->at = s->place = i;
        s->id = ids[i];
        s->disk.term = s->disk.first = s->disk.count = 1;
        s->disk.entries[0] = (struct entry){.term = 1, .kind = ENTRY_CHANGE, .len = len};
        memcpy(s->disk.entries[0].data, conf, len);
    }
    free(conf);
    for (unsigned i = 0; i < sim->count; i++)
        server_boot(&sim->servers[i]);
}

void world_run(struct sim *sim)
{
    while (sim->now_ms < STORM_MS)
        one_ms(sim);
    clone_stop(sim);
    sim->calm = true;
    sim->disk_ms = 2;
    memset(sim->cut, 0, sizeof(sim->cut));
    for (unsigned i = 0; i < sim->count; i++)
        for (size_t k = 0; k < sim->servers[i].write_count; k++)
            sim->servers[i].writes[k].done_ms = sim->now_ms + 1;
    unsigned long before = sim->commits;
    while (sim->now_ms < STORM_MS + CALM_MS)
        one_ms(sim);
    for (unsigned i = 0; i < sim->count; i++)
        server_tell(&sim->servers[i]);
    if (sim->commits == before)
        sim_fail(sim, "nothing is decided any more");
}

void world_close(struct sim *sim)
{
    for (unsigned i = 0; i < sim->count; i++)
        raft_node_free(sim->servers[i].raft);
    for (size_t i = 0; i < sim->letter_count; i++)
        free(sim->letters[i].body);
}
