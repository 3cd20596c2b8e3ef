/* ios_member.c - a third-party group member with the timers that the vendor documents for IOS. It answers
 * pings that arrive in ESP (AES-CBC), and prints a line for each registration, rekey and change of key.
 *
 *   ios_member ADDRESS GROUP_NUMBER IKE_PROPOSAL PSK SERVER...
 *
 * It ignores activation and deactivation delays, accepts a TEK only until it expires, and acknowledges
 * nothing. Each registration uses the next server in the list, to model an edited configuration. */
#include <netinet/ip.h>
#include <netinet/ip_icmp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "proto/gdoi/member_registration.h"
#include "proto/gdoi/rekey_listen.h"
#include "proto/wire/vendor_id.h"
#include "tests/lib/esp_single.h"

enum {
    SWITCH_MS = 30000,     /* The TEK that expires first is used until this much of it is left. */
    REREGISTER_MS = 60000, /* or 5% of the lifetime if that is more; the jitter adds up to 2% */
    SERVERS_MAX = 8,
    KEYS_MAX = 16,
    PACKET_MAX = 2048,
    TICK_MS = 250,
};

struct key {
    uint32_t spi, seq;
    uint64_t end_ms;
    struct esp_suite suite;
    struct esp_context *esp;
};

struct router {
    struct addr address;
    struct endpoint servers[SERVERS_MAX];
    int server, server_count;
    int gdoi_fd, esp_fd;
    bool joined;
    uint64_t now_ms, lifetime_ms;
    struct ike_policy ike;
    struct member_terms terms;
    struct registration reg;
    struct registration_effects effects;
    struct rekey_listen rekeys;
    struct key keys[KEYS_MAX];
    size_t key_count;
    uint32_t outbound_spi;
};

static void require(bool condition, const char *action)
{
    if (condition)
        return;
    fprintf(stderr, "ios_member: cannot %s\n", action);
    _exit(1);
}

static void send_to(int fd, const struct endpoint *to, struct bytes data)
{
    struct sockaddr_storage address;
    socklen_t len = endpoint_to_sockaddr(to, &address);
    require(sendto(fd, data.data, data.len, 0, (struct sockaddr *)&address, len) >= 0, "send");
}

static struct key *find_key(struct router *r, uint32_t spi)
{
    for (size_t i = 0; i < r->key_count; i++)
        if (r->keys[i].spi == spi && r->keys[i].end_ms > r->now_ms)
            return &r->keys[i];
    return NULL;
}

static void install(struct router *r, const struct group_policy *policy)
{
    require(policy->tek_count == 0 || policy->standard_form, "read private attributes");
    require(!policy->has_kek || policy->kek.ack == KEK_ACK_NONE, "acknowledge rekeys");
    for (size_t i = 0; i < policy->tek_count; i++) {
        const struct tek *tek = &policy->teks[i];
        uint64_t life_ms = 1000 * (uint64_t)tek->lifetime_s;
        if (find_key(r, tek->spi) != NULL)
            continue;
        require(r->key_count < KEYS_MAX, "store another TEK");
        struct key *key = &r->keys[r->key_count++];
        *key = (struct key){.spi = tek->spi, .end_ms = r->now_ms + life_ms, .suite = tek->suite};
        err_t err = esp_context_open(ESP_ENGINE_OPENSSL, &tek->suite, secret_view(&tek->key),
                                     secret_view(&tek->integrity), &key->esp);
        require(err == E_OK, "use the transform");
        r->lifetime_ms = life_ms > r->lifetime_ms ? life_ms : r->lifetime_ms;
        printf("TEK %08x for %u s\n", tek->spi, tek->lifetime_s);
    }
    if (policy->has_kek)
        printf("KEK signed with %s\n", policy->kek.sig_hash == HASH_SHA1 ? "SHA-1" : "SHA-2");
    if (r->joined || !addr_is_multicast(&policy->rekey_dst.addr))
        return;
    struct ip_mreq request;
    memcpy(&request.imr_multiaddr, policy->rekey_dst.addr.bytes, sizeof(request.imr_multiaddr));
    memcpy(&request.imr_interface, r->address.bytes, sizeof(request.imr_interface));
    r->joined = setsockopt(r->gdoi_fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, &request, sizeof(request)) == 0;
    require(r->joined, "join the rekey group");
}

static struct key *outbound_key(struct router *r)
{
    struct key *first = NULL;
    for (size_t i = 0; i < r->key_count; i++)
        if (r->keys[i].end_ms > r->now_ms + SWITCH_MS && (first == NULL || r->keys[i].end_ms < first->end_ms))
            first = &r->keys[i];
    if (first != NULL && first->spi != r->outbound_spi) {
        r->outbound_spi = first->spi;
        printf("sending with %08x, AES-%u and %s\n", first->spi, first->suite.key_bits,
               first->suite.auth == AUTH_HMAC_SHA1 ? "SHA-1" : "SHA-2");
    }
    return first;
}

static bool must_register(const struct router *r)
{
    uint64_t margin_ms = r->lifetime_ms / 20 > REREGISTER_MS ? r->lifetime_ms / 20 : REREGISTER_MS;
    bool has_tek = false;
    for (size_t i = 0; i < r->key_count; i++)
        has_tek |= r->keys[i].end_ms > r->now_ms + margin_ms + r->lifetime_ms / 50;
    return !has_tek || !r->rekeys.active || r->rekeys.expires_ms <= r->now_ms + REREGISTER_MS;
}

static void advance_registration(struct router *r)
{
    for (;;) {
        if (r->effects.send)
            send_to(r->gdoi_fd, &r->reg.server, r->effects.datagram);
        if (!r->effects.compute)
            break;
        struct mm_job job = r->effects.job;
        mm_job_run(&job);
        registration_job_done(&r->reg, &job, r->now_ms, &r->effects);
    }
    if (r->effects.failed)
        printf("registration failed: %s\n", r->reg.why);
    if (!r->effects.done)
        return;
    const struct pull_member *pull = &r->reg.pull;
    require(rekey_listen_open(&r->rekeys, &pull->policy.kek, pull->seq, false, r->now_ms) == E_OK,
            "use the KEK");
    install(r, &pull->policy);
    char text[ADDR_TEXT_MAX];
    printf("registered with %s\n", addr_format(&r->reg.server.addr, text));
    r->server += r->server + 1 < r->server_count;
}

static void start_registration(struct router *r)
{
    const struct endpoint server = r->servers[r->server];
    r->terms.server = identity_from_addr(&server.addr);
    registration_close(&r->reg);
    registration_start(&r->reg, &r->terms, &rng_system, &server, r->now_ms, &r->effects);
    /* Without Quorate's vendor ID, which phase 1 does not authenticate, the server sees a third party. */
    struct bytes id = vendor_id_bytes(VENDOR_QUORATE);
    uint8_t *found = memmem(r->reg.request, r->reg.request_len, id.data, id.len);
    require(found != NULL, "hide the vendor ID");
    memset(found, 0, id.len);
    advance_registration(r);
}

static void receive_rekey(struct router *r, struct bytes datagram)
{
    struct push_received push = {0};
    err_t why;
    enum rekey_verdict verdict = rekey_listen_look(&r->rekeys, datagram, &push, &why);
    require(verdict != REKEY_BAD, "read a rekey");
    if (verdict == REKEY_NEW) {
        bool loses_kek = push_deletes_kek(&push, r->rekeys.member.kek.spi) && !push.policy.has_kek;
        for (size_t i = 0; i < r->key_count; i++)
            if (push_deletes_tek(&push, r->keys[i].spi))
                r->keys[i].end_ms = 0;
        install(r, &push.policy);
        require(rekey_listen_accept(&r->rekeys, datagram, &push, &r->address, r->now_ms) == E_OK,
                "use the new KEK");
        if (loses_kek)
            rekey_listen_drop(&r->rekeys);
        printf("rekey %u: %zu new, %zu deleted\n", push.seq, push.policy.tek_count, push.delete_count);
    }
    push_received_close(&push);
}

static void receive_gdoi(struct router *r)
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX], plain[ISAKMP_MESSAGE_MAX];
    struct isakmp_header header;
    ssize_t len = recv(r->gdoi_fd, buffer, sizeof(buffer), 0);
    struct bytes body, datagram = {buffer, len > 0 ? (size_t)len : 0};
    if (isakmp_header_decode(&header, &body, datagram) != E_OK)
        return;
    if (header.exchange == EXCHANGE_PUSH) {
        receive_rekey(r, datagram);
    } else if (registration_active(&r->reg) && registration_owns(&r->reg, &header)) {
        registration_receive(&r->reg, datagram, plain, 0, r->now_ms, &r->effects);
        advance_registration(r);
    }
}

union echo {
    uint8_t bytes[PACKET_MAX];
    struct {
        struct iphdr ip;
        struct icmphdr icmp;
    };
};

static void answer_echo(struct router *r, union echo *echo, size_t len)
{
    uint8_t iv[ESP_IV_MAX], sealed[PACKET_MAX + ESP_OVERHEAD_MAX];
    struct endpoint to = {.addr.family = AF_INET};
    struct key *key = outbound_key(r);
    if (key == NULL || echo->ip.protocol != IPPROTO_ICMP || echo->icmp.type != ICMP_ECHO)
        return;
    uint32_t source = echo->ip.saddr, sum = ntohs(echo->icmp.checksum) + (ICMP_ECHO << 8u);
    memcpy(to.addr.bytes, &source, sizeof(source));
    echo->ip.saddr = echo->ip.daddr;
    echo->ip.daddr = source;
    echo->icmp.type = ICMP_ECHOREPLY;
    echo->icmp.checksum = htons((uint16_t)(sum + (sum >> 16)));
    require(rng_fill(&rng_system, iv, sizeof(iv)) == E_OK &&
                esp_seal(key->esp, key->spi, ++key->seq, iv, IPPROTO_IPIP, (struct bytes){echo->bytes, len},
                         sealed, sizeof(sealed), &len) == E_OK,
            "encrypt");
    send_to(r->esp_fd, &to, (struct bytes){sealed, len});
}

static void receive_esp(struct router *r)
{
    uint8_t packet[PACKET_MAX], next_header;
    union echo echo = {0};
    size_t inner_len;
    ssize_t len = recv(r->esp_fd, packet, sizeof(packet), 0);
    if (len < (ssize_t)sizeof(struct iphdr))
        return;
    struct bytes esp = {packet + sizeof(struct iphdr), (size_t)len - sizeof(struct iphdr)};
    struct reader reader = reader_over(esp);
    uint32_t spi = read_u32(&reader);
    const struct key *key = find_key(r, spi);
    if (key != NULL && esp_open(key->esp, esp, echo.bytes, &inner_len, &next_header) == E_OK)
        answer_echo(r, &echo, inner_len);
    else
        printf("dropped a packet with SPI %08x\n", spi);
}

int main(int argc, char **argv)
{
    static struct router r = {.ike = {.legacy = true, .lifetime_s = 86400}};
    const struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(GDOI_PORT)};
    require(argc > 5 && addr_parse(&r.address, argv[1]) == E_OK && ike_policy_add(&r.ike, argv[3]) == E_OK,
            "parse the arguments");
    r.terms = (struct member_terms){.ike = &r.ike,
                                    .psk = {(const uint8_t *)argv[4], strlen(argv[4])},
                                    .self = identity_from_addr(&r.address),
                                    .group = identity_from_number((uint32_t)strtoul(argv[2], NULL, 10)),
                                    .sender_ids = 1,
                                    .retransmit_ms = 1000,
                                    .request_timeout_s = 10};
    for (int i = 5; i < argc && r.server_count < SERVERS_MAX; i++)
        require(endpoint_parse(&r.servers[r.server_count++], argv[i], GDOI_PORT) == E_OK, "parse a server");
    r.gdoi_fd = socket(AF_INET, SOCK_DGRAM, 0);
    r.esp_fd = socket(AF_INET, SOCK_RAW, IPPROTO_ESP);
    require(r.gdoi_fd >= 0 && r.esp_fd >= 0 &&
                bind(r.gdoi_fd, (const struct sockaddr *)&any, sizeof(any)) == 0,
            "open the sockets");
    setlinebuf(stdout);
    for (;;) {
        struct pollfd fds[] = {{.fd = r.gdoi_fd, .events = POLLIN}, {.fd = r.esp_fd, .events = POLLIN}};
        require(poll(fds, 2, TICK_MS) >= 0, "poll");
        r.now_ms = clock_mono_ms(&clock_system);
        if (fds[0].revents != 0)
            receive_gdoi(&r);
        if (fds[1].revents != 0)
            receive_esp(&r);
        if (!registration_active(&r.reg) && must_register(&r)) {
            start_registration(&r);
        } else if (registration_wake_ms(&r.reg) <= r.now_ms) {
            registration_timer(&r.reg, r.now_ms, &r.effects);
            advance_registration(&r);
        }
    }
}
