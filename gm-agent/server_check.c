#include "gm-agent/server_check.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/host.h"
#include "base/ignore.h"
#include "proto/gdoi/member_registration.h"

enum { POLL_MS = 100 };

static void send_to(int fd, const struct endpoint *server, struct bytes datagram)
{
    struct sockaddr_storage to;
    const socklen_t len = endpoint_to_sockaddr(server, &to);
    IGNORE(sendto(fd, datagram.data, datagram.len, 0, (struct sockaddr *)&to,
                  len)); /* A failure counts as loss. */
}

/* Any reply proves the path, also for G-IKEv2, which uses the same port. Main mode is completed and its SA deleted,
 * because the server would report an abandoned exchange as a failure. */
static bool answers(int fd, const struct gm_config *config, const struct endpoint *server)
{
    static struct registration attempt;
    static uint8_t buffer[ISAKMP_MESSAGE_MAX], scratch[ISAKMP_MESSAGE_MAX];
    const struct member_terms terms = gm_config_terms(config, server);
    struct registration_effects effects;
    bool answered = false;
    registration_connect(&attempt, &terms, &rng_system, server, clock_mono_ms(&clock_system), &effects);
    while (registration_active(&attempt)) {
        struct isakmp_header header;
        struct bytes body;
        if (effects.send)
            send_to(fd, server, effects.datagram);
        if (effects.compute) {
            struct mm_job job = effects.job;
            mm_job_run(&job);
            registration_job_done(&attempt, &job, clock_mono_ms(&clock_system), &effects);
            continue;
        }
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, POLL_MS);
        const ssize_t len = recv(fd, buffer, sizeof(buffer), MSG_DONTWAIT);
        const struct bytes datagram = {buffer, len > 0 ? (size_t)len : 0};
        const uint64_t now_ms = clock_mono_ms(&clock_system);
        if (isakmp_header_decode(&header, &body, datagram) == E_OK && registration_owns(&attempt, &header)) {
            answered = true;
            registration_receive(&attempt, datagram, scratch, clock_wall_ms(&clock_system) / 1000, now_ms,
                                 &effects);
        } else {
            registration_timer(&attempt, now_ms, &effects);
        }
    }
    struct writer w = writer_over(buffer, sizeof(buffer));
    if (attempt.sa.established && informational_delete_sa(&attempt.sa, 1, &w) == E_OK)
        send_to(fd, server, writer_bytes(&w));
    registration_close(&attempt);
    return answered;
}

static bool check_server(int fd, const struct gm_config *config, size_t at)
{
    char text[ADDR_TEXT_MAX];
    const char *host = config->server_hosts[at];
    struct endpoint server = config->servers[at];
    struct host_addresses found = {.list = {server.addr}, .count = 1};
    if (host[0] != '\0')
        host_resolve(host, server.addr.family, &found);
    if (found.count == 0) {
        fprintf(stderr, "gm-agent: key server %s: %s\n", host, found.error);
        return false;
    }
    server.addr = found.list[0];
    if (answers(fd, config, &server))
        return true;
    fprintf(stderr, "gm-agent: key server %s does not answer on UDP port %u\n",
            addr_format(&server.addr, text), server.port);
    return false;
}

bool server_check_any_answers(const struct gm_config *config)
{
    char text[ADDR_TEXT_MAX];
    struct sockaddr_storage local;
    const socklen_t len = endpoint_to_sockaddr(&config->local, &local);
    const int fd = socket(config->local.addr.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const bool is_bound =
        fd >= 0 &&
        setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, config->vrf, (socklen_t)strlen(config->vrf)) == 0 &&
        bind(fd, (struct sockaddr *)&local, len) == 0;
    bool answered = false;
    if (!is_bound)
        fprintf(stderr, "gm-agent: cannot use UDP port %u of %s: %s\n", config->local.port,
                addr_format(&config->local.addr, text), strerror(errno));
    for (size_t i = 0; i < config->server_count && is_bound && !answered; i++)
        answered = check_server(fd, config, i);
    if (fd >= 0)
        close(fd);
    return answered;
}
