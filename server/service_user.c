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
#include "server/data_owner.h"

static const char packaged_name[] = "quorate", packaged_dir[] = "/var/lib/quorate";
static const char credentials_dir[] = "/run/credentials/ksd.service"; /* while the service runs */

/* key receives the status of the backup key file, if there is one. config_read reports errors. */
static void look_into(struct service_user *out, const char *config_path, char data_dir[CONFIG_PATH_MAX],
                      struct stat *key)
{
    struct conf_file *file = NULL;
    struct conf_error error = {0};
    const struct conf_node *node = NULL;
    char path[CONFIG_PATH_MAX] = "";
    snprintf(data_dir, CONFIG_PATH_MAX, "%s", packaged_dir);
    if (config_open(&file, config_path, &error) == E_OK &&
        conf_group(conf_root(file), "node", &node, &error) == E_OK &&
        conf_text(node, "data_dir", false, data_dir, CONFIG_PATH_MAX, &error) == E_OK) {
        out->names_node_key = conf_has(node, "node_key_file");
        if (conf_text(node, "backup_key_file", false, path, sizeof(path), &error) == E_OK)
            stat(path, key);
    }
    conf_free(file);
}

/* Returns the package's user if the files are set up for it. A ksd that runs as root rejects such a backup key. */
static const struct passwd *find_packaged_user(const char *config_path, const char *data_dir, bool has_data,
                                               const struct stat *key)
{
    struct stat config = {0};
    bool is_packaged_dir = strcmp(data_dir, packaged_dir) == 0;
    stat(config_path, &config);
    if (!is_packaged_dir && key->st_uid == 0 && key->st_gid == 0 && config.st_gid == 0)
        return NULL; /* Everything belongs to root, so the name service need not be loaded. */
    const struct passwd *user = getpwnam(packaged_name);
    if (user == NULL || key->st_uid == user->pw_uid ||
        (key->st_gid == user->pw_gid && (key->st_mode & S_IRGRP) != 0))
        return user;
    return !has_data && (is_packaged_dir || config.st_gid == user->pw_gid) ? user : NULL;
}

void service_user_find(struct service_user *out, const char *config_path)
{
    char data_dir[CONFIG_PATH_MAX], id_path[DISK_PATH_MAX];
    struct stat st, key = {0};
    *out = (struct service_user){0};
    if (geteuid() != 0)
        return;
    look_into(out, config_path, data_dir, &key);
    out->has_data = disk_path(id_path, data_dir, "node.id") == E_OK && access(id_path, F_OK) == 0;
    out->owns_dir = stat(data_dir, &st) == 0 && st.st_uid != 0;
    if (out->owns_dir) {
        out->uid = st.st_uid;
        out->gid = st.st_gid;
    } else {
        const struct passwd *packaged = find_packaged_user(config_path, data_dir, out->has_data, &key);
        out->uid = packaged != NULL ? packaged->pw_uid : 0;
        out->gid = packaged != NULL ? packaged->pw_gid : 0;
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
    bool has_entered = user->is_other && (geteuid() != getuid() || getegid() != own);
    if (has_entered && (seteuid(getuid()) != 0 || setegid(own) != 0 || setgroups(1, &own) != 0))
        abort(); /* root may always become root again */
}

err_t service_user_enter_with_key(const struct service_user *user, const char *node_key_file, bool may_create)
{
    struct secret key = {0};
    err_t err = service_user_enter(user);
    bool create = may_create && user->is_other && user->names_node_key; /* The service opens it directly. */
    if (err == E_OK && node_key_open(node_key_file, &disk_real, &rng_system, create, &key) != E_OK)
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

err_t service_user_claim_dir(const struct service_user *user, const char *dir)
{
    if (!user->is_other || user->owns_dir)
        return E_OK;
    if (chmod(dir, 0700) != 0 || chown(dir, user->uid, user->gid) != 0)
        return err_of_errno(errno);
    return data_owner_give(dir);
}
