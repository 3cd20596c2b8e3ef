/* stream INTERVAL_MS FLOW... - sends numbered datagrams on one-way flows (site_flow.h) until SIGTERM.
 *
 * It prints "started" after the first round. At the end it prints one line per flow:
 *   FLOW sent N lost N duplicated N first_loss_ms N last_loss_ms N
 * The times count from the start, and are -1 without loss. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "site_flow.h"

#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>

enum { FLOW_MAX = 24, ROUND_MAX = 1 << 19, BASE_PORT = 7100, DRAIN_MS = 1000 };

static struct stream {
    struct site_flow flow;
    int sender, receiver;
    uint8_t arrivals[ROUND_MAX];
} streams[FLOW_MAX];
static long sent_ms[ROUND_MAX];
static volatile sig_atomic_t stopped;

static void stop(int number)
{
    stopped = number;
}

static void collect(struct stream *stream)
{
    uint32_t round;
    while (recv(stream->receiver, &round, sizeof(round), 0) == sizeof(round))
        if (round < ROUND_MAX && stream->arrivals[round] < UINT8_MAX)
            stream->arrivals[round]++;
}

static void report(const char *name, const struct stream *stream, uint32_t rounds)
{
    long lost = 0, duplicated = 0, first_ms = -1, last_ms = -1;
    for (uint32_t round = 0; round < rounds; round++) {
        duplicated += stream->arrivals[round] > 1;
        if (stream->arrivals[round] != 0)
            continue;
        last_ms = sent_ms[round] - sent_ms[0];
        if (lost++ == 0)
            first_ms = last_ms;
    }
    printf("%s sent %u lost %ld duplicated %ld first_loss_ms %ld last_loss_ms %ld\n", name, rounds, lost,
           duplicated, first_ms, last_ms);
}

int main(int argc, char **argv)
{
    enum { COLLECT_ROUNDS = 32 }; /* fewer datagrams than a socket buffer holds */
    const int count = argc - 2;
    if (count < 1 || count > FLOW_MAX)
        errx(EXIT_SETUP, "usage: stream INTERVAL_MS FLOW...");
    const int interval_ms = (int)strtol(argv[1], NULL, 10);
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGTERM, stop);
    for (int i = 0; i < count; i++) {
        streams[i].flow = site_flow_parse(argv[i + 2], BASE_PORT);
        streams[i].receiver = site_flow_listen(&streams[i].flow);
        streams[i].sender = site_flow_socket(&streams[i].flow, streams[i].flow.from);
    }
    uint32_t round = 0;
    for (; !stopped; round++) {
        if (round == ROUND_MAX)
            errx(EXIT_SETUP, "more than %d rounds", ROUND_MAX);
        sent_ms[round] = now_ms();
        for (struct stream *stream = streams; stream < streams + count; stream++) {
            sendto(stream->sender, &round, sizeof(round), 0, &stream->flow.destination.any,
                   sizeof(stream->flow.destination));
            if (round % COLLECT_ROUNDS == 0)
                collect(stream);
        }
        if (round == 0)
            puts("started");
        poll(NULL, 0, interval_ms);
    }
    poll(NULL, 0, DRAIN_MS);
    for (int i = 0; i < count; i++) {
        collect(&streams[i]);
        report(argv[i + 2], &streams[i], round);
    }
    return 0;
}
