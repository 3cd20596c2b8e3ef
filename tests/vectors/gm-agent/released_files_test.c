/* The files that released agents wrote have the same content in this build.
 * tests/vectors/record_files.sh describes the lab that they come from. */
#include <string.h>

#include "gm-agent/config/enrol.h"
#include "gm-agent/daemon/handover_file.h"
#include "gm-agent/daemon/state_file.h"
#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/user/send_store.h"
#include "gm-agent/datapath/xfrm/replay_plan_file.h"
#include "tests/vectors/archive.h"

enum { RECORDING_S_MAX = 120 }; /* how long the recording took, at most */

static struct gm_config config;
static struct gm_addresses addresses;
static struct learned learned;

/* Loads a state file for gm2, whose only configured server has a name that is not resolved yet. */
static void load(const char *path)
{
    config = (struct gm_config){.group = identity_from_number(3333),
                                .servers = {{addr_v4(0, 0, 0, 0), 848}},
                                .server_hosts = {"ks1.test"},
                                .server_count = 1,
                                .local = {addr_v4(10, 1, 14, 2), 848},
                                .learn_servers = true};
    snprintf(config.state_file, sizeof(config.state_file), "%s", path);
    gm_addresses_init(&addresses, &config);
    assert_null(state_file_load(&learned, &addresses));
}

static void assert_address(const struct addr *addr, const char *expected)
{
    char text[ADDR_TEXT_MAX];
    assert_string_equal(addr_format(addr, text), expected);
}

static void assert_learned_server(const char *name, const char *address)
{
    const struct server_list *list = &learned.clusters[0];
    size_t at = 0;
    while (at < list->count && strcmp(list->servers[at].name, name) != 0)
        at++;
    assert_true(at < list->count);
    assert_address(&list->servers[at].gdoi.addr, address);
    assert_int_equal(list->servers[at].gdoi.port, 848);
    assert_int_equal(list->servers[at].raft.port, 8481);
}

static void the_servers_are_known_without_dns(void **state)
{
    (void)state;
    load("gm2.conf.state");
    assert_address(&addresses.servers[0].addr, "10.1.11.2");
    assert_int_equal(addresses.server_count - config.server_count, 2);
    assert_learned_server("ks2.test", "10.1.12.2");
    assert_learned_server("ks3.test", "10.1.21.2");
}

static void the_acl_is_known_before_registration(void **state)
{
    const struct selector *deny = &learned.acl[0], *permit = &learned.acl[1];
    (void)state;
    load("gm2.conf.state");
    assert_int_equal(learned.acl_count, 2);
    assert_true(deny->deny && deny->protocol == 17 && deny->src_port == 5060 && deny->dst_port == 5061);
    assert_address(&deny->src.addr, "192.168.1.0");
    assert_address(&deny->dst.addr, "192.168.2.0");
    assert_true(deny->src.bits == 24 && deny->dst.bits == 23);
    assert_true(!permit->deny && permit->protocol == 0 && permit->src.bits == 16 && permit->dst.bits == 16);
}

static void the_time_for_validating_certificates_is_kept(void **state)
{
    uint64_t recorded_s = archive_number("expected/time_s");
    (void)state;
    load("certificate.state");
    assert_in_range(learned.server_time_s, recorded_s, recorded_s + RECORDING_S_MAX);
}

static void the_pseudotime_is_kept(void **state)
{
    const struct time_mark *mark = &learned.time;
    uint64_t shown_us = archive_number("expected/pseudotime_us");
    (void)state;
    load("gm2.conf.state");
    assert_memory_equal(mark->boot, archive_word("expected/boot_id"), sizeof(mark->boot));
    /* The agent showed its pseudotime just before it stopped. */
    assert_in_range(group_clock_us(&mark->clock, mark->taken_ms), shown_us, shown_us + 1000000);
    assert_int_equal(mark->keys.count, 1);
    assert_int_equal(mark->keys.keys[0].spi, archive_number("expected/spi"));
}

static void a_replaced_cluster_is_remembered(void **state)
{
    (void)state;
    load("successor.state");
    archive_assert_id("expected/successor_id", learned.successor.id);
    archive_assert_id("expected/cluster_id", learned.successor.predecessors[0]);
    assert_int_equal(learned.replaced_count, 1);
    archive_assert_id("expected/cluster_id", learned.replaced[0]);
    assert_int_not_equal(learned.signing_key_sum, 0);
}

/* The release must be able to read the file again after a downgrade. */
static void the_state_is_written_as_the_release_wrote_it(void **state)
{
    static const char *const paths[] = {"gm2.conf.state", "successor.state", "certificate.state"};
    static uint8_t recorded[LEARNED_LEN_MAX], written[LEARNED_LEN_MAX];
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        struct writer w = writer_over(written, sizeof(written));
        FILE *file = fopen(paths[i], "r");
        assert_non_null(file);
        size_t len = fread(recorded, 1, sizeof(recorded), file);
        fclose(file);
        load(paths[i]);
        learned_encode(&w, &learned, &addresses);
        assert_int_equal(w.len, len);
        assert_memory_equal(written, recorded, len);
    }
}

static void the_backend_history_identifies_the_release(void **state)
{
    (void)state;
    load("gm2.conf.state");
    assert_int_equal(state_file_history(&config),
                     files_release->level >= 5 ? GM_HISTORY_AUTO : GM_HISTORY_OLDER);
}

/* Such a branch keeps its choice of a site address. */
static void the_site_mark_identifies_a_branch_that_an_older_release_set_up(void **state)
{
    static const char relocate[] = "sed -i \"s|/run/quorate|$PWD|\" gm2.conf && "
                                   "echo \"state_file = \\\"$PWD/gm2.conf.state\\\";\" >> gm2.conf";
    struct conf_error error;
    (void)state;
    assert_int_equal(system(relocate), 0); /* NOLINT(cert-env33-c) */
    assert_ok(gm_config_load(&config, "gm2.conf", &error));
}

static void sending_continues_after_the_reserved_numbers(void **state)
{
    static struct send_ledger ledger;
    struct send_store store;
    (void)state;
    assert_ok(send_store_open(&store, "gcm.counters", &ledger));
    assert_int_equal(ledger.count, 1);
    assert_int_equal(ledger.counters[0].spi, archive_number("expected/gcm_spi"));
    assert_int_equal(ledger.counters[0].sid_bits, 16);
    assert_in_range(ledger.counters[0].ssiv, 60000000, 60000000 + RECORDING_S_MAX * 1000000);
    assert_int_equal(ledger.counters[0].seq, 1 << 20);
    send_store_close(&store);
}

/* "gm-agent enrol --start" can be repeated, because the configuration names the token that produced it. */
static void an_enrolment_is_recognized_by_its_token(void **state)
{
    static struct enrol_site site;
    struct enrol_token token;
    struct secret key;
    uint8_t id[ENROL_ID_LEN];
    (void)state;
    assert_ok(enrol_token_parse(&token, bytes_of_text(archive_word("enrolment.token"))));
    assert_ok(enrol_token_key(&token, &key, id));
    secret_close(&key);
    hex_text(site.token_id, id, sizeof(id));
    assert_true(enrol_is_installed(&site, "gm1.conf"));
    assert_false(enrol_is_installed(&site, "gm2.conf"));
    enrol_token_close(&token);
}

/* ---- Handovers, from level 6 ---- */

static struct agent agent;

/* Restores the handover of gm2 at the time when it was saved, and requires this build to write the same. */
static void restore_handover(const char *socket)
{
    enum { SAVED_MS_OFFSET = 4 + HANDOVER_DIGEST_LEN };
    static uint8_t written[HANDOVER_LEN_MAX];
    struct writer w = writer_over(written, sizeof(written));
    struct handover_file file = {0};
    load("gm2.conf.state");
    snprintf(config.status_socket, sizeof(config.status_socket), "%s", socket);
    assert_ok(secret_set(&config.psk, bytes_of_text(archive_word("psk"))));
    agent_init(&agent, &config, &rng_system, datapath_user_check);
    agent.learned = learned;
    const struct bytes recorded = handover_file_open(&file, &config, handover_file_run_id(&config));
    struct reader r = reader_over(recorded);
    read_bytes(&r, SAVED_MS_OFFSET);
    const uint64_t saved_ms = read_u64(&r);
    assert_ok(handover_restore(&agent, recorded, saved_ms));
    handover_encode(&w, &agent, saved_ms);
    assert_int_equal(w.len, recorded.len);
    assert_memory_equal(written, recorded.data, recorded.len);
    handover_file_close(&file);
}

static void the_keys_and_neighbours_are_handed_over(void **state)
{
    const struct tek_entry *entry = &agent.keys.teks.entries[0];
    (void)state;
    restore_handover("gm2.sock");
    assert_true(entry->tek.spi == archive_number("expected/spi") && entry->tek.replay.window_ms == 8000);
    assert_true(entry->installed_ms <= entry->send_from_ms && entry->send_from_ms < entry->expires_ms);
    assert_true(agent.keys.listen.active && agent.keys.selector_count == 2 && agent.time.clock.set);
    assert_address(&agent.keys.registered_with.addr, "10.1.11.2");
    assert_address(&agent.paths.neighbours[0].plan.address.addr, "192.168.13.1");
    archive_assert_id("expected/cluster_id", agent.succession.current.id);
    agent_close(&agent);

    restore_handover("gcm.sock");
    assert_true(entry->tek.spi == archive_number("expected/gcm_spi") &&
                entry->counter == TEK_COUNTER_INHERITED);
    assert_true(agent.keys.sid_bits == 16 && agent.keys.sid_count != 0);
    agent_close(&agent);
}

/* An agent accepts a handover only on a file system in memory. */
static int enter_files_in_memory(void **state)
{
    (void)state;
    return archive_enter_in("/dev/shm", files_release->archive);
}

/* ---- The files from recorder/agent_files.c ---- */

static int enter_recorder_archive(void **state)
{
    (void)state;
    return archive_enter("80276ad2");
}

static void the_previous_backend_is_known(void **state)
{
    (void)state;
    load("agent/user.state");
    assert_int_equal(state_file_history(&config), GM_HISTORY_KEEP_USER);
    load("agent/xfrm.state");
    assert_int_equal(state_file_history(&config), GM_HISTORY_XFRM);
}

static void the_anti_replay_times_of_kernel_sas_are_kept(void **state)
{
    static const struct gm_datapath_config datapath = {.rules_file = "agent/rules"};
    struct replay_plan plan = {0};
    const struct replay_key *first = &plan.keys[0], *second = &plan.keys[1];
    (void)state;
    assert_ok(replay_plan_load(&plan, &datapath));
    assert_true(plan.count == 2 && plan.ipv6);
    assert_true(first->spi == 0x1001 && first->offset_us == 5000000 && first->terms.window_ms == 8000);
    assert_true(second->spi == 0x1002 && second->offset_us == (uint64_t)-7);
    assert_true(second->terms.format == REPLAY_IN_SEQUENCE && second->terms.origin_us == 9000000);
}

int main(void)
{
    const struct CMUnitTest recorder_tests[] = {
        cmocka_unit_test(the_previous_backend_is_known),
        cmocka_unit_test(the_anti_replay_times_of_kernel_sas_are_kept),
    };
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_servers_are_known_without_dns),
        cmocka_unit_test(the_acl_is_known_before_registration),
        cmocka_unit_test(the_time_for_validating_certificates_is_kept),
        cmocka_unit_test(the_pseudotime_is_kept),
        cmocka_unit_test(a_replaced_cluster_is_remembered),
        cmocka_unit_test(the_state_is_written_as_the_release_wrote_it),
        cmocka_unit_test(the_backend_history_identifies_the_release),
        cmocka_unit_test(the_site_mark_identifies_a_branch_that_an_older_release_set_up),
        cmocka_unit_test(sending_continues_after_the_reserved_numbers),
        cmocka_unit_test(an_enrolment_is_recognized_by_its_token),
    };
    const struct CMUnitTest handover_tests[] = {cmocka_unit_test(the_keys_and_neighbours_are_handed_over)};
    int failed = cmocka_run_group_tests(recorder_tests, enter_recorder_archive, archive_leave);
    while (archive_next_files()) {
        failed += cmocka_run_group_tests(tests, archive_enter_files, archive_leave);
        if (files_release->level >= 6)
            failed += cmocka_run_group_tests(handover_tests, enter_files_in_memory, archive_leave);
    }
    return failed;
}
