/* Random connections in both address families: a connection stays in one flow, and hosts and classes never share one. */
#include <string.h>

#include "gm-agent/datapath/user/flow_id.h"
#include "tests/lib/seeded.h"

enum { TRIALS = 2000, UDP = 17, FRAGMENT_HEADER = 44, EF = 46 << 2, PACKET_LEN = 64 };
enum part { WHOLE, FIRST_FRAGMENT, LATER_FRAGMENT };

struct connection {
    bool six;
    uint8_t tos, src[16], dst[16], ports[4];
};

static struct flow_classifier classifier;

static struct connection random_connection(void)
{
    struct connection c = {.six = seeded_below(2), .tos = (uint8_t)seeded_next()};
    seeded_fill(c.src, sizeof(c.src));
    seeded_fill(c.dst, sizeof(c.dst));
    seeded_fill(c.ports, sizeof(c.ports));
    return c;
}

/* Both return the length of the headers. */
static size_t write_ipv4(uint8_t *packet, const struct connection *c, enum part part)
{
    const uint8_t header[] = {
        0x45, c->tos, 0, PACKET_LEN, 0, 1, part == FIRST_FRAGMENT ? 0x20 : 0, part == LATER_FRAGMENT,
        64,   UDP};
    memcpy(packet, header, sizeof(header));
    memcpy(packet + 12, c->src, 4);
    memcpy(packet + 16, c->dst, 4);
    return 20;
}

static size_t write_ipv6(uint8_t *packet, const struct connection *c, enum part part)
{
    const uint8_t header[] = {
        (uint8_t)(0x60 | c->tos >> 4),        (uint8_t)(c->tos << 4), 0, 0, 0, PACKET_LEN - 40,
        part == WHOLE ? UDP : FRAGMENT_HEADER};
    const uint8_t fragment[] = {UDP, 0, 0, part == FIRST_FRAGMENT ? 1 : 8};
    memcpy(packet, header, sizeof(header));
    memcpy(packet + 8, c->src, 16);
    memcpy(packet + 24, c->dst, 16);
    if (part == WHOLE)
        return 40;
    memcpy(packet + 40, fragment, sizeof(fragment));
    return 48;
}

static struct flow_id id_of(const struct connection *c, enum part part)
{
    uint8_t packet[PACKET_LEN];
    seeded_fill(packet, sizeof(packet));
    const size_t at = c->six ? write_ipv6(packet, c, part) : write_ipv4(packet, c, part);
    if (part != LATER_FRAGMENT)
        memcpy(packet + at, c->ports, sizeof(c->ports));
    return flow_id_of(&classifier, BYTES_OF(packet));
}

static void fragments_and_drop_precedence_do_not_change_the_flow(void **state)
{
    (void)state;
    for (size_t i = 0; i < TRIALS; i++) {
        struct connection c = random_connection(), other = c;
        const uint64_t hash = id_of(&c, WHOLE).hash;
        seeded_check(id_of(&c, FIRST_FRAGMENT).hash == hash, "trial %zu", i);
        seeded_fill(other.ports, sizeof(other.ports));
        id_of(&other, WHOLE);
        seeded_check(id_of(&c, LATER_FRAGMENT).hash == hash, "trial %zu", i);
        c.tos ^= (uint8_t)seeded_below(32);
        seeded_check(id_of(&c, WHOLE).hash == hash, "trial %zu", i);
    }
}

static void hosts_and_classes_have_their_own_flows(void **state)
{
    (void)state;
    for (size_t i = 0; i < TRIALS; i++) {
        struct connection c = random_connection();
        c.tos = 0;
        struct connection neighbour = c, call = c;
        neighbour.src[3] ^= 1;
        call.tos = EF;
        const struct flow_id id = id_of(&c, WHOLE), marked = id_of(&call, WHOLE);
        seeded_check(id_of(&neighbour, WHOLE).hash != id.hash && marked.hash != id.hash, "trial %zu", i);
        seeded_check(marked.expedited && !id.expedited, "trial %zu", i);
    }
}

static void a_scan_gets_all_the_flows_of_its_host_and_no_more(void **state)
{
    (void)state;
    for (int scans_ports = 0; scans_ports < 2; scans_ports++) {
        struct connection c = random_connection();
        uint64_t seen[FLOW_ID_PER_HOST];
        size_t count = 0;
        for (size_t i = 0; i < TRIALS; i++) {
            seeded_fill(scans_ports ? c.ports : c.dst, 4);
            const uint64_t hash = id_of(&c, WHOLE).hash;
            size_t k = 0;
            while (k < count && seen[k] != hash)
                k++;
            seeded_check(k < FLOW_ID_PER_HOST, "too many flows after %zu packets", i);
            seen[k] = hash;
            count += k == count;
        }
        seeded_check(count == FLOW_ID_PER_HOST, "%zu flows", count);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(fragments_and_drop_precedence_do_not_change_the_flow, seeded_setup),
        cmocka_unit_test_setup(hosts_and_classes_have_their_own_flows, seeded_setup),
        cmocka_unit_test_setup(a_scan_gets_all_the_flows_of_its_host_and_no_more, seeded_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
