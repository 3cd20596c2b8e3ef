/* ksctl - the key server's state and actions from the shell. */
#include <getopt.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "api/cli/ksctl.h"
#include "base/text/rounds.h"
#include "base/secret.h"
#include "base/version.h"

const char ksctl_default_server[] = "http://127.0.0.1:8480";

static void print_usage(FILE *out)
{
    fprintf(out,
            "usage: ksctl [-s URL] [-g GROUP] [json] COMMAND\n"
            "  -s URL    key server, default %s; or the path of its socket;\n"
            "            from other machines https://KEYSERVER:8443 with one of\n"
            "              --ca FILE  the authority of its certificate (ksctl cluster authority)\n"
            "              --pin PIN  its public key, sha256//..., as its log has it\n"
            "            and a token: --token-file FILE, KSCTL_TOKEN, or ~/.config/ksctl.conf;\n"
            "            or --cert FILE, a certificate with its key\n"
            "  -p NAME   a profile of that file\n"
            "  -g GROUP  only this group\n"
            "  -V        version\n"
            "  json      print the API's JSON instead of text\n"
            "\n",
            ksctl_default_server);
    command_help(out);
    fprintf(out, "  %-37s %s\n", "completion bash", "A script for bash: source <(ksctl completion bash)");
    fprintf(out, "  %-37s %s\n", "repeat N every SECONDS show ...", "Any of them several times, with the time of each");
    fprintf(out, "  %-37s %s\n", "terminal exec prompt timestamp", "The time before each answer: eval \"$(ksctl terminal ...)\"");
    fprintf(out, "  %-37s %s\n", "help", "This");
    fprintf(out, "\nWords may be shortened: ksctl sh cry gdoi ks mem. A last word ? lists what may come there.\n"
                 "Exit codes: 0 done, 1 the server said no, 2 wrong command line, 3 no server there\n");
}

static enum exit_code complete(struct ksctl *k, char **words, size_t count)
{
    json_t *groups, *entry;
    size_t i;
    if (count == 1 && strcmp(words[0], "bash") == 0) {
        completion_bash(k->out);
        return EXIT_DONE;
    }
    if (count != 1 || strcmp(words[0], "groups") != 0) { /* for that script */
        fprintf(stderr, "ksctl: completion: expected bash\n");
        return EXIT_USAGE;
    }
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
    if (count > 0 && (strcasecmp(words[0], "help") == 0 || strcmp(words[0], "?") == 0)) {
        print_usage(k->out);
        return EXIT_DONE;
    }
    if (count > 0 && strcasecmp(words[0], "completion") == 0)
        return complete(k, words + 1, count - 1);
    if (count == 0) {
        print_usage(stderr);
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
            print_usage(stdout);
            return EXIT_DONE;
        case 'V':
            printf("ksctl %s\n", version_text);
            return EXIT_DONE;
        default:
            fprintf(stderr, "'ksctl help' lists options and commands\n");
            return EXIT_USAGE;
        }
    }
    enum exit_code code = profile_complete(&k.profile, profile);
    if (code == EXIT_DONE)
        code = run(&k, argv + optind, (size_t)(argc - optind));
    secret_wipe(&k.profile, sizeof(k.profile));
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fprintf(stderr, "ksctl: writing failed\n");
        return EXIT_REFUSED;
    }
    return (int)code;
}
