/* capture_run.c - reads packet sockets and writes the capture file. */
#include <errno.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/ignore.h"
#include "gm-agent/cli/capture.h"

enum { RECEIVE_BUFFER = 8 << 20, BATCH = 64, WAIT_MS = 200 };

struct capture {
    const struct capture_request *request;
    const char *names[CAPTURE_DEVICE_MAX];
    struct pollfd fds[CAPTURE_DEVICE_MAX];
    size_t count;
    FILE *file;
    uint64_t captured[CAPTURE_DEVICE_MAX], dropped, total;
};

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = 1;
}

static void catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

/* The socket receives packets in both directions, without link headers and with kernel timestamps. */
static err_t open_device(struct capture *c, const char *name)
{
    int on = 1, buffer_size = RECEIVE_BUFFER;
    unsigned index = if_nametoindex(name);
    if (index == 0)
        return E_NOT_FOUND;
    int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return errno == EPERM || errno == EACCES ? E_PERMISSION : E_IO;
    c->fds[c->count] = (struct pollfd){.fd = fd, .events = POLLIN};
    c->names[c->count++] = name;
    struct sockaddr_ll at = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)index};
    IGNORE(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_size, sizeof(buffer_size)));
    bool ok = setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof(on)) == 0 &&
              bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0;
    return ok ? E_OK : E_IO;
}

static err_t open_devices(struct capture *c, const struct gm_datapath_config *config)
{
    err_t err = E_OK;
    for (size_t i = 0; c->request->lan && i < config->lan_count && err == E_OK; i++)
        err = open_device(c, config->lan[i]);
    for (size_t i = 0;
         c->request->wan && config->wan[0] != '\0' && i <= config->more_wan_count && err == E_OK; i++)
        err = open_device(c, gm_config_wan(config, i));
    return err == E_OK && c->count == 0 ? E_UNSUPPORTED : err;
}

static err_t write_out(struct capture *c, const struct writer *w)
{
    struct bytes block = writer_bytes(w);
    return block.len != 0 && fwrite(block.data, 1, block.len, c->file) == block.len ? E_OK : E_IO;
}

static err_t open_file(struct capture *c)
{
    static uint8_t head[CAPTURE_HEAD_MAX];
    int fd = open(c->request->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return errno == EEXIST ? E_EXISTS : errno == EACCES ? E_PERMISSION : E_IO;
    c->file = fdopen(fd, "w");
    if (c->file == NULL) {
        close(fd);
        return E_NO_MEMORY;
    }
    struct writer w = writer_over(head, sizeof(head));
    capture_write_head(&w, c->names, c->count, c->request->snap);
    err_t err = write_out(c, &w);
    /* The flushed header shows other processes that the capture has started. */
    return err == E_OK && fflush(c->file) != 0 ? E_IO : err;
}

static uint64_t time_of(struct msghdr *message)
{
    for (struct cmsghdr *m = CMSG_FIRSTHDR(message); m != NULL; m = CMSG_NXTHDR(message, m)) {
        struct timespec when;
        if (m->cmsg_level != SOL_SOCKET || m->cmsg_type != SCM_TIMESTAMPNS ||
            m->cmsg_len < CMSG_LEN(sizeof(when)))
            continue;
        memcpy(&when, CMSG_DATA(m), sizeof(when));
        return (uint64_t)when.tv_sec * 1000000000u + (uint64_t)when.tv_nsec;
    }
    return clock_wall_ms(&clock_system) * 1000000u;
}

/* Returns E_AGAIN if no packet is available. */
static err_t receive_packet(struct capture *c, size_t device)
{
    static uint8_t packet[CAPTURE_SNAP_MAX], block[CAPTURE_BLOCK_MAX];
    _Alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct timespec)) + 64];
    struct sockaddr_ll from = {0};
    struct iovec part = {packet, sizeof(packet)};
    struct msghdr message = {.msg_name = &from,
                             .msg_namelen = sizeof(from),
                             .msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof(control)};
    ssize_t got = recvmsg(c->fds[device].fd, &message, MSG_TRUNC);
    if (got < 0)
        return errno == EAGAIN || errno == EINTR || errno == ENETDOWN ? E_AGAIN : E_IO;
    size_t original_len = (size_t)got, len = original_len < sizeof(packet) ? original_len : sizeof(packet);
    if (from.sll_protocol != htons(ETH_P_IP) && from.sll_protocol != htons(ETH_P_IPV6))
        return E_OK;
    if (!capture_matches(&c->request->filter, (struct bytes){packet, len}))
        return E_OK;
    struct writer w = writer_over(block, sizeof(block));
    capture_write_packet(&w, (uint32_t)device, time_of(&message),
                         from.sll_pkttype == PACKET_OUTGOING ? CAPTURE_OUT : CAPTURE_IN,
                         (struct bytes){packet, len < c->request->snap ? len : c->request->snap},
                         (uint32_t)original_len);
    err_t err = write_out(c, &w);
    if (err == E_OK) {
        c->captured[device]++;
        c->total++;
    }
    return err;
}

static err_t receive_packets(struct capture *c)
{
    uint64_t end_ms = clock_mono_ms(&clock_system) + c->request->seconds * 1000ull;
    err_t err = E_OK;
    while (!interrupted && c->total < c->request->count && clock_mono_ms(&clock_system) < end_ms) {
        if (poll(c->fds, c->count, WAIT_MS) < 0 && errno != EINTR)
            return E_IO;
        for (size_t i = 0; i < c->count; i++) {
            err = E_OK;
            for (unsigned n = 0; n < BATCH && err == E_OK && c->total < c->request->count; n++)
                err = receive_packet(c, i);
            if (err != E_OK && err != E_AGAIN)
                return err;
        }
    }
    return E_OK;
}

static void count_dropped(struct capture *c)
{
    for (size_t i = 0; i < c->count; i++) {
        struct tpacket_stats stats = {0};
        socklen_t len = sizeof(stats);
        if (getsockopt(c->fds[i].fd, SOL_PACKET, PACKET_STATISTICS, &stats, &len) == 0)
            c->dropped += stats.tp_drops;
    }
}

static void print_summary(const struct capture *c, FILE *out)
{
    fprintf(out, "%s: %llu packets", c->request->path, (unsigned long long)c->total);
    for (size_t i = 0; i < c->count; i++)
        fprintf(out, ", %s %llu", c->names[i], (unsigned long long)c->captured[i]);
    fprintf(out, "; %llu dropped by the kernel\n", (unsigned long long)c->dropped);
}

err_t capture_run(const struct capture_request *request, const struct gm_datapath_config *config, FILE *out)
{
    struct capture c = {.request = request};
    interrupted = 0;
    err_t err = open_devices(&c, config);
    if (err == E_OK)
        err = open_file(&c);
    if (err == E_OK) {
        catch_signals();
        err = receive_packets(&c);
        count_dropped(&c);
    }
    if (c.file != NULL && fclose(c.file) != 0 && err == E_OK)
        err = E_IO;
    for (size_t i = 0; i < c.count; i++)
        close(c.fds[i].fd);
    if (err == E_OK)
        print_summary(&c, out);
    return err;
}
