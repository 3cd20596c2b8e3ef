#include "gm-agent/config/directories.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ignore.h"

#define STATE_PARENT "/var/lib"
#define STATE_DIRECTORY STATE_PARENT "/quorate-gm"

/* The modes are those of the package and the unit. */
static const struct {
    const char *path;
    mode_t mode;
} standard[] = {{"/etc/quorate", 0755}, {"/run/quorate", 0750}, {STATE_DIRECTORY, 0700}};

static bool is_in(const char *file, const char *directory)
{
    const size_t len = strlen(directory);
    return strncmp(file, directory, len) == 0 && file[len] == '/';
}

void directories_create_for(const char *file)
{
    for (size_t i = 0; i < ARRAY_LEN(standard); i++)
        if (is_in(file, standard[i].path) && mkdir(standard[i].path, standard[i].mode) == 0)
            IGNORE(chmod(standard[i].path, standard[i].mode)); /* The umask may have removed permissions. */
}

void directories_create(const struct gm_config *config)
{
    directories_create_for(config->status_socket);
    directories_create_for(config->state_file);
    directories_create_for(config->datapath.counter_file);
}

bool directories_is_standard_config(const char *config_path)
{
    char standard_path[PATH_MAX];
    struct stat given, found;
    snprintf(standard_path, sizeof(standard_path), "/etc/quorate/%s", basename(config_path));
    return stat(config_path, &given) == 0 && stat(standard_path, &found) == 0 &&
           given.st_dev == found.st_dev && given.st_ino == found.st_ino;
}

void directories_default_socket(struct gm_config *config, const char *config_path)
{
    static const char suffix[] = ".conf";
    const char *name = basename(config_path);
    if (fnmatch("gm-agent*.conf", name, 0) == 0 && directories_is_standard_config(config_path))
        snprintf(config->status_socket, sizeof(config->status_socket), "/run/quorate/%.*s.sock",
                 (int)(strlen(name) - strlen(suffix)), name);
}

/* The file is next to the status socket, unless a reboot would erase it there. */
void directories_default_state_file(struct gm_config *config, const char *config_path)
{
    const char *directory = getenv("STATE_DIRECTORY"), *slash = strrchr(config_path, '/');
    const char *status = config->status_socket;
    const bool is_volatile = is_in(status, "/run") || is_in(status, "/var/run");
    if (status[0] != '\0')
        snprintf(config->state_file, sizeof(config->state_file), "%s.state", status);
    if (status[0] != '\0' && !is_volatile)
        return;
    /* An older agent that lacked the directory has left its state next to the socket. It stays in use until
     * the next boot. */
    const bool will_create = directory == NULL && is_volatile && access(STATE_PARENT, W_OK) == 0 &&
                             access(config->state_file, F_OK) != 0;
    if (directory == NULL)
        directory = STATE_DIRECTORY;
    if (will_create || access(directory, F_OK) == 0)
        snprintf(config->state_file, sizeof(config->state_file), "%s/%s.state", directory,
                 slash != NULL ? slash + 1 : config_path);
}
