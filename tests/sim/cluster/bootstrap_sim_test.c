/* bootstrap_sim_test.c - the real bootstrap logic and messages (cluster/join/bootstrap.h) under seeded faults.
 *
 * Servers start in any order, crash, run with wrong settings, lose their volumes, and are replaced while
 * still running. Messages are delayed, lost, damaged and duplicated. Disks, the network and the cluster that
 * results are models. Checked:
 *
 * S1 The servers that hold the listed names never belong to two clusters.
 * S2 No volume is counted by two clusters.
 * S3 Without an operator's token, only a volume that was present at the creation joins.
 * L1 When the faults end, one cluster has all servers. An operator is needed only if a volume was lost.
 *
 * "bootstrap_sim_test SEED" traces one run. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/join/bootstrap.h"
#include "tests/lib/test.h"

enum {
    SEEDS = 1000,
    LONG_SEEDS = 30000,
    PLANT_SEEDS = 20000,
    FAULT_STEPS = 500,
    CALM_STEPS = 4000,
    SERVER_MAX = 32,
    PACKET_MAX = 64,
};

enum plant {
    PLANT_NONE,
    PLANT_MAJORITY,        /* a majority of pledges creates the cluster */
    PLANT_NO_PLEDGES,      /* finding every peer empty creates the cluster */
    PLANT_VOLATILE_PLEDGE, /* a restart forgets the pledge */
    PLANT_MEMBER_PLEDGES,  /* a member replies like an empty server */
    PLANT_SECRET_ADMITS,   /* the secret is enough to join */
    PLANT_VOLATILE_ID,     /* a restart makes a new node ID */
    PLANT_VOLATILE_ROSTER, /* a restart of the initiator forgets the reservations */
    PLANT_COUNT
};

/* One volume and its process. A cluster is identified by the server that created it. */
struct server {
    struct world *world;
    size_t slot;
    uint8_t id[NODE_ID_LEN], pledge[NODE_ID_LEN];
    struct server *cluster, *reserved_by;
    bool destroyed, running, isolated;
    struct server *joining; /* the cluster whose join answer is on its way */
    unsigned awaited;       /* bit set of the slots that have not replied in this round */
    struct bootstrap core;
};

struct packet {
    struct server *client, *target;
    bool is_reply;
    uint8_t bytes[BOOTSTRAP_MESSAGE_LEN];
};

struct world {
    struct rng_seeded seeded;
    struct rng rng;
    enum plant plant;
    bool trace, calm, loses_volumes;
    size_t size, server_count, packet_count;
    struct server servers[SERVER_MAX];
    struct server *named[BOOTSTRAP_PEER_MAX];
    struct packet packets[PACKET_MAX];
    const char *violation;
};

static size_t below(struct world *w, size_t bound)
{
    uint32_t value;
    assert_ok(rng_fill(&w->rng, (uint8_t *)&value, sizeof(value)));
    return bound > 0 ? value % bound : 0;
}

static bool fault(struct world *w, size_t one_in)
{
    return !w->calm && below(w, one_in) == 0;
}

static void trace(const struct server *s, const char *what)
{
    if (s->world->trace)
        printf("ks%zu, volume %td: %s\n", s->slot, s - s->world->servers, what);
}

/* ---- servers ---- */

static struct server *find_volume(struct world *w, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < w->server_count; i++) {
        if (memcmp(w->servers[i].id, id, NODE_ID_LEN) == 0)
            return &w->servers[i];
    }
    return NULL;
}

static void crash(struct server *s)
{
    struct world *w = s->world;
    trace(s, "stops");
    s->running = false;
    s->joining = NULL;
    s->awaited = 0;
    for (size_t i = 0; i < w->server_count && w->plant == PLANT_VOLATILE_ROSTER; i++) {
        if (w->servers[i].reserved_by == s)
            w->servers[i].reserved_by = NULL;
    }
}

/* A failed write may or may not have reached the disk. */
static err_t store_pledge(void *context, const uint8_t initiator[NODE_ID_LEN])
{
    struct server *s = context;
    bool fails = fault(s->world, 8);
    trace(s, fails ? "fails to store its pledge" : "pledges");
    if (!fails || fault(s->world, 2))
        memcpy(s->pledge, initiator, NODE_ID_LEN);
    if (fails && fault(s->world, 2))
        crash(s);
    return fails ? E_IO : E_OK;
}

static void start(struct server *s)
{
    struct world *w = s->world;
    trace(s, "starts");
    if (w->plant == PLANT_VOLATILE_ID && s->cluster == NULL)
        assert_ok(rng_fill(&w->rng, s->id, NODE_ID_LEN));
    s->running = true;
    s->core = (struct bootstrap){
        .list = {.count = w->size, .self = s->slot}, .store_pledge = store_pledge, .context = s};
    if (w->size > BOOTSTRAP_PEER_MIN && s->slot == BOOTSTRAP_INITIATOR && fault(w, 10))
        s->core.list.count--; /* A list that leaves out a server. */
    for (size_t i = 0; i < s->core.list.count; i++)
        s->core.list.peers[i] = (struct host_port){{'k', 's', (char)('0' + i)}, 8481};
    assert_ok(secret_set(&s->core.secret, bytes_of_text(fault(w, 30) ? "wrong" : "right")));
    memcpy(s->core.id, s->id, NODE_ID_LEN);
    if (w->plant != PLANT_VOLATILE_PLEDGE)
        memcpy(s->core.pledge, s->pledge, NODE_ID_LEN);
    assert_ok(bootstrap_init(&s->core));
}

/* Gives the name to a server with an empty volume. */
static void provision(struct world *w, size_t slot)
{
    assert_true(w->server_count < SERVER_MAX);
    struct server *s = w->named[slot] = &w->servers[w->server_count++];
    *s = (struct server){.world = w, .slot = slot};
    assert_ok(rng_fill(&w->rng, s->id, NODE_ID_LEN));
    trace(s, "takes over the name");
}

static void destroy(struct server *s)
{
    crash(s);
    trace(s, "is destroyed");
    s->destroyed = true;
}

static void create(struct server *s)
{
    trace(s, "creates a cluster");
    s->cluster = s->reserved_by = s;
    for (size_t i = 1; i < s->core.list.count; i++) {
        struct server *peer = find_volume(s->world, s->core.peers[i].reply.sender);
        if (peer == NULL)
            continue;
        if (peer->reserved_by != NULL || peer->cluster != NULL)
            s->world->violation = "S2";
        peer->reserved_by = s;
    }
}

static enum bootstrap_action decide(struct server *s, size_t *peer)
{
    enum plant plant = s->world->plant;
    size_t replied = 0;
    for (size_t i = 0; i < s->core.list.count; i++)
        replied += s->core.peers[i].status <= PEER_EMPTY;
    for (size_t i = 0; i < s->core.list.count; i++) {
        enum bootstrap_status *status = &s->core.peers[i].status;
        if ((plant == PLANT_MAJORITY && *status == PEER_UNREACHABLE && replied > s->core.list.count / 2) ||
            (plant == PLANT_NO_PLEDGES && *status == PEER_EMPTY))
            *status = PEER_PLEDGED;
    }
    return bootstrap_round_end(&s->core, peer);
}

static void end_round(struct server *s)
{
    struct world *w = s->world;
    size_t peer;
    s->awaited = 0;
    enum bootstrap_action action = decide(s, &peer);
    if (action == BOOTSTRAP_CREATE && fault(w, 4)) {
        crash(s);
    } else if (action == BOOTSTRAP_CREATE) {
        create(s);
    } else if (action == BOOTSTRAP_JOIN) {
        s->joining = &w->servers[s->core.peers[peer].reply.cluster_id[0]];
        if (s->joining != s->reserved_by && w->plant != PLANT_VOLATILE_ROSTER)
            w->violation = "S3";
    }
}

static void enqueue(struct world *w, const struct packet *packet)
{
    if (w->packet_count < PACKET_MAX)
        w->packets[w->packet_count++] = *packet;
}

static void begin_round(struct server *s)
{
    assert_ok(bootstrap_round_begin(&s->core, &s->world->rng));
    for (size_t i = 0; i < s->core.list.count; i++) {
        struct packet packet = {.client = s, .target = s->world->named[i]};
        if (i == s->slot)
            continue;
        assert_ok(bootstrap_query(&s->core, i, packet.bytes));
        enqueue(s->world, &packet);
        s->awaited |= 1U << i;
    }
}

static void advance(struct server *s)
{
    if (!s->running) {
        start(s);
    } else if (s->joining != NULL) {
        trace(s, "joins");
        s->cluster = s->joining;
        s->joining = NULL;
    } else if (s->cluster == NULL && s->awaited == 0) {
        begin_round(s);
    } else if (s->cluster == NULL && (s->world->packet_count == 0 || fault(s->world, 10))) {
        end_round(s); /* A timeout. */
    }
}

/* ---- network ---- */

static bool is_reserved(void *context, const uint8_t id[NODE_ID_LEN])
{
    struct server *member = context, *s = find_volume(member->world, id);
    return member->world->plant == PLANT_SECRET_ADMITS || (s != NULL && s->reserved_by == member->cluster);
}

static err_t answer(struct server *s, struct bytes query, uint8_t out[BOOTSTRAP_MESSAGE_LEN])
{
    struct world *w = s->world;
    if (s->cluster != NULL && w->plant == PLANT_MEMBER_PLEDGES && !w->calm)
        memset(s->core.pledge, 0, NODE_ID_LEN);
    else if (s->cluster != NULL)
        return bootstrap_member_reply(
            &(struct bootstrap_member){.secret = &s->core.secret,
                                       .cluster_id = {(uint8_t)(s->cluster - w->servers)},
                                       .is_reserved = is_reserved,
                                       .context = s},
            query, out);
    return bootstrap_reply(&s->core, query, out);
}

static void deliver(struct world *w)
{
    size_t at = below(w, w->packet_count);
    struct packet packet = w->packets[at], reply = {packet.client, packet.target, true, {0}};
    struct server *to = packet.is_reply ? packet.client : packet.target;
    unsigned slot_bit = 1U << packet.target->slot;
    if (!fault(w, 20))
        w->packets[at] = w->packets[--w->packet_count];
    if (!to->running || to->joining != NULL || packet.client->isolated != packet.target->isolated ||
        fault(w, 40))
        return;
    if (fault(w, 80))
        packet.bytes[below(w, sizeof(packet.bytes))] ^= 1;
    if (!packet.is_reply) {
        if (answer(to, BYTES_OF(packet.bytes), reply.bytes) == E_OK)
            enqueue(w, &reply);
    } else if ((to->awaited & slot_bit) != 0) {
        bootstrap_receive(&to->core, packet.target->slot, BYTES_OF(packet.bytes));
        to->awaited &= ~slot_bit;
        if (to->awaited == 0)
            end_round(to);
    }
}

/* ---- faults, the operator and the checks ---- */

/* The cluster of the listed servers, if any, and how many of them belong to it. */
static struct server *listed_cluster(struct world *w, size_t *members)
{
    struct server *cluster = NULL;
    *members = 0;
    for (size_t i = 0; i < w->size; i++) {
        if (w->named[i]->cluster == NULL)
            continue;
        if (cluster != NULL && cluster != w->named[i]->cluster)
            w->violation = "S1";
        cluster = w->named[i]->cluster;
        ++*members;
    }
    return cluster;
}

static void give_token(struct server *s, struct server *cluster)
{
    if (cluster == NULL || !s->running || s->cluster != NULL || bootstrap_has_pledged(&s->core))
        return;
    trace(s, "is given a join token");
    s->awaited = 0;
    s->joining = cluster;
}

static void disturb(struct world *w, struct server *cluster)
{
    struct server *s = w->named[below(w, w->size)];
    size_t kind = below(w, 8);
    if (kind < 3) {
        crash(s);
    } else if (kind == 3) {
        trace(s, "changes sides of the partition");
        s->isolated = !s->isolated;
    } else if (kind == 4 && w->loses_volumes) {
        give_token(s, cluster);
    } else if (w->loses_volumes && w->server_count < SERVER_MAX / 2) {
        if (kind != 5) /* Otherwise the old server keeps running without its name. */
            destroy(s);
        provision(w, s->slot);
    }
}

/* The documented procedures for lost volumes. */
static void operate(struct world *w, struct server *cluster)
{
    for (size_t i = 0; i < w->size; i++) {
        struct server *s = w->named[i];
        if (s->cluster != NULL || s->joining != NULL || !s->running ||
            (cluster != NULL && s->reserved_by == cluster))
            continue;
        if (bootstrap_has_pledged(&s->core) &&
            (cluster != NULL || s->core.peers[0].status == PEER_STALE_PLEDGE)) {
            destroy(s);
            provision(w, i);
        } else {
            give_token(s, cluster);
        }
    }
}

static void end_faults(struct world *w)
{
    w->calm = true;
    w->packet_count = 0;
    for (size_t i = 0; i < w->server_count; i++) {
        struct server *s = &w->servers[i];
        s->isolated = false;
        s->destroyed = w->named[s->slot] != s;
        crash(s); /* It restarts with correct settings. */
    }
}

/* Returns the violated property, or NULL. */
static const char *run(uint64_t seed, enum plant plant, bool traced)
{
    static const size_t sizes[] = {2, 3, 3, 5};
    static struct world world;
    struct world *w = &world;
    memset(w, 0, sizeof(*w));
    w->rng = rng_seeded_init(&w->seeded, seed);
    w->plant = plant;
    w->trace = traced;
    w->size = sizes[below(w, ARRAY_LEN(sizes))];
    w->loses_volumes = below(w, 4) != 0;
    size_t fault_gap = (3 + below(w, 20)) * w->size, members = 0;
    for (size_t i = 0; i < w->size; i++)
        provision(w, i);
    for (unsigned step = 0; step < FAULT_STEPS + CALM_STEPS; step++) {
        struct server *cluster = listed_cluster(w, &members), *s = &w->servers[below(w, w->server_count)];
        if (w->violation != NULL || (w->calm && members == w->size))
            return w->violation;
        if (step == FAULT_STEPS)
            end_faults(w);
        if (w->calm && w->loses_volumes)
            operate(w, cluster);
        if (fault(w, fault_gap))
            disturb(w, cluster);
        else if (w->packet_count > 0 && below(w, 4) != 0)
            deliver(w);
        else if (!s->destroyed)
            advance(s);
    }
    return "L1";
}

static void exactly_one_cluster_forms(void **state)
{
    (void)state;
    const char *is_long = getenv("QUORATE_LONG");
    unsigned seeds = is_long != NULL && strcmp(is_long, "1") == 0 ? LONG_SEEDS : SEEDS;
    for (unsigned seed = 1; seed <= seeds; seed++) {
        const char *violation = run(seed, PLANT_NONE, false);
        if (violation != NULL)
            fail_msg("seed %u violates %s", seed, violation);
    }
}

static void planted_bugs_are_found(void **state)
{
    static const char *const expected[PLANT_COUNT] = {
        [PLANT_MAJORITY] = "S1",        [PLANT_NO_PLEDGES] = "S2",    [PLANT_VOLATILE_PLEDGE] = "S2",
        [PLANT_MEMBER_PLEDGES] = "S1",  [PLANT_SECRET_ADMITS] = "S3", [PLANT_VOLATILE_ID] = "L1",
        [PLANT_VOLATILE_ROSTER] = "L1",
    };
    (void)state;
    for (int plant = PLANT_NONE + 1; plant < PLANT_COUNT; plant++) {
        const char *violation = NULL;
        unsigned seed = 0;
        while (violation == NULL || strcmp(violation, expected[plant]) != 0) {
            if (++seed > PLANT_SEEDS)
                fail_msg("planted bug %d was not found", plant);
            violation = run(seed, (enum plant)plant, false);
        }
        print_message("planted bug %d: seed %u violates %s\n", plant, seed, violation);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exactly_one_cluster_forms),
        cmocka_unit_test(planted_bugs_are_found),
    };
    if (argc > 1)
        return run(strtoull(argv[1], NULL, 10), PLANT_NONE, true) != NULL;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
