/* service_manager.h - reports a daemon's state with the protocol of sd_notify(3), which is one datagram for
 * each message. Without NOTIFY_SOCKET in the environment, nothing is sent. Errors are ignored, because the
 * service manager has its own timeouts. */
#ifndef BASE_SERVICE_MANAGER_H
#define BASE_SERVICE_MANAGER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/compiler.h"

enum { SERVICE_STATUS_MAX = 512 }; /* bytes with NUL */

void service_notify_ready(void);
void service_notify_stopping(void);
void service_notify_alive(void);

/* Sets the line that "systemctl status" shows. The text is cut at a line break or at SERVICE_STATUS_MAX. */
void service_notify_status(const char *format, ...) PRINTF_LIKE(1, 2);

/* The time after which this process is killed unless it calls service_notify_alive, or 0 if there is none. */
uint64_t service_watchdog_us(void);

enum service_manager { SERVICE_MANAGER_OTHER, SERVICE_MANAGER_SYSTEMD, SERVICE_MANAGER_OPENRC };

/* The service manager that has booted this host. */
enum service_manager service_manager_detect(void);

#endif
