/* data_swap.h - replaces the contents of a data directory and keeps the old ones in a subdirectory.
 *
 * The directory is often a mount point, so entries are moved one by one. The name of the staging directory
 * records the progress, which lets data_swap_finish resume after a crash. Blocking. */
#ifndef CLUSTER_RECOVERY_DATA_SWAP_H
#define CLUSTER_RECOVERY_DATA_SWAP_H

#include "cluster/log/disk.h"

/* Returns the path in which to build the new contents, after deleting an abandoned attempt. */
err_t data_swap_begin(const char *dir, char staging[DISK_PATH_MAX]);
void data_swap_abort(const char *dir);
err_t data_swap_commit(const char *dir); /* After this, the swap cannot be aborted. */
/* True from the commit until the swap has finished. No server may use the directory meanwhile. */
bool data_swap_is_pending(const char *dir);
/* keep lists the files that stay in place, and ends with NULL. archive receives the old contents' path. */
err_t data_swap_finish(const char *dir, const char *const *keep, char archive[DISK_PATH_MAX]);

#endif
