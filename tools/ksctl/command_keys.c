/* command_keys.c - manual rekeys, group resets and signing key rotation. */
#include <string.h>

#include "base/ignore.h"
#include "base/text/confirm.h"
#include "tools/ksctl/command.h"

static void render_schedule(FILE *out, const json_t *answer)
{
    if (is_there(answer, "waits_for"))
        fprintf(out, "The request is queued: %s.\n", text_at(answer, "waits_for"));
    else if (true_at(answer, "joined"))
        fprintf(out, "The request is queued until the current key change completes.\n");
    if (is_there(answer, "expected"))
        fprintf(out, "The key change is expected to end by %s.\n", text_at(answer, "expected"));
    if (is_there(answer, "in_use"))
        fprintf(out, "%sgm-agent members switch to the new key by %s",
                is_there(answer, "expected") ? "At the latest, " : "", text_at(answer, "in_use"));
    if (is_there(answer, "in_use") && is_there(answer, "old_end"))
        fprintf(out, "; the old keys expire at %s", text_at(answer, "old_end"));
    if (is_there(answer, "in_use"))
        fputs(".\n", out);
    if (is_there(answer, "operation"))
        fprintf(out, "Run 'ksctl show operation %lld' to follow the progress.\n",
                (long long)number_at(answer, "operation"));
}

static void render_operation(FILE *out, const json_t *o)
{
    static const struct {
        const char *label, *name;
    } times[] = {
        {"Requested", "asked"}, {"Keys created", "made"}, {"Rekey done", "told"}, {"In use by", "in_use"}};
    fprintf(out, "Operation %lld: %s of group %s, %s\n", (long long)number_at(o, "operation"),
            text_at(o, "what"), is_there(o, "group") ? text_at(o, "group") : "(deleted)",
            text_at(o, "state"));
    fprintf(out, "  %s.\n", text_at(o, "now"));
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++)
        if (is_there(o, times[i].name))
            fprintf(out, "  %-12s: %s\n", times[i].label, text_at(o, times[i].name));
    if (is_there(o, "seq"))
        fprintf(out, "  %-12s: %lld, to %lld members\n", "Rekey seq #", (long long)number_at(o, "seq"),
                (long long)number_at(o, "members"));
    if (number_at(o, "older_keys") != 0)
        fprintf(out, "  %-12s: %lld still valid\n", "Older keys", (long long)number_at(o, "older_keys"));
}

static void render_operations(FILE *out, const json_t *answer)
{
    const json_t *list = value_at(answer, "operations");
    if (json_array_size(list) == 0)
        fprintf(out, "No rekey or clear has been requested.\n");
    for (size_t i = 0; i < json_array_size(list); i++)
        render_operation(out, json_array_get(list, i));
}

/* Scripts written for the first release expect one line on standard output. */
static void render_schedule_on_stderr(FILE *out, const json_t *answer)
{
    (void)out;
    render_schedule(stderr, answer);
}

/* ---- questions ---- */

static long long count_out_of_contact(struct ksctl *k, const char *group)
{
    static const char *const causes[] = {"silent", "unreachable", "absent", "no-report", "missed-reset"};
    json_t *health = NULL;
    long long count = 0;
    IGNORE(client_get(k->client, PATH_health, "", "", "", true, &health));
    for (size_t i = 0; i < json_array_size(value_at(health, "problems")); i++) {
        const json_t *problem = json_array_get(value_at(health, "problems"), i);
        for (size_t j = 0; j < ARRAY_LEN(causes); j++)
            if (strcmp(text_at(problem, "cause"), causes[j]) == 0 &&
                (*group == '\0' || strcmp(text_at(problem, "group"), group) == 0))
                count += number_at(problem, "count");
    }
    json_decref(health);
    return count;
}

/* Only agents report a version. */
static long long count_third_party(struct ksctl *k, const char *group)
{
    json_t *response = NULL;
    long long count = 0;
    IGNORE(fetch_pages(k, (struct client_request){PATH_members, group, .query = "?limit=1000", .quiet = true},
                       "members", &response));
    for (size_t i = 0; i < json_array_size(value_at(response, "members")); i++)
        count += !is_there(json_array_get(value_at(response, "members"), i), "version");
    json_decref(response);
    return count;
}

/* New keys interrupt only the routers that miss them. If nobody is asked, the server's response warns of those,
 * except for a signing key. */
static enum exit_code change_keys(struct ksctl *k, json_t **out)
{
    char text[320] = "";
    const char *group = argument_of(k, "GROUP");
    const bool must_warn = k->command->route == PATH_signing_rotate && option_of(k, "--yes") == NULL;
    const long long silent = may_ask(k) || must_warn ? count_out_of_contact(k, group) : 0;
    const long long routers = may_ask(k) && k->command->route == PATH_clear ? count_third_party(k, group) : 0;
    if (silent > 0)
        snprintf(text, sizeof(text),
                 "branches that do not answer the key servers (%lld) miss the new keys, and lose contact "
                 "with the other sites until they reach a server%s",
                 silent, routers > 0 ? "; " : "");
    if (routers > 0)
        snprintf(text + strlen(text), sizeof(text) - strlen(text),
                 "third-party routers (%lld) lose contact with the agents until they register again, which "
                 "can take an hour",
                 routers);
    if (text[0] != '\0' && !confirm_interruption("ksctl", text, may_ask(k)))
        return EXIT_REFUSED;
    return command_send_fixed(k, out);
}

static enum exit_code clear_now(struct ksctl *k, json_t **out)
{
    char text[320];
    snprintf(
        text, sizeof(text),
        "this deletes all keys of group %.64s; every site loses traffic until it has registered again, which "
        "takes seconds for an agent that reaches a key server, and can take an hour for a third-party router",
        argument_of(k, "GROUP"));
    if (option_of(k, "--yes") == NULL && !confirm_interruption("ksctl", text, may_ask(k)))
        return EXIT_REFUSED;
    return command_send_fixed(k, out);
}

static const char rekey_message[] = "Rekey of group {GROUP} committed with seq # {seq}";

const struct command keys_commands[] = {
    {"rekey [GROUP] [--yes]",
     "Generate new keys and send them to the members\n"
     "Members accept the old keys until they expire.",
     "rekey G1", .route = PATH_rekey, .run = change_keys, .message = rekey_message,
     .render = render_schedule_on_stderr},
    {"rekey [GROUP] replace-now [--yes]",
     "Rekey, then delete the old keys\n"
     "The old keys are deleted as soon as the members have switched.",
     "rekey G1 replace-now", .route = PATH_rekey, .run = change_keys, .body = "{\"replace\": true}",
     .message = rekey_message, .render = render_schedule},
    {"clear members [GROUP] [--yes]",
     "Make all members re-register for new keys\n"
     "The old keys stay in use meanwhile.",
     "clear members G1", .route = PATH_clear, .run = change_keys,
     .message = "All {members} members of group {GROUP} will re-register and change keys",
     .render = render_schedule},
    {"clear members [GROUP] now [--yes]",
     "Delete all keys immediately; interrupts traffic\n"
     "Traffic stops until the members have re-registered. On a terminal, the command\n"
     "asks first, unless you add --yes.",
     "clear members G1 now", .route = PATH_clear, .run = clear_now, .body = "{\"now\": true}",
     .message = "All keys of group {GROUP} deleted. Traffic is interrupted until its {members} members have "
                "re-registered"},
    {"show operation N",
     "Show the progress of a rekey or clear\n"
     "N is the number printed by \"rekey\" or \"clear members\".",
     "show operation 7", .route = PATH_operation, .render = render_operation},
    {"show operations", "Show the last eight manual rekeys and clears", .route = PATH_operations,
     .render = render_operations},
    {"signing-key rotate [--yes]",
     "Replace the key that signs rekeys\n"
     "A KEK rekey delivers the new public key to each group; members stay\n"
     "registered. Refused while the previous rotation is in progress.",
     .route = PATH_signing_rotate, .run = change_keys,
     .message = "Signing key version {signing_version} committed; a KEK rekey delivers it to each group"},
    {0},
};
