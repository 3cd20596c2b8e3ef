/* "ksctl explain gm": failures as a key server sees them, from answers of the API. */
#include "tools/ksctl/explain_gm.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tools/ksctl/explain_gm.c" /* of the program, not of a library */
#include "tools/ksctl/render_server.c"
#include "tools/ksctl/value.c"

#define WELL "{\"ready\": true, \"reason\": \"\"}"
#define THREE(connected, ahead)                                                                              \
    "{\"nodes\": [{\"address\": \"10.1.11.2\", \"self\": true, \"connected\": false, \"clock_ahead_ms\": "   \
    "0},"                                                                                                    \
    " {\"address\": \"10.1.12.2\", \"self\": false, \"connected\": " connected                               \
    ", \"clock_ahead_ms\": " ahead "}]}"
#define TRACE(name, text)                                                                                    \
    "{\"name\": \"" name "\", \"text\": \"" text "\", \"time\": \"2026-12-23T22:00:00.000Z\"}"
#define MEMBER(more)                                                                                         \
    "[{\"group\": {\"name\": \"G1\"}, \"rekeys\": {\"rekeys\": [{\"push_octets\": 1700}]}, \"members\": "    \
    "{\"members\": [{"                                                                                       \
    "\"last_registered\": \"2026-12-23T21:00:00.000Z\", \"missed_in_row\": 0, \"rekeys_sent\": 4, "          \
    "\"acks\": 4" more "}]}}]"
#define NONE "[{\"group\": {\"name\": \"G1\"}, \"members\": {\"members\": []}}]"
#define UP TRACE("SA_UP", "aes256")
#define DONE TRACE("REG_DONE", "10.1.13.2")

static json_t *read_json(const char *text)
{
    json_error_t error;
    json_t *json = json_loads(text, 0, &error);
    if (json == NULL)
        fail_msg("%s in %s", error.text, text);
    return json;
}

/* step NULL: nothing fails. found: a part of the last step's answer, or of any with that verdict. */
static void expect(const char *health, const char *cluster, const char *groups, const char *traces,
                   const char *step, const char *verdict, const char *found)
{
    json_t *all[] = {health != NULL ? read_json(health) : NULL, read_json(cluster), read_json(groups),
                     read_json(traces)};
    struct explain_facts facts = {"10.1.13.2", all[0], all[1], all[2], all[3], NULL, NULL, NULL};
    json_t *answer = explain_gm(&facts);
    size_t i;
    const json_t *one;
    bool seen = false;
    json_array_foreach(value_at(answer, "steps"), i, one) seen =
        seen ||
        (strcmp(text_at(one, "step"), step) == 0 && strcmp(text_at(one, "verdict"), verdict) == 0 &&
         strstr(text_at(one, "found"), found) != NULL &&
         (strcmp(verdict, "good") == 0 || strcmp(verdict, "open") == 0 || *text_at(one, "remedy") != '\0'));
    if (!seen || true_at(answer, "fails") != (strcmp(verdict, "fails") == 0))
        fail_msg("wanted %s %s \"%s\" in %s", step, verdict, found, json_dumps(answer, JSON_INDENT(1)));
    json_decref(answer);
    for (i = 0; i < 4; i++)
        json_decref(all[i]);
}

static void the_server_itself_comes_first(void **state)
{
    (void)state;
    expect(NULL, "{}", "[]", "[]", "This key server", "fails", "ksd is not responding");
    expect("{\"ready\": false, \"reason\": \"there is no signing key yet\"}", THREE("true", "0"), "[]", "[]",
           "This key server", "fails", "no signing key");
    expect("{\"ready\": false, \"reason\": \"no quorum\"}", THREE("false", "0"), "[]", "[]",
           "This key server", "fails", "no quorum");
    expect("{\"ready\": true, \"reason\": \"minority: serving committed keys until 22:00\"}",
           THREE("false", "0"), MEMBER(""), "[" UP "," DONE "]", "This key server", "odd",
           "no quorum: minority");
    expect(WELL, THREE("false", "0"), MEMBER(""), "[" UP "," DONE "]", "This key server", "odd",
           "key server 10.1.12.2 is unreachable");
    expect(WELL, THREE("true", "-7200000"), MEMBER(""), "[" DONE "]", "Clocks of key servers", "odd",
           "10.1.12.2 is off by -7200 s");
}

static void then_whether_it_comes_and_proves_itself(void **state)
{
    (void)state;
    expect(WELL, THREE("true", "0"), NONE, "[]", "Reachable", "fails", "no packet from 10.1.13.2");
    expect(WELL, THREE("true", "0"), NONE, "[" UP "," TRACE("MM_WRONG_KEY", "x") "]", "Phase 1", "fails",
           "pre-shared keys differ");
    expect(WELL, THREE("true", "0"), NONE, "[" TRACE("MM_NO_KEY", "x") "]", "Phase 1", "fails",
           "no pre-shared key is configured");
    expect(WELL, THREE("true", "0"), NONE, "[" UP "]", "Registered", "fails", "fragments");
    expect(WELL, THREE("true", "0"), NONE, "[" UP "," TRACE("REG_UNKNOWN_GROUP", "requested group 7") "]",
           "Registered", "fails", "requested group 7");
    expect(WELL, THREE("true", "0"), NONE, "[" UP "," TRACE("REG_NOT_ALLOWED", "10.1.13.2: not allowed") "]",
           "Registered", "fails", "not allowed");
    /* put out, or let in again, without a word from it since */
    expect(WELL, THREE("true", "0"),
           "[{\"members\": {\"members\": []}, \"barred\": {\"barred\": [{\"identity\": \"gm1.example.net\", "
           "\"address\": \"10.1.13.2\", \"by\": \"ada\", \"since\": \"2026-12-23T22:00:00.000Z\"}]}}]",
           "[" DONE "]", "Registered", "fails", "barred by ada at 2026");
    expect(WELL, THREE("true", "0"),
           "[{\"barred\": {\"barred\": [{\"identity\": \"10.1.13.2\", \"by\": \"ada\"}]}}]",
           "[" TRACE("MM_NO_KEY", "x") "]", "Phase 1", "fails", "barred by ada");
    expect(WELL, THREE("true", "0"), NONE, "[" DONE "]", "Registered", "fails",
           "has not tried to register again");
    expect(WELL, THREE("true", "0"), NONE, "[" TRACE("GM_REMOVED", "x") "]", "Registered", "fails",
           "has not tried to register again");
    /* what was mended since does not count */
    expect(WELL, THREE("true", "0"), MEMBER(""),
           "[" TRACE("MM_WRONG_KEY", "x") "," UP "," TRACE("REG_BARRED", "x") "," DONE "]", "Registered",
           "good", "group G1");
}

static void a_later_registration_at_another_server_ends_a_failure(void **state)
{
    (void)state;
#define EARLIER(name) "{\"name\": \"" name "\", \"text\": \"x\", \"time\": \"2026-12-23T20:59:59.999Z\"}"
    expect(WELL, "{}", MEMBER(""), "[" EARLIER("IKEV2_FAILED") "]", "Phase 1", "good", "");
    expect(WELL, "{}", MEMBER(""), "[" EARLIER("REG_PROTOCOL") "]", "Registered", "good", "group G1");
    expect(WELL, "{}", MEMBER(""), "[" TRACE("IKEV2_FAILED", "wrong PPK") "]", "Phase 1", "fails",
           "wrong PPK");
}

static void then_what_it_reports_and_answers(void **state)
{
    (void)state;
    const char *fine = "[" UP "," DONE "]";
    expect(WELL, THREE("true", "0"), MEMBER(", \"quarantine\": {\"reason\": \"no AES-GCM\"}"), fine,
           "Policy taken", "fails", "no AES-GCM");
    expect(WELL, THREE("true", "0"),
           MEMBER(", \"datapath\": {\"state\": \"failed\", \"why\": \"no nftables\"}"), fine,
           "Data path installed", "fails", "no nftables");
    expect(WELL, THREE("true", "0"), MEMBER(", \"clock_ahead_s\": 3600"), fine, "Clock", "fails",
           "off by 3600 s");
}

/* "missed_in_row" stands twice then, and the last one counts. */
static void rekeys_and_acknowledgements_are_told_apart(void **state)
{
    (void)state;
    const char *fine = "[" UP "," DONE "]";
    expect(WELL, THREE("true", "0"), MEMBER(", \"missed_in_row\": 2, \"acks\": 0"), fine, "Acknowledged",
           "open", "RFC 8263");
    expect(WELL, THREE("true", "0"), MEMBER(", \"missed_in_row\": 2"), fine, "Acknowledged", "fails",
           "were not acknowledged");
    expect(WELL, THREE("true", "0"),
           MEMBER(", \"missed_in_row\": 2, \"last_failure\": \"the group's newest rekey is 4, ours 2\""),
           fine, "Rekeyed", "fails", "at 1700 bytes");
}

static void a_router_is_shown_its_local_acl_and_an_agent_its_mode(void **state)
{
    (void)state;
    expect(WELL, "{}",
           "[{\"group\": {\"warnings\": [{\"text\": \"routers cannot\", \"local_acl\": [\"deny ospf any "
           "any\"]}]},"
           " \"members\": {\"members\": [{}]}}]",
           "[" DONE "]", "Group settings", "odd", "routers cannot");
    expect(WELL, "{}", MEMBER(", \"datapath\": {\"mode\": \"passive\"}"), "[" DONE "]", "Mode", "odd",
           "in passive mode");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_server_itself_comes_first),
        cmocka_unit_test(then_whether_it_comes_and_proves_itself),
        cmocka_unit_test(a_later_registration_at_another_server_ends_a_failure),
        cmocka_unit_test(then_what_it_reports_and_answers),
        cmocka_unit_test(rekeys_and_acknowledgements_are_told_apart),
        cmocka_unit_test(a_router_is_shown_its_local_acl_and_an_agent_its_mode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
