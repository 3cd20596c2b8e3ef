#include "gm-agent/cli/server_check.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/host.h"
#include "base/ignore.h"
#include "gm-agent/member/agent.h"

enum { POLL_MS = 100 };

/* A failure to send counts as loss. */
static void send_all(int fd, struct agent_effects *effects)
{
    for (const struct agent_send *send = effects->sends; send < effects->sends + effects->send_count;
         send++) {
        struct sockaddr_storage to;
        const socklen_t len = endpoint_to_sockaddr(&send->to, &to);
        IGNORE(sendto(fd, send->data, send->len, 0, (struct sockaddr *)&to, len));
    }
    effects->send_count = 0;
}

static struct gm_outcome step(int fd, struct agent *agent)
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct agent_effects *effects = agent->env.out;
    send_all(fd, effects);
    if (effects->compute) {
        struct mm_job job = effects->job;
        effects->compute = false;
        mm_job_run(&job);
        return gm_ike_gdoi.on_job_done(&agent->ike, &job, effects->job_id);
    }
    poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, POLL_MS);
    agent->env.now_ms = clock_mono_ms(&clock_system);
    const ssize_t len = recv(fd, buffer, sizeof(buffer), MSG_DONTWAIT);
    const struct agent_event event = {.now_s = clock_wall_ms(&clock_system) / 1000};
    struct gm_outcome outcome = {0};
    if (len > 0)
        outcome = gm_ike_gdoi.on_datagram(&agent->ike, &event, (struct bytes){buffer, (size_t)len});
    return outcome.kind != GM_OUTCOME_NONE ? outcome : gm_ike_gdoi.on_attempt_timer(&agent->ike);
}

/* Even a refusal proves the path, also for G-IKEv2, which uses the same port. Main mode is completed and its SA
 * deleted, because the server would report an abandoned exchange as a failure. */
static bool answers(int fd, const struct gm_config *config, const struct endpoint *server)
{
    static struct agent agent;
    static struct agent_effects effects;
    agent_init(&agent, config, &rng_system, NULL);
    agent.phase = GM_CONNECTING;
    agent.env.out = &effects;
    agent.env.now_ms = clock_mono_ms(&clock_system);
    struct gm_outcome outcome = gm_ike_gdoi.start(&agent.ike, server);
    while (outcome.kind != GM_OUTCOME_CONNECTED && outcome.kind != GM_OUTCOME_FAILED)
        outcome = step(fd, &agent);
    if (outcome.kind == GM_OUTCOME_CONNECTED) {
        gm_ike_gdoi.adopt_sa(&agent.ike);
        gm_ike_gdoi.delete_sa(&agent.ike);
        send_all(fd, &effects);
    }
    agent_close(&agent);
    secret_wipe(&effects, sizeof(effects));
    return !outcome.server_down;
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

size_t server_check_find(const struct gm_config *config)
{
    char text[ADDR_TEXT_MAX];
    struct sockaddr_storage local;
    const socklen_t len = endpoint_to_sockaddr(&config->local, &local);
    const int fd = socket(config->local.addr.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const bool is_bound =
        fd >= 0 &&
        setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, config->vrf, (socklen_t)strlen(config->vrf)) == 0 &&
        bind(fd, (struct sockaddr *)&local, len) == 0;
    size_t at = is_bound ? 0 : config->server_count;
    if (!is_bound)
        fprintf(stderr, "gm-agent: cannot use UDP port %u of %s: %s\n", config->local.port,
                addr_format(&config->local.addr, text), strerror(errno));
    while (at < config->server_count && !check_server(fd, config, at))
        at++;
    if (fd >= 0)
        close(fd);
    return at;
}
