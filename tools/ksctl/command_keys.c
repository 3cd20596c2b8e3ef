/* command_keys.c - new keys, because an operator wants them. */
#include "tools/ksctl/ksctl.h"

static void tell_times(FILE *out, const json_t *answer)
{
    if (is_there(answer, "waits_for"))
        fprintf(out, "The request is queued: %s.\n", text_at(answer, "waits_for"));
    else if (true_at(answer, "joined"))
        fprintf(out, "The request is queued until the current key change completes.\n");
    if (is_there(answer, "in_use"))
        fprintf(out, "gm-agent members switch to the new key by %s", text_at(answer, "in_use"));
    if (is_there(answer, "in_use") && is_there(answer, "old_end"))
        fprintf(out, "; the old keys expire at %s", text_at(answer, "old_end"));
    if (is_there(answer, "in_use"))
        fprintf(out, ".\nRouters keep sending with the old key until it is deleted or about to expire.\n");
    if (is_there(answer, "operation"))
        fprintf(out, "Run 'ksctl show operation %lld' to follow the progress.\n",
                (long long)number_at(answer, "operation"));
}

static void print_operation(FILE *out, const json_t *o)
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

static enum exit_code show_operation(struct ksctl *k, const char *number)
{
    json_t *answer;
    enum exit_code code = client_get(k->client, PATH_operation, number, "", "", false, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        print_operation(k->out, answer);
    json_decref(answer);
    return code;
}

static enum exit_code show_operations(struct ksctl *k, const char *argument)
{
    json_t *answer;
    enum exit_code code = client_get(k->client, PATH_operations, "", "", "", false, &answer);
    const json_t *list = json_object_get(answer, "operations");
    (void)argument;
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE && json_array_size(list) == 0)
        fprintf(k->out, "No rekey or clear has been requested.\n");
    for (size_t i = 0; !k->json && code == EXIT_DONE && i < json_array_size(list); i++)
        print_operation(k->out, json_array_get(list, i));
    json_decref(answer);
    return code;
}

/* flag: a member of the body that is true; NULL: none. */
static enum exit_code ask(struct ksctl *k, enum path path, const char *group, const char *flag,
                          json_t **answer)
{
    json_t *body = flag != NULL ? json_pack("{s:b}", flag, 1) : NULL;
    enum exit_code code = client_post(k->client, path, group, body, answer);
    json_decref(body);
    if (k->json && *answer != NULL)
        print_json(k, *answer);
    else
        print_cut_off(*answer);
    return code;
}

/* times: where the answer's times are told. */
static enum exit_code rekey(struct ksctl *k, const char *group, const char *flag, FILE *times)
{
    json_t *answer;
    enum exit_code code = ask(k, PATH_rekey, group, flag, &answer);
    if (!k->json && code == EXIT_DONE) {
        fprintf(k->out, "Rekey of group %s committed with seq # %lld\n", group,
                (long long)number_at(answer, "seq"));
        tell_times(times, answer);
    }
    json_decref(answer);
    return code;
}

static enum exit_code make_rekey(struct ksctl *k, const char *argument)
{
    return rekey(k, argument, NULL, stderr); /* scripts of the first release know one line */
}

static enum exit_code replace_keys(struct ksctl *k, const char *argument)
{
    (void)argument;
    return rekey(k, k->words[1], "replace", k->out);
}

static enum exit_code clear_members(struct ksctl *k, const char *argument)
{
    json_t *answer;
    enum exit_code code = ask(k, PATH_clear, argument, NULL, &answer);
    if (!k->json && code == EXIT_DONE) {
        fprintf(k->out, "All %lld members of group %s will re-register and change keys\n",
                (long long)number_at(answer, "members"), argument);
        tell_times(k->out, answer);
    }
    json_decref(answer);
    return code;
}

static enum exit_code clear_members_now(struct ksctl *k, const char *argument)
{
    json_t *answer;
    (void)argument;
    enum exit_code code = ask(k, PATH_clear, k->words[2], "now", &answer);
    if (!k->json && code == EXIT_DONE)
        fprintf(k->out,
                "All keys of group %s deleted. Traffic is interrupted until its %lld members have "
                "re-registered\n",
                k->words[2], (long long)number_at(answer, "members"));
    json_decref(answer);
    return code;
}

static enum exit_code rotate_signing_key(struct ksctl *k, const char *argument)
{
    json_t *answer;
    enum exit_code code = client_post(k->client, PATH_signing_rotate, argument, NULL, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Signing key version %lld committed; a KEK rekey delivers it to each group\n",
                (long long)number_at(answer, "signing_version"));
    if (!k->json)
        print_findings(answer);
    json_decref(answer);
    return code;
}

const struct command keys_commands[] = {
    {"rekey GROUP", make_rekey,
     "Generate new keys and send them to the members\n"
     "Members accept the old keys until they expire.",
     "rekey G1"},
    {"rekey GROUP replace-now", replace_keys,
     "Rekey, then delete the old keys\n"
     "The old keys are deleted as soon as the members have switched.",
     "rekey G1 replace-now"},
    {"clear members GROUP", clear_members,
     "Make all members re-register for new keys\n"
     "The old keys stay in use meanwhile.",
     "clear members G1"},
    {"clear members GROUP now", clear_members_now,
     "Delete all keys immediately; interrupts traffic\n"
     "Traffic stops for several seconds, until the members have re-registered.",
     "clear members G1 now"},
    {"show operation N", show_operation,
     "Show the progress of a rekey or clear\n"
     "N is the number printed by \"rekey\" or \"clear members\".",
     "show operation 7"},
    {"show operations", show_operations, "Show the last eight manual rekeys and clears", NULL},
    {"signing-key rotate", rotate_signing_key,
     "Replace the key that signs rekeys\n"
     "A KEK rekey delivers the new public key to each group; members stay\n"
     "registered. Refused while the previous rotation is in progress.",
     NULL},
};
const size_t keys_command_count = sizeof(keys_commands) / sizeof(keys_commands[0]);
