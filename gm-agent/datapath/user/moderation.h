/* moderation.h - limits the wakeups of a receiving socket, like a network card's interrupt moderation.
 *
 * The caller polls ready_fd instead of the socket. Normally it is readable whenever the socket is. While
 * wakeups are deferred, it becomes readable only after MODERATION_US, so that packets accumulate. */
#ifndef GM_AGENT_DATAPATH_USER_MODERATION_H
#define GM_AGENT_DATAPATH_USER_MODERATION_H

#include <stdbool.h>

#include "base/err.h"

enum { MODERATION_US = 250 };

struct moderation {
    int ready_fd, timer_fd;
    int socket_fd; /* Borrowed. */
    bool deferred;
};

#define MODERATION_NONE ((struct moderation){.ready_fd = -1, .timer_fd = -1, .socket_fd = -1})

/* Call moderation_close after an error too. */
err_t moderation_init(struct moderation *moderation, int socket_fd);
/* Call after each wakeup, to choose whether the next one is deferred. */
void moderation_rearm(struct moderation *moderation, bool defer);
/* Also accepts MODERATION_NONE. */
void moderation_close(struct moderation *moderation);

#endif
