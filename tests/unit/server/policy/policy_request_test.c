/* policy_request_test.c - what the API asks of the policy, against a core and a replicated state. */
#include "api/view/conf_text.h"
#include "cluster/state/ks_psk.h"
#include "proto/wire/vendor_id.h"
#include "server/policy/policy_request.h"
#include "tests/unit/api/described.h"
#include "tests/unit/server/member.h"
#include "tests/unit/server/policy/policy_rig.h"

static void on_done(void *done, bool raced)
{
    assert_false(raced);
    *(bool *)done = true;
}

static void reply_free(struct reply *reply)
{
    reply_close(reply);
    free(reply);
}

/* By which path of the API it is asked. */
static const char *const route_names[] = {
    [POLICY_SHOW] = "policy_show", [POLICY_DIFF] = "policy_diff",   [POLICY_HISTORY] = "policy_revisions",
    [POLICY_PUT] = "policy_put",   [POLICY_PATCH] = "policy_patch", [POLICY_ROLLBACK] = "policy_rollback",
    [POLICY_UNDO] = "policy_undo"};

/* The answer to a request with that body (JSON with ' for "), which is as described; the caller frees it. */
static struct reply *ask_with(struct rig *rig, struct policy_input asked, const char *body)
{
    struct reply *reply = calloc(1, sizeof(*reply));
    bool done = false;
    char *text = strdup(body);
    for (char *p = text; *p != '\0'; p++)
        if (*p == '\'')
            *p = '"';
    asked.body = json_loads(text, 0, NULL);
    if (*body != '\0')
        assert_non_null(asked.body);
    free(text);
    assert_ok(policy_request(rig->core, NULL, &asked, reply, on_done, &done));
    rig_settle(rig);
    assert_true(done);
    json_decref(asked.body);
    if (!reply->is_text)
        assert_answer_described(route_names[asked.verb], reply->status, reply->body);
    return reply;
}

static struct reply *ask(struct rig *rig, enum policy_verb verb, const char *group, const char *body)
{
    struct policy_input mail = {.verb = verb};
    snprintf(mail.group, sizeof(mail.group), "%s", group);
    return ask_with(rig, mail, body);
}

static void expect(struct reply *reply, unsigned status, const char *words)
{
    char *text = json_dumps(reply->body, JSON_ENCODE_ANY);
    if (reply->status != status || strstr(text, words) == NULL)
        fail_msg("status %u, wanted %u with \"%s\": %s", reply->status, status, words, text);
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

static void the_policy_is_shown_without_secrets_and_can_be_put_back(void **state)
{
    (void)state;
    struct rig *rig = founded();
    struct reply *shown = ask(rig, POLICY_SHOW, "", "");
    char *text = json_dumps(shown->body, 0);
    assert_int_equal(shown->status, 200);
    assert_string_equal(shown->tag, "\"2\"");
    assert_null(strstr(text, RIG_PSK));
    expect(ask(rig, POLICY_PUT, "", text), 200, "\"changed\": false");
    assert_int_equal(revision(rig), 2);
    expect_secret(rig, "10.1.13.2", RIG_PSK);
    free(text);
    reply_free(shown);
    rig_free(rig);
}

static void text_of_users_stays_text(void **state)
{
    (void)state;
    struct rig *rig = founded();
    expect(
        ask(rig, POLICY_PUT, "",
            "{'psk': [{'peer': '10.1.13.2', 'secret': 'a \\'b\\' \\\\ c\\nd'},"
            "{'peer': '10.1.14.0/24', 'secret': '\\u00e9\\u6771'}, {'peer': '10.2.0.0/16', 'keep': true}]}"),
        200, "\"changed\": true");
    expect_secret(rig, "10.1.13.2", "a \"b\" \\ c\nd");
    expect_secret(rig, "10.1.14.9", "\xc3\xa9\xe6\x9d\xb1");
    expect_secret(rig, "10.2.0.9", RIG_PSK);
    assert_non_null(rig_g1(rig)); /* of which nothing was said */
    rig_free(rig);
}

static void what_is_wrong_is_named_with_its_place(void **state)
{
    (void)state;
    struct rig *rig = founded();
    static const struct {
        const char *body, *words;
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
        expect(ask(rig, POLICY_PUT, "", rows[i].body), 422, rows[i].words);
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_patch_changes_what_it_names(void **state)
{
    (void)state;
    struct rig *rig = founded();
    expect(ask(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 3600}, 'members': ['10.1.0.0/16']}"), 200,
           "tek.lifetime_s 3600, was 7200");
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    assert_int_equal(rig_g1(rig)->record.config.rule_count, 1);
    expect(ask(rig, POLICY_PATCH, "G1", "{'members': null}"), 200, "\"changed\": true");
    assert_int_equal(rig_g1(rig)->record.config.rule_count, 0);
    expect(ask(rig, POLICY_PATCH, "G9", "{}"), 404, "no-such-group");
    expect(
        ask(rig, POLICY_PATCH, "",
            "{'psk': {'10.1.13.2': {'secret': 'new'}, '10.2.0.0/16': null, '10.3.0.0/16': {'secret': 'x'}}}"),
        200, "\"changed\": true");
    expect_secret(rig, "10.1.13.2", "new");
    expect_secret(rig, "10.1.14.2", RIG_PSK);
    expect_secret(rig, "10.3.0.1", "x");
    struct addr gone = addr_v4(10, 2, 0, 9);
    assert_null(ks_psk_for_peer(&rig->state, &gone));
    expect(ask(rig, POLICY_PATCH, "", "{'groups': []}"), 400, "each an object of changes");
    expect(ask(rig, POLICY_PATCH, "", "{'node': {}}"), 400, "each an object of changes");
    assert_int_equal(revision(rig), 5);
    rig_free(rig);
}

static void an_act_for_an_older_revision_is_a_conflict(void **state)
{
    (void)state;
    struct rig *rig = founded();
    struct policy_input mail = {
        .verb = POLICY_PATCH, .group = "G1", .has_match = true, .match = 2, .act = {1}};
    expect(ask_with(rig, mail, "{'tek': {'lifetime_s': 3600}}"), 200, "\"revision\": 3");
    expect(ask_with(rig, mail, "{'tek': {'lifetime_s': 3600}}"), 200,
           "\"revision\": 3"); /* the answer was lost */
    memset(mail.act, 2, sizeof(mail.act));
    expect(ask_with(rig, mail, "{'tek': {'lifetime_s': 1800}}"), 409, "newer-revision");
    mail.match = 3;
    expect(ask_with(rig, mail, "{'tek': {'lifetime_s': 1800}}"), 200, "\"revision\": 4");
    rig_free(rig);
}

static void a_dry_run_tells_and_changes_nothing(void **state)
{
    (void)state;
    struct rig *rig = founded();
    struct policy_input mail = {.verb = POLICY_PUT, .dry_run = true};
    expect(ask_with(rig, mail, "{'groups': []}"), 200, "group G1");
    expect(ask_with(rig, mail, "{'groups': []}"), 200, "\"rekeys\": []"); /* it has nobody to tell */
    core_ready(rig->core, false);                                         /* it needs nobody */
    expect(ask_with(rig, mail, "{'psk': []}"), 200, "pre-shared key for 10.1.13.2");
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_dry_run_names_the_members_that_cannot_take_it(void **state)
{
    (void)state;
    struct rig *rig = founded();
    struct rig_member m = {0};
    struct policy_input mail = {.verb = POLICY_PATCH, .group = "G1", .dry_run = true};
    rig_pass(rig, 2000);
    member_register(rig, &m, 13, 2);
    struct identity identity = identity_from_addr(&m.at.addr);
    struct ks_member *row = (struct ks_member *)(uintptr_t)ks_group_member(rig_g1(rig), &identity);
    row->record.peer_level = PEER_FIRST; /* as if it were a gm-agent of before */
    expect(ask_with(rig, mail, "{'tek': {'lifetime_s': 3600}}"), 200,
           "\"rekeys\": []"); /* with the next keys */
    expect(ask_with(rig, mail, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8'}]}"), 200,
           "\"members_unable\": 0");
    expect(ask_with(
               rig, mail,
               "{'policy': [{'action': 'deny', 'protocol': 'tcp', 'dst_port': 22}, {'src': '10.0.0.0/8'}]}"),
           200, "[{\"member\": \"10.1.13.2\", \"why\": \"it encrypts traffic that these entries deny: 1\"}]");
    assert_int_equal(revision(rig), 2);
    member_close(&m);
    rig_free(rig);
}

/* Milliseconds of the day at which the members are told, by the answer to a change that reaches them. */
static uint64_t told_at(struct rig *rig, const char *body)
{
    unsigned h = 0, m = 0, s = 0, ms = 0;
    struct reply *reply = ask(rig, POLICY_PATCH, "G1", body);
    const json_t *first = json_array_get(json_object_get(reply->body, "arrives"), 0);
    const char *told = json_string_value(json_object_get(first, "told"));
    assert_non_null(told);
    assert_int_equal(sscanf(strchr(told, 'T'), "T%u:%u:%u.%uZ", &h, &m, &s, &ms), 4);
    reply_free(reply);
    return ((h * 60 + m) * 60 + s) * 1000 + ms;
}

static bool all_told(const struct rig *rig)
{
    return rig_g1(rig)->record.distributed_version == rig_g1(rig)->record.policy_version;
}

static void an_act_says_when_members_have_it(void **state)
{
    (void)state;
    struct rig *rig = founded();
    struct rig_member m = {0};
    rig_pass(rig, 2000);
    member_register(rig, &m, 13, 2);
    uint64_t now_ms = told_at(rig, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/8'}]}");
    rig_pass(rig, 100);
    assert_true(all_told(rig));
    /* the next one waits until this rekey has been repeated */
    uint64_t next_ms = told_at(rig, "{'policy': [{'src': '10.0.0.0/8', 'dst': '10.0.0.0/9'}]}");
    assert_in_range(next_ms - now_ms, 5000, 60000);
    rig_pass(rig, next_ms - now_ms - 1000);
    assert_false(all_told(rig));
    rig_pass(rig, 1100);
    assert_true(all_told(rig));
    expect(ask(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 600}}"), 200,
           "\"told\": null, \"lifetime_from\": \"");
    member_close(&m);
    rig_free(rig);
}

/* Of a request in JSON: the place counts from 0, as its arrays do; the words count entries from 1, as the log does. */
static void a_bad_entry_is_named_with_its_place(void **state)
{
    static const struct {
        const char *entries, *place, *words;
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
    struct rig *rig = founded();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char body[300];
        snprintf(body, sizeof(body), "{'policy': [%s]}", rows[i].entries);
        expect(ask(rig, POLICY_PATCH, "G1", body), 422, rows[i].place);
        expect(ask(rig, POLICY_PATCH, "G1", body), 422, rows[i].words);
    }
    expect(ask(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '10.0.0.0/8'}, {'src': '10.1.0.0/16'}]}"), 200,
           "group G1: entry 2 is redundant"); /* taken, with a word */
    rig_free(rig);
}

static void a_name_that_nobody_can_prove_is_found(void **state)
{
    (void)state;
    struct rig *rig = founded();
    expect(ask(rig, POLICY_PATCH, "G1", "{'members': ['vault.example.net', '10.1.0.0/16']}"), 200,
           "group G1: no member can register as vault.example.net");
    expect(ask(rig, POLICY_PATCH, "", "{'psk': {'10.1.13.2': {'names': ['vault.example.net']}}}"), 200,
           "pre-shared key for 10.1.13.2/32 may claim vault.example.net");
    expect(ask(rig, POLICY_SHOW, "", ""), 200, "\"names\": [\"vault.example.net\"]");
    expect_secret(rig, "10.1.13.2", RIG_PSK);
    struct addr branch = addr_v4(10, 1, 13, 2);
    assert_string_equal(ks_psk_for_peer(&rig->state, &branch)->names, "vault.example.net");
    rig_free(rig);
}

static void other_entries_than_those_of_other_key_servers_are_found(void **state)
{
    (void)state;
    struct rig *rig = founded();
    const struct ks_group *group = rig_g1(rig);
    const struct command follow = {
        .type = CMD_GROUP_LEADER,
        .u.group_leader = {.group_id = group->record.id,
                           .epoch = rig->state.cluster.coop_epoch,
                           .term = group->upstream.term + 1,
                           .leader = LEADER_THERE,
                           .source = {.servers = {addr_v4(10, 9, 0, 1)}, .server_count = 1}}};
    struct reply *before = ask(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '10.0.0.0/8'}]}");
    assert_int_equal(json_array_size(json_object_get(before->body, "findings")), 0);
    reply_free(before);
    rig_apply(rig, &follow, NULL, NULL);
    assert_int_equal(group->upstream.leader, LEADER_THERE);
    expect(ask(rig, POLICY_PATCH, "G1", "{'policy': [{'src': '172.16.0.0/12'}]}"), 200,
           "group G1 shares its TEKs with external key servers");
    struct reply *other = ask(rig, POLICY_PATCH, "G1", "{'tek': {'lifetime_s': 3000}}");
    assert_int_equal(json_array_size(json_object_get(other->body, "findings")), 0);
    reply_free(other);
    rig_free(rig);
}

static void without_a_quorum_it_says_who_could(void **state)
{
    (void)state;
    struct rig *rig = founded();
    add_node(rig, 0x44, addr_v4(10, 1, 12, 2));
    core_ready(rig->core, false);
    expect(ask(rig, POLICY_PUT, "", "{'groups': []}"), 503, "10.1.12.2");
    assert_int_equal(revision(rig), 2);
    rig_free(rig);
}

static void a_patch_of_a_long_key_list_leaves_the_other_keys_alone(void **state)
{
    (void)state;
    static char body[(POLICY_PSK_MANY + 2) * 64];
    struct rig *rig = founded();
    size_t len = (size_t)snprintf(body, sizeof(body), "{'psk': {");
    for (unsigned i = 0; i < POLICY_PSK_MANY; i++)
        len += (size_t)snprintf(body + len, sizeof(body) - len, "'10.7.%u.%u': {'secret': 'key %u'},",
                                i / 250, i % 250, i);
    snprintf(body + len, sizeof(body) - len,
             "'10.8.0.0/16': {'secret': 'wide', 'names': ['a.example.net']}}}");
    expect(ask(rig, POLICY_PATCH, "", body), 200, "\"changed\": true");
    size_t count = rig->state.policy_psk_count;
    static const struct {
        const char *body;
        unsigned status;
        const char *words;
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
        expect(ask(rig, POLICY_PATCH, "", rows[i].body), rows[i].status, rows[i].words);
    assert_int_equal(rig->state.policy_psk_count, count);
    expect_secret(rig, "10.7.0.1", "new");
    expect_secret(rig, "10.7.0.4", "key 4");
    expect_secret(rig, "10.8.0.2", "two");
    expect(ask(rig, POLICY_SHOW, "", ""), 200, "10.7.1.249");
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_policy_is_shown_without_secrets_and_can_be_put_back),
        cmocka_unit_test(text_of_users_stays_text),
        cmocka_unit_test(what_is_wrong_is_named_with_its_place),
        cmocka_unit_test(a_patch_changes_what_it_names),
        cmocka_unit_test(a_patch_of_a_long_key_list_leaves_the_other_keys_alone),
        cmocka_unit_test(an_act_for_an_older_revision_is_a_conflict),
        cmocka_unit_test(a_dry_run_tells_and_changes_nothing),
        cmocka_unit_test(a_bad_entry_is_named_with_its_place),
        cmocka_unit_test(a_dry_run_names_the_members_that_cannot_take_it),
        cmocka_unit_test(an_act_says_when_members_have_it),
        cmocka_unit_test(a_name_that_nobody_can_prove_is_found),
        cmocka_unit_test(other_entries_than_those_of_other_key_servers_are_found),
        cmocka_unit_test(without_a_quorum_it_says_who_could),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
