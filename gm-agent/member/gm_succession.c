/* agent_succession.c - keeps a member on the newest cluster after a restore or recovery (decision 0009).
 *
 * The member refuses every cluster that one of its own has replaced. One that missed the replacement, and
 * registered with an old server that came back, finds the successor by querying its other key servers. */
#include <string.h>
#include <sys/param.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "gm-agent/member/agent_parts.h"
#include "proto/gdoi/lineage_message.h"

enum {
    QUERY_INTERVAL_MS = 3600000,
    QUERY_GAP_MS = 30000,    /* the least time between queries for a hint, which anybody can forge */
    QUERY_GAP_DOUBLINGS = 3, /* while the hints continue and no successor replies */
    QUERY_REPEAT_MS = 10000, /* after the first query, which may be lost while the links come up */
    QUERY_PACE_MS = 10,      /* between the servers of one round */
    REPLY_TIMEOUT_MS = 10000,
    SHOWN_ID_LEN = 8,
};

void agent_take_lineage(struct agent *agent, const struct group_policy *policy, uint64_t now_ms)
{
    const struct lineage *lineage = &policy->lineage;
    struct agent_succession *s = &agent->succession;
    char id[2 * SHOWN_ID_LEN + 1];
    if (memcmp(s->current.id, lineage->id, LINEAGE_ID_LEN) == 0)
        return;
    *s = (struct agent_succession){.current = *lineage,
                                   .query_ms = lineage_is_known(lineage) ? now_ms : TIME_NEVER};
    if (learned_set_lineage(&agent->learned, policy))
        event(GM_SUCCESSOR, agent->config->group_name, hex_text(id, lineage->id, SHOWN_ID_LEN));
}

bool agent_is_rehearsal_rekey(const struct agent *agent, const struct addr *from, uint32_t seq)
{
    return lineage_is_known(&agent->succession.current) && seq > agent->freshness.seq &&
           seq - agent->freshness.seq > LINEAGE_SEQ_GAP &&
           agent_server_index(agent, from) == agent->config->server_count;
}

void agent_suspect_successor(struct agent *agent, uint64_t now_ms)
{
    struct agent_succession *s = &agent->succession;
    uint64_t gap_ms = (uint64_t)QUERY_GAP_MS << MIN(s->hints, QUERY_GAP_DOUBLINGS);
    uint64_t at_ms = MAX(now_ms, s->sent_ms + gap_ms);
    if (!lineage_is_known(&s->current) || at_ms >= s->query_ms)
        return;
    s->hints = now_ms > s->sent_ms + 2 * gap_ms ? 0 : s->hints + 1;
    s->query_ms = at_ms;
}

static void send_query(const struct agent *agent, const struct endpoint *server, struct agent_effects *out)
{
    uint8_t query[NON_ESP_MARKER_LEN + LINEAGE_QUERY_LEN_MAX];
    struct writer w = writer_over(query, sizeof(query));
    write_zeros(&w, server->port == IKE2_NAT_PORT ? NON_ESP_MARKER_LEN : 0);
    lineage_query_encode(&w, LINEAGE_FIND_SUCCESSOR, agent->succession.cookie, &agent->succession.current);
    agent_send(out, server, writer_bytes(&w));
}

/* Each step queries one server, because a step sends only a few datagrams. */
void agent_query_timer(struct agent *agent, uint64_t now_ms, struct agent_effects *out)
{
    struct agent_succession *s = &agent->succession;
    const struct gm_config *config = agent->config;
    if (now_ms < s->query_ms)
        return;
    if (s->next_server == 0) {
        struct writer w = writer_over(s->cookie, COOKIE_LEN);
        write_u32(&w, agent_random_id(agent));
        write_u32(&w, agent_random_id(agent));
    }
    size_t i = s->next_server++;
    s->sent_ms = now_ms;
    if (!agent->away && gm_config_knows_server(config, i) &&
        !endpoint_equal(&config->servers[i], &agent->idle_peer))
        send_query(agent, &config->servers[i], out);
    if (s->next_server < config->server_count - config->learned_count) {
        s->query_ms = now_ms + QUERY_PACE_MS;
        return;
    }
    s->query_ms = now_ms + (s->repeated ? QUERY_INTERVAL_MS : QUERY_REPEAT_MS);
    s->repeated = true;
    s->next_server = 0;
}

/* Returns the position in the server list, or server_count. Servers may differ only in their port. */
static size_t find_server(const struct gm_config *config, const struct endpoint *server)
{
    size_t i = 0;
    while (i < config->server_count && !endpoint_equal(&config->servers[i], server))
        i++;
    return i;
}

bool agent_on_query_reply(struct agent *agent, const struct endpoint *from, struct bytes datagram,
                          uint64_t now_ms)
{
    struct agent_succession *s = &agent->succession;
    struct isakmp_header header;
    struct bytes body;
    char server[ADDR_TEXT_MAX];
    if (isakmp_header_decode(&header, &body, datagram) != E_OK || header.exchange != EXCHANGE_SUCCESSOR)
        return false;
    size_t i = find_server(agent->config, from);
    if (i == agent->config->server_count || cookie_is_zero(s->cookie) ||
        now_ms > s->sent_ms + REPLY_TIMEOUT_MS || memcmp(header.cookie_i, s->cookie, COOKIE_LEN) != 0) {
        agent->stats.strays++;
        return true;
    }
    agent->freshness.requested_by = UINT32_C(1) << i;
    agent_owe(agent, 0, AGENT_ASK_WAIT_MS, now_ms, "key server %s has replaced this member's cluster",
              addr_format(&from->addr, server));
    return true;
}
