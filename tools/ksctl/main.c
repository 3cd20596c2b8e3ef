/* ksctl - the key server's state and actions from the shell. */
#include <getopt.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "tools/ksctl/ksctl.h"
#include "base/text/rounds.h"
#include "base/secret.h"
#include "base/version.h"

const char ksctl_default_server[] = "http://127.0.0.1:8480";

static enum exit_code help(char **words, size_t count)
{
    char error[COMMAND_SAID_MAX];
    if (command_help_run(&ksctl_help, words, count, stdout, error) == E_OK)
        return EXIT_DONE;
    fprintf(stderr, "ksctl: %s\n", error);
    return EXIT_USAGE;
}

/* The completion script uses this to offer group names. */
static bool is_group_completion(char **words, size_t count)
{
    return count == 2 && strcmp(words[0], "completion") == 0 && strcmp(words[1], "groups") == 0;
}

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

static enum exit_code run(struct ksctl *k, char **words, size_t count)
{
    if (count > 0 && strcasecmp(words[0], "json") == 0) {
        k->json = true;
        words++;
        count--;
    }
    if (count > 0 && strcmp(words[0], "?") == 0) {
        fputs(ksctl_help.overview, k->out);
        return EXIT_DONE;
    }
    if (is_group_completion(words, count))
        return complete_groups(k);
    if (count == 0) {
        fputs(ksctl_help.overview, stderr);
        return EXIT_USAGE;
    }
    struct rounds rounds;
    enum exit_code code = EXIT_DONE;
    if (rounds_terminal(words, count, k->out))
        return EXIT_DONE;
    if (rounds_take(&rounds, &words, &count) != E_OK) {
        fprintf(stderr, "ksctl: repeat: expected repeat N every SECONDS show ...\n");
        return EXIT_USAGE;
    }
    for (unsigned i = 0; i < rounds.count && code == EXIT_DONE; i++) {
        rounds_begin(&rounds, i, k->json ? stderr : k->out);
        code = command_run(k, words, count);
    }
    return code;
}

static void take(char out[PROFILE_TEXT_MAX], const char *value)
{
    snprintf(out, PROFILE_TEXT_MAX, "%s", value);
}

enum { OPTION_CA = 256, OPTION_PIN, OPTION_CERT, OPTION_TOKEN_FILE };
static const struct option long_options[] = {{"ca", required_argument, NULL, OPTION_CA},
                                             {"pin", required_argument, NULL, OPTION_PIN},
                                             {"cert", required_argument, NULL, OPTION_CERT},
                                             {"token-file", required_argument, NULL, OPTION_TOKEN_FILE},
                                             {"profile", required_argument, NULL, 'p'},
                                             {"help", no_argument, NULL, 'h'},
                                             {"version", no_argument, NULL, 'V'},
                                             {NULL, 0, NULL, 0}};

int main(int argc, char **argv)
{
    static struct ksctl k;
    const char *profile = NULL;
    int option;
    k.out = stdout;
    while ((option = getopt_long(argc, argv, "+s:p:g:hV", long_options, NULL)) != -1) {
        switch (option) {
        case 's':
            take(k.profile.server, optarg);
            break;
        case 'p':
            profile = optarg;
            break;
        case OPTION_CA:
            take(k.profile.ca, optarg);
            break;
        case OPTION_PIN:
            take(k.profile.pin, optarg);
            break;
        case OPTION_CERT:
            take(k.profile.cert, optarg);
            break;
        case OPTION_TOKEN_FILE:
            take(k.profile.token_file, optarg);
            break;
        case 'g':
            k.group = optarg;
            break;
        case 'h':
            fputs(ksctl_help.overview, stdout);
            return EXIT_DONE;
        case 'V':
            printf("ksctl %s\n", version_text);
            return EXIT_DONE;
        default:
            fprintf(stderr, "Try 'ksctl --help'.\n");
            return EXIT_USAGE;
        }
    }
    char **words = argv + optind;
    size_t count = (size_t)(argc - optind);
    /* Help must work even if the profile or the token file is broken. */
    bool is_help = command_help_is_requested(words, count) && !is_group_completion(words, count);
    enum exit_code code = is_help ? help(words, count) : profile_complete(&k.profile, profile);
    if (code == EXIT_DONE && !is_help)
        code = run(&k, words, count);
    secret_wipe(&k.profile, sizeof(k.profile));
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fprintf(stderr, "ksctl: cannot write to standard output\n");
        return EXIT_REFUSED;
    }
    return (int)code;
}
