/* The ksctl binary against the API of the fixture: its text equals golden files in the shape of routers'
 * outputs, its exit codes tell who was at fault. */
#include <pthread.h>
#include <sys/stat.h>

#include "base/version.h"
#include "tests/unit/api/ksctl_run.h"

/* Two key servers: this one, which is primary, and one that has told everything but its version. */
static void tell_two(void *context, struct api_cluster *out)
{
    const struct fixture *f = context;
    *out = (struct api_cluster){.status = {.coop_epoch = 1, .voters = 2, .level = 2}, .node_count = 2};
    for (uint8_t i = 0; i < 2; i++) {
        out->nodes[i] = (struct cluster_peer_status){
            .node = {.role = NODE_VOTER,
                     .priority = (uint8_t)(200 - 100 * i),
                     .address = addr_v4(10, 1, (uint8_t)(11 + i), 2)},
            .self = i == 0,
            .primary = i == 0 && f->health.primary,
            .connected = true,
            .heard_ms = 70,
            .applied_index = FIXTURE_INDEX - i,
            .level = 2,
            .link = {.sent = 31, .received = 64, .dropped = 7, .sent_bytes = 20887, .received_bytes = 40244},
            .version = {0, (uint8_t)(1 - i), 0}};
        memset(out->nodes[i].node.id, 0x0a + i, NODE_ID_LEN);
    }
    out->announced_count = 2; /* key servers outside the cluster, of which this one speaks with the first */
    for (uint8_t i = 0; i < 2; i++) {
        out->announced[i] = (struct api_announced){.own_priority = 100,
                                                   .own_role = 1,
                                                   .address = addr_v4(10, 9, 1, (uint8_t)(2 + i)),
                                                   .afar = i == 1,
                                                   .priority = 50,
                                                   .role = 2,
                                                   .status = 1,
                                                   .ike = true,
                                                   .sent = 12,
                                                   .received = 9};
        strcpy(out->announced[i].group, "G1");
    }
}

static int setup_two(void **state)
{
    struct fixture *f = malloc(sizeof(*f));
    fixture_open(f);
    f->options.cluster = tell_two;
    f->options.mail_timeout_ms = UNANSWERED_MS;
    fixture_serve(f);
    *state = f;
    return 0;
}

/* Texts that change on purpose are written anew with QUORATE_GOLDEN=write; router_shows.py says whether programs for routers read them. */
static void write_golden(const char *path, const struct run *run)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(run->out, file);
    fclose(file);
}

/* The golden files give the server the version of the fixture's members, so that a release does not change them. */
static void use_fixture_version(char *text)
{
    static const char current[] = " " QUORATE_VERSION, fixture[] = " 0.1.0";
    for (char *at = text; (at = strstr(at, current)) != NULL; at += strlen(fixture)) {
        memmove(at + strlen(fixture), at + strlen(current), strlen(at + strlen(current)) + 1);
        memcpy(at, fixture, strlen(fixture));
    }
}

static void assert_golden(const struct fixture *f, const char *line, const char *name)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/tests/unit/api/golden/%s.txt", QUORATE_SOURCE_DIR, name);
    struct run run = ksctl(f, line);
    use_fixture_version(run.out);
    if (run.code == 0 && getenv("QUORATE_GOLDEN") != NULL)
        write_golden(path, &run);
    char *golden = read_file(path);
    if (run.code != 0)
        fail_msg("'%s' ended with %d: %s", line, run.code, run.err);
    assert_string_equal(run.err, "");
    assert_string_equal(run.out, golden);
    free(golden);
    run_close(&run);
}

static void report_one_host(void *context, struct api_cluster *out)
{
    (void)context;
    *out = (struct api_cluster){.node_count = 3};
    for (uint8_t i = 0; i < 3; i++)
        out->nodes[i] = (struct cluster_peer_status){
            .node.cluster.addr = addr_v4(127, 0, 0, i + 1), .self = i == 0, .voter = true, .connected = true};
}

static void status_says_that_one_host_is_not_redundant(void **state)
{
    struct fixture *f = *state = malloc(sizeof(*f));
    fixture_open(f);
    f->options.peers = report_one_host;
    f->health.voters = 3;
    f->health.has_quorum = true;
    fixture_serve(f);
    struct run run = ksctl(f, "status");
    assert_non_null(strstr(run.out, "1 key server failure, but not the failure of their shared host\n"));
    run_close(&run);
}

static void text_is_as_on_routers(void **state)
{
    struct fixture *f = *state;
    f->health.voters = 2;
    assert_golden(f, "show crypto gdoi", "gdoi");
    assert_golden(f, "show crypto gdoi group G1", "gdoi-group");
    assert_golden(f, "show crypto gdoi feature", "feature");
    assert_golden(f, "show crypto gdoi feature deny-entries", "feature-named");
    assert_golden(f, "show crypto gdoi ks coop", "ks-coop");
    assert_golden(f, "show crypto gdoi ks coop detail", "ks-coop-detail");
    assert_golden(f, "show crypto gdoi ks coop version", "ks-coop-version");
    assert_golden(f, "show crypto gdoi ks coop identifier", "ks-coop-identifier");
    assert_golden(f, "show crypto gdoi ks coop identifier detail", "ks-coop-identifier-detail");
    assert_golden(f, "show crypto gdoi ks identifier", "ks-identifier");
    assert_golden(f, "show crypto gdoi ks identifier detail", "ks-identifier-detail");
    assert_golden(f, "show crypto gdoi ks", "ks");
    assert_golden(f, "show crypto gdoi ks detail", "ks-detail");
    assert_golden(f, "show crypto gdoi ks policy", "ks-policy");
    assert_golden(f, "show crypto gdoi ks members", "ks-members");
    assert_golden(f, "show crypto gdoi ks members summary", "ks-members-summary");
    assert_golden(f, "show crypto gdoi ks members 10.1.14.2", "ks-members-one");
    assert_golden(f, "show crypto gdoi ks rekey", "ks-rekey");
    assert_golden(f, "show crypto gdoi ks acl", "ks-acl");
    assert_golden(f, "show groups", "groups");
}

static void words_may_be_shortened_while_they_are_clear(void **state)
{
    assert_golden(*state, "sh cry gdoi ks mem", "ks-members");
    assert_golden(*state, "show crypto gkm ks members", "ks-members"); /* as newer routers have it */
    assert_golden(*state, "sh c g k m s", "ks-members-summary");
    struct run run = ksctl(*state, "sh crypto gdoi ks");
    assert_int_equal(run.code, 0);
    run_close(&run);
}

static void one_group_can_be_asked_for(void **state)
{
    struct run run = ksctl(*state, "-g G1 show crypto gdoi ks acl");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "Group Name: G1\n"));
    assert_null(strstr(run.out, "vpn 2"));
    run_close(&run);
    run = ksctl(*state, "-g @vpn 2/\xc3\xa9@ show crypto gdoi ks acl");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "permit ip any any"));
    run_close(&run);
    run = ksctl(*state, "-g G7 show crypto gdoi ks acl");
    assert_int_equal(run.code, 1);
    assert_string_equal(run.out, "");
    assert_non_null(strstr(run.err, "Group not found: G7"));
    run_close(&run);
}

static void json_is_what_the_api_says(void **state)
{
    struct run run = ksctl(*state, "json show crypto gdoi ks members");
    assert_int_equal(run.code, 0);
    struct answer groups = {.json = json_loads(run.out, 0, NULL)};
    struct answer api = get(*state, "/v1/groups/G1/members");
    assert_true(json_equal(at(&groups, "0.members"), api.json));
    assert_at_text(&groups, "1.group.name", "vpn 2/\xc3\xa9");
    json_decref(groups.json);
    answer_close(&api);
    run_close(&run);
    run = ksctl(*state, "json -g G1 show groups");
    assert_int_equal(run.code, 0);
    assert_null(strstr(run.out, "vpn 2"));
    run_close(&run);
    run = ksctl(*state, "json show readyz");
    struct answer ready = {.json = json_loads(run.out, 0, NULL)};
    assert_at_text(&ready, "raft.role", "leader");
    json_decref(ready.json);
    run_close(&run);
}

/* Told long before its turn, it has its whole life before it, and no more than that. */
static void a_key_that_waits_for_its_turn_has_its_whole_life(void **state)
{
    const struct fixture *f = *state;
    struct store_txn *txn;
    struct group_record *g1 = fixture_g1();
    g1->teks[1].created_ms = FIXTURE_NOW_MS + 7073000;
    assert_ok(store_begin_write(f->store, &txn));
    put_group(txn, g1);
    assert_ok(store_commit(txn));
    free(g1);
    struct run run = ksctl(f, "-g G1 show crypto gdoi ks policy");
    assert_non_null(strstr(run.out, "    orig life(sec)     : 7200          remaining life(sec)   : 7200\n"
                                    "    tek life(sec)      : 7200          elapsed time(sec)     : 0\n"));
    assert_non_null(strstr(run.out, "    life begins in(sec): 7073\n"));
    run_close(&run);
    run = ksctl(f, "-g G1 show crypto gdoi ks rekey");
    assert_non_null(strstr(run.out, "        Remaining lifetime (sec)        : 7200\n"));
    run_close(&run);
}

/* It stands in no table of nodes, and is a key server like the others. */
static void a_lone_server_is_shown_as_one(void **state)
{
    struct run run = ksctl(*state, "show crypto gdoi feature");
    assert_non_null(strstr(run.out, "Feature Supported\n        10.1.11.2        " QUORATE_VERSION "          Yes\n\n    Group Member ID"));
    run_close(&run);
    run = ksctl(*state, "show crypto gdoi ks detail");
    assert_non_null(strstr(run.out, "        Local Priority       : 1\n        Local KS Status      : Alive\n"));
    run_close(&run);
    run = ksctl(*state, "show crypto gdoi ks coop");
    assert_non_null(strstr(run.out, "        Group handle: 7, Local Key Server handle: 168430090\n        *NO* redundancy"));
    run_close(&run);
}

/* One text with all of them; whoever reads it finds no key. */
static void tech_has_what_the_others_say(void **state)
{
    struct run run = ksctl(*state, "show tech"), one = ksctl(*state, "show crypto gdoi ks policy");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, one.out));
    assert_ptr_equal(strstr(run.out, "------------------ status ------------------\n"), run.out);
    assert_non_null(strstr(run.out, "------------------ show crypto gdoi ks coop detail ------------------\n\nCrypto Gdoi Group Name"));
    assert_non_null(strstr(run.out, "------------------ show monitor event-trace gdoi ... ------------------\n"));
    assert_non_null(strstr(run.out, "------------------ policy show ------------------\n"));
    assert_null(strstr(run.out, "a5a5a5a5"));
    assert_null(strstr(run.out, "A5A5A5A5"));
    run_close(&one);
    run_close(&run);
    run = ksctl(*state, "json show tech");
    struct answer tech = {.json = json_loads(run.out, 0, NULL)};
    assert_non_null(tech.json);
    assert_true(json_is_array(json_object_get(tech.json, "show crypto gdoi ks policy")));
    json_decref(tech.json);
    run_close(&run);
}

static void metrics_are_printed_as_they_came(void **state)
{
    struct run run = ksctl(*state, "show metrics");
    assert_int_equal(run.code, 0);
    assert_ptr_equal(strstr(run.out, FIXTURE_METRICS "# HELP quorate_health_state"), run.out);
    run_close(&run);
}

static void every_command_of_the_routes_is_understood(void **state)
{
    static const char *const lines[] = {
#define ROUTE(name, method, path, command, summary, role, flags) command,
#include "api/routes.def"
#undef ROUTE
    };
    for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
        const char *line = strcmp(lines[i], "audit retention DAYS MIB") == 0 ? "audit retention 90 64" : lines[i];
        if (strcmp(line, "upstream probe GROUP SERVER ...") == 0)
            line = "upstream probe GROUP SERVER --wait 1";
        if (strcmp(line, "upstream result GROUP ...") == 0)
            line = "upstream result GROUP";
        struct run run = ksctl(*state, line); /* IP and GROUP are taken as names that nothing has */
        if (strcmp(line, "status") == 0 ? run.err[0] != 0 : run.code != 0 && run.code != 1) /* 2 is its "failed" */
            fail_msg("'%s' ended with %d: %s", lines[i], run.code, run.err);
        run_close(&run);
    }
}

static void wrong_commands_are_usage_errors(void **state)
{
    static const char *const lines[] = {"show",
                                        "show crypto",
                                        "show x",
                                        "frobnicate",
                                        "show crypto gdoi ks members 1 2",
                                        "rekey",
                                        "show events after",
                                        "show events after x",
                                        "show events after -1",
                                        "s g extra",
                                        "json",
                                        "-x",
                                        "completion",
                                        "completion zsh",
                                        "show events after 1x"};
    for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
        struct run run = ksctl(*state, lines[i]);
        if (run.code != 2 || strlen(run.err) == 0)
            fail_msg("'%s' ended with %d: %s", lines[i], run.code, run.err);
        run_close(&run);
    }
}

/* As on routers, and as with gm-agent. */
static void the_wrong_word_is_named_and_a_question_answered(void **state)
{
    static const struct {
        const char *line;
        int code;
        const char *said;
    } rows[] = {
        {"cluster backup --dry-run", 2,
         "--dry-run: unknown option for this command; see 'ksctl cluster backup --help'"},
        {"upstream result G1 --report --json", 2, "--report: expected a value (FILE)"},
        {"show groups --json=yes", 2, "--json: this option takes no value"},
        {"show groups --c x", 2, "--c: ambiguous option"},
        {"token create noc", 2, "incomplete command: expected --role ROLE"},
        {"show crypto gdoi group -- --json", 1, "--json"},
        {"shwo groups", 2, "ksctl: \"shwo\": did you mean \"show\"?\n"},
        {"show groups now", 2, "\"now\": unexpected argument"},
        {"SHOW Groups", 0, "G1"},
        {"show groups json", 0, "\"members\""},
        {"rekey G1 ?", 0, "  replace-now  "},
        {"?", 0, "  signing-key  "},
        {"rekey", 2, "there are 2 groups (G1, vpn 2/\xc3\xa9); name one, as in: ksctl rekey G1"},
        {"-g G1 members barred", 0, ""},
        {"members remove G1", 2, "incomplete command: expected MEMBER"},
        {"show version", 0, "ksctl "},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct run run = ksctl(*state, rows[i].line);
        if (run.code != rows[i].code || strstr(run.code == 0 ? run.out : run.err, rows[i].said) == NULL)
            fail_msg("'%s' ended with %d: %s%s", rows[i].line, run.code, run.out, run.err);
        run_close(&run);
    }
}

static void a_refusal_is_one_and_a_dead_server_is_three(void **state)
{
    struct fixture *f = *state;
    f->health.ready = false;
    snprintf(f->health.reason, sizeof(f->health.reason), "no leader");
    struct run run = ksctl(f, "show readyz");
    assert_int_equal(run.code, 1);
    assert_non_null(strstr(run.out, "Ready         : no\nReason        : no leader\n"));
    run_close(&run);
    run = ksctl(f, "show crypto gdoi ks members 10.9.9.9");
    assert_int_equal(run.code, 1);
    assert_non_null(strstr(run.err, "10.9.9.9"));
    run_close(&run);
    run = ksctl(f, "rekey G9");
    assert_int_equal(run.code, 1);
    run_close(&run);
    run = ksctl_at(f, "http://127.0.0.1:1", "show groups");
    assert_int_equal(run.code, 3);
    run_close(&run);
    run = ksctl_at(f, "ftp://127.0.0.1/", "show groups");
    assert_int_equal(run.code, 2);
    run_close(&run);
}

static void pages_are_put_together(void **state)
{
    enum { MANY = 2500 };
    struct fixture *f = *state;
    struct store_txn *txn;
    assert_ok(store_begin_write(f->store, &txn));
    for (unsigned i = 0; i < MANY; i++) {
        char address[32];
        snprintf(address, sizeof(address), "10.2.%u.%u", i / 256, i % 256);
        struct member_record m = fixture_member(9, address, 0x0a);
        put_member(txn, &m);
    }
    assert_ok(store_commit(txn));
    struct run run = ksctl(f, "-g @vpn 2/\xc3\xa9@ json show crypto gdoi ks members");
    assert_int_equal(run.code, 0);
    struct answer a = {.json = json_loads(run.out, 0, NULL)};
    assert_int_equal(json_array_size(at(&a, "0.members.members")), MANY);
    assert_at_text(&a, "0.members.members.2499.identity", "10.2.9.195");
    assert_at_null(&a, "0.members.next");
    json_decref(a.json);
    run_close(&run);
}

/* Something else on the port: says one thing to whoever asks. */
struct impostor {
    int fd;
    const char *answer;
    pthread_t thread;
};

static void *serve_impostor(void *context)
{
    struct impostor *impostor = context;
    char asked[4096];
    for (int fd; (fd = accept(impostor->fd, NULL, NULL)) >= 0; close(fd))
        if (recv(fd, asked, sizeof(asked), 0) > 0)
            send_text(fd, impostor->answer, strlen(impostor->answer));
    return NULL;
}

static struct run ksctl_of_impostor(const struct fixture *f, const char *answer, const char *line)
{
    struct impostor impostor = {.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), .answer = answer};
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    char server[64];
    assert_int_equal(bind(impostor.fd, (struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(impostor.fd, 1), 0);
    assert_int_equal(getsockname(impostor.fd, (struct sockaddr *)&address, &len), 0);
    assert_int_equal(pthread_create(&impostor.thread, NULL, serve_impostor, &impostor), 0);
    snprintf(server, sizeof(server), "http://127.0.0.1:%u/", ntohs(address.sin_port));
    struct run run = ksctl_at(f, server, line);
    shutdown(impostor.fd, SHUT_RDWR);
    pthread_join(impostor.thread, NULL);
    close(impostor.fd);
    return run;
}

static void what_is_no_key_server_is_noticed(void **state)
{
    static const char *const answers[] = {
        "HTTP/1.0 200 OK\r\n\r\n<html>hello</html>",
        "HTTP/1.0 200 OK\r\n\r\n",
        "HTTP/1.0 500 No\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\n[1, 2]",
        "220 smtp.example.net ready\r\n",
        "HTTP/1.0 200 OK\r\n\r\n{\"a\":1,\"a\":2}",
        "HTTP/1.0 302 Found\r\nLocation: http://127.0.0.1:1/\r\n\r\n",
    };
    for (size_t i = 0; i < ARRAY_LEN(answers); i++) {
        struct run run = ksctl_of_impostor(*state, answers[i], "show readyz");
        if (run.code != 3)
            fail_msg("%s: ended with %d: %s", answers[i], run.code, run.out);
        assert_string_equal(run.out, "");
        run_close(&run);
    }
}

static void a_backup_becomes_a_file_or_nothing(void **state)
{
    const struct fixture *f = *state;
    char line[256], file[160], fresh[200];
    struct stat st;
    snprintf(file, sizeof(file), "%s.backup", f->dir);
    snprintf(fresh, sizeof(fresh), "%s.new", file);
    snprintf(line, sizeof(line), "cluster backup %s", file);
    struct run run =
        ksctl_of_impostor(f, "HTTP/1.0 409 No\r\n\r\n{\"title\": \"No\", \"detail\": \"no key\"}", line);
    assert_int_equal(run.code, 1);
    assert_non_null(strstr(run.err, "No: no key"));
    run_close(&run);
    run =
        ksctl_of_impostor(f, "HTTP/1.0 200 OK\r\n\r\n{\"json\": true}", line); /* no backup, whatever it is */
    assert_int_equal(run.code, 1);
    run_close(&run);
    assert_int_not_equal(stat(file, &st), 0);
    run =
        ksctl_of_impostor(f, "HTTP/1.0 200 OK\r\nContent-Type: application/octet-stream\r\n\r\nsealed", line);
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "6 bytes"));
    run_close(&run);
    assert_int_equal(stat(file, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    assert_int_equal(st.st_size, 6);
    assert_int_not_equal(stat(fresh, &st), 0);
    unlink(file);
    run = ksctl_of_impostor(f, "HTTP/1.0 200 OK\r\nContent-Type: application/octet-stream\r\n\r\nsealed",
                            "cluster backup /nowhere/at/all");
    assert_int_equal(run.code, 1);
    assert_non_null(strstr(run.err, "/nowhere/at/all"));
    run_close(&run);
}

static void a_servers_text_moves_no_cursor(void **state)
{
    struct run run = ksctl_of_impostor(
        *state, "HTTP/1.0 200 OK\r\n\r\n{\"ready\": true, \"version\": \"\\u001b[2J\\u0007\\u202e\"}",
        "show readyz");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "Version       : ?[2J????\n"));
    run_close(&run);
    run = ksctl_of_impostor(
        *state, "HTTP/1.0 409 No\r\n\r\n{\"title\": \"\\u009b31mNo\", \"detail\": \"\\u001b\"}", "rekey G1");
    assert_int_equal(run.code, 1);
    assert_null(strchr(run.err, 0x1b));
    assert_null(strstr(run.err, "\xc2\x9b"));
    run_close(&run);
}

static void events_are_lines(void **state)
{
    struct fixture *f = *state;
    assert_ok(event_add_sink(event_ring_sink, f->ring));
    for (unsigned i = 0; i < EVENT_RING_DEFAULT + 100; i++) /* more than a page and than the ring */
        event(RAFT_ROLE, "leader", (unsigned long long)i);
    event_remove_sink(event_ring_sink, f->ring);
    struct run run = ksctl(f, "show events");
    assert_int_equal(run.code, 0);
    size_t lines = 0;
    for (char *p = run.out; (p = strchr(p, '\n')) != NULL; p++)
        lines++;
    assert_int_equal(lines, EVENT_RING_DEFAULT);
    assert_non_null(strstr(run.out, "Z: %QUORATE-5-RAFT_ROLE: Raft role leader in term 611\n"));
    unsigned long long last = strtoull(strstr(run.out, "term 610\n") + strlen("term 610\n"), NULL, 10);
    run_close(&run);
    char line[64];
    snprintf(line, sizeof(line), "show events after %llu", last - 1);
    run = ksctl(f, line);
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "term 611\n"));
    assert_null(strstr(run.out, "term 610\n"));
    run_close(&run);
}

static void help_names_every_command(void **state)
{
    struct run run = ksctl(*state, "help all");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "show crypto gdoi ks policy"));
    assert_non_null(strstr(run.out, "rekey [GROUP]"));
    run_close(&run);
    run = ksctl(*state, "completion groups");
    assert_int_equal(run.code, 0);
    assert_string_equal(run.out, "G1\nvpn 2/\xc3\xa9\n");
    run_close(&run);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_unanswered_server, teardown_server)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(text_is_as_on_routers, setup_two, teardown_server),
        cmocka_unit_test_setup_teardown(words_may_be_shortened_while_they_are_clear, setup_two,
                                        teardown_server),
        cmocka_unit_test_teardown(status_says_that_one_host_is_not_redundant, teardown_server),
        TEST(a_lone_server_is_shown_as_one),
        TEST(a_key_that_waits_for_its_turn_has_its_whole_life),
        TEST(one_group_can_be_asked_for),
        TEST(json_is_what_the_api_says),
        cmocka_unit_test_setup_teardown(tech_has_what_the_others_say, setup_unanswered_server,
                                        teardown_server),
        TEST(metrics_are_printed_as_they_came),
        cmocka_unit_test_setup_teardown(every_command_of_the_routes_is_understood, setup_unanswered_server,
                                        teardown_server),
        TEST(wrong_commands_are_usage_errors),
        TEST(the_wrong_word_is_named_and_a_question_answered),
        TEST(a_refusal_is_one_and_a_dead_server_is_three),
        TEST(pages_are_put_together),
        TEST(what_is_no_key_server_is_noticed),
        TEST(a_backup_becomes_a_file_or_nothing),
        TEST(a_servers_text_moves_no_cursor),
        TEST(events_are_lines),
        TEST(help_names_every_command),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
