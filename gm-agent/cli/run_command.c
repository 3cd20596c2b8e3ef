#include "gm-agent/cli/run_command.h"

#include <signal.h>

#include "base/clock.h"
#include "base/sandbox.h"
#include "base/trail/log_send.h"
#include "base/version.h"
#include "gm-agent/cli/closed_marker.h"
#include "gm-agent/cli/command_table.h"
#include "gm-agent/cli/host_check.h"
#include "gm-agent/config/directories.h"
#include "gm-agent/config/instance.h"
#include "gm-agent/daemon/handover_file.h"
#include "gm-agent/daemon/loop.h"
#include "gm-agent/daemon/status_client.h"

enum {
    EXIT_HANDED_OVER = 75
}; /* After SIGUSR2, the unit's RestartForceExitStatus starts the next agent at once. */

/* Opens the event traces and the remote log. Returns the log buffer, or NULL. */
static struct event_ring *open_log(const struct gm_config *config)
{
    char traces[GM_PATH_MAX + sizeof(STATUS_TRACES)];
    struct event_ring *ring = NULL;
    snprintf(traces, sizeof(traces), "%s" STATUS_TRACES, config->status_socket);
    if (event_ring_open(&ring, config->log.buffer) == E_OK && event_add_sink(event_ring_sink, ring) != E_OK) {
        event_ring_free(ring);
        ring = NULL;
    }
    trail_open(config->status_socket[0] != '\0' ? traces : NULL, config->log.traces);
    if (event_add_sink(trail_event_sink, NULL) == E_OK)
        log_send_open(&config->log, "gm-agent");
    return ring;
}

static void close_log(struct event_ring *ring)
{
    log_send_close();
    event_remove_sink(trail_event_sink, NULL);
    trail_close();
    event_remove_sink(event_ring_sink, ring);
    event_ring_free(ring);
}

static int run(const struct gm_config *config, const char *path)
{
    char why[256];
    struct gm_loop *loop = NULL;
    signal(SIGPIPE, SIG_IGN);
    directories_create(config);
    const bool is_locked = secret_harden_process() == E_OK;
    if (!is_locked)
        event(MEMORY_NOT_LOCKED, "mlockall or setting the core dump limit failed");
    const uint64_t previous_run_id = handover_file_run_id(config); /* open_log replaces it. */
    struct event_ring *log = open_log(config);
    event(STARTED, "gm-agent", QUORATE_VERSION, config->group_name);
    closed_marker_set(path, &config->datapath, MARKER_OF_AGENT);
    const struct gm_loop_settings settings = {config, path, log, command_table_find_query, previous_run_id};
    err_t err = gm_loop_open(&loop, &settings, why, sizeof(why));
    if (err != E_OK) {
        close_log(log);
        fprintf(stderr, "gm-agent: %s\n", why);
        return EXIT_FAILED;
    }
    err =
        sandbox_enter(config->datapath.backend == GM_BACKEND_NONE ? SANDBOX_MEMBER_NO_DATA : SANDBOX_MEMBER);
    if (err != E_OK)
        event(SANDBOX_OPEN, "gm-agent", err_text(err));
    const char *weakness = err != E_OK  ? "the agent runs without its sandbox"
                           : !is_locked ? "the agent cannot lock its memory, so keys may reach swap space"
                                        : NULL;
    const bool restarts = gm_loop_run(loop, weakness) == SIGUSR2;
    gm_loop_free(loop);
    event(STOPPED, "gm-agent",
          restarts ? "by SIGUSR2; kernel state is kept for the next agent"
                   : "by signal; kernel state is kept for the next agent ('gm-agent open' removes it)");
    close_log(log);
    return restarts ? EXIT_HANDED_OVER : EXIT_DONE;
}

/* Two instances with one number would replace each other's rules and keys. */
static bool has_conflict(const struct invocation *in, const struct gm_config *config)
{
    char other[INSTANCE_PATH_MAX];
    const char *path = command_config_path(in);
    if (in->instance == NULL || status_answered(config->status_socket) ||
        !instance_find_conflict(path, config, status_answered, other))
        return false;
    fprintf(stderr,
            "%s: datapath.tun conflicts with the running agent of %s; choose an unused name from gdoi1 to "
            "gdoi%d\n",
            path, other, GM_INSTANCE_MAX - 1);
    return true;
}

int run_command(struct invocation *in)
{
    static struct gm_config config;
    int code = EXIT_FAILED;
    if (!command_load_config(&config, command_config_path(in)))
        return EXIT_CONFIG;
    conf_notes_tell(&config.notes);
    /* A second agent would find its port in use only after it had taken over the first one's keys in the kernel. */
    if (has_conflict(in, &config))
        code = EXIT_CONFIG;
    else if (config.status_socket[0] != '\0' && status_answered(config.status_socket))
        fprintf(stderr, "gm-agent: another agent is already running on %s; see systemctl status gm-agent\n",
                config.status_socket);
    else
        code = run(&config, command_config_path(in));
    gm_config_close(&config);
    return code;
}

int check_command(struct invocation *in)
{
    static struct gm_config config;
    const char *path = command_config_path(in);
    const uint64_t now_s = clock_wall_ms(&clock_system) / 1000;
    char reason[X509_REASON_MAX];
    long long days = 0;
    if (!command_load_config(&config, path))
        return EXIT_CONFIG;
    conf_notes_tell(&config.notes);
    if (config.own != NULL && x509_verify_own(config.trust, config.own, now_s, NULL, reason) != E_OK)
        event(OWN_CERT_INVALID, reason);
    const bool is_valid = !has_conflict(in, &config);
    const char *verdict = "configuration is fine";
    if (host_check_report(&config))
        verdict = "the file is valid, but this router has the findings above";
    if (is_valid && gm_config_cert_ends(&config, now_s, &days))
        printf("%s: %s; its certificate expires in %lld days\n", path, verdict, days);
    else if (is_valid)
        printf("%s: %s\n", path, verdict);
    gm_config_close(&config);
    return is_valid ? EXIT_DONE : EXIT_CONFIG;
}
