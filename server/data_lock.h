/* data_lock.h - one ksd for a data directory. A second one, started by hand beside the service, would write the log anew beneath the first, whose
 * entries from then on would be gone with its next start. */
#ifndef SERVER_DATA_LOCK_H
#define SERVER_DATA_LOCK_H

#include "base/err.h"

/* Made if absent. The lock is that of the open directory: it ends with the process, however that ends. *fd: to close; -1: none was taken.
 * E_EXISTS: another process has it. What else goes wrong here is told by whoever writes there. */
err_t data_lock(const char *dir, int *fd);

#endif
