/* agent_crowd.c - runs gm-agent's state machine for many members in one process, without a data path.
 *
 *   agent_crowd CONFIG CSV [--mixed | --watch | --sites]
 *
 * CSV has a header and then one ADDRESS,SECRET line per member. The addresses must be local. The server list
 * of CONFIG is rotated for each member. A line of JSON is printed every second: see report().
 * With --mixed, every second member uses G-IKEv2 and the others use GDOI. With --watch, a line is printed
 * every 100 ms. Every member receives the rekeys that are sent to the first member's multicast group.
 * With --sites, each member has a LAN and probes its neighbours, which receive the probes in memory.
 * SIGUSR1 silences the second half of the members for good. */
#include <err.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "gm-agent/member/agent.h"

enum {
    MEMBER_MAX = 131072,   /* The low 17 bits of the address identify a member. */
    FULL_SIZE_MAX = 10000, /* Further members trade CPU time for memory. */
    KEYS_IN_USE_MAX = 64,
    STARTS_PER_S = 300,
    TICK_MS = 20,
    WATCH_MS = 100,
    RECEIVE_BATCH = 1024,
    SOCKET_BYTES = 64 << 20,
    LAN_HOST_BITS = 4,
    FULL_PROBE_LEN = 1446,
    LIFETIME_MS = 4 * 3600 * 1000,
};

struct member {
    struct gm_config config;
    struct agent agent;
    size_t index;
    size_t arrival_count;
    struct probe arrivals[PROBE_ARRIVAL_MAX];
};

union packet_info {
    struct cmsghdr header;
    uint8_t space[CMSG_SPACE(sizeof(struct in_pktinfo))];
};

static struct member *members[MEMBER_MAX], *by_address[MEMBER_MAX];
static uint64_t wake_ms[MEMBER_MAX]; /* Separate from the members, because it is scanned on every tick. */
static size_t count, started;
static int udp;
static bool has_sites;
static volatile sig_atomic_t must_halve;
static struct addr joined;
static uint32_t first_spi; /* the first key that all members sent with */

static struct member **slot_of(const uint8_t address[4])
{
    return &by_address[(address[1] & 1) << 16 | address[2] << 8 | address[3]];
}

static err_t accept_policy(const struct group_policy *policy, const char **why)
{
    (void)policy;
    (void)why;
    return E_OK;
}

static void transmit(const struct member *member, struct agent_send *send)
{
    struct sockaddr_storage to;
    struct in_pktinfo info = {0};
    union packet_info control = {
        .header = {.cmsg_len = CMSG_LEN(sizeof(info)), .cmsg_level = IPPROTO_IP, .cmsg_type = IP_PKTINFO}};
    memcpy(&info.ipi_spec_dst, member->config.local.addr.bytes, sizeof(info.ipi_spec_dst));
    memcpy(control.space + CMSG_LEN(0), &info, sizeof(info));
    struct msghdr message = {.msg_name = &to,
                             .msg_namelen = endpoint_to_sockaddr(&send->to, &to),
                             .msg_iov = &(struct iovec){send->data, send->len},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    sendmsg(udp, &message, 0); /* A failure is a lost packet. */
}

/* A member has room for the largest policy, so 100,000 of them would otherwise need 24 GB. */
static void discard_zero_pages(struct member *member)
{
    if (member->index < FULL_SIZE_MAX)
        return;
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *first = (uint8_t *)member + page - (uintptr_t)member % page, *end = (uint8_t *)(member + 1);
    for (uint8_t *at = first; at <= end; at += page) {
        if (at + page <= end && at[0] == 0 && memcmp(at, at + 1, page - 1) == 0)
            continue;
        madvise(first, (size_t)(at - first), MADV_DONTNEED);
        first = at + page;
    }
}

/* The LANs are consecutive subnets of 10.128.0.0/9. */
static struct addr lan_address(size_t index)
{
    const size_t host = (index << LAN_HOST_BITS) + 1;
    return addr_v4(10, (uint8_t)(128 | host >> 16), (uint8_t)(host >> 8), (uint8_t)host);
}

static struct member *member_on_lan(const struct addr *host)
{
    const size_t index =
        (size_t)((host->bytes[1] & 127) << 16 | host->bytes[2] << 8 | host->bytes[3]) >> LAN_HOST_BITS;
    return index < started ? members[index] : NULL;
}

static void complete_round(struct member *member, struct probe_round *round)
{
    for (size_t i = 0; i < round->request_count; i++) {
        struct probe *probe = &round->requests[i];
        struct member *to = member_on_lan(&probe->peer);
        probe->len = probe->is_full_size ? FULL_PROBE_LEN : probe->len;
        round->results[i] = SENDING_YES;
        if (to != NULL && to->arrival_count < PROBE_ARRIVAL_MAX) {
            to->arrivals[to->arrival_count] = *probe;
            to->arrivals[to->arrival_count++].peer = lan_address(member->index);
        }
    }
    round->is_listening = true;
    round->arrival_count = member->arrival_count;
    memcpy(round->arrivals, member->arrivals, member->arrival_count * sizeof(member->arrivals[0]));
    member->arrival_count = 0;
}

/* Delivers an event, and then the results of the work that it requests. */
static void step(struct member *member, struct agent_event event)
{
    static struct agent_effects effects;
    struct mm_job job;
    struct agent_event job_done = {.kind = AGENT_EVENT_JOB_DONE};
    bool applied = false;
    event.now_s = clock_wall_ms(&clock_system) / 1000;
    for (;;) {
        agent_step(&member->agent, &event, clock_mono_ms(&clock_system), &effects);
        for (size_t i = 0; i < effects.send_count; i++)
            transmit(member, &effects.sends[i]);
        if (effects.compute) {
            job = effects.job;
            mm_job_run(&job);
            job_done.job = &job;
            job_done.job_id = effects.job_id;
        }
        if (effects.apply) {
            applied = true;
            event = (struct agent_event){.kind = AGENT_EVENT_APPLIED};
        } else if (effects.probes != NULL) {
            complete_round(member, effects.probes);
            event = (struct agent_event){.kind = AGENT_EVENT_PROBED};
        } else if (job_done.job != NULL) {
            event = job_done;
            job_done.job = NULL;
        } else {
            break;
        }
    }
    wake_ms[member->index] = effects.wake_at_ms;
    if (applied)
        discard_zero_pages(member);
}

static void start(struct member *member)
{
    struct site site = {.addresses = {{lan_address(member->index), 32 - LAN_HOST_BITS}}, .is_probing = true};
    snprintf(site.host_name, sizeof(site.host_name), "branch-%zu", member->index);
    site_add_network(&site, &(struct site_network){site_address_lan(&site.addresses[0]), SITE_ENCRYPTED});
    step(member, (struct agent_event){.kind = AGENT_EVENT_START});
    if (has_sites)
        step(member, (struct agent_event){.kind = AGENT_EVENT_SITE, .site = &site});
}

static bool receive(void)
{
    static uint8_t data[ISAKMP_MESSAGE_MAX];
    struct sockaddr_storage from;
    struct in_pktinfo info;
    union packet_info control;
    struct msghdr message = {.msg_name = &from,
                             .msg_namelen = sizeof(from),
                             .msg_iov = &(struct iovec){data, sizeof(data)},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t len = recvmsg(udp, &message, 0);
    if (len < 0)
        return false;
    memcpy(&info, control.space + CMSG_LEN(0), sizeof(info));
    struct member *member = *slot_of((const uint8_t *)&info.ipi_addr);
    struct agent_event event = {.kind = AGENT_EVENT_DATAGRAM,
                                .from = endpoint_from_sockaddr((struct sockaddr *)&from),
                                .datagram = {data, (size_t)len}};
    if (IN_MULTICAST(ntohl(info.ipi_addr.s_addr))) {
        event.group = joined;
        for (size_t i = 0; i < started; i++)
            step(members[i], event);
    } else if (member != NULL && member->index < started) {
        step(member, event);
    }
    return true;
}

static void join_rekey_group(void)
{
    struct ip_mreq request = {0};
    if (joined.family != 0 || started == 0)
        return;
    joined = agent_rekey_group(&members[0]->agent).addr;
    memcpy(&request.imr_multiaddr, joined.bytes, sizeof(request.imr_multiaddr));
    if (joined.family != 0 && setsockopt(udp, IPPROTO_IP, IP_ADD_MEMBERSHIP, &request, sizeof(request)) != 0)
        err(2, "joining the rekey group");
}

static bool holds(const struct member *member, uint32_t spi)
{
    for (size_t i = 0; i < member->agent.keys.teks.count; i++)
        if (member->agent.keys.teks.entries[i].tek.spi == spi)
            return true;
    return false;
}

/* broken_pairs counts the senders and receivers that could not communicate, because the sender has no key or
 * the receiver lacks it. spi is the key that all members send with, or 0. failed_rounds is the
 * longest series of failed rounds over the server list that a member is in. first_key_senders and
 * first_key_receivers count the members that still use first_spi. good_paths counts the neighbours that
 * members hear, and last_rekey_ms is the Unix time at which a member last installed a rekey. */
static void report(void)
{
    uint32_t spis[KEYS_IN_USE_MAX] = {0};
    size_t senders[KEYS_IN_USE_MAX] = {0}, keys = 0, registrations = 0, rekeys = 0, working_pairs = 0;
    size_t first_senders = 0, first_receivers = 0, good_paths = 0;
    uint64_t last_rekey_ms = 0;
    unsigned failed_rounds = 0;
    for (size_t i = 0; i < count; i++) {
        const struct agent *agent = &members[i]->agent;
        size_t k = 0;
        registrations += agent->stats.registrations;
        rekeys += agent->stats.rekeys;
        last_rekey_ms = MAX(last_rekey_ms, agent->stats.last_rekey_ms);
        for (size_t n = 0; n < agent->paths.count; n++)
            good_paths += agent->paths.neighbours[n].seen.reception == RECEPTION_GOOD;
        first_senders += agent->keys.teks.has_out && agent->keys.teks.out_spi == first_spi;
        first_receivers += holds(members[i], first_spi);
        failed_rounds = MAX(failed_rounds, agent->schedule.failed_rounds);
        while (k < keys && spis[k] != agent->keys.teks.out_spi)
            k++;
        if (!agent->keys.teks.has_out || k == KEYS_IN_USE_MAX)
            continue;
        keys += k == keys;
        spis[k] = agent->keys.teks.out_spi;
        senders[k]++;
    }
    for (size_t k = 0; k < keys; k++)
        for (size_t i = 0; i < count; i++)
            if (holds(members[i], spis[k]))
                working_pairs += senders[k];
            else if (i < started) /* as if a packet with that key had arrived */
                step(members[i], (struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = spis[k]});
    if (first_spi == 0 && senders[0] == count)
        first_spi = spis[0];
    printf("{\"time_ms\":%llu,\"first_key_senders\":%zu,\"first_key_receivers\":%zu,",
           (unsigned long long)clock_wall_ms(&clock_system), first_senders, first_receivers);
    last_rekey_ms += clock_wall_ms(&clock_system) - clock_mono_ms(&clock_system);
    printf("\"good_paths\":%zu,\"last_rekey_ms\":%llu,", good_paths, (unsigned long long)last_rekey_ms);
    printf("\"time\":%llu,\"registrations\":%zu,\"rekeys\":%zu,\"broken_pairs\":%zu,\"spi\":%u,\"failed_"
           "rounds\":%u}\n",
           (unsigned long long)(clock_wall_ms(&clock_system) / 1000), registrations, rekeys,
           count * count - working_pairs, senders[0] == count ? spis[0] : 0, failed_rounds);
    fflush(stdout);
}

static void load_members(const struct gm_config *common, const char *path, bool mixed)
{
    char address[64], secret[128];
    FILE *file = fopen(path, "re");
    if (file == NULL || fgets(secret, sizeof(secret), file) == NULL)
        err(2, "%s", path);
    for (; count < MEMBER_MAX && fscanf(file, " %63[^,],%127s", address, secret) == 2; count++) {
        struct member *member = members[count] = calloc(1, sizeof(*member));
        if (member == NULL)
            err(2, "member %zu", count);
        member->index = count;
        member->config = *common;
        member->config.gikev2 = mixed ? count % 2 == 0 : common->gikev2;
        for (size_t i = 0; i < common->server_count; i++)
            member->config.servers[i] = common->servers[(count + i) % common->server_count];
        if (addr_parse(&member->config.local.addr, address) != E_OK ||
            secret_set(&member->config.psk, bytes_of_text(secret)) != E_OK)
            errx(2, "%s: invalid line for %s", path, address);
        *slot_of(member->config.local.addr.bytes) = member;
        agent_init(&member->agent, &member->config, &rng_system, accept_policy);
        discard_zero_pages(member);
    }
    fclose(file);
}

static void open_socket(uint16_t port)
{
    const int yes = 1, size = SOCKET_BYTES;
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(port)};
    udp = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    if (setsockopt(udp, IPPROTO_IP, IP_PKTINFO, &yes, sizeof(yes)) != 0 ||
        setsockopt(udp, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size)) != 0 ||
        setsockopt(udp, SOL_SOCKET, SO_SNDBUFFORCE, &size, sizeof(size)) != 0 ||
        bind(udp, (struct sockaddr *)&any, sizeof(any)) != 0)
        err(2, "UDP port %u", port);
}

static void on_signal(int number)
{
    (void)number;
    must_halve = 1;
}

static void run(uint64_t report_gap_ms)
{
    const uint64_t start_ms = clock_mono_ms(&clock_system);
    uint64_t now_ms = start_ms, tick_ms = 0, report_ms = 0;
    while (now_ms - start_ms < LIFETIME_MS) {
        size_t received = 0;
        poll(&(struct pollfd){.fd = udp, .events = POLLIN}, 1, TICK_MS);
        while (received < RECEIVE_BATCH && receive())
            received++;
        now_ms = clock_mono_ms(&clock_system);
        /* Real members do not share a CPU, so no timer fires while its answer may be in the socket. */
        if (received == RECEIVE_BATCH || now_ms < tick_ms)
            continue;
        tick_ms = now_ms + TICK_MS;
        if (must_halve && started == count) {
            must_halve = 0;
            started = count /= 2;
        }
        for (size_t i = 0; i < STARTS_PER_S * TICK_MS / 1000 && started < count; i++)
            start(members[started++]);
        for (size_t i = 0; i < started; i++)
            if (wake_ms[i] <= now_ms)
                step(members[i], (struct agent_event){.kind = AGENT_EVENT_TIMER});
        if (now_ms >= report_ms) {
            report_ms = now_ms + report_gap_ms;
            join_rekey_group();
            report();
        }
    }
}

int main(int argc, char **argv)
{
    static struct gm_config common;
    struct conf_error error;
    bool mixed = argc == 4 && strcmp(argv[3], "--mixed") == 0;
    bool watch = argc == 4 && strcmp(argv[3], "--watch") == 0;
    has_sites = argc == 4 && strcmp(argv[3], "--sites") == 0;
    if (argc != 3 && !mixed && !watch && !has_sites)
        errx(2, "usage: agent_crowd CONFIG CSV [--mixed | --watch | --sites]");
    if (gm_config_load(&common, argv[1], &error) != E_OK)
        errx(2, "%s is invalid; check it with gm-agent -t", argv[1]);
    load_members(&common, argv[2], mixed);
    open_socket(common.local.port);
    signal(SIGUSR1, on_signal);
    run(watch ? WATCH_MS : 1000);
    return 0;
}
