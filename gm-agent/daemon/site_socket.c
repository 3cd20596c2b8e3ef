#include "gm-agent/daemon/site_socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <netpacket/packet.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/loop_uv_poll.h"

enum {
    ETHERTYPE = ETH_P_802_EX1, /* IEEE 802 reserves it for local use. */
    FRAMES_PER_TURN = 16,
};

static void on_readable(uv_poll_t *poll, int status, [[maybe_unused]] int events)
{
    const struct site_socket *s = poll->data;
    uint8_t frame[TIME_NOTICE_LEN]; /* Padding is cut off. */
    loop_uv_poll_again(poll, status, on_readable);
    for (unsigned i = 0; i < FRAMES_PER_TURN; i++) {
        const ssize_t len = recv(s->fd, frame, sizeof(frame), MSG_DONTWAIT);
        if (len < 0)
            return;
        s->on_notice(s->context, &(struct agent_event){.kind = AGENT_EVENT_SITE_NOTICE,
                                                       .datagram = {frame, (size_t)len}});
    }
}

err_t site_socket_open(struct site_socket *s)
{
    if (s->is_open)
        return E_OK;
    s->fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, htons(ETHERTYPE));
    if (s->fd < 0)
        return errno == EPERM ? E_PERMISSION : E_IO;
    s->is_open = true;
    if (uv_poll_init(s->datapath->uv, &s->poll, s->fd) != 0)
        return E_IO;
    s->poll.data = s;
    return uv_poll_start(&s->poll, UV_READABLE, on_readable) == 0 ? E_OK : E_IO;
}

void site_socket_broadcast(const struct site_socket *s, struct bytes notice)
{
    const struct topology *topology = reconciler_snapshot(s->datapath->reconciler);
    struct sockaddr_ll to = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETHERTYPE), .sll_halen = ETH_ALEN};
    memset(to.sll_addr, 0xff, ETH_ALEN);
    for (size_t i = 0; s->is_open && i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        to.sll_ifindex = (int)link->index;
        if (topology_is_local(link) && link->ethernet && link->has_address && !link->loopback &&
            !link->on_lan)
            /* Notices are repeated for as long as they are needed. */
            IGNORE(sendto(s->fd, notice.data, notice.len, MSG_DONTWAIT, (struct sockaddr *)&to, sizeof(to)));
    }
}

void site_socket_close(struct site_socket *s)
{
    if (s->is_open)
        close(s->fd);
}
