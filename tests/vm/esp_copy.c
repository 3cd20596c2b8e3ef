/* esp_copy.c - records ESP packets on the lab's WAN router, and sends copies of them from there.
 *
 *   esp_copy record DIRECTORY FLOW...        sends one datagram on each flow and saves its ESP packet
 *   esp_copy delivered DIRECTORY COPY...     succeeds if every copy reaches the host
 *   esp_copy dropped DIRECTORY MS COPY...    repeats the copies for MS (0: once); succeeds if none arrives
 *
 * A COPY is a FLOW (site_flow.h), followed by any of these changes, which the ICV does not cover:
 *   +wan        the outer destination is the WAN address of the receiving router
 *   +source     the outer source is another host of the sending site
 *   +options    IPv4 options, or an IPv6 destination options header
 *   +fragments  two fragments */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "site_flow.h"

#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>

enum {
    BASE_PORT = 7200,
    PAYLOAD_LEN = 400, /* Longer than any other packet of the suite, which identifies it in ESP. */
    PACKET_MAX = 1024,
    COPY_MAX = 64,
    EXTENSION_LEN = 8,
    FIRST_FRAGMENT_LEN = 64,
    ARRIVAL_MS = 1000,
    DRAIN_MS = 300,
    REPEAT_MS = 200
};

struct packet {
    union {
        struct ip v4;
        struct ip6_hdr v6;
        uint8_t bytes[PACKET_MAX];
    };
    size_t len;
};

struct recording {
    long sent_ms;
    struct packet packet;
};

struct copy {
    const char *name;
    struct site_flow flow;
    struct recording recording;
    int receiver, raw;
    long arrivals, oldest_ms;
};

static bool is_v6(const struct packet *packet)
{
    return packet->bytes[0] >> 4 == 6;
}

static size_t header_len(const struct packet *packet)
{
    return is_v6(packet) ? sizeof(packet->v6) : (size_t)packet->v4.ip_hl * 4;
}

static bool receive(int fd, void *data, size_t size, int timeout_ms, size_t *len)
{
    if (poll(&(struct pollfd){fd, POLLIN, 0}, 1, timeout_ms) != 1)
        return false;
    ssize_t got = recv(fd, data, size, 0);
    *len = (size_t)got;
    return got > 0;
}

static bool arrives(int receiver, int timeout_ms)
{
    char payload[PAYLOAD_LEN];
    size_t len;
    return receive(receiver, payload, sizeof(payload), timeout_ms, &len);
}

static FILE *open_recording(const char *name, const char *mode)
{
    char file_name[FLOW_NAME_LEN + 1] = {0};
    memcpy(file_name, name, FLOW_NAME_LEN);
    FILE *file = fopen(file_name, mode);
    if (file == NULL)
        err(EXIT_SETUP, "recording %s", file_name);
    return file;
}

static int open_tap(int site)
{
    char device[IF_NAMESIZE];
    snprintf(device, sizeof(device), "gm%d", site);
    enter_namespace("wan", 0);
    struct sockaddr_ll at = {AF_PACKET, htons(ETH_P_ALL), (int)if_nametoindex(device), 0, 0, 0, {0}};
    int fd = socket(AF_PACKET, SOCK_DGRAM, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&at, sizeof(at)) != 0)
        err(EXIT_SETUP, "%s", device);
    return fd;
}

static bool record(const char *name)
{
    static const char payload[PAYLOAD_LEN];
    const struct site_flow flow = site_flow_parse(name, BASE_PORT);
    const int receiver = site_flow_listen(&flow), sender = site_flow_socket(&flow, flow.from);
    const int tap = open_tap(flow.to);
    struct recording recording = {.sent_ms = now_ms()};
    struct packet *packet = &recording.packet;
    sendto(sender, payload, sizeof(payload), 0, &flow.destination.any, sizeof(flow.destination));
    bool found = false, arrived = arrives(receiver, ARRIVAL_MS);
    while (!found && receive(tap, packet->bytes, PACKET_MAX - 2 * EXTENSION_LEN, 0, &packet->len))
        found = packet->len > PAYLOAD_LEN &&
                (is_v6(packet) ? packet->v6.ip6_nxt : packet->v4.ip_p) == IPPROTO_ESP;
    FILE *file = open_recording(name, "w");
    if ((found && fwrite(&recording, sizeof(recording), 1, file) != 1) || fclose(file) != 0)
        err(EXIT_SETUP, "recording %s", name);
    if (!found || !arrived)
        printf("%s: the original %s\n", name, found ? "was not delivered" : "was not seen in ESP");
    return found && arrived;
}

/* Inserts EXTENSION_LEN bytes after the IP header. */
static void insert(struct packet *packet, const void *extension)
{
    uint8_t *at = packet->bytes + header_len(packet);
    memmove(at + EXTENSION_LEN, at, packet->len - header_len(packet));
    memcpy(at, extension, EXTENSION_LEN);
    packet->len += EXTENSION_LEN;
}

static void add_options(struct packet *packet)
{
    if (is_v6(packet)) {
        insert(packet, (uint8_t[EXTENSION_LEN]){packet->v6.ip6_nxt, 0, IP6OPT_PADN, EXTENSION_LEN - 4});
        packet->v6.ip6_nxt = IPPROTO_DSTOPTS;
    } else {
        insert(packet, (uint8_t[EXTENSION_LEN]){IPOPT_NOP, IPOPT_NOP, IPOPT_NOP, IPOPT_NOP});
        packet->v4.ip_hl += EXTENSION_LEN / 4;
    }
}

static void address_to_router(struct packet *packet, int site)
{
    char text[INET6_ADDRSTRLEN];
    if (is_v6(packet)) {
        snprintf(text, sizeof(text), "2001:db8:%d::2", site);
        inet_pton(AF_INET6, text, &packet->v6.ip6_dst);
    } else {
        snprintf(text, sizeof(text), "10.1.%d.2", SITE_NETWORK_BASE + site);
        inet_pton(AF_INET, text, &packet->v4.ip_dst);
    }
}

/* The kernel fills in the length and the checksum of an IPv4 header. */
static void transmit(const struct copy *copy, struct packet *packet)
{
    union address to = {.v6 = {.sin6_family = (sa_family_t)copy->flow.family}};
    if (is_v6(packet)) {
        packet->v6.ip6_plen = htons((uint16_t)(packet->len - sizeof(packet->v6)));
        to.v6.sin6_addr = packet->v6.ip6_dst;
    } else {
        to.v4.sin_addr = packet->v4.ip_dst;
    }
    if (sendto(copy->raw, packet->bytes, packet->len, 0, &to.any, sizeof(to)) < 0)
        err(EXIT_SETUP, "cannot send %s", copy->name);
}

static void transmit_fragment(const struct copy *copy, struct packet packet, uint16_t offset, uint16_t id)
{
    const size_t header = header_len(&packet);
    const bool more = offset == 0;
    const size_t len = more ? FIRST_FRAGMENT_LEN : packet.len - header - offset;
    memmove(packet.bytes + header, packet.bytes + header + offset, len);
    packet.len = header + len;
    if (is_v6(&packet)) {
        insert(&packet, &(struct ip6_frag){packet.v6.ip6_nxt, 0, htons(offset | more), id});
        packet.v6.ip6_nxt = IPPROTO_FRAGMENT;
    } else {
        packet.v4.ip_id = id;
        packet.v4.ip_off = htons(offset / 8 | (more ? IP_MF : 0));
    }
    transmit(copy, &packet);
}

static void send_copy(const struct copy *copy)
{
    static uint16_t fragment_id;
    struct packet packet = copy->recording.packet;
    if (strstr(copy->name, "+wan") != NULL)
        address_to_router(&packet, copy->flow.to);
    if (strstr(copy->name, "+source") != NULL && is_v6(&packet))
        packet.v6.ip6_src.s6_addr[15]++;
    else if (strstr(copy->name, "+source") != NULL)
        packet.v4.ip_src.s_addr = htonl(ntohl(packet.v4.ip_src.s_addr) + 1);
    if (strstr(copy->name, "+options") != NULL)
        add_options(&packet);
    if (strstr(copy->name, "+fragments") == NULL) {
        transmit(copy, &packet);
        return;
    }
    fragment_id = fragment_id % UINT16_MAX + 1; /* The kernel replaces an ID of 0. */
    transmit_fragment(copy, packet, 0, fragment_id);
    transmit_fragment(copy, packet, FIRST_FRAGMENT_LEN, fragment_id);
}

/* Copies of one recording share their sockets. */
static void load_copies(struct copy *copies, int count, char **names)
{
    for (int i = 0; i < count; i++) {
        struct copy *copy = &copies[i], *first = copies;
        *copy = (struct copy){.name = names[i], .flow = site_flow_parse(names[i], BASE_PORT)};
        FILE *file = open_recording(copy->name, "r");
        if (fread(&copy->recording, sizeof(copy->recording), 1, file) != 1)
            errx(EXIT_SETUP, "the recording of %s is empty", copy->name);
        fclose(file);
        while (strncmp(first->name, copy->name, FLOW_NAME_LEN) != 0)
            first++;
        copy->receiver = first == copy ? site_flow_listen(&copy->flow) : first->receiver;
        enter_namespace("wan", 0);
        copy->raw = first == copy ? socket(copy->flow.family, SOCK_RAW, IPPROTO_RAW) : first->raw;
        if (copy->raw < 0)
            err(EXIT_SETUP, "raw socket");
    }
}

static bool all_delivered(const struct copy *copies, int count)
{
    bool all = true;
    for (const struct copy *copy = copies; copy < copies + count; copy++) {
        const long age_ms = now_ms() - copy->recording.sent_ms;
        send_copy(copy);
        if (!arrives(copy->receiver, DRAIN_MS)) {
            printf("%s: not delivered at an age of %ld ms\n", copy->name, age_ms);
            all = false;
        }
    }
    return all;
}

static void count_arrivals(struct copy *copy, long sent_ms)
{
    while (arrives(copy->receiver, 0)) {
        copy->arrivals++;
        copy->oldest_ms = sent_ms - copy->recording.sent_ms;
    }
}

/* A delivery that takes longer than a millisecond may be attributed to another copy of its recording. */
static bool none_delivered(struct copy *copies, int count, long duration_ms)
{
    const long end_ms = now_ms() + duration_ms;
    bool none = true;
    for (bool last = false; !last;) {
        const long round_ms = now_ms();
        last = round_ms >= end_ms;
        for (struct copy *copy = copies; copy < copies + count; copy++) {
            send_copy(copy);
            poll(NULL, 0, 1);
            count_arrivals(copy, round_ms);
        }
        poll(NULL, 0, last ? DRAIN_MS : REPEAT_MS);
        for (struct copy *copy = copies; copy < copies + count; copy++)
            count_arrivals(copy, round_ms);
    }
    for (const struct copy *copy = copies; copy < copies + count; copy++)
        if (copy->arrivals != 0) {
            printf("%s: %ld delivered, the last at an age of %ld ms\n", copy->name, copy->arrivals,
                   copy->oldest_ms);
            none = false;
        }
    return none;
}

int main(int argc, char **argv)
{
    static struct copy copies[COPY_MAX];
    const bool expects_drop = argc > 1 && strcmp(argv[1], "dropped") == 0;
    const int first = expects_drop ? 4 : 3, count = argc - first;
    if (count < 1 || count > COPY_MAX)
        errx(EXIT_SETUP, "usage: esp_copy record|delivered DIRECTORY NAME... | dropped DIRECTORY MS NAME...");
    if (chdir(argv[2]) != 0)
        err(EXIT_SETUP, "%s", argv[2]);
    if (strcmp(argv[1], "record") == 0) {
        bool all = true;
        for (int i = first; i < argc; i++)
            all &= record(argv[i]);
        return !all;
    }
    load_copies(copies, count, argv + first);
    return !(expects_drop ? none_delivered(copies, count, strtol(argv[3], NULL, 10))
                          : all_delivered(copies, count));
}
