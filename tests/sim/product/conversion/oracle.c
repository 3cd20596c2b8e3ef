/* oracle.c - checks the promise in conversion.h, from what servers apply and send and what agents install. */
#include <string.h>

#include "proto/wire/numbers.h"
#include "tests/sim/product/conversion/conversion.h"

enum {
    START_WITHIN_MS = 30000,
    KEYS_WITHIN_MS = 300000,
    USES_MAX = 4096,
    STATE_HASH_LEN = 32,
    EXCHANGE_TYPE_OFFSET = 18,
    OLD_SENDER = 0, /* any member of the old release */
};

static struct sid_use {
    uint32_t spi, sid, sender;
} uses[USES_MAX];
static size_t use_count;
static uint8_t converted_hash[STATE_HASH_LEN];

static void use_sender_id(struct sim *sim, struct sid_use use)
{
    for (const struct sid_use *earlier = uses; earlier < uses + use_count; earlier++) {
        if (earlier->spi != use.spi || earlier->sid != use.sid)
            continue;
        SIM_CHECK(sim, "nonce", earlier->sender == use.sender, "sender ID %u is used twice under key %08x",
                  use.sid, use.spi);
        return;
    }
    SIM_CHECK(sim, "nonce", use_count < USES_MAX, "a run has more than %d sender IDs", USES_MAX);
    uses[use_count++] = use;
}

static bool has_converted(const struct sim_server *s)
{
    return cluster_state(s->cluster)->level >= CONVERTED_LEVEL;
}

static void hash_state(const struct sim_server *s, uint8_t out[STATE_HASH_LEN])
{
    SIM_CHECK(s->sim, "same state", ks_state_hash(cluster_state(s->cluster), out) == E_OK, "no hash");
}

static void check_nothing_lost(const struct sim_server *s)
{
    const struct ks_group *group = ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP);
    const struct cmd_rekey *keys = &conversion.first_keys;
    SIM_CHECK(s->sim, "nothing lost",
              group != nullptr && group_config_equal(&group->record.config, &s->sim->group),
              "server %d has lost the group's policy", s->index);
    SIM_CHECK(s->sim, "nothing lost",
              group->record.has_kek && memcmp(group->record.kek.spi, keys->kek.spi, KEK_SPI_LEN) == 0 &&
                  group->record.tek_count == 1 && group->record.teks[0].spi == keys->tek.spi,
              "server %d has lost the keys", s->index);
    EACH (i, conversion.committed.members & ~conversion.committed.barred) {
        struct addr addr = conversion_member_addr(i);
        struct identity identity = identity_from_addr(&addr);
        SIM_CHECK(s->sim, "nothing lost", ks_group_member(group, &identity) != nullptr,
                  "server %d has lost member %u", s->index, i);
    }
}

/* A server that has lost power replays the conversion, which must then have the same result. */
static void check_conversion(const struct sim_server *s)
{
    uint8_t hash[STATE_HASH_LEN];
    const uint64_t index = s->cluster->applied_index + 1;
    hash_state(s, hash);
    if (conversion.index == 0) {
        conversion.index = index;
        memcpy(converted_hash, hash, sizeof(hash));
    }
    sim_trace(s->sim, "server %d: converts at index %llu", s->index, (unsigned long long)index);
    SIM_CHECK(s->sim, "once", index == conversion.index,
              "server %d converts at index %llu, and another at %llu", s->index, (unsigned long long)index,
              (unsigned long long)conversion.index);
    SIM_CHECK(s->sim, "same state", memcmp(hash, converted_hash, sizeof(hash)) == 0,
              "server %d converts to a different state", s->index);
    check_nothing_lost(s);
}

void conversion_applied(struct sim_server *s, const struct command *command,
                        const struct apply_result *result)
{
    if (conversion.phase == PHASE_FORMING) {
        old_data_applied(s, command, result);
    } else if (result->err != E_OK) {
        sim_trace(s->sim, "server %d: rejects %s: %s", s->index, command_name(command->type),
                  err_text(result->err));
    } else if (has_converted(s)) {
        if (command->type == CMD_CLUSTER_LEVEL_SET && command->u.cluster_level_set.level == CONVERTED_LEVEL)
            check_conversion(s);
    } else if (command->type == CMD_MEMBER_BARRED) {
        conversion.committed.barred = 1U << BARRED_MEMBER;
    } else if (command_registration(command) != nullptr) {
        const struct member_record *member = &result->member->record;
        conversion.committed.members |= 1U << (member->endpoint.addr.bytes[3] - 1);
        for (uint32_t i = 0; i < member->sid_count; i++)
            use_sender_id(s->sim,
                          (struct sid_use){conversion.first_keys.tek.spi, member->first_sid + i, OLD_SENDER});
    }
}

void conversion_stepped(struct sim_server *s)
{
    if (!s->up || conversion.phase == PHASE_FORMING)
        return;
    const bool is_due = conversion.index != 0 && s->cluster->applied_index >= conversion.index;
    SIM_CHECK(s->sim, "once", has_converted(s) == is_due, "server %d is at level %u after entry %llu",
              s->index, cluster_state(s->cluster)->level, (unsigned long long)s->cluster->applied_index);
    SIM_CHECK(s->sim, "no early service", is_due || (!s->ready && !server_claims_primary(s)),
              "server %d is ready or primary before it has converted", s->index);
}

void conversion_sent(struct sim_server *s, const struct endpoint *to, struct bytes datagram)
{
    const uint8_t exchange = datagram.data[EXCHANGE_TYPE_OFFSET];
    SIM_CHECK(s->sim, "no early service",
              has_converted(s) || (exchange != EXCHANGE_PULL && exchange != EXCHANGE_PUSH),
              "server %d sends a key exchange before it has converted", s->index);
    for (size_t i = 0; i < CONVERSION_AGENTS; i++)
        host_offer(&conversion.agents[i], s, to, datagram);
}

/* A nonce is a sender ID and a counter, which each process of an agent starts again. */
void conversion_installed(struct host *agent)
{
    struct datapath_state state;
    const unsigned member = (unsigned)(agent - conversion.agents);
    agent_datapath_state(&agent->agent, &state);
    SIM_CHECK(agent->sim, "nothing lost",
              state.in_count == 0 || (conversion.committed.barred >> member & 1) == 0,
              "barred member %u has a key", member);
    if (state.out == nullptr || !tek_is_counter_mode(state.out))
        return;
    for (size_t i = 0; i < state.sid_count; i++)
        use_sender_id(agent->sim, (struct sid_use){state.out->spi, state.sids[i],
                                                   agent->boots * CONVERSION_AGENTS + member});
}

/* True if the servers are ready, have applied the same entries, and one of them is the primary. */
static bool have_started(struct sim *sim, unsigned servers)
{
    const struct cluster *first = sim->servers[__builtin_ctz(servers)].cluster;
    unsigned primaries = 0;
    EACH (i, servers) {
        if (!sim->servers[i].ready || sim->servers[i].cluster->applied_index != first->applied_index)
            return false;
        primaries += server_claims_primary(&sim->servers[i]);
    }
    return primaries == 1;
}

void conversion_expect_started(struct sim *sim, unsigned servers)
{
    uint8_t first[STATE_HASH_LEN], hash[STATE_HASH_LEN];
    for (const uint64_t end_ms = sim->now_ms + START_WITHIN_MS; !have_started(sim, servers);)
        SIM_CHECK(sim, "start", sim_step(sim, end_ms), "the servers %#x have not started", servers);
    hash_state(&sim->servers[__builtin_ctz(servers)], first);
    EACH (i, servers) {
        hash_state(&sim->servers[i], hash);
        SIM_CHECK(sim, "same state", memcmp(hash, first, sizeof(hash)) == 0, "server %u has diverged", i);
    }
}

void conversion_expect_keys(struct sim *sim)
{
    const uint64_t end_ms = sim->now_ms + KEYS_WITHIN_MS;
    EACH (i, ((1U << CONVERSION_AGENTS) - 1) & ~conversion.committed.barred) {
        const struct sim_keys *keys = &conversion.agents[i].keys;
        while (!keys->has_out)
            SIM_CHECK(sim, "start", sim_step(sim, end_ms), "member %u gets no keys", i);
        tally("an agent sends with",
              keys->out == conversion.first_keys.tek.spi ? "the old TEK" : "a new TEK");
    }
}
