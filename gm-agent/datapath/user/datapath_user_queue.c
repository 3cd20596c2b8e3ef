/* datapath_user_queue.c - handles the packets that the rules of queue_table.h pass to the agent.
 *
 * Routing rules remain the common path: deciding everything after routing is not clearly faster, and would
 * cut off a branch whose firewall allows only the TUN device or masquerades on the uplink.
 *
 * The kernel refuses a verdict that changes a tracked packet's protocol, so the packet is dropped and its
 * ESP is sent through a raw socket. A dropped packet does not confirm its connection, so the agent creates
 * that entry, with its NAT. Such TCP connections have no window checks and no helper. */
#include <string.h>
#include <sys/uio.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/datapath/packet/ip_oversize.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

static const struct queue_verdict accept_packet = {.accept = true}, drop_packet = {.accept = false};

void user_queues_open(struct user_datapath *dp)
{
    err_t err =
        packet_queue_open(queue_number(dp->config, PACKET_QUEUE_WHOLE), PACKET_QUEUE_WHOLE, &dp->caught);
    if (err == E_OK)
        err = packet_queue_open(queue_number(dp->config, PACKET_QUEUE_HEADERS), PACKET_QUEUE_HEADERS,
                                &dp->marked);
    if (err == E_OK)
        err = queue_table_open(dp->config, packet_queue_has_connections(dp->caught), &dp->table);
    if (err == E_OK)
        return;
    user_queues_close(dp);
    dp->base.limitation =
        "nftables queues are unavailable (Linux 5.13, nft_queue): protected traffic that is routed past the "
        "TUN interface is dropped, and ESP loses packet marks";
    event(DATAPATH_STATE, "user", dp->base.limitation);
}

void user_queues_close(struct user_datapath *dp)
{
    queue_table_close(dp->table);
    packet_queue_close(dp->caught);
    packet_queue_close(dp->marked);
    dp->table = NULL;
    dp->caught = dp->marked = NULL;
}

static void write_to_tun(struct user_datapath *dp, uint8_t *packet, size_t len)
{
    struct virtio_net_hdr head = {0};
    const struct iovec parts[] = {{&head, sizeof(head)}, {packet, len}};
    if (writev(dp->tun, parts, ARRAY_LEN(parts)) < 0)
        user_count(dp, DP_SEND_ERROR, packet);
}

/* Multicast routes may name the uplink or the TUN device as their input, so the packet arrives on both. */
static struct queue_verdict decrypt_multicast(struct user_datapath *dp, struct bytes esp)
{
    struct esp_packet packet = {.in = esp, .out = dp->piece, .cap = PACKET_MAX};
    esp_path_decapsulate_batch(&dp->path, &packet, 1);
    user_note_inbound(dp, &packet);
    if (packet.verdict != ESP_TO_LAN)
        return packet.verdict == ESP_DROP ? drop_packet : accept_packet;
    write_to_tun(dp, packet.out, packet.len);
    return (struct queue_verdict){true, {packet.out, packet.len}};
}

/* The kernel checked the cleartext against the uplink's MTU, but its ESP is longer. An IPv6 datagram may
 * have been reassembled by this router, so it is also fragmented: its sender cannot make it shorter. */
static void send_oversized(struct user_datapath *dp, const struct ip_packet *packet, bool forwarded,
                           struct raw_route route, size_t mtu)
{
    struct ip_fragmenter fragmenter = {.packet = packet, .id = dp->fragment_id++};
    if (forwarded && packet->dont_fragment && !addr_is_multicast(&packet->dst)) {
        write_to_tun(dp, dp->piece, ip_too_big_write(dp->piece, packet, (uint16_t)mtu));
        if (packet->src.family == AF_INET || packet->protocol == IP_PROTOCOL_TCP)
            return;
    }
    for (size_t len; (len = ip_fragment_next(&fragmenter, dp->piece, mtu)) != 0;)
        user_encrypt_later(dp, (struct bytes){dp->piece, len}, route);
}

/* The packet is encrypted or lost, even if the rule list has changed since it was queued. */
static struct queue_verdict on_caught(const struct queued_packet *queued, void *context)
{
    struct user_datapath *dp = context;
    _Alignas(struct nlmsghdr) uint8_t description[CONNTRACK_DESCRIPTION_MAX];
    struct raw_route route = {.device = queued->out_device, .flow = {queued->mark, queued->priority}};
    struct bytes connection = queued->connection;
    struct conntrack_source before_nat;
    struct ip_packet packet;
    if (queued->inbound)
        return decrypt_multicast(dp, queued->data);
    if (ip_packet_decode(&packet, queued->data) != E_OK) {
        esp_path_count(&dp->path, DP_MALFORMED, &packet.src, &packet.dst);
        return drop_packet;
    }
    route.by_source = !addr_is_multicast(&packet.dst);
    if (packet.src.family == AF_INET && queue_table_read_source(queued, &before_nat)) {
        connection = conntrack_describe(description, &packet, &before_nat);
        route.flow = (struct flow_class){.priority = flow_default_priority(packet.tos)};
    }
    err_t err = conntrack_confirm(dp->nft, packet.src.family, connection);
    if (err == E_EXISTS)
        err = conntrack_translate(dp->nft, connection, &packet, dp->frame);
    if (err != E_OK) {
        user_count(dp, DP_SEND_ERROR, packet.whole.data);
        return drop_packet;
    }
    const size_t mtu = user_mtu_via(dp, queued->out_device, &packet.dst);
    if (packet.whole.len > mtu)
        send_oversized(dp, &packet, queued->forwarded, route, mtu);
    else
        user_encrypt_later(dp, packet.whole, route);
    return drop_packet;
}

/* The packet then continues to the TUN device. Only its headers were copied. */
static struct queue_verdict on_marked(const struct queued_packet *queued, void *context)
{
    struct user_datapath *dp = context;
    struct ip_packet packet;
    if (queued->data.len == 0)
        return accept_packet;
    memcpy(dp->frame, queued->data.data, queued->data.len);
    if (ip_packet_decode(&packet, (struct bytes){dp->frame, IP_PACKET_MAX}) == E_OK)
        flow_classes_record(dp->classes, &packet, (struct flow_class){queued->mark, queued->priority},
                            dp->path.mono_ms);
    return accept_packet;
}

void user_queues_serve(struct user_datapath *dp, int fd)
{
    if (dp->table != NULL && fd == packet_queue_fd(dp->caught))
        packet_queue_serve(dp->caught, on_caught, dp);
    else if (dp->table != NULL && fd == packet_queue_fd(dp->marked))
        packet_queue_serve(dp->marked, on_marked, dp);
}
