/* three_removed_test.c - a server that was removed from the cluster serves nobody: not from the state that it holds, not after a
 * restart, and not when it was off while it was removed. */
#include "cluster/services/backup.h"
#include "tests/unit/cluster/node/three_fixture.h"

static bool is_removed(const struct ks *ks)
{
    struct cluster_status status;
    cluster_status(ks->cluster, &status);
    return status.removed;
}

static void form(struct three *t)
{
    struct group_config config = group_named("one", 1);
    three_form(t);
    set_group(&t->ks[0], &config);
    until(t, same_state(t) && primaries(t) == 1 && cluster_is_primary(t->ks[0].cluster) &&
                 leader_of(t) == &t->ks[0]);
}

static void remove_from(struct ks *by, const uint8_t id[NODE_ID_LEN])
{
    repeat(by, cluster_node_remove(by->cluster, id, on_ending, &ending));
    until(by->all, voters(by) == 2);
}

/* Nor does it begin to: a server that has merely lost the others serves committed keys after a while. */
static void serves_nobody(struct ks *ks)
{
    uint64_t end_ms = clock_mono_ms(&clock_system) + DEAD_CALM_MS + 1000;
    assert_false(ks->ready);
    assert_err(cluster_backup(ks->cluster, "backup.key", NULL, NULL), E_STATE);
    assert_string_equal(cluster_backup_refusal(ks->cluster), condition_text(CONDITION_REMOVED));
    while (clock_mono_ms(&clock_system) < end_ms && !ks->all->late) {
        assert_int_equal(cluster_contact(ks->cluster), CONTACT_NONE);
        uv_run(&ks->all->loop, UV_RUN_ONCE);
    }
}

static void a_removed_server_serves_nobody(void **state)
{
    struct three *t = *state;
    struct ks *out = &t->ks[2];
    form(t);
    uint64_t told = event_count(EV_KS_REMOVED);
    uint8_t id[NODE_ID_LEN];
    memcpy(id, cluster_node_id(out->cluster), NODE_ID_LEN);
    remove_from(&t->ks[0], id);
    until(t, is_removed(out));
    assert_int_equal(event_count(EV_KS_REMOVED), told + 1);
    serves_nobody(out);
    assert_true(t->ks[0].ready && t->ks[1].ready);
    ks_close(out);
    ks_close(&t->ks[0]); /* nobody is there to tell it again */
    ks_close(&t->ks[1]);
    assert_ok(ks_open(out, NULL, NULL));
    assert_true(is_removed(out));
    assert_int_equal(readiness_of(cluster_conditions(out->cluster)).cause, CONDITION_REMOVED);
    serves_nobody(out);
}

static void one_that_was_off_meanwhile_is_told(void **state)
{
    struct three *t = *state;
    struct ks *out = &t->ks[2];
    form(t);
    uint8_t id[NODE_ID_LEN];
    memcpy(id, cluster_node_id(out->cluster), NODE_ID_LEN);
    ks_close(out);
    remove_from(&t->ks[0], id);
    assert_ok(ks_open(out, NULL, NULL));
    until(t, is_removed(out));
    serves_nobody(out);
}

/* The removed server's peers are gone too, and a server that it has never heard of runs in the place of one. */
static void one_whose_peers_were_replaced_is_told(void **state)
{
    struct three *t = *state;
    struct ks *out = &t->ks[2];
    uint8_t id[NODE_ID_LEN], second[NODE_ID_LEN];
    form(t);
    memcpy(id, cluster_node_id(out->cluster), NODE_ID_LEN);
    memcpy(second, cluster_node_id(t->ks[1].cluster), NODE_ID_LEN);
    ks_close(out);
    remove_from(&t->ks[0], id);
    repeat(&t->ks[0], cluster_node_remove(t->ks[0].cluster, second, on_ending, &ending));
    until(t, voters(&t->ks[0]) == 1);
    ks_close(&t->ks[1]);
    test_remove_tree(t->ks[1].dir);
    ks_join(&t->ks[1], &t->ks[0]);
    ks_close(&t->ks[0]);
    assert_ok(ks_open(out, NULL, NULL));
    until(t, is_removed(out));
}

/* Until it learns of its removal, a server dates its backups by the last confirmation. */
static void one_that_is_cut_off_knows_the_age_of_its_state(void **state)
{
    struct three *t = *state;
    struct ks *out = &t->ks[2];
    form(t);
    uint64_t idle_ms = cluster_now_ms(out->cluster) + 300; /* later than any command */
    until(t, cluster_confirmed_ms(out->cluster) > idle_ms &&
                 cluster_confirmed_ms(t->ks[0].cluster) > idle_ms &&
                 backup_describe(out->cluster).age_ms == 0);
    uint64_t cut_ms = clock_wall_ms(&clock_system);
    ks_cut_off(out);
    until(t, clock_wall_ms(&clock_system) > cut_ms + 1000);
    struct backup_head head = backup_describe(out->cluster);
    assert_null(cluster_backup_refusal(out->cluster));
    assert_true(head.wall_ms <= cut_ms + 100 && head.age_ms >= 900);
    assert_in_range(head.cluster_ms - head.wall_ms + 1000, 0, 2000); /* Both times moved back together. */
}

/* ksctl cluster join, without a look at its data directory. */
static void with_a_token_it_joins_again(void **state)
{
    struct three *t = *state;
    struct ks *out = &t->ks[2];
    uint8_t id[NODE_ID_LEN];
    char token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint door = {own_host(), (uint16_t)(t->ks[0].port + 1)};
    form(t);
    memcpy(id, cluster_node_id(out->cluster), NODE_ID_LEN);
    remove_from(&t->ks[0], id);
    until(t, is_removed(out));
    make_token(&t->ks[0], token);
    assert_ok(cluster_rejoin(out->cluster, &door, token));
    until(t, out->fatal == E_STALE);
    ks_close(out); /* as ksd does, and systemd starts it again */
    assert_ok(ks_open(out, NULL, NULL));
    until(t, out->ready && !is_removed(out) && voters(out) == 3);
    assert_memory_not_equal(id, cluster_node_id(out->cluster), NODE_ID_LEN);
    until(t, same_state(t));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(a_removed_server_serves_nobody),        THREE(one_that_was_off_meanwhile_is_told),
        THREE(one_whose_peers_were_replaced_is_told), THREE(one_that_is_cut_off_knows_the_age_of_its_state),
        THREE(with_a_token_it_joins_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
