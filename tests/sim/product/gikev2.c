/* gikev2.c - chooses the protocols of a G-IKEv2 run, and decrypts its messages for the checks. */
#include <stdlib.h>
#include <string.h>

#include "proto/gikev2/gsa_message.h"
#include "tests/sim/product/check_traffic.h"
#include "tests/sim/product/operator.h"
#include "tests/sim/product/thief.h"

enum choice {
    CHOICE_OPERATOR,
    CHOICE_PROTOCOL,
    CHOICE_PPK,
    CHOICE_OUTSIDER,
    CHOICE_MEMBERS,
    CHOICE_PPK_LATER = CHOICE_MEMBERS + SIM_MEMBER_MAX
};

/* Independent of the run's random numbers, and of the seed's low bits, which select the rekey transport. */
static unsigned choose(uint64_t seed, unsigned choice, unsigned bound)
{
    uint64_t input[] = {seed, choice};
    return (unsigned)(sim_hash(input, sizeof(input), 9838) >> 8) % bound;
}

bool gikev2_has_operator(uint64_t seed)
{
    return choose(seed, CHOICE_OPERATOR, 2) == 0;
}

static void set_ppk(struct ike2_ppk *ppk)
{
    snprintf(ppk->id, sizeof(ppk->id), "sim");
    if (secret_set(&ppk->secret, bytes_of_text("a post-quantum pre-shared key for the simulator")) != E_OK)
        abort();
}

/* In a mixed group, member 0 uses G-IKEv2 and member 1 uses GDOI. Where a PPK is required, the last of three or more
 * members has none, and tries either protocol. */
static void configure_member(struct sim_member *m)
{
    const struct sim *sim = m->sim;
    unsigned choice = choose(sim->seed, CHOICE_MEMBERS + (unsigned)m->index, 6);
    m->lacks_ppk = sim->gikev2.requires_ppk && m->index >= 2 && m->index + 1 == (int)sim->member_count;
    if (m->lacks_ppk)
        m->config.gikev2 = choose(sim->seed, CHOICE_OUTSIDER, 4) != 0;
    else
        m->config.gikev2 = sim->group.protocol == GROUP_PROTOCOL_GIKEV2 || m->index == 0 ||
                           (m->index > 1 && choice % 2 == 0);
    if (sim->gikev2.requires_ppk && !m->lacks_ppk)
        set_ppk(&m->config.ppk);
    if (m->config.gikev2 && choice % 3 == 0)
        m->config.ike.lifetime_s = sim->op != NULL ? 120 : 20; /* so that the run includes IKE SA rekeys */
}

/* The group admits that member at first. */
static void postpone_ppk(struct sim_member *m)
{
    struct sim *sim = m->sim;
    sim->gikev2.without_ppk = m;
    sim->group.require_ppk = sim->gikev2.requires_ppk = m->lacks_ppk = false;
    if (!m->config.gikev2)
        sim->group.protocol = GROUP_PROTOCOL_BOTH;
}

void gikev2_configure(struct sim *sim)
{
    bool mixed = choose(sim->seed, CHOICE_PROTOCOL, 2) == 0 && sim->plant != PLANT_HASTY_AUTH;
    sim->group.protocol = mixed ? GROUP_PROTOCOL_BOTH : GROUP_PROTOCOL_GIKEV2;
    sim->group.require_ppk = sim->gikev2.requires_ppk = !mixed && choose(sim->seed, CHOICE_PPK, 2) == 0;
    for (unsigned i = 0; i < sim->server_count && sim->gikev2.requires_ppk; i++)
        set_ppk(&sim->servers[i].config.ppks[sim->servers[i].config.ppk_count++]);
    for (unsigned i = 0; i < sim->member_count; i++) {
        struct sim_member *m = &sim->members[i];
        configure_member(m);
        sim_trace(sim, "member %u: %s%s", i, m->config.gikev2 ? "G-IKEv2" : "GDOI",
                  m->lacks_ppk ? ", lacks the required PPK" : "");
        if (m->lacks_ppk && sim->op != NULL && choose(sim->seed, CHOICE_PPK_LATER, 3) != 0)
            postpone_ppk(m);
    }
}

bool gikev2_require_ppk(struct sim *sim)
{
    struct sim_member *m = sim->gikev2.without_ppk;
    if (m == NULL || m->thief != NULL)
        return false;
    struct sim_server *s = operator_primary(sim);
    const struct ks_state *state = cluster_state(s->cluster);
    sim->op->policy.protocol = GROUP_PROTOCOL_GIKEV2;
    sim->op->policy.require_ppk = true;
    sim_trace(sim, "operator: requires a PPK");
    editors_set_group(s, &sim->op->policy);
    SIM_UNTIL(sim, ks_state_group_by_name(state, SIM_GROUP)->record.config.require_ppk);
    sim->op->decided_ms = sim->now_ms;
    sim->gikev2.evicted_index[m->index] = s->cluster->applied_index;
    m->deadline_ms = traffic_revocation_deadline_ms(sim);
    thief_begin(m);
    return true;
}

void gikev2_release(struct sim *sim)
{
    ike2_reassembly_close(&sim->gikev2.reassembly);
    free(sim->gikev2.datagrams);
}

bool gikev2_is_rekey(struct bytes datagram)
{
    struct isakmp_header header;
    return ike2_header_decode(&header, datagram) == E_OK && header.exchange == IKE2_GSA_REKEY;
}

static err_t open_message(const struct ike2_key *key, struct bytes wrap_key,
                          struct ike2_reassembly **reassembly, struct bytes datagram,
                          struct push_received *out)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct isakmp_header header;
    struct payload_list payloads;
    struct ike2_part part;
    err_t err = ike2_header_decode(&header, datagram);
    if (err == E_OK)
        err = ike2_open(key, &header, datagram, plain, &part);
    if (err == E_OK && part.number == 1)
        ike2_reassembly_close(reassembly);
    if (err == E_OK && part.total != 0)
        err = ike2_reassemble(reassembly, &header, &part, IKE2_MESSAGE_MAX, 0);
    if (err == E_OK)
        err = ike2_payloads_decode(&payloads, part.first, part.payloads);
    if (err != E_OK || ike2_payload(&payloads, IKE2_PAYLOAD_KD).len == 0)
        return err;
    return gsa_content_decode(out, &payloads, wrap_key,
                              header.exchange == IKE2_GSA_REKEY || header.exchange == IKE2_GSA_INBAND_REKEY);
}

err_t gikev2_open_rekey(const struct kek *kek, struct ike2_reassembly **reassembly, struct bytes datagram,
                        struct push_received *out)
{
    struct ike2_key key = {.cipher = {kek->gsa.key_len, kek->gsa.integrity}};
    struct reader r = reader_over(secret_view(&kek->iv_key));
    read_into(&r, key.encryption, ike2_encryption_len(key.cipher));
    read_into(&r, key.integrity, ike2_integrity_len(key.cipher));
    return open_message(&key, read_rest(&r), reassembly, datagram, out);
}

err_t gikev2_open_sent(const struct ike2_sa *sa, struct ike2_reassembly **reassembly, struct bytes datagram,
                       struct push_received *out)
{
    struct secret wrap_key = {0};
    err_t err = ike2_sa_wrap_key(sa, &wrap_key);
    if (err == E_OK)
        err = open_message(&sa->out, secret_view(&wrap_key), reassembly, datagram, out);
    secret_close(&wrap_key);
    return err;
}
