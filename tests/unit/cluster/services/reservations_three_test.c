/* After a symmetric bootstrap, the cluster admits the servers that it has reserved, and no others.
 * Such servers join with a shared secret instead of a token (services/reservations.h).
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. ks_open(ks, via, token) starts ks, which joins through via if it
 * has no data. retry_until_ok() declares the variable completion, and repeats a call through elections. */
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
static void create_with_reservations(struct lab *lab, size_t reserved)
{
    struct bootstrap_roster roster = {.count = reserved};
    for (size_t i = 0; i < SERVERS; i++) {
        struct ks *ks = &lab->ks[i];
        struct bootstrap bootstrap = {0};
        ks->bootstrap_secret = &secret;
        assert_err(ks_open(ks, ks, NULL), E_NO_CLUSTER);
        assert_ok(bootstrap_disk_open(&bootstrap, ks->dir, ks->key, &rng_system));
        if (i == 0)
            continue;
        roster.nodes[i - 1] = (struct node_record){.role = NODE_VOTER,
                                                   .priority = 1,
                                                   .cluster = {lab_address(), ks->port},
                                                   .address = lab_address()};
        memcpy(roster.nodes[i - 1].id, bootstrap.id, NODE_ID_LEN);
    }
    assert_ok(bootstrap_disk_store_roster(lab->ks[0].dir, &roster));
    ks_start(&lab->ks[0]);
    ks_close(&lab->ks[0]); /* The reservations are not in the log yet. */
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready && cluster_state(lab->ks[0].cluster)->node_count > 0);
    assert_int_equal(cluster_state(lab->ks[0].cluster)->node_count, 1 + reserved);
}

static err_t join_with_secret(struct ks *ks, const struct ks *via, const struct secret *shared_secret)
{
    const struct ks_state *state = cluster_state(via->cluster);
    struct join_token token = {0};
    struct cert *ca;
    uint8_t fingerprint[CERT_FINGERPRINT_LEN];
    assert_ok(cert_open((struct bytes){state->ca.cert, state->ca.cert_len}, &ca));
    cert_fingerprint(ca, fingerprint);
    cert_free(ca);
    assert_ok(bootstrap_token(&token, shared_secret, state->cluster.cluster_id, fingerprint));
    join_token_format(&token, ks->token);
    return ks_open(ks, via, ks->token);
}

static void reserved_servers_join_through_any_server(void **state)
{
    struct lab *lab = *state;
    create_with_reservations(lab, 2);
    assert_ok(join_with_secret(&lab->ks[1], &lab->ks[0], &secret));
    wait_until(lab, lab->ks[1].ready);
    assert_ok(join_with_secret(&lab->ks[2], &lab->ks[1], &secret));
    wait_until(lab, voter_count(&lab->ks[2]) == 3 && states_agree(lab));
}

static void the_secret_alone_admits_no_server(void **state)
{
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[1];
    struct bootstrap bootstrap = {0};
    struct cert_key *key;
    create_with_reservations(lab, 1);
    assert_err(join_with_secret(&lab->ks[2], &lab->ks[0], &secret), E_AUTH);
    assert_err(join_with_secret(ks, &lab->ks[0], &other_secret), E_AUTH);
    /* The reserved node ID is also refused with another key. */
    assert_ok(bootstrap_disk_open(&bootstrap, ks->dir, ks->key, &rng_system));
    assert_ok(cert_key_make(&key));
    assert_ok(own_key_store(&(struct own_key_place){&disk_real, &rng_system, ks->dir, bootstrap.id, ks->key},
                            OWN_KEY_FILE, key));
    cert_key_free(key);
    assert_err(join_with_secret(ks, &lab->ks[0], &secret), E_AUTH);
}

static void a_removed_reservation_does_not_return(void **state)
{
    struct lab *lab = *state;
    struct bootstrap bootstrap = {0};
    create_with_reservations(lab, 1);
    assert_ok(bootstrap_disk_open(&bootstrap, lab->ks[1].dir, lab->ks[1].key, &rng_system));
    retry_until_ok(&lab->ks[0],
                   cluster_node_remove(lab->ks[0].cluster, bootstrap.id, on_completion, &completion));
    ks_close(&lab->ks[0]);
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready);
    assert_err(join_with_secret(&lab->ks[1], &lab->ks[0], &secret), E_AUTH);
}

/* Fails one sync, after the given number have succeeded. */
static int fail_at_countdown(void *context, int fd)
{
    int *syncs_left = context;
    if ((*syncs_left)-- != 0)
        return disk_real.sync(disk_real.context, fd);
    errno = EIO;
    return -1;
}

static void an_interrupted_join_starts_over(void **state)
{
    enum { JOIN_FILES = 4 }; /* peers, key, CA and certificate */
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[1];
    int syncs_left;
    struct disk failing = {disk_real.pwrite, fail_at_countdown, &syncs_left, NULL};
    create_with_reservations(lab, 1);
    for (int written = 0; written < JOIN_FILES; written++) {
        syncs_left = written;
        ks->disk = &failing;
        assert_err(join_with_secret(ks, &lab->ks[0], &secret), E_IO);
        ks->disk = NULL;
        assert_err(ks_open(ks, ks, NULL), E_NO_CLUSTER);
    }
    assert_ok(join_with_secret(ks, &lab->ks[0], &secret));
    wait_until(lab, voter_count(ks) == 2);
}

static void a_pledged_identity_is_never_replaced(void **state)
{
    struct ks *ks = &((struct lab *)*state)->ks[1];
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
        LAB_TEST(reserved_servers_join_through_any_server), LAB_TEST(the_secret_alone_admits_no_server),
        LAB_TEST(a_removed_reservation_does_not_return),    LAB_TEST(an_interrupted_join_starts_over),
        LAB_TEST(a_pledged_identity_is_never_replaced),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
