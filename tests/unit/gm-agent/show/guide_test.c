/* Every answer of a member, in three lives, into files: tests/interop/router_shows.py reads them as programs for routers do. */
#include <sys/stat.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/show/renderers.h"
#include "tests/lib/policy_model.h"
#include "tests/unit/gm-agent/show/renderer.h"
#include "tests/unit/gm-agent/world.h"

static char answer[STATUS_ANSWER_MAX];

static const struct {
    const char *words, *name;
} shown[] = {
    {"show crypto gdoi", "gm-gdoi"},
    {"show crypto gdoi detail", "gm-gdoi"},
    {"show crypto gdoi group G1", "gm-gdoi-group"},
    {"show crypto gdoi gm identifier detail", "gm-identifier-detail"},
    {"show crypto gdoi feature", "feature"},
    {"show crypto gdoi feature suite-b", "feature-named"},
    {"show crypto gdoi rekey sa", "rekey-sa"},
    {"show crypto gdoi rekey sa detail", "rekey-sa-detail"},
    {"show crypto gdoi ipsec sa", "gdoi-ipsec-sa"},
    {"show crypto gdoi gm", "gm"},
    {"show crypto gdoi gm rekey", "gm-rekey"},
    {"show crypto gdoi gm rekey detail", "gm-rekey-detail"},
    {"show crypto gdoi gm replay", "gm-replay"},
    {"show crypto gdoi gm acl", "gm-acl"},
    {"show crypto gdoi gm acl download", "gm-acl-download"},
    {"show crypto gdoi gm acl local", "gm-acl-local"},
    {"show crypto gdoi gm identifier", "gm-identifier"},
    {"show crypto gdoi gm pubkey", "gm-pubkey"},
    {"show crypto gdoi gm dataplane counters", "gm-dataplane"},
    {"show crypto ipsec sa", "ipsec-sa"},
    {"show crypto ipsec sa detail", "ipsec-sa-detail"},
    {"show crypto isakmp sa", "isakmp-sa"},
    {"show crypto isakmp sa detail", "isakmp-sa-detail"},
};

/* Beside this binary: gm-texts/LIFE/NAME.txt. */
static void write_answer(const char *life, const char *name)
{
    char path[4096];
    ssize_t len = readlink("/proc/self/exe", path, sizeof(path) - 200);
    assert_true(len > 0);
    path[len] = '\0';
    char *end = strrchr(path, '/');
    strcpy(end, "/gm-texts");
    mkdir(path, 0755);
    end += snprintf(end, 200, "/gm-texts/%s", life);
    mkdir(path, 0755);
    snprintf(end, 100, "/%s.txt", name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(answer, file);
    assert_int_equal(fclose(file), 0);
}

static void write_all(struct status_view *view, const char *life)
{
    for (size_t i = 0; i < ARRAY_LEN(shown); i++) {
        view->line = shown[i].words;
        assert_true(status_text(view, renderer(view->line), answer, sizeof(answer)) > 0);
        write_answer(life, shown[i].name);
    }
}

static const struct datapath_counter counters[DP_COUNTER_COUNT] = {
    [DP_ENCAPS] = {.count = 7},
    [DP_ENCRYPT] = {.count = 7},
    [DP_INVALID_SPI] = {.count = 2, .first_src = {AF_INET, {192, 168, 14, 10}}}};

static struct status_view view_of(const struct world *w)
{
    return (struct status_view){
        .agent = &w->agent, .counters = counters, .backend = "user", .now_ms = w->now_ms, .wan_mtu = 1500};
}

static void a_member_that_no_key_server_answers(void **state)
{
    (void)state;
    struct world *w = world_open(2, 3);
    struct status_view view = view_of(w);
    view.waits = "a key server to respond";
    write_all(&view, "alone");
    world_close(w);
}

static void a_member_that_is_registered(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct status_view view = view_of(w);
    write_all(&view, "registered");
    status_text(&view, renderer("show crypto isakmp sa"), answer, sizeof(answer));
    assert_non_null(strstr(answer, "\n10.1.11.2       10.1.20.2       GDOI_IDLE "));
    status_text(&view, renderer("show crypto gdoi rekey sa"), answer, sizeof(answer));
    assert_non_null(strstr(answer, "\n10.1.20.2       10.1.11.2       "));
    view.line = "show crypto gdoi group G2";
    status_text(&view, renderer("show crypto gdoi group G1"), answer, sizeof(answer));
    assert_string_equal(answer, "% no such group; this member belongs to G1\n");
    world_close(w);
}

/* Two keys, one by a rekey; several entries, sender ids, a window of time, two uplinks, and a key server by its name. */
static void a_member_with_all_there_is(void **state)
{
    (void)state;
    uint8_t push[ISAKMP_MESSAGE_MAX];
    static struct time_check check;
    struct world *w = world_registered(7);
    struct tek tek = world_tek(w, 0x2002, 7200);
    world_push(w, world_rekey(w, &tek, push));
    world_run(w, 5000);
    struct agent *agent = &w->agent;
    assert_int_equal(agent->keys.teks.count, 2);
    agent->keys.selectors[0] = entry_of("deny tcp 0.0.0.0/0 0.0.0.0/0 0 179");
    agent->keys.selectors[1] = entry_of("permit ip 192.168.13.0/24 192.168.14.0/24");
    agent->keys.selectors[2] = entry_of("permit udp 192.168.13.7/32 0.0.0.0/0 5060 0");
    agent->keys.selector_count = 3;
    agent->keys.sid_bits = 12;
    agent->keys.sids[0] = 5;
    agent->keys.sids[1] = 6;
    agent->keys.sid_count = 2;
    agent->time.window_ms = 20000;
    for (size_t i = 0; i < agent->keys.teks.count; i++)
        agent->keys.teks.entries[i].tek.replay = tek_replay_plan(REPLAY_IN_IV, agent->time.window_ms, 0);
    strcpy(w->config.datapath.wan, "eth0");
    strcpy(w->config.server_hosts[0], "ks1.example.net");
    w->config.datapath.deny[0] = entry_of("permit tcp 192.168.13.7/32 0.0.0.0/0 0 22");
    w->config.datapath.deny_count = 1;
    struct status_view view = view_of(w);
    view.has_replay = true;
    view.replay = (struct datapath_replay){.time = &check, .window = 64, .senders = 3};
    write_all(&view, "rich");
    status_text(&view, renderer("show crypto gdoi gm"), answer, sizeof(answer));
    assert_non_null(
        strstr(answer, "       Last rekey from       : 10.1.11.2\n       Last rekey seq num    : 1\n"));
    status_text(&view, renderer("show crypto ipsec sa"), answer, sizeof(answer));
    assert_non_null(
        strstr(answer, "   entry: (192.168.13.7/255.255.255.255/17/5060) to (0.0.0.0/0.0.0.0/17/0)\n"));
    world_close(w);
}

static void the_log_has_its_events_behind_much_debugging(void **state)
{
    (void)state;
    struct event_ring *ring = NULL;
    assert_ok(event_ring_open(&ring, 1000));
    assert_ok(event_add_sink(event_ring_sink, ring));
    struct status_view view = {.log = ring};
    event(STOPPED, "gm-agent", "before all");
    for (int i = 0; i < 5000; i++)
        event(DEBUG, "more");
    event(STOPPED, "gm-agent", "behind all");
    status_text(&view, renderer("show logging"), answer, sizeof(answer));
    assert_non_null(strstr(answer, "Log Buffer (514 messages):")); /* both, and the last lines of debugging */
    assert_non_null(strstr(answer, "stopped: before all\n"));
    assert_non_null(strstr(answer, "stopped: behind all\n"));
    for (int i = 0; i < 900; i++)
        event(STOPPED, "gm-agent", "many");
    status_text(&view, renderer("show logging"), answer,
                sizeof(answer)); /* as many as it has room for, the newest */
    assert_non_null(strstr(answer, "Log Buffer (1024 messages):"));
    assert_null(strstr(answer, "before all"));
    event_remove_sink(event_ring_sink, ring);
    event_ring_free(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_that_no_key_server_answers),
        cmocka_unit_test(a_member_that_is_registered),
        cmocka_unit_test(a_member_with_all_there_is),
        cmocka_unit_test(the_log_has_its_events_behind_much_debugging),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
