/* flows.c - sends, echoes and detects the marked UDP datagrams of end-to-end tests.
 *
 *   flows echo                   answers datagrams, and prints those whose label contains "forged"
 *   flows watch                  prints marked payloads that this namespace receives on any interface
 *   flows until|for MS FLOW...   sends until all are answered, or for the whole time; prints the unanswered
 *   flows outages MS FLOW...     keeps sending, and prints each flow that gets no answer for that long
 *
 * A FLOW is LABEL,NAMESPACE,DEVICE,SOURCE,DESTINATION,PORT,LENGTH. DEVICE and SOURCE may be "-". */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <netdb.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MARKER "SECRET!!"

enum {
    FLOW_MAX = 32,
    PAYLOAD_MAX = 4096,
    LABEL_MAX = 48,
    FIRST_PORT = 7000,
    PORTS = 2,
    ROUND_MS = 50,
    OUTAGE_ROUND_MS = 200,
    LIFETIME_S = 14400
};
enum field { LABEL, NAMESPACE, DEVICE, SOURCE, DESTINATION, PORT, LENGTH, FIELDS };

struct flow {
    char *field[FIELDS];
    struct addrinfo *to;
    int fd;
    bool answered;
    long silent_ms;
};

static char buffer[PAYLOAD_MAX + 1];

static _Noreturn void echo(void)
{
    struct pollfd fds[PORTS];
    for (int i = 0; i < PORTS; i++) {
        struct sockaddr_in6 at = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)(FIRST_PORT + i))};
        fds[i] = (struct pollfd){socket(AF_INET6, SOCK_DGRAM | SOCK_NONBLOCK, 0), POLLIN, 0};
        if (bind(fds[i].fd, (struct sockaddr *)&at, sizeof(at)) != 0)
            err(2, "bind");
    }
    while (poll(fds, PORTS, -1) > 0)
        for (int i = 0; i < PORTS; i++) {
            struct sockaddr_in6 from;
            socklen_t len = sizeof(from);
            ssize_t got = recvfrom(fds[i].fd, buffer, PAYLOAD_MAX, 0, (struct sockaddr *)&from, &len);
            if (got <= 0)
                continue;
            buffer[got] = '\0';
            if (strstr(buffer, "forged") != NULL)
                printf("%s\n", buffer);
            else
                sendto(fds[i].fd, buffer, (size_t)got, 0, (struct sockaddr *)&from, len);
        }
    err(2, "poll");
}

static _Noreturn void watch(void)
{
    const int size = 8 << 20;
    int fd = socket(AF_PACKET, SOCK_DGRAM, htons(ETH_P_ALL));
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size)) != 0)
        err(2, "packet socket");
    for (;;) {
        struct sockaddr_ll from = {0};
        socklen_t len = sizeof(from);
        ssize_t got = recvfrom(fd, buffer, PAYLOAD_MAX, 0, (struct sockaddr *)&from, &len);
        if (got < 0)
            err(2, "recvfrom");
        buffer[got] = '\0';
        const char *marker = memmem(buffer, (size_t)got, MARKER, strlen(MARKER));
        if (marker != NULL && from.sll_pkttype != PACKET_OUTGOING)
            printf("%s\n", marker + strlen(MARKER));
    }
}

static struct addrinfo *parse_address(const char *host, const char *port)
{
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_DGRAM}, *found;
    if (getaddrinfo(host, port, &hints, &found) != 0)
        errx(2, "invalid address %s", host);
    return found;
}

static void open_flow(struct flow *flow, char *text)
{
    for (int i = 0; i < FIELDS; i++)
        if ((flow->field[i] = strsep(&text, ",")) == NULL)
            errx(2, "a flow needs %d fields", FIELDS);
    snprintf(buffer, sizeof(buffer), "/run/netns/%s", flow->field[NAMESPACE]);
    if (setns(open(buffer, O_RDONLY), CLONE_NEWNET) != 0)
        err(2, "%s", buffer);
    const char *device = flow->field[DEVICE];
    flow->to = parse_address(flow->field[DESTINATION], flow->field[PORT]);
    flow->fd = socket(flow->to->ai_family, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    if (device[0] != '-' &&
        setsockopt(flow->fd, SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device)) != 0)
        err(2, "%s", device);
    if (flow->field[SOURCE][0] == '-')
        return;
    const int yes = 1; /* The address may be added later. */
    struct addrinfo *source = parse_address(flow->field[SOURCE], "0");
    if (setsockopt(flow->fd, IPPROTO_IP, IP_FREEBIND, &yes, sizeof(yes)) != 0 ||
        bind(flow->fd, source->ai_addr, source->ai_addrlen) != 0)
        err(2, "%s", flow->field[SOURCE]);
    freeaddrinfo(source);
}

/* The marker is repeated, so that every fragment carries it. */
static void send_marked(const struct flow *flow)
{
    size_t len = strtoul(flow->field[LENGTH], NULL, 10) % PAYLOAD_MAX;
    memset(buffer, 0, sizeof(buffer));
    for (size_t at = 0; at + LABEL_MAX <= len; at += LABEL_MAX)
        snprintf(buffer + at, LABEL_MAX, MARKER "%s", flow->field[LABEL]);
    sendto(flow->fd, buffer, len, 0, flow->to->ai_addr, flow->to->ai_addrlen);
}

static int run_flows(bool until, long duration_ms, int count, char **texts)
{
    static struct flow flows[FLOW_MAX];
    int waiting = count;
    for (int i = 0; i < count; i++)
        open_flow(&flows[i], texts[i]);
    for (long ms = 0; ms < duration_ms && (waiting > 0 || !until); ms += ROUND_MS) {
        for (int i = 0; i < count; i++)
            if (!until || !flows[i].answered)
                send_marked(&flows[i]);
        poll(NULL, 0, ROUND_MS);
        for (int i = 0; i < count; i++)
            if (!flows[i].answered && recv(flows[i].fd, buffer, PAYLOAD_MAX, 0) > 0) {
                flows[i].answered = true;
                waiting--;
            }
    }
    for (int i = 0; i < count; i++)
        if (!flows[i].answered)
            printf("%s ", flows[i].field[LABEL]);
    return waiting != 0;
}

/* Counts rounds instead of time, so that a stalled machine does not look like an outage. */
static _Noreturn void watch_outages(long limit_ms, int count, char **texts)
{
    static struct flow flows[FLOW_MAX];
    for (int i = 0; i < count; i++)
        open_flow(&flows[i], texts[i]);
    for (;; poll(NULL, 0, OUTAGE_ROUND_MS))
        for (struct flow *flow = flows; flow < flows + count; flow++) {
            flow->silent_ms += OUTAGE_ROUND_MS;
            while (recv(flow->fd, buffer, PAYLOAD_MAX, 0) > 0)
                flow->silent_ms = 0;
            if (flow->silent_ms >= limit_ms) {
                printf("%s unanswered at %lld\n", flow->field[LABEL], (long long)time(NULL));
                flow->silent_ms = 0;
            }
            send_marked(flow);
        }
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    alarm(LIFETIME_S);
    if (argc == 2 && strcmp(argv[1], "echo") == 0)
        echo();
    if (argc == 2 && strcmp(argv[1], "watch") == 0)
        watch();
    if (argc < 3 || argc > 3 + FLOW_MAX)
        errx(2, "usage: flows echo | watch | until MS FLOW... | for MS FLOW... | outages MS FLOW...");
    if (strcmp(argv[1], "outages") == 0)
        watch_outages(strtol(argv[2], NULL, 10), argc - 3, argv + 3);
    return run_flows(strcmp(argv[1], "until") == 0, strtol(argv[2], NULL, 10), argc - 3, argv + 3);
}
