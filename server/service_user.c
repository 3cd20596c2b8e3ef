#include "server/service_user.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf/conf.h"
#include "base/err_errno.h"
#include "base/secret_path.h"
#include "cluster/certs/node_key.h"

static const char packaged_name[] = "quorate", packaged_dir[] = "/var/lib/quorate";
static const char credentials_dir[] = "/run/credentials/ksd.service"; /* while the service runs */

/* What is wrong with the file, those who read it for good will say. */
static void look_into(struct service_user *out, const char *config_path, char data_dir[CONFIG_PATH_MAX])
{
    struct conf_file *file = NULL;
    struct conf_error error = {0};
    const struct conf_node *node = NULL;
    snprintf(data_dir, CONFIG_PATH_MAX, "%s", packaged_dir);
    if (config_open(&file, config_path, &error) == E_OK &&
        conf_group(conf_root(file), "node", &node, &error) == E_OK &&
        conf_text(node, "data_dir", false, data_dir, CONFIG_PATH_MAX, &error) == E_OK)
        out->names_node_key = conf_has(node, "node_key_file");
    conf_free(file);
}

void service_user_find(struct service_user *out, const char *config_path)
{
    char data_dir[CONFIG_PATH_MAX];
    struct stat st;
    *out = (struct service_user){0};
    if (geteuid() != 0)
        return;
    look_into(out, config_path, data_dir);
    if (stat(data_dir, &st) == 0) {
        out->uid = st.st_uid;
        out->gid = st.st_gid;
    } else if (strcmp(data_dir, packaged_dir) == 0) {
        const struct passwd *entry = getpwnam(packaged_name);
        out->uid = entry != NULL ? entry->pw_uid : 0;
        out->gid = entry != NULL ? entry->pw_gid : 0;
    }
    out->is_other = out->uid != 0;
    if (out->is_other && getenv("CREDENTIALS_DIRECTORY") == NULL && access(credentials_dir, X_OK) == 0)
        setenv("CREDENTIALS_DIRECTORY", credentials_dir, 1);
}

err_t service_user_enter(const struct service_user *user)
{
    if (!user->is_other)
        return E_OK;
    if (setgroups(1, &user->gid) != 0 || setegid(user->gid) != 0 || seteuid(user->uid) != 0)
        return E_PERMISSION;
    return E_OK;
}

void service_user_leave(const struct service_user *user)
{
    gid_t own = getgid();
    if (user->is_other && (seteuid(getuid()) != 0 || setegid(own) != 0 || setgroups(1, &own) != 0))
        abort(); /* root may always become root again */
}

err_t service_user_enter_with_key(const struct service_user *user, const char *node_key_file)
{
    struct secret key = {0};
    err_t err = service_user_enter(user);
    if (err == E_OK && node_key_open(node_key_file, &disk_real, &rng_system, false, &key) != E_OK)
        service_user_leave(user);
    secret_close(&key);
    return err;
}

err_t service_user_check_key(const struct service_user *user, const struct ksd_config *config,
                             struct conf_error *error)
{
    struct secret key = {0};
    if (!user->is_other || !user->names_node_key)
        return E_OK;
    err_t err = node_key_open(config->node_key_file, &disk_real, &rng_system, false, &key);
    secret_close(&key);
    if (err == E_OK || err == E_NOT_FOUND)
        return E_OK;
    snprintf(error->message, sizeof(error->message),
             "node.node_key_file \"%.120s\": %s for the ksd service user. Remove this setting to use the "
             "root-owned key that systemd passes to the service",
             secret_path_text(config->node_key_file), err_text(err));
    return E_CONFIG;
}

err_t service_user_make_dir(const struct service_user *user, const char *dir)
{
    if (!user->is_other || access(dir, F_OK) == 0)
        return E_OK;
    if (mkdir(dir, 0700) != 0 || chown(dir, user->uid, user->gid) != 0)
        return err_of_errno(errno);
    return E_OK;
}
