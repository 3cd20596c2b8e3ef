#include "gm-agent/cli/command.h"

#include <glob.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#include "base/text/text_append.h"
#include "gm-agent/config/instance.h"

#define DEFAULT_SOCKET "/run/quorate/gm-agent.sock"
#define DEFAULT_SOCKETS "/run/quorate/gm-*.sock"

static bool append(char line[STATUS_COMMAND_MAX], const char *word)
{
    return text_append(line, STATUS_COMMAND_MAX, "%s%s", line[0] != '\0' ? " " : "", word);
}

/* The request has the keywords in full, and the arguments as they were typed. */
static bool build_request(struct invocation *in)
{
    const struct command *command = in->command;
    const size_t keywords = command_keyword_count(command->words);
    char keyword[COMMAND_WORD_MAX];
    in->request[0] = '\0';
    for (size_t i = 0; i < in->call.word_count; i++)
        if (!append(in->request, i < keywords && command_word_at(command->words, i, keyword)
                                     ? keyword
                                     : in->call.words[i]))
            return false;
    return !in->call.json || command->query.kind == QUERY_DEBUG || append(in->request, "json");
}

bool command_prepare(struct invocation *in)
{
    in->command = &in->table[in->call.index];
    if (in->command->query.kind != QUERY_NONE && !build_request(in)) {
        fputs("gm-agent: the command is too long\n", stderr);
        return false;
    }
    return in->command->parse == NULL || in->command->parse(in);
}

bool command_has_option(const struct invocation *in, const char *name)
{
    return command_option_value(&in->call.arguments, name) != NULL;
}

const char *command_config_path(const struct invocation *in)
{
    return in->config_path != NULL ? in->config_path : GM_DEFAULT_CONFIG;
}

bool command_load_config(struct gm_config *out, const char *path)
{
    struct conf_error error;
    if (gm_config_load(out, path, &error) == E_OK)
        return true;
    if (error.line != 0)
        fprintf(stderr, "%s%s:%u: %s\n", event_priority(LOG_ERR), error.file, error.line, error.message);
    else
        fprintf(stderr, "%s%s: %s\n", event_priority(LOG_ERR), error.file, error.message);
    return false;
}

int command_find_socket(const struct invocation *in, char out[GM_PATH_MAX])
{
    if (in->socket_path != NULL) {
        snprintf(out, GM_PATH_MAX, "%s", in->socket_path);
        return EXIT_DONE;
    }
    if (in->config_path != NULL) {
        struct gm_config config;
        if (!command_load_config(&config, in->config_path))
            return EXIT_CONFIG;
        memcpy(out, config.status_socket, GM_PATH_MAX);
        gm_config_close(&config);
        if (out[0] != '\0')
            return EXIT_DONE;
        fprintf(stderr,
                "gm-agent: %s has no status_socket; set it and restart the agent to use this command\n",
                in->config_path);
        return EXIT_FAILED;
    }
    snprintf(out, GM_PATH_MAX, DEFAULT_SOCKET);
    if (access(out, F_OK) == 0)
        return EXIT_DONE;
    glob_t found = {0};
    if (glob(DEFAULT_SOCKETS, 0, NULL, &found) != 0 || found.gl_pathc != 1) {
        fprintf(stderr, "gm-agent: %s\n",
                found.gl_pathc > 1
                    ? "several agents are running; select one with -i NAME, -s SOCKET or -c FILE"
                    : "no agent is running: no socket matches " DEFAULT_SOCKETS
                      "; start the agent (systemctl start gm-agent), or specify -s SOCKET or -c FILE");
        for (size_t i = 0; i < found.gl_pathc; i++)
            fprintf(stderr, "  %s\n", found.gl_pathv[i]);
        globfree(&found);
        return EXIT_FAILED;
    }
    snprintf(out, GM_PATH_MAX, "%s", found.gl_pathv[0]);
    globfree(&found);
    return EXIT_DONE;
}
