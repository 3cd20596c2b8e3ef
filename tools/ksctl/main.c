/* ksctl - the key server's state and actions from the shell. */
#include <string.h>

#include "base/secret.h"
#include "base/version.h"
#include "tools/ksctl/command.h"
#include "tools/ksctl/group_choice.h"
#include "tools/ksctl/names.h"

static enum exit_code complete_groups(struct ksctl *k)
{
    json_t *groups, *entry;
    size_t i;
    enum exit_code code = client_open(&k->client, &k->profile);
    if (code != EXIT_DONE)
        return code;
    code = fetch_groups(k, NEED_GROUP, NULL, &groups);
    json_array_foreach(groups, i, entry) fprintf(k->out, "%s\n", text_at(entry, "group.name"));
    json_decref(groups);
    client_free(k->client);
    return code;
}

/* A wrapper may pass -g to every command, so it is not an error. */
static void warn_of_unused_group(const struct ksctl *k)
{
    const char *own = argument_find(k, "GROUP") != NULL ? argument_of(k, "GROUP") : option_of(k, "--group");
    const bool is_used = (k->command->flags & USES_GROUP) != 0 && option_of(k, "--removed") == NULL;
    if (k->group == NULL || (own != NULL ? strcmp(own, k->group) == 0 : is_used))
        return;
    fprintf(stderr, "ksctl: warning: -g %s has no effect on this command\n", k->group);
    if ((k->command->flags & ALL_GROUPS) != 0)
        fputs("ksctl: it applies to all groups; 'ksctl members remove GROUP ROUTER' applies to one\n",
              stderr);
}

static enum exit_code run_once(struct ksctl *k, struct command_call *call)
{
    char *words[COMMAND_ARGUMENT_MAX]; /* Each round of "repeat" resolves the names that were typed. */
    enum exit_code code = client_open(&k->client, &k->profile);
    if (code != EXIT_DONE)
        return code;
    k->has_printed = false;
    k->command = command_at(call->index);
    code = group_choice_complete(k, call, &ksctl_help);
    k->json = call->json;
    k->is_group_omitted = call->omitted_group != NULL;
    for (k->word_count = 0; k->word_count < call->word_count; k->word_count++)
        words[k->word_count] = call->words[k->word_count];
    k->words = words;
    k->command = command_at(call->index);
    if (code == EXIT_DONE)
        code = names_resolve(k);
    if (code == EXIT_DONE)
        warn_of_unused_group(k);
    if (code == EXIT_DONE || (code == EXIT_UNREACHABLE && (k->command->flags & RUNS_UNREACHABLE) != 0))
        code = command_run(k);
    else
        print_refusal(k);
    client_free(k->client);
    json_decref(k->named);
    json_decref(k->groups);
    k->named = k->groups = NULL;
    k->group = option_of(k, "-g");
    k->words = NULL;
    return code;
}

static enum exit_code run(struct ksctl *k, struct command_call *call)
{
    enum exit_code code = EXIT_DONE;
    for (unsigned i = 0; i < call->rounds.count && code == EXIT_DONE; i++) {
        rounds_begin(&call->rounds, i, k->json ? stderr : k->out);
        code = run_once(k, call);
    }
    return code;
}

static void copy_option(const struct ksctl *k, const char *name, char out[PROFILE_TEXT_MAX])
{
    const char *value = option_of(k, name);
    snprintf(out, PROFILE_TEXT_MAX, "%s", value != NULL ? value : "");
}

static enum exit_code read_profile(struct ksctl *k)
{
    copy_option(k, "-s", k->profile.server);
    copy_option(k, "--ca", k->profile.ca);
    copy_option(k, "--pin", k->profile.pin);
    copy_option(k, "--cert", k->profile.cert);
    copy_option(k, "--token-file", k->profile.token_file);
    return profile_complete(&k->profile, option_of(k, "-p"));
}

/* Help is answered first, so that it works even if the profile or the token file is broken. */
static enum exit_code parse_and_run(struct ksctl *k, char **arguments, size_t count)
{
    static struct command_call call;
    const enum command_outcome outcome =
        command_call_parse(&call, &ksctl_help, version_text, arguments, count);
    if (outcome == COMMAND_ABSENT)
        fputs(ksctl_help.overview, stderr);
    if (outcome != COMMAND_FOUND && outcome != COMMAND_GROUPS)
        return outcome == COMMAND_ANSWERED ? EXIT_DONE : EXIT_USAGE;
    k->arguments = &call.arguments;
    k->json = call.json;
    k->group = option_of(k, "-g");
    const enum exit_code code = read_profile(k);
    if (code != EXIT_DONE)
        return code;
    return outcome == COMMAND_GROUPS ? complete_groups(k) : run(k, &call);
}

int main(int argc, char **argv)
{
    static struct ksctl k;
    k.out = stdout;
    const enum exit_code code = parse_and_run(&k, argv + 1, argc > 0 ? (size_t)argc - 1 : 0);
    secret_wipe(&k.profile, sizeof(k.profile));
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fprintf(stderr, "ksctl: cannot write to standard output\n");
        return EXIT_REFUSED;
    }
    return (int)code;
}
