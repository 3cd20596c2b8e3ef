#include "base/service_manager.h"

#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/ignore.h"

/* A send waits only while the manager's queue is full. Dropping READY=1 at once would fail the start. */
enum { SEND_TIMEOUT_S = 1 };

static void notify(const char *message)
{
    const char *path = getenv("NOTIFY_SOCKET");
    const struct timeval timeout = {.tv_sec = SEND_TIMEOUT_S};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const size_t len = path != NULL ? strlen(path) : 0;
    if (len == 0 || len >= sizeof(to.sun_path) || (path[0] != '/' && path[0] != '@'))
        return;
    memcpy(to.sun_path, path, len + 1);
    if (path[0] == '@') /* An abstract address. */
        to.sun_path[0] = '\0';
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    IGNORE(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)));
    IGNORE(sendto(fd, message, strlen(message), MSG_NOSIGNAL, (const struct sockaddr *)&to,
                  (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)));
    close(fd);
}

void service_notify_ready(void)
{
    notify("READY=1");
}

void service_notify_stopping(void)
{
    notify("STOPPING=1");
}

void service_notify_alive(void)
{
    notify("WATCHDOG=1");
}

void service_notify_status(const char *format, ...)
{
    char text[SERVICE_STATUS_MAX], message[sizeof("STATUS=") + SERVICE_STATUS_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    text[strcspn(text, "\r\n")] = '\0'; /* The next line would be another command to the manager. */
    snprintf(message, sizeof(message), "STATUS=%s", text);
    notify(message);
}

/* Returns 0 if the text is missing or is not a decimal number. */
static uint64_t parse_number(const char *text)
{
    if (text == NULL || text[strspn(text, "0123456789")] != '\0')
        return 0;
    errno = 0;
    const uint64_t number = strtoull(text, NULL, 10);
    return errno == 0 ? number : 0;
}

uint64_t service_watchdog_us(void)
{
    const char *pid = getenv("WATCHDOG_PID");
    if (pid != NULL && parse_number(pid) != (uint64_t)getpid())
        return 0;
    return parse_number(getenv("WATCHDOG_USEC"));
}

enum service_manager service_manager_detect(void)
{
    if (access("/run/systemd/system/", F_OK) == 0)
        return SERVICE_MANAGER_SYSTEMD;
    return access("/run/openrc/softlevel", F_OK) == 0 ? SERVICE_MANAGER_OPENRC : SERVICE_MANAGER_OTHER;
}
