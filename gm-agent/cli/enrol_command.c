#include "gm-agent/cli/enrol_command.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "gm-agent/check/check.h"
#include "gm-agent/cli/enrol_host.h"
#include "gm-agent/cli/host_check.h"
#include "gm-agent/cli/server_check.h"
#include "gm-agent/cli/service_unit.h"
#include "gm-agent/config/enrol.h"
#include "gm-agent/daemon/handover_file.h"
#include "gm-agent/daemon/status_client.h"
#include "gm-agent/explain/summary.h"

enum { POLL_US = 200000, GRACE_S = 30 };

static const char *service_obstacle(const char *unit)
{
    if (geteuid() != 0)
        return "--start must be run as root";
    if (service_manager_detect() != SERVICE_MANAGER_SYSTEMD)
        return "--start requires systemd; omit the option and start gm-agent yourself";
    if (unit[0] == '\0')
        return "the service does not read the file given with -c; omit either -c or --start";
    if (!service_unit_control("cat", unit))
        return "the service is not installed; install the quorate-gm-agent package, or omit --start";
    return NULL;
}

/* A token works only once, so whatever can be known in advance is checked first. */
static bool check_host(struct enrol_job *job, const char *unit)
{
    static struct gm_config config;
    struct conf_error error = {0};
    const char *why = job->start ? service_obstacle(unit) : NULL;
    if (why == NULL && !job->is_enrolled) {
        if (enrol_rehearse(&job->site, job->config_path, &config, &error) != E_OK) {
            fprintf(stderr, "gm-agent: cannot create %s: %s\nThe token has not been used.\n",
                    job->config_path, error.message);
            return false;
        }
        why = job->start ? host_check_obstacle(&config) : NULL;
        job->site.is_dual_stack = check_forwards_dual_stack(&config.datapath);
        gm_config_close(&config);
    }
    if (why != NULL)
        fprintf(stderr, "gm-agent: %s\n%s", why, job->is_enrolled ? "" : "The token has not been used.\n");
    return why == NULL;
}

/* OpenRC orders services only within a runlevel, and Debian starts the network earlier than other systems. */
static const char *network_runlevel(void)
{
    return access("/etc/runlevels/sysinit/networking", F_OK) == 0 ? "sysinit" : "boot";
}

static void print_start_steps(const struct enrol_job *job, const char *unit, const struct gm_config *config)
{
    const bool runs = status_answered(config->status_socket);
    switch (service_unit_manager(unit)) {
    case SERVICE_MANAGER_SYSTEMD:
        printf(runs ? "  - Restart the agent: systemctl restart %s\n"
                    : "  - Start the agent: systemctl enable --now %s\n",
               unit);
        break;
    case SERVICE_MANAGER_OPENRC:
        if (runs)
            puts("  - Restart the agent: rc-service gm-agent restart");
        else
            printf("  - Start the agent: rc-update add gm-agent %s && rc-service gm-agent start\n",
                   network_runlevel());
        break;
    case SERVICE_MANAGER_OTHER:
        if (config->datapath.backend != GM_BACKEND_NONE)
            printf("  - At every boot, after the firewall and before the network, block cleartext: "
                   "gm-agent -c %s close\n",
                   job->config_path);
        if (runs)
            puts("  - Restart the agent.");
        else
            printf("  - Start the agent, now and at every boot: gm-agent -c %s\n", job->config_path);
        break;
    }
}

static void print_remaining_steps(const struct enrol_job *job, const char *unit,
                                  const struct gm_config *config)
{
    puts("Remaining steps:");
    host_check_enrolled(config, job->acl, job->acl_count, "  - ");
    print_start_steps(job, unit, config);
    if (config->datapath.enable_forwarding)
        puts("The agent enables IP forwarding once its fail-close rules are in place.");
}

/* "Incomplete" means that the agent has registered and its data path has failed, which "explain" reports. */
static bool wait_for_registration(const char *socket_path, unsigned timeout_s)
{
    const uint64_t deadline_ms = clock_mono_ms(&clock_system) + (1000 * (uint64_t)timeout_s);
    bool registered = false;
    while (!registered && clock_mono_ms(&clock_system) < deadline_ms) {
        usleep(POLL_US);
        char *status = status_query(socket_path, "show crypto gdoi");
        registered = status != NULL &&
                     (strstr(status, ": Registered\n") != NULL || strstr(status, ": Incomplete\n") != NULL);
        free(status);
    }
    return registered;
}

/* Prints the diagnosis. Returns true if the branch works. */
static bool judge(const struct enrol_job *job, const char *unit, const char *socket_path, bool registered)
{
    enum agent_state state = AGENT_FAILED;
    char *steps = status_query(socket_path, "explain"), *summary = status_query(socket_path, "status");
    const bool answers = steps != NULL && summary != NULL && summary_read_state(summary, &state);
    const bool works = registered && answers && state < AGENT_FAILED && !explain_text_fails(steps);
    if (steps != NULL)
        printf("%s\n", steps);
    fflush(stdout);
    if (!answers)
        fprintf(stderr, "gm-agent: the agent does not respond; see journalctl -u %s\n", unit);
    else if (!registered)
        fprintf(stderr, "gm-agent: not registered after %u s; the agent keeps trying\n", job->timeout_s);
    else if (!works)
        fputs("gm-agent: the branch is registered, but a check failed\n", stderr);
    else if (state >= AGENT_UNKNOWN)
        printf("The branch is registered and %s; see the findings above.\n", agent_state_name(state));
    else
        puts("The branch is registered, and no check failed.");
    if (works && strstr(summary, " (rollout)\n") != NULL)
        printf("%s. For the next step, run ksctl status on a key server.\n",
               strstr(summary, "receive-only mode") != NULL ? "Traffic is not encrypted yet"
                                                            : "Cleartext is still accepted");
    free(steps);
    free(summary);
    return works;
}

/* A new agent blocks the site's traffic until it has registered, so its first server must be one that answers. */
static bool select_server(const struct enrol_job *job, const struct gm_config *config)
{
    fflush(stdout);
    const size_t at = server_check_find(config);
    if (at == config->server_count)
        fputs("gm-agent: the agent was not started, because without a key server it would cut this site off. "
              "Allow UDP between this router and the key servers, in both directions\n",
              stderr);
    else if (at > 0 && enrol_move_server_first(job->config_path, at))
        printf("A key server that answers is now listed first in %s.\n", job->config_path);
    else if (at > 0)
        printf("Warning: cannot reorder the servers in %s, so traffic pauses for about %zu s.\n",
               job->config_path, at * config->request_timeout_s);
    return at < config->server_count;
}

/* "restart" also starts a stopped agent, and makes a running one read its new key without losing traffic. */
static bool start(const struct enrol_job *job, const char *unit, const struct gm_config *config)
{
    /* A question would block automation that allocates a terminal. */
    if (host_check_enrolled(config, job->acl, job->acl_count, "Warning: ") && isatty(STDOUT_FILENO)) {
        printf("Starting in %d s. To edit %s first, press Ctrl-C and repeat this command afterwards.\n",
               GRACE_S, job->config_path);
        sleep(GRACE_S);
    }
    if (!status_answered(config->status_socket) && !select_server(job, config))
        return false;
    if (!service_unit_control("enable", unit) || !service_unit_control("restart", unit)) {
        fprintf(stderr, "gm-agent: cannot start the service; see journalctl -u %s\n", unit);
        return false;
    }
    printf("Enabled and started %s. Waiting up to %u s for registration.\n\n", unit, job->timeout_s);
    fflush(stdout);
    const bool registered = wait_for_registration(config->status_socket, job->timeout_s);
    return judge(job, unit, config->status_socket, registered);
}

static bool finish(const struct enrol_job *job, const char *unit)
{
    static struct gm_config config;
    struct conf_error error;
    bool done = gm_config_load(&config, job->config_path, &error) == E_OK;
    if (done) {
        /* A running agent recreates the file, and its successor discards it if the credentials have changed. */
        handover_file_remove(&config);
        enrol_host_print_unlisted(job->config_path, &config);
        host_check_print_networks(&config, job->acl, job->acl_count);
        if (job->start)
            done = start(job, unit, &config);
        else
            print_remaining_steps(job, unit, &config);
        gm_config_close(&config);
    } else {
        fprintf(stderr, "%s:%u: %s\n", error.file, error.line, error.message);
    }
    if (!done && job->start)
        fputs(
            "The enrolment is saved. Correct the cause, then repeat the same command.\n"
            "If the cluster has lost this branch's key, as after a restore, use a new token with --force.\n",
            stderr);
    return done;
}

int enrol_command(struct invocation *in)
{
    const char *instance = in->instance;
    struct enrol_job job;
    char unit[UNIT_NAME_MAX];
    service_unit_name(command_config_path(in), unit);
    /* Without -i, the file would get the default instance's socket and devices. */
    if (instance == nullptr && strchr(unit, '@') != nullptr)
        unit[0] = '\0';
    const bool enrolled = enrol_job_init(&job, command_config_path(in), instance, &in->call.arguments) &&
                          enrol_host_list_interfaces(&job) && check_host(&job, unit) && enrol_job_run(&job);
    enrol_job_close(&job);
    if (enrolled)
        enrol_host_write_site_address(&job);
    return enrolled && finish(&job, unit) ? EXIT_DONE : EXIT_FAILED;
}
