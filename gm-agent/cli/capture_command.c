#include "gm-agent/cli/capture_command.h"

#include "gm-agent/cli/capture.h"

int capture_command(struct invocation *in)
{
    static struct gm_config config;
    struct capture_request request;
    const char *why = NULL;
    if (capture_parse(in->call.words + 1, in->call.word_count - 1, &request, &why) != E_OK) {
        fprintf(stderr, "gm-agent: capture: %s\n", why);
        return EXIT_USAGE;
    }
    if (!command_load_config(&config, command_config_path(in)))
        return EXIT_CONFIG;
    err_t err = capture_run(&request, &config.datapath, stdout);
    gm_config_close(&config);
    if (err == E_OK)
        return EXIT_DONE;
    fprintf(stderr, "gm-agent: capture to %s: %s\n", request.path,
            err == E_NOT_FOUND ? "a configured interface does not exist; see ip -br link"
            : err == E_UNSUPPORTED
                ? "no interface is configured for that side; see datapath.lan and datapath.wan"
                : err_text(err));
    return EXIT_FAILED;
}
