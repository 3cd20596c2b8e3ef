/* command_keys.c - manual rekeys, group resets and signing key rotation. */
#include "tools/ksctl/command.h"

static void render_schedule(FILE *out, const json_t *answer)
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

static const char rekey_message[] = "Rekey of group {GROUP} committed with seq # {seq}";

const struct command keys_commands[] = {
    {"rekey GROUP",
     "Generate new keys and send them to the members\n"
     "Members accept the old keys until they expire.",
     "rekey G1", .route = PATH_rekey, .message = rekey_message, .render = render_schedule_on_stderr},
    {"rekey GROUP replace-now",
     "Rekey, then delete the old keys\n"
     "The old keys are deleted as soon as the members have switched.",
     "rekey G1 replace-now", .route = PATH_rekey, .body = "{\"replace\": true}", .message = rekey_message,
     .render = render_schedule},
    {"clear members GROUP",
     "Make all members re-register for new keys\n"
     "The old keys stay in use meanwhile.",
     "clear members G1", .route = PATH_clear,
     .message = "All {members} members of group {GROUP} will re-register and change keys",
     .render = render_schedule},
    {"clear members GROUP now",
     "Delete all keys immediately; interrupts traffic\n"
     "Traffic stops for several seconds, until the members have re-registered.",
     "clear members G1 now", .route = PATH_clear, .body = "{\"now\": true}",
     .message = "All keys of group {GROUP} deleted. Traffic is interrupted until its {members} members have "
                "re-registered"},
    {"show operation N",
     "Show the progress of a rekey or clear\n"
     "N is the number printed by \"rekey\" or \"clear members\".",
     "show operation 7", .route = PATH_operation, .render = render_operation},
    {"show operations", "Show the last eight manual rekeys and clears", .route = PATH_operations,
     .render = render_operations, .flags = IN_TECH},
    {"signing-key rotate",
     "Replace the key that signs rekeys\n"
     "A KEK rekey delivers the new public key to each group; members stay\n"
     "registered. Refused while the previous rotation is in progress.",
     .route = PATH_signing_rotate,
     .message = "Signing key version {signing_version} committed; a KEK rekey delivers it to each group"},
    {0},
};
