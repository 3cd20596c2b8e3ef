/* A real cluster's side of symmetric bootstrap: reservations, and who may use them. */
#include "cluster/certs/own_key.h"
#include "cluster/services/bootstrap_disk.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const struct secret secret = {6, "shared"}, other_secret = {5, "other"};

static void remove_file(const struct ks *ks, const char *name)
{
    char path[DISK_PATH_MAX];
    assert_ok(disk_path(path, ks->dir, name));
    assert_int_equal(unlink(path), 0);
}

/* Server 0 creates the cluster and reserves the first 'reserved' of the other servers. */
static void create(struct three *t, size_t reserved)
{
    struct bootstrap_roster roster = {.count = reserved};
    for (size_t i = 0; i < SERVERS; i++) {
        struct ks *ks = &t->ks[i];
        struct bootstrap b = {0};
        ks->bootstrap_secret = &secret;
        assert_err(ks_open(ks, ks, NULL), E_NO_CLUSTER);
        assert_ok(bootstrap_disk_open(&b, ks->dir, ks->key, &rng_system));
        if (i == 0)
            continue;
        roster.nodes[i - 1] = (struct node_record){
            .role = NODE_VOTER, .priority = 1, .cluster = {own_host(), ks->port}, .address = own_host()};
        memcpy(roster.nodes[i - 1].id, b.id, NODE_ID_LEN);
    }
    assert_ok(bootstrap_disk_store_roster(t->ks[0].dir, &roster));
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    ks_close(&t->ks[0]); /* The reservations are not in the log yet. */
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && cluster_state(t->ks[0].cluster)->node_count > 0);
    assert_int_equal(cluster_state(t->ks[0].cluster)->node_count, 1 + reserved);
}

static err_t join(struct ks *ks, const struct ks *by, const struct secret *with)
{
    const struct ks_state *state = cluster_state(by->cluster);
    struct join_token token = {0};
    struct cert *ca;
    uint8_t fingerprint[CERT_FINGERPRINT_LEN];
    assert_ok(cert_open((struct bytes){state->ca.cert, state->ca.cert_len}, &ca));
    cert_fingerprint(ca, fingerprint);
    cert_free(ca);
    assert_ok(bootstrap_token(&token, with, state->cluster.cluster_id, fingerprint));
    join_token_format(&token, ks->token);
    return ks_open(ks, by, ks->token);
}

static void reserved_servers_join_through_any_member(void **state)
{
    struct three *t = *state;
    create(t, 2);
    assert_ok(join(&t->ks[1], &t->ks[0], &secret));
    until(t, t->ks[1].ready);
    assert_ok(join(&t->ks[2], &t->ks[1], &secret));
    until(t, voters(&t->ks[2]) == 3 && same_state(t));
}

static void the_secret_alone_admits_no_server(void **state)
{
    struct three *t = *state;
    struct ks *ks = &t->ks[1];
    struct bootstrap b = {0};
    struct cert_key *key;
    create(t, 1);
    assert_err(join(&t->ks[2], &t->ks[0], &secret), E_AUTH);
    assert_err(join(ks, &t->ks[0], &other_secret), E_AUTH);
    /* The reserved ID with another key. */
    assert_ok(bootstrap_disk_open(&b, ks->dir, ks->key, &rng_system));
    assert_ok(cert_key_make(&key));
    assert_ok(own_key_store(&(struct own_key_place){&disk_real, &rng_system, ks->dir, b.id, ks->key},
                            OWN_KEY_FILE, key));
    cert_key_free(key);
    assert_err(join(ks, &t->ks[0], &secret), E_AUTH);
}

static void a_removed_reservation_does_not_return(void **state)
{
    struct three *t = *state;
    struct bootstrap b = {0};
    create(t, 1);
    assert_ok(bootstrap_disk_open(&b, t->ks[1].dir, t->ks[1].key, &rng_system));
    repeat(&t->ks[0], cluster_node_remove(t->ks[0].cluster, b.id, on_ending, &ending));
    ks_close(&t->ks[0]);
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready);
    assert_err(join(&t->ks[1], &t->ks[0], &secret), E_AUTH);
}

static int fail_at_countdown(void *context, int fd)
{
    int *left = context;
    if ((*left)-- != 0)
        return disk_real.sync(disk_real.context, fd);
    errno = EIO;
    return -1;
}

static void an_interrupted_join_starts_over(void **state)
{
    enum { JOIN_FILES = 4 }; /* peers, key, CA and certificate */
    struct three *t = *state;
    struct ks *ks = &t->ks[1];
    int left;
    struct disk failing = {disk_real.pwrite, fail_at_countdown, &left, NULL};
    create(t, 1);
    for (int written = 0; written < JOIN_FILES; written++) {
        left = written;
        ks->disk = &failing;
        assert_err(join(ks, &t->ks[0], &secret), E_IO);
        ks->disk = NULL;
        assert_err(ks_open(ks, ks, NULL), E_NO_CLUSTER);
    }
    assert_ok(join(ks, &t->ks[0], &secret));
    until(t, voters(ks) == 2);
}

static void a_pledged_identity_is_never_replaced(void **state)
{
    struct ks *ks = &((struct three *)*state)->ks[1];
    struct bootstrap before = {0}, after = {0};
    const uint8_t initiator[NODE_ID_LEN] = {0x80, 1};
    assert_err(ks_open(ks, ks, NULL), E_NO_CLUSTER);
    assert_ok(bootstrap_disk_open(&before, ks->dir, ks->key, &rng_system));
    assert_ok(bootstrap_disk_store_pledge(ks->dir, initiator));
    assert_ok(bootstrap_disk_open(&after, ks->dir, ks->key, &rng_system));
    assert_memory_equal(after.id, before.id, NODE_ID_LEN);
    assert_memory_equal(after.pledge, initiator, NODE_ID_LEN);
    remove_file(ks, OWN_KEY_FILE);
    assert_err(bootstrap_disk_open(&after, ks->dir, ks->key, &rng_system), E_NOT_FOUND);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(reserved_servers_join_through_any_member), THREE(the_secret_alone_admits_no_server),
        THREE(a_removed_reservation_does_not_return),    THREE(an_interrupted_join_starts_over),
        THREE(a_pledged_identity_is_never_replaced),
    };
    return three_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
