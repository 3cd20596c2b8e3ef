/* signals.h - SIGHUP, SIGTERM and SIGINT are blocked from the first statement of main until the process exits,
 * and every thread inherits that mask. The event loop reads them from a signalfd. A signal that arrives before
 * the loop runs, or while the loop waits for the disk, stays pending. There is thus no moment at which the
 * default action could kill the server or a reload could be lost. */
#ifndef SERVER_DAEMON_SIGNALS_H
#define SERVER_DAEMON_SIGNALS_H

#include <stdbool.h>

enum signal_set { SIGNALS_NONE, SIGNALS_RELOAD, SIGNALS_ALL };

/* Blocks the given signals in this thread, and unblocks the rest of the three. */
void signals_block(enum signal_set set);
/* True if a blocked SIGTERM or SIGINT waits to be read. */
bool signals_stop_is_pending(void);
int signals_open(void);   /* returns a non-blocking descriptor, or -1 */
int signals_next(int fd); /* returns a pending signal, or 0 */

#endif
