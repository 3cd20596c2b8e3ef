/* datapath_user_outbound.c - from the TUN device through the flow queue and encryption to the WAN. */
#include <unistd.h>

#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"
#include "gm-agent/datapath/user/segment.h"

static void push(struct user_datapath *dp, struct flow_id flow, struct bytes packet,
                 const struct flow_note *note)
{
    if (packet.len <= PACKET_MAX)
        flow_queue_push(dp->backlog.outbound, flow, packet, note, dp->path.mono_ms);
    else
        user_count(dp, DP_SEND_ERROR, packet.data);
}

void user_encrypt_later(struct user_datapath *dp, struct bytes packet, struct raw_route route)
{
    push(dp, flow_id_of(&dp->backlog.classifier, packet), packet,
         &(struct flow_note){route, .must_encrypt = true});
}

/* The probe skips the TUN device, because firewalls need not let the router's own traffic out through it. */
enum path_sending user_send_probe(struct datapath *datapath, const struct ip_packet *probe, uint32_t device)
{
    struct user_datapath *dp = (struct user_datapath *)datapath;
    struct esp_packet esp = {.out = dp->piece, .cap = sizeof(dp->piece)};
    (void)device;
    if (esp_path_seal_probe(&dp->path, probe, &esp) != E_OK)
        return SENDING_UNABLE;
    raw_send(&dp->wan_out, &(struct raw_packet){esp.out, esp.len, user_wan_route(dp, probe->whole)}, 1);
    return SENDING_YES;
}

void user_read_tun(struct user_datapath *dp)
{
    static const struct addr nobody;
    for (size_t frames = 0, packets = 0; frames < READS_MAX && packets < SEGMENTS_MAX; frames++) {
        struct segment segment;
        struct bytes piece;
        const ssize_t got = read(dp->tun, dp->frame, sizeof(dp->frame));
        if (got <= 0)
            return;
        if (segment_open(&segment, dp->frame, (size_t)got) != E_OK) {
            esp_path_count(&dp->path, DP_MALFORMED, &nobody, &nobody);
            continue;
        }
        const struct bytes whole = {segment.packet, segment.len};
        const struct flow_note note = {.route = user_wan_route(dp, whole)};
        const struct flow_id flow = flow_id_of(&dp->backlog.classifier, whole);
        for (; segment_next(&segment, dp->piece, PACKET_MAX, &piece); packets++)
            push(dp, flow, piece, &note);
    }
}

_Static_assert(FLOW_QUEUE_MARGIN >= IP6_HEADER_LEN + ESP_HEADER_LEN + ESP_IV_MAX, "the headers fit in front");

static struct esp_packet in_place(const struct user_datapath *dp, const struct flow_packet *packet)
{
    const size_t headers = esp_path_headers_len(&dp->path, ip_is_v6(packet->data) ? AF_INET6 : AF_INET);
    return (struct esp_packet){.in = {packet->data, packet->len},
                               .out = packet->data - headers,
                               .cap = headers + packet->len + FLOW_QUEUE_MARGIN};
}

void user_send_batch(struct user_datapath *dp)
{
    struct flow_packet queued[BATCH];
    struct raw_packet wire[BATCH];
    size_t count = 0, ready = 0;
    while (count < BATCH &&
           (queued[count] = flow_queue_pop(dp->backlog.outbound, dp->in[count], dp->path.mono_ms)).len != 0)
        count++;
    for (size_t i = 0; i < count; i++) {
        user_mtu_clamp(dp, queued[i].data, queued[i].len, false);
        dp->batch[i] = in_place(dp, &queued[i]);
    }
    esp_path_encapsulate_batch(&dp->path, dp->batch, count);
    for (size_t i = 0; i < count; i++) {
        const struct esp_packet *packet = &dp->batch[i];
        if (packet->verdict == ESP_TO_WAN)
            wire[ready++] = (struct raw_packet){packet->out, packet->len, queued[i].note.route};
        else if (packet->verdict == ESP_PASS &&
                 esp_path_may_bypass(&dp->path, packet->in, queued[i].note.must_encrypt))
            wire[ready++] = (struct raw_packet){queued[i].data, queued[i].len, queued[i].note.route};
        else if (packet->verdict == ESP_DROP)
            user_log_note(dp, &packet->note);
    }
    for (size_t done = 0; done < ready;) {
        const size_t sent = raw_send(&dp->wan_out, wire + done, ready - done);
        if (sent == 0)
            user_count(dp, DP_SEND_ERROR, wire[done++].data);
        done += sent;
    }
}
