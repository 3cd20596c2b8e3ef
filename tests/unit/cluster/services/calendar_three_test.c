/* Calendar time, long shutdowns and the life cycle of the cluster CA, on three servers with real TLS.
 *
 * Cluster time never steps back. Calendar time, which dates certificates, follows the servers' wall clocks in
 * both directions (node/calendar.h). A renewal of the CA keeps its key and advances rollover.step once,
 * whereas a rotation replaces the key.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * retry_until_ok() declares the variable completion, and repeats a call through elections. */
#include "cluster/node/calendar.h"
#include "cluster/services/authority.h"
#include "cluster/services/services.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const int64_t day_ms = 86400000;
static _Atomic int64_t shift_days; /* added to the wall clock of every server */

static uint64_t real_mono_ms(void *context)
{
    (void)context;
    return clock_mono_ms(&clock_system);
}

static uint64_t shifted_wall_ms(void *context)
{
    (void)context;
    return clock_wall_ms(&clock_system) + (uint64_t)(shift_days * day_ms);
}

static struct lab *form_with_shifted_clock(void **state)
{
    static const struct clock shifted = {real_mono_ms, shifted_wall_ms, NULL};
    struct lab *lab = *state;
    shift_days = 0;
    lab->clock = &shifted;
    lab_form_cluster(lab);
    return lab;
}

static bool is_true_on_all(const struct lab *lab, bool (*predicate)(struct cluster *c))
{
    for (size_t i = 0; i < SERVERS; i++)
        if (lab->ks[i].open && !(lab->ks[i].ready && predicate(lab->ks[i].cluster)))
            return false;
    return true;
}

/* True if the server's calendar and certificate agree with the wall clock. */
static bool is_up_to_date(struct cluster *c)
{
    uint64_t now_ms = shifted_wall_ms(NULL);
    return llabs((int64_t)(cluster_calendar_ms(c) - now_ms)) < 60000 &&
           c->services->cert.presented.not_before_s < now_ms / 1000 &&
           c->services->cert.presented.not_after_s > now_ms / 1000;
}

/* A complete rotation advances rollover.step three times: to CA_DISTRIBUTING, CA_REISSUING and CA_STABLE. */
static bool has_rotated(struct cluster *c)
{
    return c->state.rollover.step == 3 && c->services->ca_rotation.saved_step == 3 && own_cert_is_current(c);
}

/* Stops all servers, sets the wall clock that many days ahead, and starts the first count of them. */
static void restart_on_day(struct lab *lab, size_t count, int64_t days)
{
    for (size_t i = 0; i < SERVERS; i++)
        if (lab->ks[i].open)
            ks_close(&lab->ks[i]);
    shift_days = days;
    for (size_t i = 0; i < count; i++)
        ks_start(&lab->ks[i]);
    wait_until(lab, is_true_on_all(lab, is_up_to_date));
}

static void a_cluster_restarts_after_its_certificates_and_its_ca_expired(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    struct cert *first_ca = NULL, *cert = NULL;
    struct cert_key *key = NULL;
    assert_ok(authority_cert(lab->ks[0].cluster, &first_ca));
    restart_on_day(lab, 2, 400); /* The servers' certificates last 365 days. */
    ks_start(&lab->ks[2]);       /* after the others have renewed */
    wait_until(lab, is_true_on_all(lab, is_up_to_date));
    assert_int_equal(cluster_state(lab->ks[0].cluster)->rollover.step, 0);
    restart_on_day(lab, SERVERS, 3700); /* The CA lasts 3650 days. */
    assert_int_equal(cluster_state(lab->ks[0].cluster)->rollover.step, 1);

    /* If the date was wrong, correcting it restores the calendar and certificates. Cluster time continues. */
    uint64_t cluster_ms = cluster_now_ms(lab->ks[0].cluster);
    shift_days = 0;
    wait_until(lab, is_true_on_all(lab, is_up_to_date) && states_agree(lab));
    assert_in_range(cluster_now_ms(lab->ks[0].cluster), cluster_ms, cluster_ms + DEADLINE_MS);
    assert_ok(own_cert_load(lab->ks[0].cluster, &cert, &key));
    assert_ok(cert_verify(cert, first_ca, shifted_wall_ms(NULL) / 1000));
    cert_key_free(key);
    cert_free(cert);
    cert_free(first_ca);
}

static void the_ca_is_renewed_before_it_expires(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    struct cert *ca = NULL;
    shift_days = CERT_CA_DAYS - CERT_WEB_DAYS + 1; /* A new API certificate would outlive the CA. */
    wait_until(lab, cluster_state(lab->ks[1].cluster)->rollover.step == 1);
    assert_ok(authority_cert(lab->ks[1].cluster, &ca));
    assert_in_range(cert_seconds_left(ca, shifted_wall_ms(NULL) / 1000) / 86400, CERT_CA_DAYS - 2,
                    CERT_CA_DAYS);
    cert_free(ca);
}

static void start_rotation_with_server_2_down(struct lab *lab)
{
    struct completion again = {0};
    struct cluster *c = lab->ks[1].cluster;
    ks_close(&lab->ks[2]);
    retry_until_ok(&lab->ks[1], cluster_ca_rotate(c, on_completion, &completion));
    wait_until(lab, c->state.rollover.confirmed_count == 2 && cluster_ready(c));
    assert_int_equal(c->state.rollover.phase, CA_DISTRIBUTING);
    assert_ok(cluster_ca_rotate(c, on_completion, &again));
    wait_until(lab, again.done);
    assert_err(again.err, E_EXISTS);
}

static void a_rotation_waits_for_every_server_and_survives_restarts(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    start_rotation_with_server_2_down(lab);
    restart_on_day(lab, SERVERS, 0);
    wait_until(lab, lab->ks[0].cluster->state.rollover.step >= 2 && own_cert_is_current(lab->ks[0].cluster));
    restart_on_day(lab, SERVERS, 0);
    wait_until(lab, is_true_on_all(lab, has_rotated) && states_agree(lab));
    restart_on_day(lab, SERVERS, 0);
}

static void after_a_rotation_the_previous_ca_is_not_trusted(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    struct cert *old = NULL, *trusted[CERT_CA_COUNT_MAX];
    struct cert_key *key = NULL;
    char path[DISK_PATH_MAX];
    uint8_t id[NODE_ID_LEN];
    size_t count;
    memcpy(id, cluster_node_id(lab->ks[2].cluster), sizeof(id));
    assert_ok(own_cert_load(lab->ks[2].cluster, &old, &key));
    start_rotation_with_server_2_down(lab);
    retry_until_ok(&lab->ks[0], cluster_node_remove(lab->ks[0].cluster, id, on_completion, &completion));
    wait_until(lab, is_true_on_all(lab, has_rotated));
    assert_ok(disk_path(path, lab->ks[0].dir, CLUSTER_CA_FILE));
    assert_ok(cert_load_all(path, trusted, &count));
    assert_int_equal(count, 1);
    assert_err(cert_verify(old, trusted[0], shifted_wall_ms(NULL) / 1000), E_AUTH);
    cert_free(trusted[0]);
    cert_free(old);
    cert_key_free(key);
    test_remove_tree(lab->ks[2].dir);
    ks_join(&lab->ks[2], &lab->ks[0]);
}

static bool is_between_rotations(struct cluster *c)
{
    return c->state.rollover.phase == CA_STABLE &&
           c->services->ca_rotation.saved_step == c->state.rollover.step;
}

static void rotate(struct lab *lab, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        retry_until_ok(&lab->ks[0], cluster_ca_rotate(lab->ks[0].cluster, on_completion, &completion));
        wait_until(lab, is_true_on_all(lab, is_between_rotations));
    }
}

/* The first rotation drops out of the list, which leaves the server's CA as the oldest that is kept. */
static void a_removed_server_is_notified_after_rotations_restarts_and_expiry(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    uint8_t id[NODE_ID_LEN];
    memcpy(id, cluster_node_id(lab->ks[2].cluster), sizeof(id));
    rotate(lab, 1);
    start_rotation_with_server_2_down(lab);
    retry_until_ok(&lab->ks[0], cluster_node_remove(lab->ks[0].cluster, id, on_completion, &completion));
    wait_until(lab, is_true_on_all(lab, is_between_rotations));
    rotate(lab, CA_RETIRED_MAX - 1);
    restart_on_day(lab, 2, 400);
    ks_start(&lab->ks[2]);
    wait_until(lab, status_of(&lab->ks[2]).removed);
    assert_false(status_of(&lab->ks[0]).removed || status_of(&lab->ks[1]).removed);
}

/* A clock that shows 1970, such as 1000 or 2000 here, has not been set. */
static void the_calendar_follows_the_majority_of_the_clocks_that_are_set(void **state)
{
    const uint64_t now = 1800000000000, ahead = now + 60000, behind = now - 60000;
    (void)state;
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){behind}, 1), -60000);
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){now + CALENDAR_TOLERANCE_MS}, 1), 0);
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){ahead, now}, 2), 0);
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){ahead, behind, ahead}, 3), 60000);
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){1000}, 1), 0);
    assert_int_equal(calendar_correction_ms(now, (uint64_t[]){1000, 2000, ahead}, 3), 60000);
    assert_int_equal(calendar_correction_ms(1000, (uint64_t[]){now}, 1), now - 1000);
}

/* Simulates a suspended machine whose monotonic clock stood still. The wall clock jumps when it resumes, and
 * cluster time jumps when it next hears a peer. */
static void a_backup_after_a_pause_has_the_date_from_before_the_pause(void **state)
{
    struct lab *lab = form_with_shifted_clock(state);
    struct cluster *c = lab->ks[1].cluster;
    wait_until(lab, confirmed_is_current(c) && c->services->confirmed.at_ms != 0);
    struct backup_head before = backup_describe(c);
    shift_days = 1;
    for (int has_heard_a_peer = 0; has_heard_a_peer <= 1; has_heard_a_peer++) {
        c->time.clock.base_ms += (uint64_t)(has_heard_a_peer * day_ms);
        confirmed_update(c);
        struct backup_head after = backup_describe(c);
        assert_in_range(after.wall_ms, before.wall_ms - 1000, before.wall_ms + 1000);
        assert_in_range(after.cluster_ms, before.cluster_ms - 1000, before.cluster_ms + 1000);
    }
    c->time.clock.base_ms -= (uint64_t)day_ms;
    wait_until(lab, backup_describe(c).wall_ms > before.wall_ms + (uint64_t)day_ms);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_calendar_follows_the_majority_of_the_clocks_that_are_set),
        LAB_TEST(a_cluster_restarts_after_its_certificates_and_its_ca_expired),
        LAB_TEST(a_backup_after_a_pause_has_the_date_from_before_the_pause),
        LAB_TEST(the_ca_is_renewed_before_it_expires),
        LAB_TEST(a_rotation_waits_for_every_server_and_survives_restarts),
        LAB_TEST(a_removed_server_is_notified_after_rotations_restarts_and_expiry),
        LAB_TEST(after_a_rotation_the_previous_ca_is_not_trusted),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
