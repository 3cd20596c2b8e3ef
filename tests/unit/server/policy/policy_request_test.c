/* Tests the API requests that show and change the policy, against a server core and its replicated state. */
#include "api/view/conf_text.h"
#include "cluster/state/ks_psk.h"
#include "proto/wire/vendor_id.h"
#include "server/policy/policy_query.h"
#include "server/policy/policy_request.h"
#include "tests/unit/api/described.h"
#include "tests/unit/server/member.h"
#include "tests/unit/server/policy/policy_rig.h"

static void on_done(void *done, enum policy_retry retry)
{
    assert_int_not_equal(retry, POLICY_RETRY_RACE);
    *(bool *)done = true;
}

static void reply_free(struct reply *reply)
{
    reply_close(reply);
    free(reply);
}

/* The route whose schema describes each verb's reply. */
static const char *const route_names[] = {
    [POLICY_SHOW] = "policy_show", [POLICY_DIFF] = "policy_diff",   [POLICY_HISTORY] = "policy_revisions",
    [POLICY_PUT] = "policy_put",   [POLICY_PATCH] = "policy_patch", [POLICY_ROLLBACK] = "policy_rollback",
    [POLICY_UNDO] = "policy_undo"};

/* The body is JSON with ' in place of ". Checks the reply against its schema. The caller frees the reply. */
static struct reply *send_input(struct rig *rig, struct policy_input input, const char *body)
{
    struct reply *reply = calloc(1, sizeof(*reply));
    bool is_query = input.verb == POLICY_SHOW, done = false;
    char *text = strdup(body);
    for (char *p = text; *p != '\0'; p++)
        if (*p == '\'')
            *p = '"';
    input.body = json_loads(text, JSON_DECODE_ANY, NULL);
    if (*body != '\0')
        assert_non_null(input.body);
    free(text);
    if (is_query)
        policy_query_show(rig->core, &input, reply);
    else
        assert_ok(policy_request_run(rig->core, &input, reply, on_done, &done));
    rig_settle(rig);
    assert_true(is_query || done);
    json_decref(input.body);
    if (!reply->is_text)
        assert_answer_described(route_names[input.verb], reply->status, reply->body);
    return reply;
}

static struct reply *send_request(struct rig *rig, enum policy_verb verb, const char *group, const char *body)
{
    struct policy_input input = {.verb = verb, .author.consent.confirm = true};
    snprintf(input.group, sizeof(input.group), "%s", group);
    return send_input(rig, input, body);
}

/* Checks the status and that the body contains the text. Frees the reply. */
static void expect_reply(struct reply *reply, unsigned status, const char *expected)
{
    char *text = json_dumps(reply->body, JSON_ENCODE_ANY);
    if (reply->status != status || strstr(text, expected) == NULL)
        fail_msg("status %u, wanted %u with \"%s\": %s", reply->status, status, expected, text);
    free(text);
    reply_free(reply);
}

static void expect_secret(const struct rig *rig, const char *address, const char *secret)
{
    struct addr addr;
    struct secret found = {0};
    assert_ok(addr_parse(&addr, address));
    const struct psk_record *record = ks_psk_for_peer(&rig->state, &addr);
    assert_non_null(record);
    assert_ok(ks_psk_open(&rig->state, &rig->wrap, record, &found));
    assert_int_equal(found.len, strlen(secret));
    assert_memory_equal(found.data, secret, found.len);
    secret_close(&found);
}

static void the_shown_policy_has_no_secrets_and_can_be_submitted_unchanged(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct reply *shown = send_request(rig, POLICY_SHOW, "", "");
    char *text = json_dumps(shown->body, 0);
    assert_int_equal(shown->status, 200);
    assert_string_equal(shown->tag, "\"2\"");
    assert_null(strstr(text, RIG_PSK));
    expect_reply(send_request(rig, POLICY_PUT, "", text), 200, "\"changed\": false");
    assert_int_equal(revision(rig), 2);
    expect_secret(rig, "10.1.13.2", RIG_PSK);
    free(text);
    reply_free(shown);
    rig_free(rig);
}

static void special_characters_in_secrets_are_preserved(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    expect_reply(
        send_request(
            rig, POLICY_PUT, "",
            "{'psk': [{'peer': '10.1.13.2', 'secret': 'a \\'b\\' \\\\ c\\nd'},"
            "{'peer': '10.1.14.0/24', 'secret': '\\u00e9\\u6771'}, {'peer': '10.2.0.0/16', 'keep': true}]}"),
        200, "\"changed\": true");
    expect_secret(rig, "10.1.13.2", "a \"b\" \\ c\nd");
    expect_secret(rig, "10.1.14.9", "\xc3\xa9\xe6\x9d\xb1");
    expect_secret(rig, "10.2.0.9", RIG_PSK);
    assert_non_null(rig_g1(rig)); /* The body had no groups section. */
    rig_free(rig);
}

static void an_error_names_the_invalid_setting(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    static const struct {
        const char *body, *expected;
    } rows[] = {
        {"{}", "found none of them"},
        {"{'groups': {}}", "groups: expected a list"},
        {"{'groups': [{'name': 'G1', 'identity': 1, 'server_address': '10.1.11.2', 'policy': ["
         "{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8'}, {'src': '10.0.0.1/8', 'dst': '10.0.0.0/8'}]}]}",
         "groups[0].policy[1].src"},
        {"{'groups': [{'name': 'G1', 'identity': 1, 'server_address': '10.1.11.2', 'policy': ["
         "{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8', 'protocol': 'tpc'}]}]}",
         "groups[0].policy[0].protocol"},
        {"{'psk': [{'peer': '10.9.0.0/16', 'keep': true}]}", "psk 10.9.0.0/16"},
        {"{'psk': [{'peer': '10.1.13.2', 'secret': null}]}", "psk[0].secret: expected a value"},
        {"{'psk': [{'peer': '10.1.13.2', 'secret_file': '/etc/passwd'}]}", "does not include the content"},
        {"{'conf': 'groups = (\\n{ name = 5; } );', 'name': 'g.conf'}", "g.conf:2: groups[0].name"},
        {"{'conf': 'groups = (\\n{ name =', 'name': 'g.conf'}", "unexpected end of file"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        expect_reply(send_request(rig, POLICY_PUT, "", rows[i].body), 422, rows[i].expected);
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_patch_changes_what_it_names(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    expect_reply(
        send_request(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 3600}, 'members': ['10.1.0.0/16']}"),
        200, "tek.lifetime_s 3600, was 7200");
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    assert_int_equal(rig_g1(rig)->record.config.rule_count, 1);
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'members': null}"), 200, "\"changed\": true");
    assert_int_equal(rig_g1(rig)->record.config.rule_count, 0);
    expect_reply(send_request(rig, POLICY_PATCH, "G9", "{}"), 404, "no-such-group");
    expect_reply(
        send_request(
            rig, POLICY_PATCH, "",
            "{'psk': {'10.1.13.2': {'secret': 'new'}, '10.2.0.0/16': null, '10.3.0.0/16': {'secret': 'x'}}}"),
        200, "\"changed\": true");
    expect_secret(rig, "10.1.13.2", "new");
    expect_secret(rig, "10.1.14.2", RIG_PSK);
    expect_secret(rig, "10.3.0.1", "x");
    struct addr removed = addr_v4(10, 2, 0, 9);
    assert_null(ks_psk_for_peer(&rig->state, &removed));
    expect_reply(send_request(rig, POLICY_PATCH, "", "{'groups': []}"), 400, "each an object of changes");
    expect_reply(send_request(rig, POLICY_PATCH, "", "{'node': {}}"), 400, "each an object of changes");
    assert_int_equal(revision(rig), 5);
    rig_free(rig);
}

static void a_change_to_an_older_revision_is_a_conflict(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct policy_input input = {.verb = POLICY_PATCH, .group = "G1", .has_match = true, .match = 2};
    expect_reply(send_input(rig, input, "{'tek': {'lifetime_s': 3600}}"), 200, "\"revision\": 3");
    expect_reply(send_input(rig, input, "{'tek': {'lifetime_s': 1800}}"), 409, "newer-revision");
    input.match = 3;
    expect_reply(send_input(rig, input, "{'tek': {'lifetime_s': 1800}}"), 200, "\"revision\": 4");
    rig_free(rig);
}

/* dir is a template for mkdtemp. */
static struct rig *bootstrap_with_store(char *dir)
{
    struct rig *rig = rig_new();
    assert_non_null(mkdtemp(dir));
    assert_ok(store_open(&rig->store, dir, &(bool){false}));
    rig->core->ports.store = rig_store;
    return bootstrap_with(rig, 0);
}

static void free_with_store(struct rig *rig, const char *dir)
{
    struct store *store = rig->store;
    rig_free(rig);
    store_close(store);
    assert_int_equal(test_remove_tree(dir), 0);
}

#define ADD_G2(identity)                                                                                     \
    "'groups': {'G2': {'identity': " #identity                                                               \
    ", 'server_address': '10.1.11.2', 'tek': {'lifetime_s': 3600}, 'policy': [{'src': '10.0.0.0/8'}]}}"
#define ADD_KEY(peer) "'psk': {'" peer "': {'secret': 'the key of a new site'}}"

/* Each change is repeated at once, and again after all later ones. */
static void a_repeated_change_returns_its_first_result(void **state)
{
    (void)state;
    static const struct {
        struct policy_input input;
        const char *body;
    } rows[] = {
        {{.verb = POLICY_PUT}, "{'psk': [{'peer': '10.1.13.2', 'secret': 'short'}]}"},
        {{.verb = POLICY_PATCH, .has_match = true, .match = 3}, "{" ADD_G2(7) "}"},
        {{.verb = POLICY_PATCH, .group = "G2", .revision = 4}, "{'tek': {'lifetime_s': 5400}}"},
        {{.verb = POLICY_PATCH, .group = "G2", .previewed = 5}, "{'tek': {'lifetime_s': 1800}}"},
        {{.verb = POLICY_PATCH, .group = "G2"}, "{'name': 'G3'}"},
        {{.verb = POLICY_UNDO, .revision = 7}, "{}"},
        {{.verb = POLICY_ROLLBACK, .revision = 5}, "{}"},
        {{.verb = POLICY_PATCH, .group = "G2"}, "null"},
        {{.verb = POLICY_PATCH}, "{" ADD_KEY("10.9.0.1") "}"},
        {{.verb = POLICY_PUT, .has_match = true}, "{'psk': [{'peer': '10.1.13.2', 'keep': true}]}"},
        {{.verb = POLICY_PATCH}, "{" ADD_G2(8) "," ADD_KEY("10.9.0.2") "}"},
        {{.verb = POLICY_PATCH}, "{'groups': {'G2': {'name': 'G3'}}, 'psk': {'10.1.13.2': null}}"},
    };
    static const char *const fields[] = {"revision", "changed", "changes", "findings", "coverage"};
    struct reply *first[ARRAY_LEN(rows)] = {0};
    char dir[] = "/tmp/policy-request-XXXXXX";
    struct rig *rig = bootstrap_with_store(dir);
    for (size_t step = 0; step < 3 * ARRAY_LEN(rows); step++) {
        size_t i = step < 2 * ARRAY_LEN(rows) ? step / 2 : step % ARRAY_LEN(rows);
        struct policy_input input = rows[i].input;
        input.author.change_id[0] = (uint8_t)(i + 1);
        input.author.consent.readmit = true;
        struct reply *reply = send_input(rig, input, rows[i].body);
        if (reply->status != 200)
            fail_msg("row %zu, step %zu: %s", i, step, json_dumps(reply->body, 0));
        if (first[i] == NULL) {
            first[i] = reply;
            continue;
        }
        for (size_t j = 0; j < ARRAY_LEN(fields); j++)
            if (!json_equal(json_object_get(reply->body, fields[j]),
                            json_object_get(first[i]->body, fields[j])))
                fail_msg("row %zu, step %zu: %s differs: %s", i, step, fields[j], json_dumps(reply->body, 0));
        reply_free(reply);
    }
    assert_int_equal(revision(rig), 2 + ARRAY_LEN(rows));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        reply_free(first[i]);
    free_with_store(rig, dir);
}

static void an_invalid_merge_is_reported_only_if_it_is_not_forbidden(void **state)
{
    (void)state;
    char dir[] = "/tmp/policy-request-XXXXXX";
    struct rig *rig = bootstrap_with_store(dir);
    expect_reply(send_request(rig, POLICY_PATCH, "", "{" ADD_G2(7) "," ADD_KEY("10.9.0.1") "}"), 200,
                 "\"revision\": 3");
    expect_reply(send_request(rig, POLICY_PATCH, "", "{'psk': {'10.9.0.1': null}}"), 200, "\"revision\": 4");
    /* Each of these patches of revision 2 would result in two groups named G2. */
    for (int dry_run = 0; dry_run <= 1; dry_run++) {
        const struct policy_input input = {
            .verb = POLICY_PATCH, .revision = 2, .author.groups_only = true, .dry_run = dry_run};
        expect_reply(send_input(rig, input, "{" ADD_G2(8) "," ADD_KEY("10.9.0.1") "}"), 403,
                     "Changing psk requires crypto-officer");
        expect_reply(send_input(rig, input, "{" ADD_G2(8) "," ADD_KEY("10.9.0.2") "}"), 403,
                     "Changing psk requires crypto-officer");
        expect_reply(send_input(rig, input, "{" ADD_G2(8) "}"), 422, "duplicate group name G2");
    }
    assert_int_equal(revision(rig), 4);
    free_with_store(rig, dir);
}

#define G1_FILE(settings)                                                                                    \
    "{'conf': 'groups = ({ name = \\'G1\\'; identity = 3333; server_address = \\'10.1.11.2\\'; " settings    \
    " policy = ({ src = \\'0.0.0.0/0\\'; }); });'}"

static void a_loss_of_protection_needs_confirmation_once_the_group_has_a_member(void **state)
{
    (void)state;
    static const struct {
        const char *patch, *effect;
    } rows[] = {
        {"{'mode': 'passive'}", "group G1: members start to accept cleartext"},
        {"{'mode': 'receive-only'}", "group G1: stops being encrypted: ip 0.0.0.0/0"},
        {"{'policy': [{'src': '0.0.0.0/1'}]}", "except ip 0.0.0.0/1 -> 0.0.0.0/0"},
        {"{'policy': [{'action': 'deny', 'protocol': 'tcp'}, {'src': '0.0.0.0/0'}]}", "encrypted: tcp"},
        {"{'identity': 9}", "group G1: is deleted"},
        {"null", "group G1: is deleted"},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        const bool has_member = i % 2 != 0;
        const char *patch = rows[i / 2].patch, *effect = rows[i / 2].effect;
        struct policy_input input = {.verb = POLICY_PATCH, .group = "G1", .author.consent.readmit = true};
        struct rig_member member = {0};
        struct rig *rig = bootstrap();
        expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '0.0.0.0/0'}]}"), 200, "");
        rig_pass(rig, 2000);
        if (has_member) {
            member_register(rig, &member, 13, 2);
            expect_reply(send_input(rig, input, patch), 409, "confirmation-required");
            expect_reply(send_input(rig, input, patch), 409, effect);
            input.dry_run = true;
            expect_reply(send_input(rig, input, patch), 200, "\"losses\": [\"group G1");
            input.dry_run = false;
            input.author.consent.confirm = true;
            member_close(&member);
        }
        assert_int_equal(revision(rig), 3);
        expect_reply(send_input(rig, input, patch), 200, "\"revision\": 4");
        rig_free(rig);
    }
}

static void a_group_whose_only_member_was_evicted_still_needs_confirmation(void **state)
{
    (void)state;
    char dir[] = "/tmp/policy-request-XXXXXX";
    struct rig *rig = bootstrap_with_store(dir);
    struct rig_member member = {0};
    rig_pass(rig, 2000);
    member_register(rig, &member, 13, 2);
    member_close(&member);
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'members': ['10.9.0.1']}"), 200, "");
    rig_pass(rig, 600000);
    assert_int_equal(rig_g1(rig)->members.count + rig_g1(rig)->former.count + rig_g1(rig)->absent.count, 0);
    expect_reply(
        send_input(rig, (struct policy_input){.verb = POLICY_PATCH, .group = "G1"}, "{'mode': 'passive'}"),
        409, "confirmation-required");
    free_with_store(rig, dir);
}

static void restoring_access_needs_readmit_whatever_the_base(void **state)
{
    (void)state;
    static const char both[] = "{'psk': {'10.9.0.1': {'secret': 'one'}, '10.9.0.2': {'secret': 'two'}}}";
    static const struct {
        struct policy_input input;
        const char *body;
    } rows[] = {
        {{.verb = POLICY_PATCH}, both},
        {{.verb = POLICY_PATCH, .has_match = true, .match = 4}, both},
        {{.verb = POLICY_PATCH, .revision = 2}, both},
        {{.verb = POLICY_UNDO, .revision = 4}, "{}"},
        {{.verb = POLICY_ROLLBACK, .revision = 3}, "{}"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char dir[] = "/tmp/policy-request-XXXXXX";
        struct rig *rig = bootstrap_with_store(dir);
        struct policy_input input = rows[i].input;
        input.author.consent.confirm = true;
        expect_reply(send_request(rig, POLICY_PATCH, "", both), 200, "\"revision\": 3");
        expect_reply(send_request(rig, POLICY_PATCH, "", "{'psk': {'10.9.0.1': null, '10.9.0.2': null}}"),
                     200, "\"revision\": 4");
        expect_reply(send_input(rig, input, rows[i].body), 409, "readmission-required");
        expect_reply(send_input(rig, input, rows[i].body), 409, "deleted pre-shared key for 10.9.0.1/32");
        expect_reply(send_input(rig, input, rows[i].body), 409, "deleted pre-shared key for 10.9.0.2/32");
        input.dry_run = true;
        expect_reply(send_input(rig, input, rows[i].body), 200, "\"restores\": [\"deleted pre-shared key");
        expect_reply(send_request(rig, POLICY_PATCH, "", "{" ADD_KEY("10.9.0.3") "}"), 200,
                     "\"revision\": 5");
        input.dry_run = false;
        input.match = 5;
        input.author.consent = (struct policy_consent){.readmit = true};
        expect_reply(send_input(rig, input, rows[i].body), 200, "\"revision\": 6");
        free_with_store(rig, dir);
    }
}

static void undoing_a_wider_member_list_readmits_nobody(void **state)
{
    (void)state;
    char dir[] = "/tmp/policy-request-XXXXXX";
    struct rig *rig = bootstrap_with_store(dir);
    struct policy_input widen = {.verb = POLICY_PATCH, .group = "G1", .author.consent.readmit = true};
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'members': ['10.1.13.0/24']}"), 200,
                 "\"revision\": 3");
    expect_reply(send_input(rig, widen, "{'members': ['10.1.0.0/16']}"), 200, "\"revision\": 4");
    expect_reply(send_input(rig, (struct policy_input){.verb = POLICY_UNDO, .revision = 4}, "{}"), 200,
                 "\"revision\": 5");
    free_with_store(rig, dir);
}

static void a_file_raises_the_mode_but_never_lowers_it(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    const struct policy_input input = {.verb = POLICY_PUT, .has_match = true, .author.consent = {true, true}};
    expect_reply(send_input(rig, input, G1_FILE("mode = \\'passive\\';")), 200,
                 "mode passive in the file is ignored");
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_ENCRYPT);
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'mode': 'receive-only'}"), 200, "\"changed\": true");
    expect_reply(send_input(rig, input, G1_FILE("mode = \\'passive\\';")), 200, "\"changed\": true");
    assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_PASSIVE);
    rig_free(rig);
}

static void a_dry_run_lists_changes_without_making_them(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct policy_input input = {.verb = POLICY_PUT, .dry_run = true};
    expect_reply(send_input(rig, input, "{'groups': []}"), 200, "group G1");
    expect_reply(send_input(rig, input, "{'groups': []}"), 200,
                 "\"rekeys\": []"); /* A deleted group is not rekeyed. */
    core_ready(rig->core, false);   /* A dry run needs no quorum. */
    expect_reply(send_input(rig, input, "{'psk': []}"), 200, "pre-shared key for 10.1.13.2");
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_dry_run_names_incompatible_members(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct rig_member member = {0};
    struct policy_input input = {.verb = POLICY_PATCH, .group = "G1", .dry_run = true};
    rig_pass(rig, 2000);
    member_register(rig, &member, 13, 2);
    struct identity identity = identity_from_addr(&member.at.addr);
    struct ks_member *row = (struct ks_member *)(uintptr_t)ks_group_member(rig_g1(rig), &identity);
    row->record.peer_level = PEER_FOREIGN;
    expect_reply(send_input(rig, input, "{'tek': {'lifetime_s': 3600}}"), 200,
                 "\"rekeys\": []"); /* A new lifetime needs no rekey. */
    expect_reply(send_input(rig, input, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8'}]}"), 200,
                 "\"members_unable\": 0");
    expect_reply(
        send_input(
            rig, input,
            "{'policy': [{'action': 'deny', 'protocol': 'tcp', 'dst_port': 22}, {'src': '10.0.0.0/8'}]}"),
        200, "[{\"member\": \"10.1.13.2\", \"why\": \"it encrypts traffic that these entries deny: 1\"}]");
    assert_int_equal(revision(rig), 2);
    member_close(&member);
    rig_free(rig);
}

/* Patches G1, and returns the time of day at which the reply says that its members are rekeyed. */
static uint64_t rekey_time_ms(struct rig *rig, const char *body)
{
    unsigned hours = 0, minutes = 0, seconds = 0, ms = 0;
    struct reply *reply = send_request(rig, POLICY_PATCH, "G1", body);
    const json_t *first = json_array_get(json_object_get(reply->body, "arrives"), 0);
    const char *time = json_string_value(json_object_get(first, "told"));
    assert_non_null(time);
    /* NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): no field can overflow. */
    assert_int_equal(sscanf(strchr(time, 'T'), "T%u:%u:%u.%uZ", &hours, &minutes, &seconds, &ms), 4);
    reply_free(reply);
    return (((uint64_t)hours * 60 + minutes) * 60 + seconds) * 1000 + ms;
}

static bool is_distributed(const struct rig *rig)
{
    return rig_g1(rig)->record.distributed_version == rig_g1(rig)->record.policy_version;
}

static void the_reply_says_when_members_receive_the_change(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct rig_member member = {0};
    rig_pass(rig, 2000);
    member_register(rig, &member, 13, 2);
    uint64_t now_ms = rekey_time_ms(rig, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8'}]}");
    rig_pass(rig, 100);
    assert_true(is_distributed(rig));
    /* The next rekey waits until this one has been retransmitted. */
    uint64_t next_ms = rekey_time_ms(rig, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/9'}]}");
    assert_in_range(next_ms - now_ms, 5000, 60000);
    rig_pass(rig, next_ms - now_ms - 1000);
    assert_false(is_distributed(rig));
    rig_pass(rig, 1100);
    assert_true(is_distributed(rig));
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 600}}"), 200,
                 "\"told\": null, \"lifetime_from\": \"");
    member_close(&member);
    rig_free(rig);
}

/* The path of a setting counts from 0, like a JSON array. The message counts entries from 1, like the log. */
static void an_error_names_the_invalid_acl_entry(void **state)
{
    static const struct {
        const char *entries, *place, *expected;
    } rows[] = {
        {"{'src': '10.0.0.1/8'}", "policy[0].src", "10.0.0.1/8"},
        {"{'src': '10.0.0.0/8'}, {'src': '10.1.0.0/33'}", "policy[1].src", "10.1.0.0/33"},
        {"{'src': '10.0.0.0/8', 'protocol': 'osfp'}", "policy[0].protocol", "osfp"},
        {"{'src': '10.0.0.0/8', 'protocol': 256}", "policy[0].protocol", "255"},
        {"{'src': '10.0.0.0/8', 'dst_port': 5}", "policy[0]", "tcp"},
        {"{'src': '10.0.0.0/8'}, {'src': '10.0.0.0/8'}", "policy[1]", "entry 2 duplicates entry 1"},
        {"{'src': '10.0.0.0/8'}, {'src': '10.1.0.0/16', 'action': 'deny'}", "policy[1]",
         "entry 2 never matches: entry 1"},
        {"{'src': '10.0.0.0/8', 'action': 'deny'}", "policy", "at least one permit entry"},
        {"{'src': '10.0.0.0/8', 'dst': '2001:db8::/32'}", "policy[0]", "the same IP version"},
    };
    (void)state;
    struct rig *rig = bootstrap();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char body[300];
        snprintf(body, sizeof(body), "{'policy': [%s]}", rows[i].entries);
        expect_reply(send_request(rig, POLICY_PATCH, "G1", body), 422, rows[i].place);
        expect_reply(send_request(rig, POLICY_PATCH, "G1", body), 422, rows[i].expected);
    }
    expect_reply(
        send_request(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '10.0.0.0/8'}, {'src': '10.1.0.0/16'}]}"),
        200, "group G1: entry 2 is redundant"); /* It is accepted with a warning. */
    rig_free(rig);
}

static void a_member_name_without_a_credential_causes_a_warning(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'members': ['vault.example.net', '10.1.0.0/16']}"),
                 200, "group G1: no member can register as vault.example.net");
    expect_reply(
        send_request(rig, POLICY_PATCH, "", "{'psk': {'10.1.13.2': {'names': ['vault.example.net']}}}"), 200,
        "pre-shared key for 10.1.13.2/32 may claim vault.example.net");
    expect_reply(send_request(rig, POLICY_SHOW, "", ""), 200, "\"names\": [\"vault.example.net\"]");
    expect_secret(rig, "10.1.13.2", RIG_PSK);
    struct addr branch = addr_v4(10, 1, 13, 2);
    assert_string_equal(ks_psk_for_peer(&rig->state, &branch)->names, "vault.example.net");
    rig_free(rig);
}

static void an_acl_change_warns_about_shared_teks(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct reply *before = send_request(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '10.0.0.0/8'}]}");
    assert_int_equal(json_array_size(json_object_get(before->body, "findings")), 0);
    reply_free(before);
    follow_upstream(rig);
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '172.16.0.0/12'}]}"), 200,
                 "group G1 shares its TEKs with external key servers");
    struct reply *other = send_request(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 3000}}");
    assert_int_equal(json_array_size(json_object_get(other->body, "findings")), 0);
    reply_free(other);
    rig_free(rig);
}

static void a_server_without_quorum_suggests_the_others(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    add_node(rig, 0x44, addr_v4(10, 1, 12, 2));
    core_ready(rig->core, false);
    expect_reply(send_request(rig, POLICY_PUT, "", "{'groups': []}"), 503, "10.1.12.2");
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_patch_of_a_long_key_list_leaves_the_other_keys_alone(void **state)
{
    (void)state;
    static char body[(POLICY_PSK_MANY + 2) * 64];
    struct rig *rig = bootstrap();
    size_t len = (size_t)snprintf(body, sizeof(body), "{'psk': {");
    for (unsigned i = 0; i < POLICY_PSK_MANY; i++)
        len += (size_t)snprintf(body + len, sizeof(body) - len, "'10.7.%u.%u': {'secret': 'key %u'},",
                                i / 250, i % 250, i);
    snprintf(body + len, sizeof(body) - len,
             "'10.8.0.0/16': {'secret': 'wide', 'names': ['a.example.net']}}}");
    expect_reply(send_request(rig, POLICY_PATCH, "", body), 200, "\"changed\": true");
    size_t count = rig->state.policy_psk_count;
    static const struct {
        const char *body;
        unsigned status;
        const char *expected;
    } rows[] = {
        {"{'psk': {'10.8.0.1': {'secret': 'one'}, '10.8.0.2': {'secret': 'two'}}}", 200,
         "instead of the key for 10.8.0.0/16"},
        {"{'psk': {'10.7.0.1/32': {'secret': 'new'}}}", 200, "\"count\": 1,"},
        {"{'psk': {'10.7.0.2': null}}", 200, "\"count\": 1,"},
        {"{'psk': {'10.7.0.3': {'secret': 'key 3'}}}", 200, "\"changed\": false"},
        {"{'psk': {'10.7.0.3': {'peer': '10.7.0.4', 'secret': 'duplicate'}}}", 422, "psk"},
        {"{'groups': {'G1': {'members': ['a.example.net']}}}", 200, "\"findings\": []"},
        {"{'psk': {'10.8.0.0/16': null}}", 200, "no member can register as a.example.net"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        expect_reply(send_request(rig, POLICY_PATCH, "", rows[i].body), rows[i].status, rows[i].expected);
    assert_int_equal(rig->state.policy_psk_count, count);
    expect_secret(rig, "10.7.0.1", "new");
    expect_secret(rig, "10.7.0.4", "key 4");
    expect_secret(rig, "10.8.0.2", "two");
    expect_reply(send_request(rig, POLICY_SHOW, "", ""), 200, "10.7.1.249");
    rig_free(rig);
}

static void a_network_without_a_length_causes_a_warning_once(void **state)
{
    static const char *const none = "\"findings\": []";
    const char *const rows[][2] = {
        {"{'policy': [{'src': ' 0.0.0.0 ', 'dst': '10.0.0.0/8'}]}", "has no prefix length"},
        {"{'policy': [{'src': '2001:db8::', 'dst': '2001:db8::'}]}", "/128 for a host"},
        {"{'policy': [{'src': '::', 'dst': '::'}]}", "/128 for a host"},
        {"{'policy': [{'src': '2001:db8::100', 'dst': '2001:db8::100'}]}", none},
        {"{'policy': [{'src': '10.20.0.1', 'dst': '10.20.0.1'}]}", none},
        {"{'policy': [{'src': '10.30.0.0/32', 'dst': '10.30.0.0/32'}]}", none},
        {"{'policy': [{'src': '10.20.0.0', 'dst': '10.20.0.0'}]}",
         "G1: policy: entry 1: dst \\\"10.20.0.0\\\" has no"},
        {"{'tek': {'lifetime_s': 3600}}", none}, /* A patch parses the exported ACL again. */
    };
    (void)state;
    struct rig *rig = bootstrap();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        expect_reply(send_request(rig, POLICY_PATCH, "G1", rows[i][0]), 200, rows[i][1]);
    expect_reply(send_request(rig, POLICY_SHOW, "", ""), 200, "10.20.0.0/32");
    rig_free(rig);
}

static void eight_bit_sender_ids_cause_a_warning(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct policy_input input = {.verb = POLICY_PATCH, .group = "G1", .dry_run = true};
    expect_reply(send_input(rig, input, "{'tek': {'transform': 'aes256-gcm16', 'sid_bits': 8}}"), 200,
                 "can interrupt traffic. Use 16");
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'replay': {'window_ms': 0}}"), 200,
                 "off, was default");
    expect_reply(send_input(rig, input, "{'tek': {'transform': 'aes256-gcm16', 'sid_bits': 12}}"), 200,
                 "\"findings\": []");
    expect_reply(send_input(rig, input, "{'tek': {'transform': 'aes256-gcm16', 'sid_bits': 16}}"), 200,
                 "\"findings\": []");
    rig_free(rig);
}

static void a_new_group_gets_a_reserve_unless_it_sets_a_timer_or_serves_routers(UNUSED void **state)
{
    static const struct {
        const char *setting;
        uint32_t reserve_s, tek_s, kek_s;
    } rows[] = {
        {"'tek': {'runway': 1}", 43200, 86400, 172800}, {"'tek': {'lifetime_s': 600}", 0, 600, 86400},
        {"'tek': {'reserve_s': 0}", 0, 3600, 86400},    {"'kek': {'lifetime_s': 7200}", 0, 3600, 7200},
        {"'profile': 'routers'", 0, 3600, 86400},
    };
    struct rig *rig = bootstrap();
    char name[GROUP_NAME_MAX], body[256];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        snprintf(name, sizeof(name), "N%zu", i);
        snprintf(body, sizeof(body),
                 "{'groups': {'%s': {'identity': %zu, 'server_address': '10.1.11.2', 'policy': [{}], %s}}}",
                 name, 100 + i, rows[i].setting);
        expect_reply(send_request(rig, POLICY_PATCH, "", body), 200, "added");
        const struct group_config *stored = &ks_state_group_by_name(&rig->state, name)->record.config;
        assert_int_equal(stored->reserve_s, rows[i].reserve_s);
        assert_int_equal(stored->tek_lifetime_s, rows[i].tek_s);
        assert_int_equal(stored->kek_lifetime_s, rows[i].kek_s);
    }
    expect_reply(send_request(rig, POLICY_PATCH, "N1", "{'tek': null, 'kek': null}"), 200, "\"count\": 0");
    rig_free(rig);
}

static void only_an_explicit_setting_turns_anti_replay_off(UNUSED void **state)
{
    static const char file[] = "{'revision': %llu, 'groups': [{'name': 'G1', 'identity': 3333, "
                               "'server_address': '10.1.11.2', 'policy': [{}]%s}]}";
    static const struct {
        const char *patch, *in_file; /* one of them */
        uint32_t window_ms;
        const char *reply;
    } steps[] = {
        {NULL, "", 30000, ""},
        {"{'tek': {'transform': 'aes256-gcm16', 'sid_bits': 12}}", NULL, 0, "no anti-replay by default"},
        {NULL, "", 30000, ""},
        {NULL, ", 'replay': {'window_ms': 60000}", 60000, "60000, was default"},
        {NULL, "", 60000, ""},
        {"{'replay': {'window_ms': 0}}", NULL, 0, "off, was 60000"},
        {"{'tek': {'runway': 1}}", NULL, 0, ""},
        {NULL, "", 0, ""},
        {"{'replay': null}", NULL, 30000, "default, was off"},
        {"{'legacy': true}", NULL, 0, "no anti-replay by default"},
        {NULL, ", 'replay': {'window_ms': 5000}", 5000, ""},
        {NULL, ", 'profile': 'routers'", 0, ""},
    };
    struct rig *rig = bootstrap();
    char body[256];
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        const bool is_patch = steps[i].patch != NULL;
        snprintf(body, sizeof(body), file, (unsigned long long)ks_revision_now(&rig->state),
                 is_patch ? "" : steps[i].in_file);
        expect_reply(is_patch ? send_request(rig, POLICY_PATCH, "G1", steps[i].patch)
                              : send_request(rig, POLICY_PUT, "", body),
                     200, steps[i].reply);
        assert_int_equal(group_replay_window_ms(&rig_g1(rig)->record), steps[i].window_ms);
    }
    rig_free(rig);
}

static void deleting_a_window_keeps_anti_replay_before_agents_report(UNUSED void **state)
{
    struct rig *rig = bootstrap();
    struct rig_member member = {};
    member_register(rig, &member, 13, 2); /* It sends no report. */
    member_close(&member);
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'replay': {'window_ms': 60000}}"), 200, "");
    expect_reply(send_request(rig, POLICY_PATCH, "G1", "{'replay': null}"), 200, "default, was 60000");
    assert_int_equal(group_replay_window_ms(&rig_g1(rig)->record), 30000);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deleting_a_window_keeps_anti_replay_before_agents_report),
        cmocka_unit_test(only_an_explicit_setting_turns_anti_replay_off),
        cmocka_unit_test(a_new_group_gets_a_reserve_unless_it_sets_a_timer_or_serves_routers),
        cmocka_unit_test(the_shown_policy_has_no_secrets_and_can_be_submitted_unchanged),
        cmocka_unit_test(special_characters_in_secrets_are_preserved),
        cmocka_unit_test(an_error_names_the_invalid_setting),
        cmocka_unit_test(a_patch_changes_what_it_names),
        cmocka_unit_test(a_patch_of_a_long_key_list_leaves_the_other_keys_alone),
        cmocka_unit_test(a_change_to_an_older_revision_is_a_conflict),
        cmocka_unit_test(a_repeated_change_returns_its_first_result),
        cmocka_unit_test(an_invalid_merge_is_reported_only_if_it_is_not_forbidden),
        cmocka_unit_test(a_loss_of_protection_needs_confirmation_once_the_group_has_a_member),
        cmocka_unit_test(a_group_whose_only_member_was_evicted_still_needs_confirmation),
        cmocka_unit_test(restoring_access_needs_readmit_whatever_the_base),
        cmocka_unit_test(undoing_a_wider_member_list_readmits_nobody),
        cmocka_unit_test(a_file_raises_the_mode_but_never_lowers_it),
        cmocka_unit_test(a_dry_run_lists_changes_without_making_them),
        cmocka_unit_test(an_error_names_the_invalid_acl_entry),
        cmocka_unit_test(a_dry_run_names_incompatible_members),
        cmocka_unit_test(the_reply_says_when_members_receive_the_change),
        cmocka_unit_test(a_member_name_without_a_credential_causes_a_warning),
        cmocka_unit_test(an_acl_change_warns_about_shared_teks),
        cmocka_unit_test(a_network_without_a_length_causes_a_warning_once),
        cmocka_unit_test(eight_bit_sender_ids_cause_a_warning),
        cmocka_unit_test(a_server_without_quorum_suggests_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
