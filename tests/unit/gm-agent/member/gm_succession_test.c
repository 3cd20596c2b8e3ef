/* Generates family trees of restored clusters, and lets a member meet their servers in random order.
 *
 * A lineage holds a cluster's ID and those of its predecessors, from which it was restored.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. A server's registered
 * field counts the registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600
 * s. world_tek() takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push()
 * sends it by unicast. A server with an old_policy serves it instead of the group's. A round tries the
 * servers in turn. */
#include "tests/unit/gm-agent/world.h"

enum { SEEDS = 12, CLUSTERS = LINEAGE_DEPTH + 1, STEPS = 8, ROUND_MS = 4000 };

struct family {
    struct lineage clusters[CLUSTERS]; /* in order of creation */
    size_t parent[CLUSTERS];
};

static void generate_family(struct family *family, struct world *w)
{
    *family = (struct family){.clusters[0].id = {1}};
    for (size_t i = 1; i < CLUSTERS; i++) {
        struct lineage *child = &family->clusters[i];
        family->parent[i] = world_random(w, i);
        assert_ok(rng_fill(&w->net_rng, child->id, LINEAGE_ID_LEN));
        child->since_ms = 1000 * i;
        for (size_t at = i; at != 0; at = family->parent[at])
            memcpy(child->predecessors[child->predecessor_count++], family->clusters[family->parent[at]].id,
                   LINEAGE_ID_LEN);
    }
}

static void only_related_clusters_are_ordered_by_age(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    for (unsigned round = 0; round < 200; round++) {
        struct family family, unrelated;
        generate_family(&family, w);
        generate_family(&unrelated, w);
        /* Give the second family a different original cluster. */
        for (size_t i = 1; i < CLUSTERS; i++)
            unrelated.clusters[i].predecessors[unrelated.clusters[i].predecessor_count - 1][0] = 2;
        for (size_t a = 0; a < CLUSTERS; a++)
            for (size_t b = 0; b < CLUSTERS; b++) {
                assert_int_equal(lineage_supersedes(&family.clusters[a], &family.clusters[b]), a > b);
                assert_false(b != 0 && lineage_supersedes(&family.clusters[a], &unrelated.clusters[b]));
                assert_false(lineage_supersedes(&family.clusters[a], &(struct lineage){0}));
            }
    }
    world_close(w);
}

static void restart(struct world *w)
{
    static uint8_t file[LEARNED_LEN_MAX];
    struct writer writer = writer_over(file, sizeof(file));
    learned_encode(&writer, &w->agent.learned, &w->config);
    assert_ok(writer_end(&writer));
    agent_close(&w->agent);
    agent_init(&w->agent, &w->config, &w->rng, datapath_user_check);
    assert_ok(learned_decode(&w->agent.learned, &w->config, writer_bytes(&writer)));
    world_start(w);
    world_run(w, ROUND_MS);
}

static void a_member_never_returns_to_a_predecessor(void **state)
{
    (void)state;
    static struct group_policy offers[WORLD_SERVERS];
    unsigned refusals = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world *w = world_open(seed, WORLD_SERVERS);
        struct family family;
        bool replaced[CLUSTERS] = {false};
        generate_family(&family, w);
        for (unsigned step = 0; step < STEPS; step++) {
            size_t at[WORLD_SERVERS]; /* the cluster that each server belongs to */
            bool has_usable_server = false;
            for (size_t i = 0; i < WORLD_SERVERS; i++) {
                at[i] = world_random(w, CLUSTERS);
                offers[i] = w->policy;
                offers[i].lineage = family.clusters[at[i]];
                w->ks[i].old_policy = &offers[i];
                w->ks[i].registered = 0;
                has_usable_server = has_usable_server || !replaced[at[i]];
            }
            restart(w);
            assert_int_equal(w->agent.keys.registered, has_usable_server);
            for (size_t i = 0; i < WORLD_SERVERS; i++)
                assert_false(replaced[at[i]] && w->ks[i].registered != 0);
            refusals += replaced[at[0]];
            size_t server = gm_servers_find_host(&w->agent.servers, &w->agent.keys.registered_with.addr);
            for (size_t c = has_usable_server ? at[server] : 0; c != 0; c = family.parent[c])
                replaced[family.parent[c]] = true;
        }
        world_close(w);
    }
    assert_true(refusals >= SEEDS);
}

static void a_predecessor_of_an_older_release_is_known_by_its_signing_key(void **state)
{
    (void)state;
    static struct group_policy old;
    struct world *w = world_open(20, WORLD_SERVERS);
    struct family family;
    generate_family(&family, w);
    old = w->policy;
    w->policy.lineage = family.clusters[1];
    restart(w);
    w->ks[0].old_policy = &old;
    restart(w);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[1].address));
    old.kek.public_len = 0; /* An unrelated cluster of that release is accepted. */
    assert_false(learned_is_replaced(&w->agent.learned, &old));
    world_close(w);
}

static void a_restored_clusters_rekey_is_accepted_only_from_a_listed_server(void **state)
{
    (void)state;
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct world *w = world_open(21, WORLD_SERVERS);
    w->policy.lineage.id[0] = 1;
    restart(w);
    struct tek tek = world_tek(w, 0x1002, 3600);
    w->seq += 1 << 24; /* A restored cluster skips more than LINEAGE_SEQ_GAP numbers. */
    struct bytes rekey = world_rekey(w, &tek, buffer);
    world_send(w, &(struct endpoint){addr_v4(10, 1, 99, 2), GDOI_PORT}, &w->config.local, rekey);
    world_run(w, 100);
    assert_false(world_accepts_spi(w, tek.spi));
    world_push(w, rekey);
    world_run(w, 100);
    assert_true(world_accepts_spi(w, tek.spi));
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_related_clusters_are_ordered_by_age),
        cmocka_unit_test(a_member_never_returns_to_a_predecessor),
        cmocka_unit_test(a_predecessor_of_an_older_release_is_known_by_its_signing_key),
        cmocka_unit_test(a_restored_clusters_rekey_is_accepted_only_from_a_listed_server),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
