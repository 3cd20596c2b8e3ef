/* The servers' certificates are recorded in the node table and renewed without a restart. A removed server, a
 * copied data directory and a forged certificate are all refused.
 *
 * The data key encrypts the secrets in the replicated state. Each server encrypts its copy of the data key
 * with its own node key.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. retry_until_ok() declares
 * the variable completion, and repeats a call through elections. row_of(a, b) is b's row in a's node
 * table. level_own describes this build, which a server runs if its build field is NULL. */
#include "cluster/certs/node_key.h"
#include "cluster/raft/first_word.h"
#include "cluster/services/own_cert.h"
#include "cluster/state/ks_ca.h"
#include "tests/unit/cluster/certs/plain_key.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const struct node_cert *cert_of(const struct ks *observer, const struct ks *subject)
{
    return &row_of(observer, subject)->cert;
}

static bool all_certs_recorded(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++) {
        if (cert_of(&lab->ks[0], &lab->ks[i])->not_after_s == 0)
            return false;
    }
    return true;
}

static void certificates_are_recorded_in_the_node_table(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_until(lab, all_certs_recorded(lab) && states_agree(lab));
    const struct node_cert *first = cert_of(&lab->ks[0], &lab->ks[0]),
                           *second = cert_of(&lab->ks[0], &lab->ks[1]);
    uint64_t now_s = clock_wall_ms(&clock_system) / 1000;
    assert_memory_not_equal(first->serial, second->serial, NODE_SERIAL_LEN);
    assert_memory_not_equal(first->fingerprint, second->fingerprint, NODE_FINGERPRINT_LEN);
    /* A server's certificate lasts 365 days. */
    assert_true(first->not_before_s < now_s && first->not_after_s > now_s + 300 * 86400ULL);
}

static bool reaches_all(const struct ks *ks)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    size_t count = cluster_peers(ks->cluster, peers), connected = 0;
    for (size_t i = 0; i < count; i++)
        connected += peers[i].connected;
    return connected == SERVERS;
}

static bool is_renewed(const struct ks *observer, const struct ks *subject, const struct node_cert *old)
{
    return memcmp(cert_of(observer, subject)->fingerprint, old->fingerprint, NODE_FINGERPRINT_LEN) != 0;
}

static void a_requested_renewal_loses_no_connection(void **state)
{
    struct lab *lab = *state;
    struct node_cert old[SERVERS];
    struct cluster_peer_status peers[KS_NODE_MAX];
    uint8_t unknown_id[NODE_ID_LEN] = {9};
    lab_form_cluster(lab);
    wait_until(lab, all_certs_recorded(lab) && leader_of(lab) != NULL);
    for (size_t i = 0; i < SERVERS; i++)
        old[i] = *cert_of(&lab->ks[0], &lab->ks[i]);
    wait_until(lab, lab->ks[1].ready && reaches_all(&lab->ks[1]));
    assert_ok(cluster_cert_renew(lab->ks[1].cluster, NULL));
    assert_ok(cluster_cert_renew(lab->ks[1].cluster, cluster_node_id(lab->ks[0].cluster)));
    assert_ok(cluster_cert_renew(lab->ks[1].cluster, cluster_node_id(lab->ks[2].cluster)));
    assert_err(cluster_cert_renew(lab->ks[1].cluster, unknown_id), E_NOT_FOUND);
    for (size_t i = 0; i < SERVERS; i++)
        wait_until(lab, is_renewed(&lab->ks[1], &lab->ks[i], &old[i]));
    size_t count = cluster_peers(lab->ks[1].cluster, peers);
    for (size_t i = 0; i < count; i++)
        assert_true(peers[i].connected);
    /* The saved key and certificate match, and the peers accept them after a restart. */
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
    assert_true(is_renewed(&lab->ks[2], &lab->ks[2], &old[2]));
}

/* The isolated server knows neither new certificate, and can learn them only from the peers that use them. */
static void a_server_that_was_isolated_during_the_renewals_reconnects(void **state)
{
    struct lab *lab = *state;
    struct node_cert old[SERVERS];
    lab_form_cluster(lab);
    wait_until(lab, all_certs_recorded(lab) && states_agree(lab) && lab->ks[2].ready);
    ks_isolate(&lab->ks[2]);
    for (size_t i = 0; i < 2; i++) {
        wait_until(lab, lab->ks[i].ready);
        old[i] = *cert_of(&lab->ks[0], &lab->ks[i]);
        assert_ok(cluster_cert_renew(lab->ks[i].cluster, NULL));
        wait_until(lab, is_renewed(&lab->ks[0], &lab->ks[i], &old[i]));
    }
    assert_false(is_renewed(&lab->ks[2], &lab->ks[0], &old[0]));
    ks_reconnect(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
    assert_true(is_renewed(&lab->ks[2], &lab->ks[0], &old[0]) &&
                is_renewed(&lab->ks[2], &lab->ks[1], &old[1]));
}

static void a_certificate_is_renewed_after_two_thirds_of_its_lifetime(void **state)
{
    struct lab *lab = *state;
    lab->cert_life_s = 12;
    lab_form_cluster(lab);
    wait_until(lab, all_certs_recorded(lab));
    struct node_cert first = *cert_of(&lab->ks[0], &lab->ks[1]);
    wait_until(lab, is_renewed(&lab->ks[0], &lab->ks[1], &first));
    /* At most a third of the 12 s remains, with 1 s allowed for rounding. */
    assert_true(clock_wall_ms(&clock_system) / 1000 >= first.not_after_s - 12 / 3 - 1);
    assert_true(lab->ks[1].open && lab->ks[1].fatal == E_OK);
}

/* The removed server's certificate is still valid for a year, but is no longer in the node table. */
static void a_removed_server_is_disconnected_at_once_and_permanently(void **state)
{
    struct lab *lab = *state;
    struct cluster_peer_status peers[KS_NODE_MAX];
    uint8_t id[NODE_ID_LEN];
    lab_form_cluster(lab);
    memcpy(id, cluster_node_id(lab->ks[2].cluster), NODE_ID_LEN);
    retry_until_ok(&lab->ks[0], cluster_node_remove(lab->ks[0].cluster, id, on_completion, &completion));
    wait_until(lab, !lab->ks[2].ready);
    assert_int_equal(cluster_peers(lab->ks[0].cluster, peers), 2);
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[2]); /* It tries again with its old data. */
    uint64_t end_ms = clock_mono_ms(&clock_system) + 3000;
    wait_until(lab, lab->ks[2].ready || clock_mono_ms(&clock_system) > end_ms);
    assert_false(lab->ks[2].ready);
    for (size_t i = 0; i < cluster_peers(lab->ks[2].cluster, peers); i++)
        assert_true(peers[i].self || !peers[i].connected);
}

static void path_in(const struct ks *ks, const char *name, char out[DISK_PATH_MAX])
{
    assert_ok(disk_path(out, ks->dir, name));
}

static bool has_plain_key(const struct ks *ks)
{
    char path[DISK_PATH_MAX];
    uint8_t *data;
    size_t len;
    path_in(ks, "cluster.key", path);
    assert_ok(disk_read(path, CERT_FILE_MAX, &data, &len));
    bool found = bytes_equal(bytes_slice((struct bytes){data, len}, 0, 10), bytes_of_text("-----BEGIN"));
    free(data);
    return found;
}

static void assert_does_not_start(struct ks *ks, err_t expected)
{
    assert_err(ks_open(ks, NULL, NULL), expected);
    if (ks->cluster != NULL)
        ks_close(ks);
}

/* Points ks at a copy of its data directory. The copy has another node key, and lacks the data key, which
 * that node key could not decrypt. original receives the previous path. */
static void switch_to_copy(struct ks *ks, char original[sizeof(ks->dir)])
{
    char path[DISK_PATH_MAX], copy[sizeof(ks->dir)];
    struct secret other = {0};
    memcpy(original, ks->dir, sizeof(ks->dir));
    snprintf(copy, sizeof(copy), "%s/copy", ks->lab->dir);
    if (access(copy, F_OK) != 0)
        test_snapshot_tree(original, copy);
    snprintf(ks->dir, sizeof(ks->dir), "%s", copy);
    snprintf(ks->key, sizeof(ks->key), "%s/node.key", copy);
    path_in(ks, "data.key", path);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(unlink(ks->key), 0);
    assert_ok(node_key_open(ks->key, &disk_real, &rng_system, true, &other));
    secret_close(&other);
}

static void switch_to_original(struct ks *ks, const char *original)
{
    snprintf(ks->dir, sizeof(ks->dir), "%s", original);
    snprintf(ks->key, sizeof(ks->key), "%s/node.key", original);
}

static bool others_ready(const struct lab *lab, const struct ks *ks)
{
    for (size_t i = 0; i < SERVERS; i++)
        if (&lab->ks[i] != ks && !lab->ks[i].ready)
            return false;
    return true;
}

/* Waits for a refusal and two more seconds. Returns false as soon as another server is not ready. */
static bool watch_refusal(struct lab *lab, const struct ks *ks)
{
    uint64_t refused = event_count(EV_PEER_REFUSED);
    wait_until(lab, !others_ready(lab, ks) || event_count(EV_PEER_REFUSED) > refused);
    uint64_t end_ms = clock_mono_ms(&clock_system) + 2000;
    wait_until(lab, !others_ready(lab, ks) || ks->ready || clock_mono_ms(&clock_system) > end_ms);
    assert_false(ks->ready);
    return others_ready(lab, ks);
}

/* Starts the server, and asserts that it obtains neither a connection nor the data key. */
static void assert_refused(struct lab *lab, struct ks *ks)
{
    char path[DISK_PATH_MAX];
    struct cluster_peer_status peers[KS_NODE_MAX];
    ks_start(ks);
    /* A busy machine can cause an election. Without a quorum, servers rely on the CA alone: they would record
     * the copy's term and vote, and the original would then count as rolled back. */
    while (!watch_refusal(lab, ks)) {
        ks_isolate(ks);
        wait_until(lab, others_ready(lab, ks));
        ks_reconnect(ks);
    }
    for (size_t i = 0; i < cluster_peers(ks->cluster, peers); i++)
        assert_true(peers[i].self || !peers[i].connected);
    path_in(ks, "data.key", path);
    assert_int_not_equal(access(path, F_OK), 0);
    ks_close(ks);
}

/* Peers send the data key to any holder of the certificate's key, so the node key must protect the
 * certificate's key too. */
static void a_copied_data_directory_without_its_node_key_gets_no_data_key(void **state)
{
    struct lab *lab = *state;
    char path[DISK_PATH_MAX], copy[sizeof(lab->ks[1].dir)], original[sizeof(lab->ks[1].dir)];
    struct secret other = {0};
    lab_form_cluster(lab);
    for (size_t i = 0; i < SERVERS; i++)
        assert_false(has_plain_key(&lab->ks[i]));
    ks_close(&lab->ks[1]);
    memcpy(original, lab->ks[1].dir, sizeof(lab->ks[1].dir));
    snprintf(copy, sizeof(copy), "%s/copy", lab->dir);
    test_snapshot_tree(original, copy);
    snprintf(lab->ks[1].dir, sizeof(lab->ks[1].dir), "%s", copy);
    path_in(&lab->ks[1], "node.key", path);
    assert_int_equal(unlink(path), 0);
    snprintf(lab->ks[1].key, sizeof(lab->ks[1].key), "%s/node.key", copy);
    assert_does_not_start(&lab->ks[1], E_CORRUPT);
    assert_ok(node_key_open(path, &disk_real, &rng_system, true, &other)); /* a different node key */
    secret_close(&other);
    assert_does_not_start(&lab->ks[1], E_CORRUPT);
    path_in(&lab->ks[1], "data.key", path);
    assert_int_equal(unlink(path), 0);
    assert_does_not_start(&lab->ks[1], E_BAD_KEY);
    assert_err(disk_read(path, 1024, &(uint8_t *){NULL}, &(size_t){0}), E_NOT_FOUND);
    /* The original directory still works. */
    snprintf(lab->ks[1].dir, sizeof(lab->ks[1].dir), "%s", original);
    snprintf(lab->ks[1].key, sizeof(lab->ks[1].key), "%s/node.key", original);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[1].ready && states_agree(lab));
}

static bool all_renewals_complete(struct lab *lab)
{
    static const uint8_t none[NODE_FINGERPRINT_LEN];
    for (size_t i = 0; i < SERVERS; i++) {
        const struct node_record *row = row_of(&lab->ks[0], &lab->ks[i]);
        if (row->cert.not_after_s == 0 || memcmp(row->next_cert, none, sizeof(none)) != 0)
            return false;
    }
    return true;
}

/* The first release stored the key unencrypted. Replacing it makes old copies useless. */
static void an_unencrypted_key_is_replaced(void **state)
{
    struct lab *lab = *state;
    char copy[sizeof(lab->ks[1].dir)], original[sizeof(lab->ks[1].dir)];
    struct cert *cert;
    struct cert_key *key;
    lab_form_cluster(lab);
    wait_until(lab, all_renewals_complete(lab) && states_agree(lab));
    struct node_cert first = *cert_of(&lab->ks[0], &lab->ks[1]);
    assert_ok(own_cert_load(lab->ks[1].cluster, &cert, &key));
    ks_close(&lab->ks[1]);
    store_plain_key(key, lab->ks[1].dir, OWN_KEY_FILE);
    cert_key_free(key);
    cert_free(cert);
    snprintf(copy, sizeof(copy), "%s/copy", lab->dir);
    test_snapshot_tree(lab->ks[1].dir, copy);
    ks_start(&lab->ks[1]);
    wait_until(lab, !has_plain_key(&lab->ks[1]) && is_renewed(&lab->ks[0], &lab->ks[1], &first) &&
                        is_renewed(&lab->ks[2], &lab->ks[1], &first));
    ks_close(&lab->ks[1]);
    switch_to_copy(&lab->ks[1], original);
    assert_refused(lab, &lab->ks[1]);
    switch_to_original(&lab->ks[1], original);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[1].ready && states_agree(lab));
}

/* Every server has the CA's key, and can sign a certificate for another server's name and a new key. */
static void forge_certificate(const struct ks *forger, const struct ks *subject)
{
    const struct cluster *c = forger->cluster;
    struct cert_name name;
    struct cert_key *key, *ca_key;
    struct cert *ca, *cert;
    uint8_t pkcs8[CERT_KEY_MAX], csr[CERT_DER_MAX];
    size_t len;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    assert_ok(node_id_open(subject->dir, &disk_real, &rng_system, false, name.node_id));
    assert_ok(ks_ca_open(&c->state, c->data_key, &c->state.ca, pkcs8, &len));
    assert_ok(cert_key_open((struct bytes){pkcs8, len}, &ca_key));
    assert_ok(cert_open((struct bytes){c->state.ca.cert, c->state.ca.cert_len}, &ca));
    assert_ok(cert_key_make(&key));
    assert_ok(cert_request_make(key, &name, csr, &len));
    assert_ok(cert_issue(ca_key, ca, (struct bytes){csr, len}, &name, &rng_system,
                         clock_wall_ms(&clock_system) / 1000, 30, &cert));
    store_plain_key(key, subject->dir, "cluster.key");
    assert_ok(cert_store(cert, &disk_real, subject->dir, "cluster.crt"));
    cert_key_free(key);
    cert_key_free(ca_key);
    cert_free(ca);
    cert_free(cert);
}

static void assert_forgery_refused(struct lab *lab)
{
    char original[sizeof(lab->ks[1].dir)];
    switch_to_copy(&lab->ks[1], original);
    forge_certificate(&lab->ks[2], &lab->ks[1]);
    assert_refused(lab, &lab->ks[1]);
    switch_to_original(&lab->ks[1], original);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[1].ready && states_agree(lab));
}

static void the_ca_key_cannot_impersonate_another_server(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_until(lab, all_renewals_complete(lab) && states_agree(lab) && lab->ks[0].ready && lab->ks[2].ready);
    ks_close(&lab->ks[1]);
    assert_forgery_refused(lab);
}

static void end_outage(uv_timer_t *timer)
{
    struct ks *ks = timer->data;
    if (ks->open)
        ks_reconnect(ks);
    uv_close((uv_handle_t *)timer, NULL);
}

static void a_forged_certificate_is_refused_once_the_quorum_returns(void **state)
{
    enum { OUTAGE_MS = FIRST_WORD_MS + 2 * LAB_ELECTION_MS }; /* long enough for a connected copy to vote */
    static uv_timer_t outage;
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_until(lab, all_renewals_complete(lab) && states_agree(lab));
    ks_close(&lab->ks[1]);
    ks_isolate(&lab->ks[2]);
    wait_until(lab, !lab->ks[0].ready);
    uv_timer_init(&lab->loop, &outage);
    outage.data = &lab->ks[2];
    uv_timer_start(&outage, end_outage, OUTAGE_MS, 0);
    assert_forgery_refused(lab);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(certificates_are_recorded_in_the_node_table),
        LAB_TEST(a_requested_renewal_loses_no_connection),
        LAB_TEST(a_server_that_was_isolated_during_the_renewals_reconnects),
        LAB_TEST(a_certificate_is_renewed_after_two_thirds_of_its_lifetime),
        LAB_TEST(a_removed_server_is_disconnected_at_once_and_permanently),
        LAB_TEST(a_copied_data_directory_without_its_node_key_gets_no_data_key),
        LAB_TEST(an_unencrypted_key_is_replaced),
        LAB_TEST(the_ca_key_cannot_impersonate_another_server),
        LAB_TEST(a_forged_certificate_is_refused_once_the_quorum_returns),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
