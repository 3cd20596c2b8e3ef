/* datapath_user_backlog.c - a worker's two flow queues. The kernel's queues are first in, first out, so a worker
 * reads them faster than it processes packets, and the backlog forms here instead. */
#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

static void dropped_outbound(void *context, const uint8_t *packet)
{
    user_count(context, DP_QUEUE_DROP_OUT, packet);
}

static void dropped_inbound(void *context, const uint8_t *packet)
{
    user_count(context, DP_QUEUE_DROP_IN, packet);
}

err_t user_backlog_open(struct user_datapath *dp)
{
    struct user_backlog *backlog = &dp->backlog;
    backlog->outbound = flow_queue_new(dropped_outbound, dp);
    backlog->inbound = flow_queue_new(dropped_inbound, dp);
    if (backlog->outbound == NULL || backlog->inbound == NULL)
        return E_NO_MEMORY;
    backlog->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (backlog->fd < 0)
        return err_of_errno(errno);
    return rng_fill(&rng_system, (uint8_t *)backlog->classifier.seed, sizeof(backlog->classifier.seed));
}

void user_backlog_close(struct user_backlog *backlog)
{
    flow_queue_free(backlog->outbound);
    flow_queue_free(backlog->inbound);
    if (backlog->fd >= 0)
        close(backlog->fd);
    *backlog = (struct user_backlog){.fd = -1};
}

void user_backlog_signal(struct user_backlog *backlog)
{
    const bool waiting = !flow_queue_is_empty(backlog->outbound) || !flow_queue_is_empty(backlog->inbound);
    eventfd_t value;
    if (waiting != backlog->signalled &&
        (waiting ? eventfd_write(backlog->fd, 1) : eventfd_read(backlog->fd, &value)) == 0)
        backlog->signalled = waiting;
}
