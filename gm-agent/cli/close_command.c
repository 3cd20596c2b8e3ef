#include "gm-agent/cli/close_command.h"

#include "gm-agent/cli/boot_close.h"
#include "gm-agent/cli/closed_marker.h"
#include "gm-agent/daemon/handover_file.h"
#include "gm-agent/daemon/state_file.h"
#include "gm-agent/daemon/status_client.h"
#include "gm-agent/datapath/backend_choice.h"
#include "gm-agent/reconcile/forwarding.h"
#include "gm-agent/site/router.h"

/* Without a readable configuration or working rules, only this keeps cleartext in. */
static int close_all(const char *config_path)
{
    err_t err = forwarding_disable(config_path);
    if (err == E_OK)
        fprintf(stderr, "gm-agent: ALL FORWARDING IS DISABLED; fix the error, then run gm-agent close "
                        "again or start the agent\n");
    else
        fprintf(stderr, "gm-agent: cannot disable forwarding: %s: BRANCH TRAFFIC MAY LEAVE IN CLEARTEXT\n",
                err_text(err));
    return EXIT_FAILED;
}

static int close_branch(const char *config_path)
{
    static struct gm_config config;
    if (!command_load_config(&config, config_path) &&
        gm_config_load_without_credentials(&config, config_path, &(struct conf_error){}) != E_OK)
        return close_all(config_path);
    static struct learned learned;
    static struct exemptions exemptions;
    struct datapath_state closed = {.closed = true, .direction = config.datapath.direction};
    struct gm_addresses addresses;
    gm_addresses_init(&addresses, &config);
    const char *why = state_file_load(&learned, &addresses);
    if (why != NULL)
        fprintf(stderr, "gm-agent: ignoring state file %s: %s\n", config.state_file, why);
    closed.backend = backend_detect(&config.datapath);
    exemptions_derive(&exemptions, &addresses, &learned);
    exemptions_fill_state(&exemptions, &config, &learned, &closed);
    closed_marker_set(config_path, &config.datapath, MARKER_OF_CLOSE);
    const bool expects_xfrm =
        config.datapath.backend == GM_BACKEND_XFRM ||
        (config.datapath.backend == GM_BACKEND_AUTO && state_file_history(&config) == GM_HISTORY_XFRM);
    err_t err =
        boot_close(&config.datapath, &closed,
                   config.status_socket[0] != '\0' && status_answered(config.status_socket), expects_xfrm);
    gm_config_close(&config);
    if (err == E_OK && forwarding_restore(config_path))
        printf("gm-agent: forwarding, which an earlier failure had disabled, is enabled again\n");
    if (err == E_OK)
        return EXIT_DONE;
    fprintf(stderr, "gm-agent: the kernel rejected the nftables rules: %s\n", err_text(err));
    return close_all(config_path);
}

int close_command(struct invocation *in)
{
    return command_has_option(in, "--restore") ? closed_marker_restore(in->config_path, close_branch)
                                               : close_branch(command_config_path(in));
}

int open_command(struct invocation *in)
{
    const char *config_path = command_config_path(in);
    const bool stops_forwarding = command_has_option(in, "--revert-forwarding");
    static struct topology topology;
    static struct gm_config config;
    if (!command_load_config(&config, config_path))
        return EXIT_CONFIG;
    bool runs = config.status_socket[0] != '\0' && status_answered(config.status_socket);
    bool stopped = false;
    if (!runs)
        handover_file_remove(&config);
    const enum gm_backend backend = backend_detect(&config.datapath);
    err_t err = !runs && stops_forwarding ? forwarding_revert(&config.datapath, &stopped) : E_OK;
    if (!runs && err == E_OK)
        err = datapath_sweep(&config.datapath, backend);
    router_read_topology(&topology, &config.datapath);
    gm_config_close(&config);
    if (runs)
        fprintf(stderr, "gm-agent: cannot open the branch while the agent is running; stop it first\n");
    else if (err == E_EXISTS)
        fprintf(stderr,
                "gm-agent: another running instance needs IP forwarding, so the fail-close rules stay in "
                "place; gm-agent open removes them\n");
    else if (err != E_OK)
        fprintf(stderr, "gm-agent: cannot remove rules, routes or keys: %s\n", err_text(err));
    else if (stopped)
        printf("gm-agent: THE BRANCH IS OPEN, but the IP forwarding that the agent enabled is disabled "
               "again, except IPv4 for container and VM bridges\n");
    else
        printf("gm-agent: THE BRANCH IS OPEN: any traffic that it sends or forwards is in cleartext\n");
    if (runs || err != E_OK)
        return EXIT_FAILED;
    closed_marker_clear(config_path);
    forwarding_print_disabled(&topology);
    return EXIT_DONE;
}
