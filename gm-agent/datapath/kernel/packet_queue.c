/* packet_queue.c - the nfnetlink_queue protocol. */
#include "gm-agent/datapath/kernel/packet_queue.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/ignore.h"
#include "gm-agent/host/nft_table.h"

enum {
    BATCH_MAX = 64,
    HEADERS_LEN = 128,
    OVERHEAD_MAX = 2048, /* Bytes of a message besides the packet. */
    MESSAGE_MAX = UINT16_MAX + OVERHEAD_MAX,
    ATTRIBUTE_PRIORITY = 21, /* NFQA_PRIORITY, since Linux 5.18. */
};

struct packet_queue {
    struct netlink_socket *socket;
    uint16_t number;
    bool has_connections;
    size_t verdicts_len;
    _Alignas(struct nlmsghdr) uint8_t verdicts[MESSAGE_MAX];
    _Alignas(struct nlmsghdr) uint8_t received[MESSAGE_MAX];
};

/* Starts a message after the pending verdicts. */
static struct nlmsghdr *begin(struct packet_queue *queue, uint16_t type)
{
    struct nlmsghdr *message = mnl_nlmsg_put_header(queue->verdicts + queue->verdicts_len);
    message->nlmsg_type = (uint16_t)(NFNL_SUBSYS_QUEUE << 8 | type);
    message->nlmsg_flags = NLM_F_REQUEST;
    struct nfgenmsg *header = mnl_nlmsg_put_extra_header(message, sizeof(*header));
    header->res_id = htons(queue->number);
    return message;
}

static err_t configure(struct packet_queue *queue, struct nlmsghdr *message)
{
    message->nlmsg_flags |= NLM_F_ACK;
    return netlink_socket_request(queue->socket, message);
}

static err_t set_flags(struct packet_queue *queue, uint32_t flags)
{
    struct nlmsghdr *message = begin(queue, NFQNL_MSG_CONFIG);
    mnl_attr_put_u32(message, NFQA_CFG_FLAGS, htonl(flags));
    mnl_attr_put_u32(message, NFQA_CFG_MASK, htonl(flags));
    return configure(queue, message);
}

static err_t bind_queue(struct packet_queue *queue, enum packet_queue_kind kind)
{
    const int yes = 1;
    const struct nfqnl_msg_config_cmd command = {.command = NFQNL_CFG_CMD_BIND};
    const struct nfqnl_msg_config_params copy = {
        .copy_range = htonl(kind == PACKET_QUEUE_HEADERS ? HEADERS_LEN : UINT16_MAX),
        .copy_mode = NFQNL_COPY_PACKET};
    struct nlmsghdr *message = begin(queue, NFQNL_MSG_CONFIG);
    mnl_attr_put(message, NFQA_CFG_CMD, sizeof(command), &command);
    mnl_attr_put(message, NFQA_CFG_PARAMS, sizeof(copy), &copy);
    err_t err = configure(queue, message);
    if (err != E_OK)
        return err == E_IO ? E_UNSUPPORTED
                           : err; /* nfnetlink answers EINVAL for a subsystem that it lacks. */
    if (setsockopt(packet_queue_fd(queue), SOL_NETLINK, NETLINK_NO_ENOBUFS, &yes, sizeof(yes)) != 0)
        return E_IO;
    if (kind == PACKET_QUEUE_HEADERS)
        return set_flags(queue, NFQA_CFG_F_GSO | NFQA_CFG_F_FAIL_OPEN);
    queue->has_connections = set_flags(queue, NFQA_CFG_F_CONNTRACK) == E_OK;
    return E_OK;
}

err_t packet_queue_open(uint16_t number, enum packet_queue_kind kind, struct packet_queue **out)
{
    struct packet_queue *queue = calloc(1, sizeof(*queue));
    *out = NULL;
    if (queue == NULL)
        return E_NO_MEMORY;
    queue->number = number;
    err_t err = netlink_socket_open(&queue->socket, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = bind_queue(queue, kind);
    if (err == E_OK)
        *out = queue;
    else
        packet_queue_close(queue);
    return err;
}

void packet_queue_close(struct packet_queue *queue)
{
    if (queue != NULL)
        netlink_socket_close(queue->socket);
    free(queue);
}

int packet_queue_fd(const struct packet_queue *queue)
{
    return netlink_socket_fd(queue->socket);
}

bool packet_queue_has_connections(const struct packet_queue *queue)
{
    return queue->has_connections;
}

/* Returns false if the message is not a packet. *id stays in network byte order. */
static bool parse_packet(const struct nlmsghdr *message, struct queued_packet *out, uint32_t *id)
{
    struct reader header = reader_over(netlink_bytes(nft_attribute(message, NFQA_PACKET_HDR)));
    *id = htonl(read_u32(&header));
    read_skip(&header, sizeof(uint16_t));
    out->inbound = read_u8(&header) == NF_INET_PRE_ROUTING;
    out->forwarded = nft_attribute(message, NFQA_IFINDEX_INDEV) != NULL;
    out->out_device = ntohl(netlink_u32(nft_attribute(message, NFQA_IFINDEX_OUTDEV)));
    out->mark = ntohl(netlink_u32(nft_attribute(message, NFQA_MARK)));
    out->priority = ntohl(netlink_u32(nft_attribute(message, ATTRIBUTE_PRIORITY)));
    out->connection = netlink_bytes(nft_attribute(message, NFQA_CT));
    out->data = netlink_bytes(nft_attribute(message, NFQA_PAYLOAD));
    return message->nlmsg_type == (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET) && header.err == E_OK;
}

/* If the kernel has no memory for this, the packets stay queued until the next change of hooks. */
static void send_verdicts(struct packet_queue *queue)
{
    if (queue->verdicts_len != 0)
        IGNORE(send(packet_queue_fd(queue), queue->verdicts, queue->verdicts_len, MSG_DONTWAIT));
    queue->verdicts_len = 0;
}

static void add_verdict(struct packet_queue *queue, uint32_t id, struct queue_verdict verdict)
{
    const bool fits = verdict.replacement.len <= UINT16_MAX - MNL_ATTR_HDRLEN;
    const struct nfqnl_msg_verdict_hdr header = {htonl(verdict.accept && fits ? NF_ACCEPT : NF_DROP), id};
    if (queue->verdicts_len + verdict.replacement.len + OVERHEAD_MAX > sizeof(queue->verdicts))
        send_verdicts(queue);
    struct nlmsghdr *message = begin(queue, NFQNL_MSG_VERDICT);
    mnl_attr_put(message, NFQA_VERDICT_HDR, sizeof(header), &header);
    if (verdict.replacement.len != 0 && fits)
        mnl_attr_put(message, NFQA_PAYLOAD, verdict.replacement.len, verdict.replacement.data);
    queue->verdicts_len += message->nlmsg_len;
}

void packet_queue_serve(struct packet_queue *queue, packet_queue_fn decide, void *context)
{
    unsigned count = 0;
    for (; count < BATCH_MAX; count++) {
        struct sockaddr_nl from = {0};
        socklen_t from_len = sizeof(from);
        const ssize_t got = recvfrom(packet_queue_fd(queue), queue->received, sizeof(queue->received),
                                     MSG_DONTWAIT, (struct sockaddr *)&from, &from_len);
        if (got <= 0)
            break;
        struct bytes datagram = {queue->received, (size_t)got};
        const struct nlmsghdr *message = from.nl_pid == 0 ? netlink_reply_next(&datagram) : NULL;
        struct queued_packet packet = {0};
        uint32_t id = 0;
        if (message != NULL && parse_packet(message, &packet, &id))
            add_verdict(queue, id, decide(&packet, context));
    }
    send_verdicts(queue);
}
