/* clock_watch.h - a descriptor that is readable when the wall clock was set, also by a machine that wakes up. What
 * counts by that clock is wrong then. */
#ifndef GM_AGENT_DATAPATH_KERNEL_CLOCK_WATCH_H
#define GM_AGENT_DATAPATH_KERNEL_CLOCK_WATCH_H

#include "base/err.h"

/* fd is -1 on an error: E_IO. Whoever opens it closes it. */
err_t clock_watch_open(int *fd);
/* It was readable: wait for the next time. */
void clock_watch_again(int fd);

#endif
