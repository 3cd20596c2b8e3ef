#include "gm-agent/datapath/user/flow_id.h"

#include "base/map.h"
#include "gm-agent/datapath/packet/ip_packet.h"

enum {
    CLASS_SELECTOR_SHIFT = 5,
    CLASS_VOICE = 5, /* EF, VOICE-ADMIT and CS5 */
    KEY_MAX = 2 * 16 + 5,
};

/* Chooses among the flows of the packet's source. */
static uint8_t connection_of(struct flow_classifier *classifier, const struct ip_packet *packet)
{
    uint8_t key[KEY_MAX], *remembered = NULL;
    struct writer w = writer_over(key, sizeof(key));
    write_bytes(&w, addr_bytes(&packet->src));
    write_bytes(&w, addr_bytes(&packet->dst));
    if (packet->fragment) {
        remembered =
            &classifier->fragmented[map_hash(classifier->seed, writer_bytes(&w)) % FLOW_ID_FRAGMENT_SLOTS];
        if (!packet->first_fragment)
            return *remembered;
    }
    write_u8(&w, packet->protocol);
    write_u16(&w, packet->src_port);
    write_u16(&w, packet->dst_port);
    const uint8_t connection = (uint8_t)(map_hash(classifier->seed, writer_bytes(&w)) % FLOW_ID_PER_HOST);
    if (remembered != NULL)
        *remembered = connection;
    return connection;
}

/* The class separates the calls in a tunnel from its other traffic. It leaves out the drop precedence, which must
 * not reorder a flow (RFC 2597 2). */
struct flow_id flow_id_of(struct flow_classifier *classifier, struct bytes raw)
{
    uint8_t key[KEY_MAX];
    struct ip_packet packet;
    if (ip_packet_decode(&packet, raw) != E_OK)
        return (struct flow_id){0};
    const uint8_t traffic_class = packet.tos >> CLASS_SELECTOR_SHIFT;
    struct writer w = writer_over(key, sizeof(key));
    write_bytes(&w, addr_bytes(&packet.src));
    write_u8(&w, traffic_class);
    write_u8(&w, connection_of(classifier, &packet));
    return (struct flow_id){map_hash(classifier->seed, writer_bytes(&w)), traffic_class == CLASS_VOICE};
}
