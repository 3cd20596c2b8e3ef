/* flow_class.c - a set-associative cache of flows. */
#include "gm-agent/datapath/user/flow_class.h"

#include <linux/pkt_sched.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/datapath/packet/ip_fields.h"

enum { WAYS = 8, ECN_BITS = 2 };

struct flow_key {
    uint8_t src[16], dst[16];
    uint16_t src_port, dst_port;
    uint8_t protocol, dscp;
};

struct flow_entry {
    struct flow_key key;
    struct flow_class value;
    uint64_t until_ms;
};

struct flow_classes {
    atomic_bool in_use;
    pthread_mutex_t lock;
    uint64_t until_ms; /* Of the newest entry. */
    struct flow_entry entries[FLOW_CLASS_MAX];
};

struct flow_classes *flow_classes_new(void)
{
    struct flow_classes *classes = calloc(1, sizeof(*classes));
    if (classes != NULL)
        pthread_mutex_init(&classes->lock, NULL);
    return classes;
}

void flow_classes_free(struct flow_classes *classes)
{
    if (classes != NULL)
        pthread_mutex_destroy(&classes->lock);
    free(classes);
}

static struct flow_key key_of(const struct ip_packet *packet, bool with_ports)
{
    struct flow_key key = {.src_port = with_ports ? packet->src_port : 0,
                           .dst_port = with_ports ? packet->dst_port : 0,
                           .protocol = packet->protocol,
                           .dscp = packet->tos >> ECN_BITS};
    memcpy(key.src, packet->src.bytes, sizeof(key.src));
    memcpy(key.dst, packet->dst.bytes, sizeof(key.dst));
    return key;
}

/* The flow's entry, or the oldest of its set. A collision costs only a class, so the hash needs no key. */
static struct flow_entry *slot_of(struct flow_classes *classes, const struct flow_key *key)
{
    uint32_t hash = 2166136261u; /* FNV-1a */
    for (size_t i = 0; i < sizeof(*key); i++)
        hash = (hash ^ ((const uint8_t *)key)[i]) * 16777619u;
    struct flow_entry *set = &classes->entries[(size_t)((hash >> 16) % (FLOW_CLASS_MAX / WAYS)) * WAYS];
    struct flow_entry *oldest = set;
    for (size_t i = 0; i < WAYS; i++) {
        if (memcmp(&set[i].key, key, sizeof(*key)) == 0)
            return &set[i];
        if (set[i].until_ms < oldest->until_ms)
            oldest = &set[i];
    }
    return oldest;
}

void flow_classes_record(struct flow_classes *classes, const struct ip_packet *packet,
                         struct flow_class value, uint64_t now_ms)
{
    struct flow_entry entry = {key_of(packet, !packet->fragment), value, now_ms + FLOW_CLASS_LIFE_MS};
    pthread_mutex_lock(&classes->lock);
    *slot_of(classes, &entry.key) = entry;
    if (packet->protocol != IP_PROTOCOL_TCP) { /* The kernel may still fragment it. */
        entry.key = key_of(packet, false);
        *slot_of(classes, &entry.key) = entry;
    }
    classes->until_ms = entry.until_ms;
    atomic_store(&classes->in_use, true);
    pthread_mutex_unlock(&classes->lock);
}

uint32_t flow_default_priority(uint8_t tos)
{
    static const uint8_t priorities[] = {TC_PRIO_BESTEFFORT, TC_PRIO_BULK, TC_PRIO_INTERACTIVE,
                                         TC_PRIO_INTERACTIVE_BULK};
    return priorities[tos >> 3 & 3];
}

struct flow_class flow_classes_find(struct flow_classes *classes, struct bytes packet, uint64_t now_ms)
{
    struct flow_class found = {0};
    struct ip_packet decoded;
    if (packet.len >= IP_HEADER_LEN && !ip_is_v6(packet.data))
        found.priority = flow_default_priority(packet.data[IP4_AT_TOS]);
    if (!atomic_load(&classes->in_use) || ip_packet_decode(&decoded, packet) != E_OK)
        return found;
    const struct flow_key key = key_of(&decoded, !decoded.fragment);
    pthread_mutex_lock(&classes->lock);
    const struct flow_entry *entry = slot_of(classes, &key);
    if (entry->until_ms > now_ms && memcmp(&entry->key, &key, sizeof(key)) == 0)
        found = entry->value;
    if (classes->until_ms <= now_ms)
        atomic_store(&classes->in_use, false);
    pthread_mutex_unlock(&classes->lock);
    return found;
}
