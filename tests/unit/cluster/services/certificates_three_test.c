/* Certificates of key servers: told to all, renewed while they run, worth nothing once the server was
 * removed. */
#include "cluster/certs/node_key.h"
#include "cluster/node/node.h"
#include "cluster/raft/first_word.h"
#include "cluster/state/ks_ca.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const struct node_cert *cert_of(const struct ks *by, const struct ks *of)
{
    return &row_of(by, of)->cert;
}

static bool all_known(struct three *t)
{
    for (size_t i = 0; i < SERVERS; i++) {
        if (cert_of(&t->ks[0], &t->ks[i])->not_after_s == 0)
            return false;
    }
    return true;
}

static void certificates_stand_in_the_rows_of_their_servers(void **state)
{
    struct three *t = *state;
    three_form(t);
    until(t, all_known(t) && same_state(t));
    const struct node_cert *a = cert_of(&t->ks[0], &t->ks[0]), *b = cert_of(&t->ks[0], &t->ks[1]);
    uint64_t now_s = clock_wall_ms(&clock_system) / 1000;
    assert_memory_not_equal(a->serial, b->serial, NODE_SERIAL_LEN);
    assert_memory_not_equal(a->fingerprint, b->fingerprint, NODE_FINGERPRINT_LEN);
    assert_true(a->not_before_s < now_s && a->not_after_s > now_s + 300 * 86400);
}

static bool reaches_all(const struct ks *ks)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    size_t count = cluster_peers(ks->cluster, peers), connected = 0;
    for (size_t i = 0; i < count; i++)
        connected += peers[i].connected;
    return connected == SERVERS;
}

static bool is_another(const struct ks *by, const struct ks *of, const struct node_cert *old)
{
    return memcmp(cert_of(by, of)->fingerprint, old->fingerprint, NODE_FINGERPRINT_LEN) != 0;
}

static void each_renews_on_an_operators_word_without_losing_a_connection(void **state)
{
    struct three *t = *state;
    struct node_cert old[SERVERS];
    struct cluster_peer_status peers[KS_NODE_MAX];
    uint8_t nobody[NODE_ID_LEN] = {9};
    three_form(t);
    until(t, all_known(t) && leader_of(t) != NULL);
    for (size_t i = 0; i < SERVERS; i++)
        old[i] = *cert_of(&t->ks[0], &t->ks[i]);
    until(t, t->ks[1].ready && reaches_all(&t->ks[1]));
    assert_ok(cluster_cert_renew(t->ks[1].cluster, NULL));
    assert_ok(cluster_cert_renew(t->ks[1].cluster, cluster_node_id(t->ks[0].cluster)));
    assert_ok(cluster_cert_renew(t->ks[1].cluster, cluster_node_id(t->ks[2].cluster)));
    assert_err(cluster_cert_renew(t->ks[1].cluster, nobody), E_NOT_FOUND);
    for (size_t i = 0; i < SERVERS; i++)
        until(t, is_another(&t->ks[1], &t->ks[i], &old[i]));
    size_t count = cluster_peers(t->ks[1].cluster, peers);
    for (size_t i = 0; i < count; i++)
        assert_true(peers[i].connected);
    /* What is on disk fits together, and the others believe it. */
    ks_close(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    until(t, t->ks[2].ready && same_state(t));
    assert_true(is_another(&t->ks[2], &t->ks[2], &old[2]));
}

/* All others have certificates then that it has not heard of, and from nobody else can it hear of them. */
static void who_was_cut_off_while_the_others_renewed_comes_back(void **state)
{
    struct three *t = *state;
    struct node_cert old[SERVERS];
    three_form(t);
    until(t, all_known(t) && same_state(t) && t->ks[2].ready);
    ks_cut_off(&t->ks[2]);
    for (size_t i = 0; i < 2; i++) {
        until(t, t->ks[i].ready);
        old[i] = *cert_of(&t->ks[0], &t->ks[i]);
        assert_ok(cluster_cert_renew(t->ks[i].cluster, NULL));
        until(t, is_another(&t->ks[0], &t->ks[i], &old[i]));
    }
    assert_false(is_another(&t->ks[2], &t->ks[0], &old[0]));
    ks_rejoined(&t->ks[2]);
    until(t, t->ks[2].ready && same_state(t));
    assert_true(is_another(&t->ks[2], &t->ks[0], &old[0]) && is_another(&t->ks[2], &t->ks[1], &old[1]));
}

static void a_certificate_is_renewed_at_two_thirds_of_its_life(void **state)
{
    struct three *t = *state;
    t->cert_life_s = 12;
    three_form(t);
    until(t, all_known(t));
    struct node_cert first = *cert_of(&t->ks[0], &t->ks[1]);
    until(t, is_another(&t->ks[0], &t->ks[1], &first));
    assert_true(clock_wall_ms(&clock_system) / 1000 >= first.not_after_s - 12 / 3 - 1);
    assert_true(t->ks[1].open && t->ks[1].fatal == E_OK);
}

/* Its certificate is valid for a year still: the node table decides. */
static void a_removed_server_is_disconnected_at_once_and_for_good(void **state)
{
    struct three *t = *state;
    struct cluster_peer_status peers[KS_NODE_MAX];
    uint8_t id[NODE_ID_LEN];
    three_form(t);
    memcpy(id, cluster_node_id(t->ks[2].cluster), NODE_ID_LEN);
    repeat(&t->ks[0], cluster_node_remove(t->ks[0].cluster, id, on_ending, &ending));
    until(t, !t->ks[2].ready);
    assert_int_equal(cluster_peers(t->ks[0].cluster, peers), 2);
    ks_close(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL)); /* it tries again with what it has */
    uint64_t end = clock_mono_ms(&clock_system) + 3000;
    until(t, t->ks[2].ready || clock_mono_ms(&clock_system) > end);
    assert_false(t->ks[2].ready);
    for (size_t i = 0; i < cluster_peers(t->ks[2].cluster, peers); i++)
        assert_true(peers[i].self || !peers[i].connected);
}

static void path_in(const struct ks *ks, const char *name, char out[DISK_PATH_MAX])
{
    assert_ok(disk_path(out, ks->dir, name));
}

static bool is_pem(const struct ks *ks)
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

static void assert_does_not_start(struct ks *ks, err_t why)
{
    assert_err(ks_open(ks, NULL, NULL), why);
    if (ks->cluster != NULL)
        ks_close(ks);
}

/* A copy of that server's data directory with a node key of the copier's own, and without the data key, which that does not open.
 * ks stands for the copy from now on. */
static void become_copy(struct ks *ks, char original[sizeof(ks->dir)])
{
    char path[DISK_PATH_MAX], copy[sizeof(ks->dir)];
    struct secret other = {0};
    strcpy(original, ks->dir);
    snprintf(copy, sizeof(copy), "%s/copy", ks->all->dir);
    if (access(copy, F_OK) != 0)
        test_snapshot_tree(original, copy);
    strcpy(ks->dir, copy);
    snprintf(ks->key, sizeof(ks->key), "%s/node.key", copy);
    path_in(ks, "data.key", path);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(unlink(ks->key), 0);
    assert_ok(node_key_open(ks->key, &disk_real, &rng_system, true, &other));
    secret_close(&other);
}

static void become_original(struct ks *ks, const char *original)
{
    strcpy(ks->dir, original);
    snprintf(ks->key, sizeof(ks->key), "%s/node.key", original);
}

static bool others_ready(const struct three *t, const struct ks *ks)
{
    for (size_t i = 0; i < SERVERS; i++)
        if (&t->ks[i] != ks && !t->ks[i].ready)
            return false;
    return true;
}

/* Waits for a refusal and two more seconds. Returns false as soon as another server is not ready. */
static bool watch_refusal(struct three *t, const struct ks *ks)
{
    uint64_t refused = event_count(EV_PEER_REFUSED);
    until(t, !others_ready(t, ks) || event_count(EV_PEER_REFUSED) > refused);
    uint64_t end = clock_mono_ms(&clock_system) + 2000;
    until(t, !others_ready(t, ks) || ks->ready || clock_mono_ms(&clock_system) > end);
    assert_false(ks->ready);
    return others_ready(t, ks);
}

/* It starts, calls and is called, and is given nothing. */
static void assert_refused(struct three *t, struct ks *ks)
{
    char path[DISK_PATH_MAX];
    struct cluster_peer_status peers[KS_NODE_MAX];
    assert_ok(ks_open(ks, NULL, NULL));
    /* A busy machine can cause an election. Without a quorum, servers rely on the CA alone: they would record
     * the copy's term and vote, and the original would then count as rolled back. */
    while (!watch_refusal(t, ks)) {
        ks_cut_off(ks);
        until(t, others_ready(t, ks));
        ks_rejoined(ks);
    }
    for (size_t i = 0; i < cluster_peers(ks->cluster, peers); i++)
        assert_true(peers[i].self || !peers[i].connected);
    path_in(ks, "data.key", path);
    assert_int_not_equal(access(path, F_OK), 0);
    ks_close(ks);
}

/* Without data.key a server that joined asks the others for it; they give it to whoever has the certificate's key. */
static void a_copied_data_directory_without_its_node_key_gets_no_data_key(void **state)
{
    struct three *t = *state;
    char path[DISK_PATH_MAX], copy[sizeof(t->ks[1].dir)], original[sizeof(t->ks[1].dir)];
    struct secret other = {0};
    three_form(t);
    for (size_t i = 0; i < SERVERS; i++)
        assert_false(is_pem(&t->ks[i]));
    ks_close(&t->ks[1]);
    strcpy(original, t->ks[1].dir);
    snprintf(copy, sizeof(copy), "%s/copy", t->dir);
    test_snapshot_tree(original, copy);
    strcpy(t->ks[1].dir, copy);
    path_in(&t->ks[1], "node.key", path);
    assert_int_equal(unlink(path), 0);
    snprintf(t->ks[1].key, sizeof(t->ks[1].key), "%s/node.key", copy);
    assert_does_not_start(&t->ks[1], E_CORRUPT);
    assert_ok(node_key_open(path, &disk_real, &rng_system, true, &other)); /* one of the copier's own */
    secret_close(&other);
    assert_does_not_start(&t->ks[1], E_CORRUPT);
    path_in(&t->ks[1], "data.key", path);
    assert_int_equal(unlink(path), 0);
    assert_does_not_start(&t->ks[1], E_BAD_KEY);
    assert_err(disk_read(path, 1024, &(uint8_t *){NULL}, &(size_t){0}), E_NOT_FOUND);
    /* The original has all that it needs. */
    strcpy(t->ks[1].dir, original);
    snprintf(t->ks[1].key, sizeof(t->ks[1].key), "%s/node.key", original);
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, t->ks[1].ready && same_state(t));
}

/* As long as the older build can be put back it finds the key as it wrote it; then nobody does, and a copy from before is worth nothing. */
static void a_key_of_the_first_release_is_sealed_when_the_level_rises(void **state)
{
    struct three *t = *state;
    struct level_build old = level_own;
    old.level = 1;
    for (size_t i = 0; i < SERVERS; i++)
        t->ks[i].build = &old;
    three_form(t);
    char copy[sizeof(t->ks[1].dir)], original[sizeof(t->ks[1].dir)];
    until(t, is_pem(&t->ks[0]) && is_pem(&t->ks[1]) && is_pem(&t->ks[2]));
    snprintf(copy, sizeof(copy), "%s/copy", t->dir);
    test_snapshot_tree(t->ks[1].dir, copy);
    struct node_cert first = *cert_of(&t->ks[0], &t->ks[1]);
    for (size_t i = 0; i < SERVERS; i++) {
        ks_close(&t->ks[i]);
        t->ks[i].build = NULL;
        assert_true(is_pem(&t->ks[i]));
        assert_ok(ks_open(&t->ks[i], NULL, NULL));
        until(t, t->ks[i].ready);
    }
    until(t, !is_pem(&t->ks[0]) && !is_pem(&t->ks[1]) && !is_pem(&t->ks[2]));
    until(t, is_another(&t->ks[0], &t->ks[1], &first) && is_another(&t->ks[2], &t->ks[1], &first));
    ks_close(&t->ks[1]);
    become_copy(&t->ks[1], original);
    assert_refused(t, &t->ks[1]);
    become_original(&t->ks[1], original);
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, t->ks[1].ready && same_state(t));
}

static bool all_shown(struct three *t)
{
    static const uint8_t none[NODE_FINGERPRINT_LEN];
    for (size_t i = 0; i < SERVERS; i++) {
        const struct node_record *row = row_of(&t->ks[0], &t->ks[i]);
        if (row->cert.not_after_s == 0 || memcmp(row->next_cert, none, sizeof(none)) != 0)
            return false;
    }
    return true;
}

/* Who held the authority's key, as each server does, makes a living server's certificate with a key of his own. */
static void forge_certificate(const struct ks *by, const struct ks *of)
{
    const struct cluster *c = by->cluster;
    struct cert_name name;
    struct cert_key *key, *ca_key;
    struct cert *ca, *cert;
    uint8_t pkcs8[CERT_KEY_MAX], csr[CERT_DER_MAX];
    size_t len;
    memcpy(name.cluster_id, c->state.cluster.cluster_id, CLUSTER_ID_LEN);
    assert_ok(node_id_open(of->dir, &disk_real, &rng_system, false, name.node_id));
    assert_ok(ks_ca_open(&c->state, c->data_key, pkcs8, &len));
    assert_ok(cert_key_open((struct bytes){pkcs8, len}, &ca_key));
    assert_ok(cert_open((struct bytes){c->state.ca.cert, c->state.ca.cert_len}, &ca));
    assert_ok(cert_key_make(&key));
    assert_ok(cert_request_make(key, &name, csr, &len));
    assert_ok(cert_issue(ca_key, ca, (struct bytes){csr, len}, &name, &rng_system,
                         clock_wall_ms(&clock_system) / 1000, 30, &cert));
    assert_ok(cert_key_store(key, &disk_real, of->dir, "cluster.key"));
    assert_ok(cert_store(cert, &disk_real, of->dir, "cluster.crt"));
    cert_key_free(key);
    cert_key_free(ca_key);
    cert_free(ca);
    cert_free(cert);
}

static void assert_forgery_refused(struct three *t)
{
    char original[sizeof(t->ks[1].dir)];
    become_copy(&t->ks[1], original);
    forge_certificate(&t->ks[2], &t->ks[1]);
    assert_refused(t, &t->ks[1]);
    become_original(&t->ks[1], original);
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, t->ks[1].ready && same_state(t));
}

static void the_authoritys_key_makes_nobody_another_server(void **state)
{
    struct three *t = *state;
    three_form(t);
    until(t, all_shown(t) && same_state(t) && t->ks[0].ready && t->ks[2].ready);
    ks_close(&t->ks[1]);
    assert_forgery_refused(t);
}

static void end_outage(uv_timer_t *timer)
{
    struct ks *ks = timer->data;
    if (ks->open)
        ks_rejoined(ks);
    uv_close((uv_handle_t *)timer, NULL);
}

static void a_forged_certificate_is_refused_once_the_quorum_returns(void **state)
{
    enum { OUTAGE_MS = FIRST_WORD_MS + 2 * ELECTION_CALM_MS }; /* long enough for a connected copy to vote */
    static uv_timer_t outage;
    struct three *t = *state;
    three_form(t);
    until(t, all_shown(t) && same_state(t));
    ks_close(&t->ks[1]);
    ks_cut_off(&t->ks[2]);
    until(t, !t->ks[0].ready);
    uv_timer_init(&t->loop, &outage);
    outage.data = &t->ks[2];
    uv_timer_start(&outage, end_outage, OUTAGE_MS, 0);
    assert_forgery_refused(t);
}

int main(int argc, char **argv)
{
    if (!three_arguments(argc, argv))
        return 1;
    const struct CMUnitTest tests[] = {
        THREE(certificates_stand_in_the_rows_of_their_servers),
        THREE(each_renews_on_an_operators_word_without_losing_a_connection),
        THREE(who_was_cut_off_while_the_others_renewed_comes_back),
        THREE(a_certificate_is_renewed_at_two_thirds_of_its_life),
        THREE(a_removed_server_is_disconnected_at_once_and_for_good),
        THREE(a_copied_data_directory_without_its_node_key_gets_no_data_key),
        THREE(a_key_of_the_first_release_is_sealed_when_the_level_rises),
        THREE(the_authoritys_key_makes_nobody_another_server),
        THREE(a_forged_certificate_is_refused_once_the_quorum_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
