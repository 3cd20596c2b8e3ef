#include "base/trail/log_send.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/text/time_text.h"

enum { HOST_MAX = 65, NUMBER_MAX = 2147483647 /* of sequenceId (RFC 5424 7.3.1) */ };

/* Filled before the sink is added, which the event lock guards. */
static struct {
    int server;
    int hooks;
    struct sockaddr_storage to;
    socklen_t to_len;
    struct sockaddr_un at;
    char host[HOST_MAX];
    const char *program;
} state = {.server = -1, .hooks = -1};

size_t log_message(const struct event_record *record, const char *host, const char *program, long process,
                   char out[LOG_MESSAGE_MAX])
{
    char line[EVENT_LINE_MAX], when[TIME_TEXT_MAX];
    const struct event_info *info = event_info(record->id);
    int priority = LOG_DAEMON | (info != NULL ? info->severity : LOG_ERR);
    int len =
        snprintf(out, LOG_MESSAGE_MAX, "<%d>1 %s %s %s %ld %s [meta sequenceId=\"%llu\"] %s", priority,
                 time_text(record->wall_ms, when), host[0] != '\0' ? host : "-", program, process,
                 info != NULL ? info->name : "-", (unsigned long long)((record->seq - 1) % NUMBER_MAX + 1),
                 event_line(record, line, sizeof(line)));
    return len < LOG_MESSAGE_MAX ? (size_t)len : LOG_MESSAGE_MAX - 1;
}

static void sink(void *context, const struct event_record *record)
{
    char message[LOG_MESSAGE_MAX];
    (void)context;
    size_t len = log_message(record, state.host, state.program, (long)getpid(), message);
    if (state.server >= 0)
        IGNORE(sendto(state.server, message, len, MSG_DONTWAIT | MSG_NOSIGNAL, (struct sockaddr *)&state.to,
                      state.to_len));
    if (state.hooks >= 0 && record->id != EV_DEBUG) /* debug output quotes unauthenticated peers */
        IGNORE(sendto(state.hooks, message, len, MSG_DONTWAIT | MSG_NOSIGNAL, (struct sockaddr *)&state.at,
                      sizeof(state.at)));
}

void log_send_open(const struct log_config *config, const char *program)
{
    char text[ADDR_TEXT_MAX];
    state.program = program;
    if (gethostname(state.host, sizeof(state.host) - 1) != 0)
        state.host[0] = '\0';
    if (config->server.addr.family != 0) {
        state.to_len = endpoint_to_sockaddr(&config->server, &state.to);
        state.server = socket(config->server.addr.family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (state.server < 0)
            event(SOCKET_ERROR, "log.server", endpoint_format(&config->server, text), strerror(errno));
    }
    if (config->hooks[0] != '\0') {
        state.at = (struct sockaddr_un){.sun_family = AF_UNIX};
        memcpy(state.at.sun_path, config->hooks, strnlen(config->hooks, sizeof(state.at.sun_path) - 1));
        state.hooks = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    }
    if ((state.server >= 0 || state.hooks >= 0) && event_add_sink(sink, NULL) != E_OK)
        log_send_close();
}

void log_send_close(void)
{
    event_remove_sink(sink, NULL);
    if (state.server >= 0)
        close(state.server);
    if (state.hooks >= 0)
        close(state.hooks);
    state.server = state.hooks = -1;
}
