#include "gm-agent/config/instance.h"

#include <ctype.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

bool instance_config_path(const char *name, char out[INSTANCE_PATH_MAX])
{
    size_t len = 0;
    while (isalnum((unsigned char)name[len]) || name[len] == '-' || name[len] == '_')
        len++;
    if (len == 0 || len >= INSTANCE_NAME_MAX || name[len] != '\0')
        return false;
    snprintf(out, INSTANCE_PATH_MAX, "/etc/quorate/gm-agent-%s.conf", name);
    return true;
}

bool instance_is_same_file(const char *a, const char *b)
{
    struct stat first, second;
    return strcmp(a, b) == 0 || (stat(a, &first) == 0 && stat(b, &second) == 0 &&
                                 first.st_dev == second.st_dev && first.st_ino == second.st_ino);
}

/* A file that does not load cannot start an agent. */
bool instance_find(const char *config_path, instance_filter *accepts, const void *context,
                   char out[INSTANCE_PATH_MAX])
{
    char pattern[INSTANCE_PATH_MAX];
    const char *slash = strrchr(config_path, '/');
    glob_t files = {0};
    bool found = false;
    snprintf(pattern, sizeof(pattern), "%.*sgm-agent*.conf",
             slash != NULL ? (int)(slash + 1 - config_path) : 0, config_path);
    size_t count = glob(pattern, 0, NULL, &files) == 0 ? files.gl_pathc : 0;
    for (size_t i = 0; i < count && !found; i++) {
        struct gm_config other;
        struct conf_error error;
        const char *path = files.gl_pathv[i];
        if (instance_is_same_file(path, config_path) || gm_config_load(&other, path, &error) != E_OK)
            continue;
        found = other.datapath.backend != GM_BACKEND_NONE && accepts(&other, context);
        snprintf(out, INSTANCE_PATH_MAX, "%s", path);
        gm_config_close(&other);
    }
    globfree(&files);
    return found;
}

struct number_search {
    uint8_t number;
    bool (*is_running)(const char *status_socket); /* If NULL, stopped agents count too. */
};

static bool has_number(const struct gm_config *other, const void *context)
{
    const struct number_search *search = context;
    return gm_config_instance(&other->datapath) == search->number &&
           (search->is_running == nullptr || search->is_running(other->status_socket));
}

struct role_search {
    const char *name;
    enum gm_role role;
};

static bool has_role(const struct gm_config *other, const void *context)
{
    const struct role_search *search = context;
    return gm_config_role(&other->datapath, search->name) == search->role;
}

bool instance_find_interface(const char *config_path, const char *name, enum gm_role role,
                             char out[INSTANCE_PATH_MAX])
{
    return instance_find(config_path, has_role, &(struct role_search){name, role}, out);
}

bool instance_free_tun(const char *config_path, char out[GM_DEVICE_MAX])
{
    char user[INSTANCE_PATH_MAX];
    for (unsigned number = 1; number < GM_INSTANCE_MAX; number++) {
        if (!instance_find(config_path, has_number, &(struct number_search){.number = (uint8_t)number},
                           user)) {
            snprintf(out, GM_DEVICE_MAX, "gdoi%u", number);
            return true;
        }
    }
    return false;
}

bool instance_find_conflict(const char *config_path, const struct gm_config *config,
                            bool (*is_running)(const char *status_socket), char out[INSTANCE_PATH_MAX])
{
    const struct number_search search = {gm_config_instance(&config->datapath), is_running};
    return config->datapath.backend != GM_BACKEND_NONE &&
           instance_find(config_path, has_number, &search, out);
}
