#include "server/living.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/state/ks_state.h"

/* -1: not even an attempt can be made. */
static int call(const struct endpoint *at)
{
    struct sockaddr_storage to;
    if (at->addr.family == 0 || at->port == 0)
        return -1;
    socklen_t len = endpoint_to_sockaddr(at, &to);
    int fd = socket(to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&to, len) != 0 && errno != EINPROGRESS) {
        close(fd);
        fd = -1;
    }
    return fd;
}

static bool is_taken(int fd)
{
    int error = 0;
    socklen_t len = sizeof(error);
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 && error == 0;
}

/* Behind a poll: the one that was taken, else count. Who refused is not waited for any more. */
static size_t look(struct pollfd *calls, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (calls[i].fd < 0 || calls[i].revents == 0)
            continue;
        if (is_taken(calls[i].fd))
            return i;
        close(calls[i].fd);
        calls[i].fd = -1;
    }
    return count;
}

static size_t waiting(const struct pollfd *calls, size_t count)
{
    size_t open = 0;
    for (size_t i = 0; i < count; i++)
        open += calls[i].fd >= 0;
    return open;
}

/* A server with a DNS name may have moved since the backup. */
static struct endpoint current_endpoint(const struct node_record *node)
{
    struct host_addresses found = {0};
    if (node->host[0] != '\0')
        host_resolve(node->host, node->cluster.addr.family, &found);
    return found.count > 0 ? (struct endpoint){found.list[0], node->cluster.port} : node->cluster;
}

bool living_node(const struct node_record *nodes, size_t count, struct endpoint *out)
{
    struct pollfd calls[KS_NODE_MAX];
    struct endpoint at[KS_NODE_MAX];
    if (count > KS_NODE_MAX)
        count = KS_NODE_MAX;
    for (size_t i = 0; i < count; i++) {
        at[i] = current_endpoint(&nodes[i]);
        calls[i] = (struct pollfd){.fd = call(&at[i]), .events = POLLOUT};
    }
    uint64_t now_ms = clock_mono_ms(&clock_system), end_ms = now_ms + LIVING_WAIT_MS;
    size_t found = count;
    while (found == count && waiting(calls, count) > 0 && now_ms < end_ms) {
        if (poll(calls, count, (int)(end_ms - now_ms)) > 0)
            found = look(calls, count);
        now_ms = clock_mono_ms(&clock_system);
    }
    for (size_t i = 0; i < count; i++)
        if (calls[i].fd >= 0)
            close(calls[i].fd);
    if (found < count)
        *out = at[found];
    return found < count;
}
