/* service_user.h - lets root run ksd -t, --restore and --recover with the file access of the service.
 * The service user is the owner of the data directory. If that is missing or belongs to root, it is "quorate",
 * provided that the installation is new or the backup key is set up for that user. */
#ifndef SERVER_SERVICE_USER_H
#define SERVER_SERVICE_USER_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "server/config/config.h"

struct service_user {
    bool is_other; /* than who runs this process */
    bool owns_dir; /* The data directory exists and belongs to this user. */
    bool has_data; /* It contains a key server's data. */
    uid_t uid;
    gid_t gid;
    bool names_node_key; /* node.node_key_file stands in the configuration: the unit lends it no other */
};

void service_user_find(struct service_user *out, const char *config_path);
/* Effective ids, until leave. Nothing happens where is_other is false. E_PERMISSION. */
err_t service_user_enter(const struct service_user *user);
/* Stays root if only root can read the node key; data_owner_give then corrects the ownership of new files. */
err_t service_user_enter_with_key(const struct service_user *user, const char *node_key_file,
                                  bool may_create);
void service_user_leave(const struct service_user *user);

/* What the service needs of the node key, if its file is there and the configuration names it. Within enter and leave. E_CONFIG, with
 * error filled. */
err_t service_user_check_key(const struct service_user *user, const struct ksd_config *config,
                             struct conf_error *error);

/* Transfers a data directory that root created, with its contents, to the service user. */
err_t service_user_claim_dir(const struct service_user *user, const char *dir);

#endif
