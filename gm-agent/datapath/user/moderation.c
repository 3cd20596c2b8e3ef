/* moderation.c - an epoll instance that watches either the socket or a timer.
 *
 * A receiver that keeps up finds few packets per wakeup, so it coalesces little and the host sends many
 * ACKs. The price is a delay of MODERATION_US for other flows on the socket. A longer delay gains little
 * more. */
#include "gm-agent/datapath/user/moderation.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/err_errno.h"

static bool watch(const struct moderation *moderation, int operation, int fd, uint32_t events)
{
    return epoll_ctl(moderation->ready_fd, operation, fd, &(struct epoll_event){.events = events}) == 0;
}

err_t moderation_init(struct moderation *moderation, int socket_fd)
{
    *moderation = MODERATION_NONE;
    moderation->socket_fd = socket_fd;
    moderation->ready_fd = epoll_create1(EPOLL_CLOEXEC);
    if (moderation->ready_fd >= 0)
        moderation->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (moderation->timer_fd < 0 || !watch(moderation, EPOLL_CTL_ADD, moderation->timer_fd, EPOLLIN) ||
        !watch(moderation, EPOLL_CTL_ADD, socket_fd, EPOLLIN))
        return err_of_errno(errno);
    return E_OK;
}

/* Neither system call allocates, so neither fails with valid descriptors. Setting the timer clears its expiry. */
void moderation_rearm(struct moderation *moderation, bool defer)
{
    const struct itimerspec timeout = {.it_value.tv_nsec = defer ? MODERATION_US * 1000L : 0};
    if (defer || moderation->deferred)
        timerfd_settime(moderation->timer_fd, 0, &timeout, NULL);
    if (defer != moderation->deferred)
        watch(moderation, EPOLL_CTL_MOD, moderation->socket_fd, defer ? 0 : EPOLLIN);
    moderation->deferred = defer;
}

void moderation_close(struct moderation *moderation)
{
    if (moderation->ready_fd >= 0)
        close(moderation->ready_fd);
    if (moderation->timer_fd >= 0)
        close(moderation->timer_fd);
    *moderation = MODERATION_NONE;
}
