/* send_cost ADDRESS - prints the nanoseconds that sending a 100-byte UDP datagram takes.
 *
 * A veth device delivers a packet within the sender's system call, so the time includes all routers on the path.
 * The fastest batch counts, because other processes interrupt the rest. */
#include <arpa/inet.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>

enum { BATCHES = 20, BATCH_PACKETS = 20, PAYLOAD_LEN = 100, DISCARD_PORT = 9 };

static long long now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

int main(int argc, char **argv)
{
    static const char payload[PAYLOAD_LEN];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(DISCARD_PORT)};
    long long best_ns = LLONG_MAX;
    const int fd = socket(AF_INET, SOCK_DGRAM, 0);
    if (argc != 2 || inet_pton(AF_INET, argv[1], &to.sin_addr) != 1 ||
        connect(fd, (struct sockaddr *)&to, sizeof(to)) != 0) {
        fputs("usage: send_cost REACHABLE_IPV4_ADDRESS\n", stderr);
        return 2;
    }
    for (int batch = 0; batch < BATCHES; batch++) {
        const long long start_ns = now_ns();
        for (int i = 0; i < BATCH_PACKETS; i++)
            if (send(fd, payload, sizeof(payload), 0) < 0) {
                perror("send");
                return 1;
            }
        const long long elapsed_ns = now_ns() - start_ns;
        best_ns = elapsed_ns < best_ns ? elapsed_ns : best_ns;
    }
    printf("%lld\n", best_ns / BATCH_PACKETS);
    return 0;
}
