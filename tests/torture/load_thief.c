/* load_thief.c - the keys of a member in the hands of somebody who has recorded the WAN: what do they open? Every push that one of its KEKs
 * opens gives more keys, and so on; then every ESP packet is tried. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/esp_single.h"
#include "tests/torture/load.h"

enum {
    THIEF_KEK_MAX = 64,
    THIEF_TEK_MAX = 256,
    TRIED_MAX = 1024,
    FILE_HEADER_LEN = 24,
    RECORD_HEADER_LEN = 16,
    LINK_ETHERNET_LEN = 14,
    LINK_SLL2_LEN = 20,
    LINK_SLL2 = 276,
    IP_UDP = 17,
    IP_ESP = 50,
    UDP_HEADER_LEN = 8,
};

static struct kek keks[THIEF_KEK_MAX];
static struct {
    uint32_t spi;
    struct esp_context *context;
} teks[THIEF_TEK_MAX];
static size_t kek_count, tek_count;

static bool has_tek(uint32_t spi)
{
    for (size_t i = 0; i < tek_count; i++)
        if (teks[i].spi == spi)
            return true;
    return false;
}

static const struct kek *find_kek(const uint8_t *spi)
{
    for (size_t i = 0; i < kek_count; i++)
        if (memcmp(keks[i].spi, spi, KEK_SPI_LEN) == 0)
            return &keks[i];
    return NULL;
}

void load_thief_learn(const struct group_policy *policy)
{
    if (policy->has_kek && find_kek(policy->kek.spi) == NULL && kek_count < THIEF_KEK_MAX) {
        struct kek *kek = &keks[kek_count++];
        *kek = policy->kek;
        if (kek->public_len == 0 && kek_count > 1) { /* the signing key stays */
            kek->public_len = keks[0].public_len;
            memcpy(kek->public_key, keks[0].public_key, keks[0].public_len);
        }
    }
    for (size_t i = 0; i < policy->tek_count && tek_count < THIEF_TEK_MAX; i++) {
        const struct tek *tek = &policy->teks[i];
        if (has_tek(tek->spi))
            continue;
        teks[tek_count].spi = tek->spi;
        if (esp_context_open(ESP_ENGINE_OPENSSL, &tek->suite, secret_view(&tek->key),
                             secret_view(&tek->integrity), &teks[tek_count].context) == E_OK)
            tek_count++;
    }
}

/* Each member got a copy of the same octets, several times. */
static bool is_copy(struct bytes datagram)
{
    static const uint64_t seed[2] = {1, 2};
    static uint64_t tried[TRIED_MAX];
    static size_t count;
    uint64_t digest = map_hash(seed, datagram);
    for (size_t i = 0; i < count && i < TRIED_MAX; i++)
        if (tried[i] == digest)
            return true;
    tried[count++ % TRIED_MAX] = digest;
    return false;
}

static void try_push(struct bytes datagram)
{
    static uint8_t plain[ISAKMP_MESSAGE_MAX];
    static struct push_received received;
    struct push_member under = {0};
    const struct kek *kek = datagram.len > KEK_SPI_LEN ? find_kek(datagram.data) : NULL;
    if (kek == NULL || is_copy(datagram) || push_member_open(&under, kek, 0, false) != E_OK)
        return;
    memset(&received, 0, sizeof(received));
    if (push_member_open_message(&under, datagram, plain, &received) == E_OK && received.has_policy)
        load_thief_learn(&received.policy);
    push_received_close(&received);
    push_member_close(&under);
}

static bool opens(struct bytes packet)
{
    static uint8_t plain[ESP_PAYLOAD_MAX + 1];
    uint8_t next;
    size_t len;
    struct reader r = reader_over(packet);
    uint32_t spi = read_u32(&r);
    for (size_t i = 0; i < tek_count && packet.len < sizeof(plain); i++)
        if (teks[i].spi == spi && esp_open(teks[i].context, packet, plain, &len, &next) == E_OK)
            return true;
    return false;
}

struct tally {
    uint64_t read, sealed;
    double first_read, last_read, last;
};

/* IPv4 behind the link's header, whole packets. */
static void take(struct bytes frame, size_t link_len, double at, struct tally *tally)
{
    struct bytes ip = bytes_slice(frame, link_len, frame.len);
    size_t head = ip.len > 20 ? 4u * (ip.data[0] & 15u) : 0;
    if (head < 20 || ip.data[0] >> 4 != 4 || ip.len <= head)
        return;
    struct bytes body = bytes_slice(ip, head, ip.len);
    if (tally == NULL && ip.data[9] == IP_UDP)
        try_push(bytes_slice(body, UDP_HEADER_LEN, body.len));
    if (tally == NULL || ip.data[9] != IP_ESP)
        return;
    bool read = opens(body);
    *(read ? &tally->read : &tally->sealed) += 1;
    tally->last = at;
    if (read && tally->read == 1)
        tally->first_read = at;
    if (read)
        tally->last_read = at;
}

/* As this machine's tcpdump writes it. tally NULL: pushes only. */
static void each(FILE *f, struct tally *tally)
{
    static uint8_t frame[1 << 18];
    uint32_t head[FILE_HEADER_LEN / 4], record[RECORD_HEADER_LEN / 4];
    rewind(f);
    if (fread(head, sizeof(head), 1, f) != 1)
        return;
    size_t link_len = head[5] == LINK_SLL2 ? LINK_SLL2_LEN : LINK_ETHERNET_LEN;
    while (fread(record, sizeof(record), 1, f) == 1 && record[2] <= sizeof(frame) &&
           fread(frame, 1, record[2], f) == record[2])
        take((struct bytes){frame, record[2]}, link_len, record[0] + record[1] / 1e6, tally);
}

void load_thief_read(const char *capture)
{
    struct tally tally = {0};
    FILE *f = fopen(capture, "rb");
    if (f == NULL) {
        perror(capture);
        exit(1);
    }
    for (size_t before = 0; before != kek_count;) {
        before = kek_count;
        each(f, NULL);
    }
    each(f, &tally);
    fclose(f);
    printf("{\"keks\": %zu, \"teks\": %zu, \"read\": %" PRIu64 ", \"sealed\": %" PRIu64
           ", \"first_read\": %.3f, \"last_read\": %.3f, \"last\": %.3f}\n",
           kek_count, tek_count, tally.read, tally.sealed, tally.first_read, tally.last_read, tally.last);
    for (size_t i = 0; i < tek_count; i++)
        esp_context_free(teks[i].context);
    secret_wipe(keks, sizeof(keks));
}
