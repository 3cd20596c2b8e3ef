/* The small files in a released data directory have the same content in this build. These are the files whose
 * effect tests/e2e/upgrade/released_files.sh cannot observe. tests/vectors/record_files.sh describes their lab. */
#include "cluster/cluster.h"
#include "cluster/log/disk.h"
#include "cluster/node/clock_mark.h"
#include "cluster/services/bootstrap_disk.h"
#include "server/group/certificate_check.h"
#include "tests/vectors/archive.h"

static void the_last_address_is_known(void **state)
{
    struct endpoint last = cluster_last_endpoint("ks2.data");
    char text[ADDR_TEXT_MAX];
    (void)state;
    assert_string_equal(endpoint_format(&last, text), "10.1.12.2:8481");
}

static void the_clock_mark_has_the_time_of_the_shutdown(void **state)
{
    uint64_t stopped_s = archive_number("expected/time_s");
    struct clock_mark mark;
    uint8_t *data;
    size_t len;
    (void)state;
    assert_ok(disk_read("ks1.data/clock", CLOCK_MARK_LEN, &data, &len));
    assert_ok(clock_mark_decode(&mark, (struct bytes){data, len}));
    free(data);
    assert_in_range(mark.wall_ms / 1000, stopped_s - 2, stopped_s);
    assert_in_range(mark.cluster_ms / 1000, stopped_s - 2, stopped_s);
    assert_memory_equal(mark.boot, archive_word("expected/boot_id"), sizeof(mark.boot));
}

static void the_initiator_knows_the_servers_that_it_reserved(void **state)
{
    struct bootstrap_roster roster;
    (void)state;
    assert_ok(bootstrap_disk_load_roster("ks1.data", &roster));
    assert_int_equal(roster.count, 2);
    archive_assert_id("ks2.data/node.id", roster.nodes[0].id);
    archive_assert_id("ks3.data/node.id", roster.nodes[1].id);
    assert_string_equal(roster.nodes[1].host, "ks3.test");
}

static void a_server_keeps_its_pledge_to_the_initiator(void **state)
{
    static struct bootstrap bootstrap;
    (void)state;
    /* Without these two files, the server has not joined yet. */
    assert_int_equal(unlink("ks3.data/cluster.crt"), 0);
    assert_int_equal(unlink("ks3.data/data.key"), 0);
    assert_ok(bootstrap_disk_open(&bootstrap, "ks3.data", "ks3.key", &rng_system));
    archive_assert_id("ks1.data/node.id", bootstrap.pledge);
    archive_assert_id("ks3.data/node.id", bootstrap.id);
}

static void the_requirements_that_the_certificate_met_are_known(void **state)
{
    uint8_t met;
    (void)state;
    struct reader file = disk_read_small(".", CERTIFICATE_MET_FILE, &met, 1);
    assert_int_equal(read_u8(&file), files_release->level >= 6 ? CERTIFICATE_ALL : 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_address_is_known),
        cmocka_unit_test(the_clock_mark_has_the_time_of_the_shutdown),
        cmocka_unit_test(the_initiator_knows_the_servers_that_it_reserved),
        cmocka_unit_test(a_server_keeps_its_pledge_to_the_initiator),
        cmocka_unit_test(the_requirements_that_the_certificate_met_are_known),
    };
    int failed = 0;
    while (archive_next_files())
        failed += cmocka_run_group_tests(tests, archive_enter_files, archive_leave);
    return failed;
}
