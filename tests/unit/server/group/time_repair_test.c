/* time_repair_test.c - real agents with real packet paths and a real key server, each on its own clock. The checks
 * look only at packets: whether they arrive, whether a copy arrives later, and whether an IV repeats. */
#include <sys/param.h>

#include "gm-agent/member/agent.h"
#include "proto/ike/informational.h"
#include "tests/lib/with_rules.h"
#include "tests/unit/gm-agent/datapath/user/esp_side.h"
#include "tests/unit/server/member.h"

enum {
    SITES = 3,
    SEEDS = 24,
    TICK_MS = 250,
    PROBE_MS = 2000,
    WINDOW_MS = 5000,
    CONVERGED_MS = 40000,
    LAG_MS = 180000,
    HOUR_MS = 3600000,
    CAPTURE_MAX = 4096,
    CAPTURE_LEN = 160,
};

struct test_site {
    struct gm_config config;
    struct agent agent;
    struct esp_path path;
    struct time_watch watch;
    struct clock clock;
    uint64_t mono_ms, wake_ms;
    uint64_t deaf_until_ms;    /* Datagrams from the server are lost until then. */
    bool is_mute;              /* Datagrams to the server are lost. */
    struct test_site *sibling; /* another router of its site, to which the WAN delivers its time notices */
    uint8_t site_notice[TIME_NOTICE_LEN]; /* the latest that it has broadcast */
    uint64_t lag_end_ms;
    unsigned starts; /* without a state file */
};

struct capture {
    uint8_t data[CAPTURE_LEN];
    size_t len;
    unsigned accepted_by[SITES]; /* the site's starts when it accepted the original; 0: it did not */
    uint64_t accepted_ms[SITES]; /* on the site's own clock */
};

struct network {
    struct rig *rig;
    struct test_site sites[SITES];
    bool server_paused;
    uint64_t seed, draws;
    struct capture captures[CAPTURE_MAX];
    size_t capture_count;
    unsigned lost[SITES][SITES]; /* by sender and receiver */
};

static uint64_t draw(struct network *n, uint64_t bound)
{
    n->draws = n->draws * 6364136223846793005u + 1442695040888963407u;
    return (n->draws >> 33) % bound;
}

static uint64_t site_clock(void *context)
{
    return ((const struct test_site *)context)->mono_ms;
}

/* All sites have the same addresses, so every other one receives a notice, unless it has a sibling. */
static void send_notices(struct network *n, struct test_site *from, const struct probe_round *round)
{
    uint8_t clear[PROBE_LEN_MAX], sealed[CAP], out[CAP];
    for (const struct probe *probe = round->requests; probe < round->requests + round->request_count;
         probe++) {
        const struct ip_packet packet = probe_packet_encode(clear, &probe->fallback_source, probe);
        struct esp_packet esp = {.out = sealed, .cap = sizeof(sealed)};
        assert_ok(esp_path_seal_probe(&from->path, &packet, &esp));
        for (struct test_site *to = n->sites; to < n->sites + SITES; to++) {
            esp_path_tick(&to->path);
            if (to != from && to->sibling == NULL)
                assert_int_not_equal(esp_path_decapsulate(&to->path, (struct bytes){sealed, esp.len}, out,
                                                          CAP, &(size_t){}, &(struct esp_note){}),
                                     ESP_TO_LAN);
        }
    }
}

static void step(struct network *n, struct test_site *site, struct agent_event event)
{
    static struct agent_effects effects;
    struct mm_job job;
    struct agent_event job_done = {.kind = AGENT_EVENT_JOB_DONE};
    struct datapath_state state;
    for (bool more = true; more;) {
        agent_step(&site->agent, &event, site->mono_ms, &effects);
        for (size_t i = 0; i < effects.send_count && !n->server_paused && !site->is_mute; i++)
            rig_in(n->rig, &site->config.local, (struct bytes){effects.sends[i].data, effects.sends[i].len});
        if (effects.has_site_notice)
            memcpy(site->site_notice, effects.site_notice, TIME_NOTICE_LEN);
        if (effects.probes != NULL)
            send_notices(n, site, effects.probes);
        if (effects.compute) {
            job = effects.job;
            mm_job_run(&job);
            job_done.job = &job;
            job_done.job_id = effects.job_id;
        }
        if (effects.apply) {
            agent_datapath_state(&site->agent, &state);
            assert_ok(esp_path_apply(&site->path, with_rules(&state)));
        }
        more = effects.apply || job_done.job != NULL;
        event = effects.apply ? (struct agent_event){.kind = AGENT_EVENT_APPLIED} : job_done;
        job_done.job = effects.apply ? job_done.job : NULL;
    }
    site->wake_ms = effects.wake_at_ms;
}

/* Sites with an even index keep their state file, and site 2 is rebooted too. */
static void restart(struct network *n, struct test_site *site)
{
    uint8_t file[LEARNED_LEN_MAX], boot[CLOCK_BOOT_LEN] = {1};
    struct writer w = writer_over(file, sizeof(file));
    size_t index = (size_t)(site - n->sites);
    bool keeps_state = index % 2 == 0 && site->agent.keys.registered;
    if (keeps_state) {
        step(n, site, (struct agent_event){.kind = AGENT_EVENT_STOP});
        learned_encode(&w, &site->agent.learned, &site->agent.addresses);
    }
    agent_close(&site->agent);
    esp_path_close(&site->path);
    site->starts += !keeps_state;
    agent_init(&site->agent, &site->config, &n->rig->rng, datapath_user_check);
    if (keeps_state)
        assert_ok(learned_decode(&site->agent.learned, &site->agent.addresses, writer_bytes(&w)));
    boot[1] = index == 2 ? (uint8_t)(site->agent.learned.time.boot[1] + 1) : 0;
    time_mark_set_boot(&site->agent.learned.time, boot, site->mono_ms);
    esp_path_init(&site->path, &n->rig->rng, &site->clock);
    site->watch = (struct time_watch){0};
    step(n, site, (struct agent_event){.kind = AGENT_EVENT_START});
}

/* As the event loop does. */
static void watch_time(struct network *n, struct test_site *site)
{
    if (site->agent.time.window_ms == 0)
        return;
    step(n, site, (struct agent_event){.kind = AGENT_EVENT_TIME_SAMPLE, .time_check = &site->path.time});
    const unsigned doubts =
        time_watch_sample(&site->watch, site->path.counters, &site->path.time, &site->clock);
    if (doubts != 0)
        step(n, site, (struct agent_event){.kind = AGENT_EVENT_TIME_IN_DOUBT, .doubts = doubts});
}

static void tick(struct network *n, uint64_t ms)
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct agent_event event = {.kind = AGENT_EVENT_DATAGRAM, .from = n->rig->config.listen};
    if (!n->server_paused)
        rig_pass(n->rig, ms);
    for (struct test_site *site = n->sites; site < n->sites + SITES; site++) {
        site->mono_ms += ms;
        if (site->mono_ms % TIME_WATCH_MS < ms)
            watch_time(n, site);
        if (site->sibling != NULL)
            step(n, site,
                 (struct agent_event){.kind = AGENT_EVENT_SITE_NOTICE,
                                      .datagram = BYTES_OF(site->sibling->site_notice)});
        if (site->wake_ms <= site->mono_ms)
            step(n, site, (struct agent_event){.kind = AGENT_EVENT_TIMER});
        while (!n->server_paused) {
            rig_settle(n->rig);
            if (!rig_out(n->rig, &site->config.local, buffer, &event.datagram))
                break;
            if (site->mono_ms >= site->deaf_until_ms)
                step(n, site, event);
        }
    }
}

/* Without notify, the packet gives the agent no hint that its time or its keys are wrong. */
static bool receives(struct network *n, struct test_site *site, const struct capture *capture, bool notify)
{
    uint8_t out[CAP];
    size_t len = 0;
    struct esp_note note;
    esp_path_tick(&site->path);
    if (esp_path_decapsulate(&site->path, (struct bytes){capture->data, capture->len}, out, CAP, &len,
                             &note) == ESP_TO_LAN)
        return true;
    if (!notify && note.why == DP_TIME_REPLAY)
        site->watch.rejected++;
    if (notify && note.why == DP_INVALID_SPI)
        step(n, site, (struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = note.spi});
    return false;
}

/* The sequence format accepts a packet that is ahead, whose age counts from the time that it carries. */
static uint64_t ahead_ms(const struct test_site *from, const struct test_site *to)
{
    const struct esp_sa *sa = &from->path.sas[from->path.out];
    const uint64_t sent_us = group_clock_us(&from->path.time.clock, from->mono_ms) + sa->lead_us;
    const uint64_t received_us = group_clock_us(&to->agent.time.clock, to->mono_ms) +
                                 key_times_get(&to->agent.time.key_times, sa->spi).lead_us;
    return sa->tek.replay.format == REPLAY_IN_SEQUENCE && sent_us > received_us
               ? (sent_us - received_us) / 1000
               : 0;
}

static void send_to_all(struct network *n, size_t from)
{
    uint8_t clear[CAP];
    struct esp_note note;
    assert_true(n->capture_count < CAPTURE_MAX);
    struct capture *capture = &n->captures[n->capture_count];
    esp_path_tick(&n->sites[from].path);
    bool sent = esp_path_encapsulate(&n->sites[from].path, good_packet(clear, 40), capture->data, CAPTURE_LEN,
                                     &capture->len, &note) == ESP_TO_WAN;
    n->capture_count += sent;
    for (size_t to = 0; to < SITES; to++) {
        if (to == from)
            continue;
        bool arrived = sent && receives(n, &n->sites[to], capture, true);
        n->lost[from][to] += !arrived;
        capture->accepted_by[to] = arrived ? n->sites[to].starts : 0;
        capture->accepted_ms[to] = n->sites[to].mono_ms + ahead_ms(&n->sites[from], &n->sites[to]);
    }
}

/* A packet is in the window for twice its length at most, and a clock that is ahead runs slower. After a step
 * forward, the check of the sequence format lags for LAG_MS. */
static void replay_old_packets(struct network *n)
{
    for (const struct capture *capture = n->captures; capture < n->captures + n->capture_count; capture++) {
        size_t to = draw(n, SITES);
        if (capture->accepted_by[to] == n->sites[to].starts &&
            n->sites[to].mono_ms >= n->sites[to].lag_end_ms &&
            n->sites[to].mono_ms > capture->accepted_ms[to] + 2 * WINDOW_MS * 8 / 7 &&
            receives(n, &n->sites[to], capture, false))
            fail_msg("seed %llu: site %zu accepts a packet again", (unsigned long long)n->seed, to);
    }
}

static void run(struct network *n, uint64_t ms)
{
    for (uint64_t passed_ms = TICK_MS; passed_ms <= ms; passed_ms += TICK_MS) {
        tick(n, TICK_MS);
        for (size_t from = 0; from < SITES && passed_ms % PROBE_MS == 0; from++)
            send_to_all(n, from);
        if (passed_ms % (2 * (uint64_t)PROBE_MS) == 0)
            replay_old_packets(n);
    }
}

/* Time passes without traffic. */
static void idle(struct network *n, uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += PROBE_MS)
        tick(n, MIN(PROBE_MS, ms - passed_ms));
}

static void pause_server(struct network *n, uint64_t ms)
{
    uint64_t busy_ms = MIN(ms, 20000) / TICK_MS * TICK_MS;
    n->server_paused = true;
    run(n, busy_ms);
    idle(n, ms - busy_ms);
    n->server_paused = false;
}

static void assert_all_talk(struct network *n, uint64_t ms)
{
    static const unsigned none[SITES][SITES];
    memset(n->lost, 0, sizeof(n->lost));
    run(n, ms);
    if (memcmp(n->lost, none, sizeof(none)) != 0)
        fail_msg("seed %llu: packets are lost", (unsigned long long)n->seed);
}

static struct network *network_open(uint64_t seed)
{
    struct network *n = calloc(1, sizeof(*n));
    assert_non_null(n);
    struct rig *rig = n->rig = rig_new_at(CLUSTER_LEVEL);
    n->seed = n->draws = seed;
    rig->groups[0].replay_window_ms = WINDOW_MS;
    rig->groups[0].replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
    if (seed % 2 != 0) {
        rig->groups[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
        rig->groups[0].sid_bits = 12;
    }
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    for (size_t i = 0; i < SITES; i++) {
        struct test_site *site = &n->sites[i];
        site->config = (struct gm_config){.group = identity_from_number(3333),
                                          .local = {addr_v4(10, 1, 14, (uint8_t)(2 + i)), 848},
                                          .servers = {rig->config.listen},
                                          .server_count = 1,
                                          .datapath.time_attribute = SAT_ATTR_REPLAY_DEFAULT,
                                          .reregister_before_s = 60,
                                          .retry_first_s = 2,
                                          .retry_max_s = 10,
                                          .request_timeout_s = 10,
                                          .retransmit_ms = 500};
        assert_ok(secret_set(&site->config.psk, bytes_of_text(RIG_PSK)));
        assert_ok(ike_policy_add(&site->config.ike, "aes256-sha256-ecp256"));
        site->config.ike.lifetime_s = 86400;
        site->clock = (struct clock){site_clock, site_clock, site};
        site->mono_ms = 1 + draw(n, HOUR_MS);
        restart(n, site);
    }
    idle(n, PROBE_MS);
    assert_all_talk(n, 10000);
    return n;
}

static void network_close(struct network *n)
{
    enum { SPI_AT = 20, IV_AT = 28, IV_LEN = 8 };
    for (const struct capture *a = n->captures; a < n->captures + n->capture_count; a++)
        for (const struct capture *b = n->captures; b < a; b++)
            assert_false(memcmp(a->data + IV_AT, b->data + IV_AT, IV_LEN) == 0 &&
                         memcmp(a->data + SPI_AT, b->data + SPI_AT, 4) == 0);
    for (size_t i = 0; i < SITES; i++) {
        agent_close(&n->sites[i].agent);
        esp_path_close(&n->sites[i].path);
    }
    rig_free(n->rig);
    free(n);
}

static void disturb(struct network *n)
{
    static const uint64_t longest_ms[] = {6000, 60000, 3 * (uint64_t)HOUR_MS};
    uint64_t ms = 1 + draw(n, longest_ms[draw(n, ARRAY_LEN(longest_ms))]);
    struct test_site *site = &n->sites[draw(n, SITES)];
    switch (n->seed / 2 % 4) {
    case 0:
        pause_server(n, ms);
        break;
    case 1: /* The server's clock jumps. */
        rig_pass(n->rig, ms);
        break;
    case 2: /* One member is paused, so all other clocks advance. */
        rig_pass(n->rig, ms);
        for (struct test_site *other = n->sites; other < n->sites + SITES; other++)
            other->mono_ms += other != site ? ms : 0;
        break;
    default: /* One member's clock jumps. */
        site->mono_ms += ms;
    }
}

static void members_converge_after_any_clock_fault(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct network *n = network_open(seed);
        disturb(n);
        for (size_t i = 0; i < SITES && seed % 2 == 0; i++)
            n->sites[i].lag_end_ms = n->sites[i].mono_ms + (2 * (uint64_t)CONVERGED_MS) + LAG_MS;
        run(n, PROBE_MS * draw(n, 3));
        for (size_t i = 0; i < SITES; i++)
            if (draw(n, 2) == 0)
                restart(n, &n->sites[i]);
        run(n, CONVERGED_MS);
        assert_all_talk(n, 10000);
        restart(n, &n->sites[draw(n, SITES)]);
        run(n, CONVERGED_MS);
        assert_all_talk(n, 10000);
        idle(n, LAG_MS);
        assert_all_talk(n, 10000);
        network_close(n);
    }
}

static void members_that_keep_running_lose_nothing_to_a_pause(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 2; seed++) {
        struct network *n = network_open(seed);
        for (size_t round = 0; round < 3; round++) {
            pause_server(n, 15000);
            step(n, &n->sites[round], (struct agent_event){.kind = AGENT_EVENT_REPORT});
            assert_all_talk(n, 40000);
            assert_int_equal(n->rig->applied[CMD_KEYS_ASKED], seed % 2 == 0 ? 0 : round + 1);
        }
        restart(n, &n->sites[0]);
        idle(n, TICK_MS);
        assert_all_talk(n, 10000);
        network_close(n);
    }
}

static void a_restart_does_not_reopen_the_window(void **state)
{
    (void)state;
    for (size_t i = 0; i < SITES; i += 2) {
        struct network *n = network_open(i / 2);
        pause_server(n, 20000);
        restart(n, &n->sites[i]);
        tick(n, TICK_MS);
        assert_true(n->sites[i].agent.keys.registered);
        for (size_t k = 0; k < n->capture_count; k++) /* Those of the last 6 s may still be in the window. */
            assert_false(k + 4 * (size_t)SITES < n->capture_count &&
                         receives(n, &n->sites[i], &n->captures[k], false));
        assert_all_talk(n, 20000);
        network_close(n);
    }
}

/* The paused member only sends, or the others send too. */
static void a_paused_member_is_heard_again_within_seconds(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 4; seed++) {
        struct network *n = network_open(seed);
        idle(n, 20000);
        rig_pass(n->rig, 8000);
        for (size_t i = 1; i < SITES; i++)
            n->sites[i].mono_ms += 8000;
        for (uint64_t ms = 0; ms < 20000; ms += TICK_MS) {
            if (ms <= 3000)
                memset(n->lost, 0, sizeof(n->lost));
            tick(n, TICK_MS);
            for (size_t from = 0; from < (seed < 2 ? 1 : SITES); from++)
                send_to_all(n, from);
        }
        assert_int_equal(n->lost[0][1] + n->lost[0][2], 0);
        assert_int_equal(n->rig->applied[CMD_KEYS_ASKED], 0);
        network_close(n);
    }
}

static void set_window(struct network *n, uint32_t window_ms)
{
    n->rig->groups[0].replay_window_ms = window_ms;
    n->rig->groups[0].replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
    rig_reload(n->rig);
}

static void talk_without_copies(struct network *n, uint64_t ms)
{
    static const unsigned none[SITES][SITES];
    memset(n->lost, 0, sizeof(n->lost));
    for (uint64_t passed_ms = TICK_MS; passed_ms <= ms; passed_ms += TICK_MS) {
        tick(n, TICK_MS);
        for (size_t from = 0; from < SITES && passed_ms % 1000 == 0; from++)
            send_to_all(n, from);
    }
    if (memcmp(n->lost, none, sizeof(none)) != 0)
        fail_msg("seed %llu: packets are lost", (unsigned long long)n->seed);
}

/* Members lose copies of the rekey, and restart during the rollover. */
static void changing_the_setting_loses_no_packet(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct network *n = network_open(seed);
        for (int round = 0; round < 4; round++) {
            const uint32_t window_ms = round % 2 == 0 ? 0 : (uint32_t)(2000 + draw(n, 8000));
            const size_t before = n->capture_count;
            struct test_site *site = &n->sites[draw(n, SITES)];
            site->deaf_until_ms = site->mono_ms + 1000 * draw(n, rig_g1(n->rig)->record.config.retransmit_s);
            set_window(n, window_ms);
            talk_without_copies(n, 1000 * (10 + draw(n, 20)));
            restart(n, &n->sites[draw(n, SITES)]);
            talk_without_copies(n, 100000);
            assert_int_equal(site->agent.time.window_ms, window_ms);
            for (size_t k = 0; window_ms != 0 && k < before + 60; k++)
                assert_false(receives(n, site, &n->captures[k], false));
        }
        network_close(n);
    }
}

static void a_member_that_uses_up_its_numbers_keeps_its_key(void **state)
{
    (void)state;
    struct network *n = network_open(0);
    struct test_site *site = &n->sites[1];
    site->path.sas[site->path.out].timed_seq = UINT32_MAX - 10;
    talk_without_copies(n, 40000);
    assert_int_equal(n->rig->applied[CMD_KEYS_ASKED], 0);
    network_close(n);
}

static void pause_first_site(struct network *n, uint64_t ms)
{
    for (size_t i = 1; i < SITES; i++)
        n->sites[i].mono_ms += ms;
}

static void a_notice_corrects_a_paused_member_without_a_server(UNUSED void **state)
{
    for (int has_sibling = 0; has_sibling < 2; has_sibling++) {
        struct network *n = network_open(0);
        n->server_paused = true;
        n->sites[0].sibling = has_sibling ? &n->sites[1] : NULL;
        pause_first_site(n, 300000);
        events_mark();
        for (uint64_t ms = 0; ms < 20000; ms += TICK_MS) {
            tick(n, TICK_MS);
            send_to_all(n, 0);
        }
        assert_in_range(n->lost[0][2], 1, 3000 / TICK_MS);
        assert_int_equal(events_since(GM_TIME_NOTICE), 1);
        network_close(n);
    }
}

/* Returns the notice that the site sends after a late packet under that key. */
static bool notice_of(struct network *n, struct test_site *site, uint32_t spi, uint8_t out[TIME_NOTICE_LEN])
{
    const struct time_reject late = {
        .mine_us = 1, .spi = spi, .src = addr_v4(192, 168, 1, 1), .dst = addr_v4(192, 168, 2, 1)};
    site->agent.paths.round.request_count = 0;
    time_check_note_lagging(&site->path.time, &late);
    watch_time(n, site);
    step(n, site, (struct agent_event){.kind = AGENT_EVENT_TIMER});
    memcpy(out, site->agent.paths.round.requests[0].notice, TIME_NOTICE_LEN);
    return site->agent.paths.round.request_count != 0;
}

static void receive_site_notice(struct network *n, struct test_site *site, struct bytes frame)
{
    step(n, site, (struct agent_event){.kind = AGENT_EVENT_SITE_NOTICE, .datagram = frame});
}

static void an_altered_notice_is_ignored(UNUSED void **state)
{
    struct network *n = network_open(0);
    uint8_t notice[TIME_NOTICE_LEN];
    n->server_paused = true;
    pause_first_site(n, 300000);
    assert_true(notice_of(n, &n->sites[1], n->sites[1].agent.keys.teks.out_spi, notice));
    events_mark();
    for (size_t bit = 0; bit < 8 * sizeof(notice); bit++) {
        receive_site_notice(n, &n->sites[0], (struct bytes){notice, bit / 8});
        notice[bit / 8] ^= (uint8_t)(1 << bit % 8);
        receive_site_notice(n, &n->sites[0], BYTES_OF(notice));
        notice[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    assert_int_equal(events_since(GM_TIME_NOTICE), 0);
    receive_site_notice(n, &n->sites[0], BYTES_OF(notice));
    assert_int_equal(events_since(GM_TIME_NOTICE), 1);
    network_close(n);
}

/* The key need not be the one that its sender uses. AES-GCM has no notices. */
static void a_notice_moves_only_the_key_of_the_late_packet(UNUSED void **state)
{
    for (unsigned round = 0; round < 3; round++) {
        struct network *n = network_open(round / 2);
        const struct agent *agent = &n->sites[0].agent;
        uint8_t notice[TIME_NOTICE_LEN];
        assert_ok(rig_rekey(n->rig));
        idle(n, 1000);
        n->server_paused = true;
        pause_first_site(n, 300000);
        const uint32_t spi = agent->keys.teks.entries[round % 2].tek.spi;
        const uint32_t other = agent->keys.teks.entries[1 - (round % 2)].tek.spi;
        assert_int_equal(notice_of(n, &n->sites[1], spi, notice), round < 2);
        receive_site_notice(n, &n->sites[0], BYTES_OF(notice));
        assert_int_equal(gm_time_under_key_us(&agent->time, spi) > 300000000, round < 2);
        assert_true(gm_time_under_key_us(&agent->time, other) < 100000000);
        network_close(n);
    }
}

static void drift_needs_no_rekey(void **state)
{
    (void)state;
    struct network *n = network_open(1);
    for (int minute = 0; minute < 90; minute++) { /* 0.1% fast and slow: 11 s apart in the end */
        rig_pass(n->rig, 60);
        n->sites[1].mono_ms += 60;
        n->sites[2].mono_ms += 120;
        idle(n, 58000);
        assert_all_talk(n, PROBE_MS);
    }
    assert_int_equal(n->rig->applied[CMD_KEYS_ASKED], 0);
    network_close(n);
}

/* Sends a report under that site's IKE SA. */
static void claim_time(struct network *n, struct test_site *site, int64_t ahead_ms)
{
    uint8_t data[REPORT_LEN_MAX], datagram[2 * REPORT_LEN_MAX];
    struct writer body = writer_over(data, sizeof(data)), w = writer_over(datagram, sizeof(datagram));
    uint64_t server_ms = ks_group_pseudotime_ms(&rig_g1(n->rig)->record, rig_wall(n->rig));
    uint32_t spi = site->agent.keys.teks.out_spi;
    struct member_report report = {.group = site->config.group,
                                   .terms_digest = 1,
                                   .interval_s = REPORT_INTERVAL_S,
                                   .keys = {.out = spi, .in = {spi}, .in_count = 1},
                                   .time = {1000 * (server_ms + (uint64_t)ahead_ms), ahead_ms > 0}};
    member_report_encode(&body, &report);
    assert_ok(informational_notify(&site->agent.ike.gdoi_sa, 1 + (uint32_t)draw(n, INT32_MAX),
                                   NOTIFY_MEMBER_REPORT, writer_bytes(&body), &w));
    rig_in(n->rig, &site->config.local, writer_bytes(&w));
    rig_settle(n->rig);
}

/* A retransmitted rekey carries an old time, and no report can confirm that it was only delayed. */
static void a_retransmitted_rekey_is_installed_before_others_send_with_it(void **state)
{
    (void)state;
    for (uint64_t lost_copies = 1; lost_copies <= 2; lost_copies++) {
        struct network *n = network_open(lost_copies);
        struct test_site *site = &n->sites[0];
        const struct group_record *group = &rig_g1(n->rig)->record;
        uint32_t old_spi = site->agent.keys.teks.out_spi;
        struct command rekey = {.type = CMD_KEYS_ASKED,
                                .time_ms = rig_wall(n->rig),
                                .u.keys_asked = {.group_id = group->id, .kind = REQUEST_REKEY}};
        site->is_mute = true;
        site->deaf_until_ms = site->mono_ms + 1000 * (lost_copies * group->config.retransmit_s - 1);
        rig_apply(n->rig, &rekey, NULL, NULL);
        assert_all_talk(n, 60000);
        assert_int_not_equal(site->agent.keys.teks.out_spi, old_spi);
        network_close(n);
    }
}

static void a_lying_member_causes_one_replacement_and_moves_no_clock(void **state)
{
    (void)state;
    struct network *n = network_open(1);
    const struct test_site *honest = &n->sites[1];
    uint64_t offset_us = group_clock_us(&honest->agent.time.clock, honest->mono_ms) - 1000 * honest->mono_ms;
    for (int i = 0; i < 30; i++) {
        claim_time(n, &n->sites[0], i % 2 == 0 ? HOUR_MS : -10000);
        assert_all_talk(n, 6000);
    }
    assert_int_equal(n->rig->applied[CMD_KEYS_ASKED], 1);
    assert_int_equal(group_clock_us(&honest->agent.time.clock, honest->mono_ms) - 1000 * honest->mono_ms,
                     offset_us);
    network_close(n);
}

static void a_lead_that_is_not_repaired_is_reported(void **state)
{
    (void)state;
    struct network *n = network_open(1); /* In the sequence format, a lead is no fault. */
    struct identity id = identity_from_addr(&n->sites[0].config.local.addr);
    for (int round = 0; round < 2; round++) {
        n->sites[0].mono_ms += 30000;
        run(n, CONVERGED_MS);
        const char *why = ks_group_member(rig_g1(n->rig), &id)->report->why;
        assert_int_equal(strstr(why, "pseudotime") != NULL, round == 1);
    }
    network_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(members_converge_after_any_clock_fault),
        cmocka_unit_test(members_that_keep_running_lose_nothing_to_a_pause),
        cmocka_unit_test(a_restart_does_not_reopen_the_window),
        cmocka_unit_test(a_paused_member_is_heard_again_within_seconds),
        cmocka_unit_test(changing_the_setting_loses_no_packet),
        cmocka_unit_test(a_member_that_uses_up_its_numbers_keeps_its_key),
        cmocka_unit_test(a_notice_corrects_a_paused_member_without_a_server),
        cmocka_unit_test(an_altered_notice_is_ignored),
        cmocka_unit_test(a_notice_moves_only_the_key_of_the_late_packet),
        cmocka_unit_test(drift_needs_no_rekey),
        cmocka_unit_test(a_retransmitted_rekey_is_installed_before_others_send_with_it),
        cmocka_unit_test(a_lying_member_causes_one_replacement_and_moves_no_clock),
        cmocka_unit_test(a_lead_that_is_not_repaired_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
