#include "gm-agent/cli/service_unit.h"

#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

void service_unit_name(const char *config_path, char out[UNIT_NAME_MAX])
{
    static_assert(INSTANCE_NAME_MAX == 33, "the width in the format below");
    char name[INSTANCE_NAME_MAX], path[INSTANCE_PATH_MAX];
    out[0] = '\0';
    if (instance_is_same_file(config_path, GM_DEFAULT_CONFIG))
        snprintf(out, UNIT_NAME_MAX, "gm-agent");
    else if (sscanf(basename(config_path), "gm-agent-%32[^.]", name) == 1 &&
             instance_config_path(name, path) && instance_is_same_file(config_path, path))
        snprintf(out, UNIT_NAME_MAX, "gm-agent@%s", name);
}

/* The OpenRC script runs only the default instance. */
enum service_manager service_unit_manager(const char *unit)
{
    const enum service_manager manager = service_manager_detect();
    const bool has_script = strchr(unit, '@') == nullptr && access("/etc/init.d/gm-agent", X_OK) == 0;
    if (unit[0] == '\0' || (manager == SERVICE_MANAGER_OPENRC && !has_script))
        return SERVICE_MANAGER_OTHER;
    return manager;
}

bool service_unit_control(const char *verb, const char *unit)
{
    char program[] = "systemctl", quiet[] = "--quiet", action[sizeof("try-restart")], name[UNIT_NAME_MAX];
    char *const arguments[] = {program, quiet, action, name, nullptr};
    posix_spawn_file_actions_t files;
    pid_t child = 0;
    int status = 0;
    snprintf(action, sizeof(action), "%s", verb);
    snprintf(name, sizeof(name), "%s", unit);
    fflush(stdout);
    if (posix_spawn_file_actions_init(&files) != 0)
        return false;
    const bool started =
        posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0) == 0 &&
        posix_spawnp(&child, program, &files, nullptr, arguments, environ) == 0;
    posix_spawn_file_actions_destroy(&files);
    return started && waitpid(child, &status, 0) == child && status == 0;
}
