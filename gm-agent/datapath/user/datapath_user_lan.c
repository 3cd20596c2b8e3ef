/* datapath_user_lan.c - the side of the hosts: frames from the TUN, as long as the kernel has them, and to
 * it. */
#include <errno.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"
#include "gm-agent/datapath/user/segment.h"

enum esp_verdict user_encrypt(struct user_datapath *dp, struct bytes packet, struct raw_route route)
{
    struct esp_note note;
    size_t len = 0;
    enum esp_verdict verdict =
        esp_path_encapsulate(&dp->path, packet, dp->out[dp->queued], PACKET_MAX, &len, &note);
    if (verdict == ESP_TO_WAN)
        user_queue_wan(dp, len, route);
    else if (verdict == ESP_DROP)
        user_log_note(dp, &note);
    return verdict;
}

/* Unprotected packets get here by multicast routes, or if routing rules cannot see their ports. Any other was
 * protected when it was routed, and source NAT has taken it out of the ACL since. */
static void protect(struct user_datapath *dp, struct bytes packet, struct raw_route route)
{
    if (user_encrypt(dp, packet, route) != ESP_PASS || packet.len > PACKET_MAX ||
        !esp_path_may_bypass(&dp->path, packet))
        return;
    memmove(dp->out[dp->queued], packet.data, packet.len);
    user_queue_wan(dp, packet.len, route);
}

bool user_from_lan(struct user_datapath *dp)
{
    static const struct addr nobody;
    for (size_t packets = 0; packets < BATCH;) {
        struct segment segment;
        struct bytes piece;
        ssize_t got = read(dp->tun, dp->frame, sizeof(dp->frame));
        if (got <= 0)
            return false;
        packets++;
        if (segment_open(&segment, dp->frame, (size_t)got) != E_OK) {
            esp_path_count(&dp->path, DP_MALFORMED, &nobody, &nobody);
            continue;
        }
        const struct raw_route route = user_wan_route(dp, (struct bytes){segment.packet, segment.len});
        const size_t at = esp_path_payload_at(&dp->path, ip_is_v6(segment.packet));
        for (; segment_next(&segment, dp->out[dp->queued] + at, PACKET_MAX - at, &piece); packets++)
            protect(dp, piece, route);
    }
    return true;
}

uint8_t *user_lan_room(struct user_datapath *dp)
{
    return dp->out[dp->to_lan.packet_count];
}

void user_to_lan(struct user_datapath *dp, uint8_t *packet, size_t len)
{
    if (!coalesce_add(&dp->to_lan, packet, len))
        return; /* cannot be: the last one flushed */
    if (dp->to_lan.packet_count == COALESCE_MAX)
        user_flush_lan(dp);
}

void user_flush_lan(struct user_datapath *dp)
{
    for (size_t i = 0; i < dp->to_lan.frame_count; i++) {
        struct virtio_net_hdr head;
        struct iovec parts[COALESCE_PARTS_MAX];
        size_t count = coalesce_frame(&dp->to_lan, i, &head, parts);
        const uint8_t *packet = parts[1].iov_base;
        ssize_t sent;
        do
            sent = writev(dp->tun, parts, (int)count);
        while (sent < 0 && errno == EINTR);
        if (sent < 0)
            user_count_lost(dp, packet);
    }
    coalesce_clear(&dp->to_lan);
}
