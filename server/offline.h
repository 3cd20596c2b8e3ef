/* offline.h - what ksd does instead of serving: look at a backup, make a cluster of one. Both print what they found, and why not. */
#ifndef SERVER_OFFLINE_H
#define SERVER_OFFLINE_H

#include <stdbool.h>

#include "server/config/config.h"
#include "server/service_user.h"

/* Summarizes a backup, and decrypts it if the configuration names a readable backup key. Writes nothing.
 * Returns false if the backup is damaged or that key does not open it. */
bool offline_check(const char *file, const char *config_path);
/* The backup becomes the state of config's empty data directory, with config's backup key. What root restores belongs to the service. */
bool offline_restore(const char *file, const struct ksd_config *config, const struct service_user *user);
/* Replaces the cluster in config's data directory with a new one. Asks on standard input unless confirmed. */
bool offline_recover(const struct ksd_config *config, const struct service_user *user, bool confirmed);

#endif
