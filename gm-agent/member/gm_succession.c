#include "gm-agent/member/gm_succession.h"

#include <string.h>
#include <sys/param.h>

#include "base/text/hex.h"
#include "proto/gdoi/lineage_message.h"

enum {
    QUERY_INTERVAL_MS = 3600000,
    QUERY_GAP_MS = 30000,    /* the minimum time between queries for unknown keys, which anybody can forge */
    QUERY_GAP_DOUBLINGS = 3, /* of that gap, while unknown keys keep appearing and no successor replies */
    QUERY_REPEAT_MS = 10000, /* after the first query, which may be lost while the links come up */
    QUERY_PACE_MS = 10,      /* between servers */
    REPLY_TIMEOUT_MS = 10000,
    SHOWN_ID_LEN = 8,
};

void gm_succession_on_registered(struct gm_succession *s, const struct group_policy *policy)
{
    const struct lineage *lineage = &policy->lineage;
    char id[2 * SHOWN_ID_LEN + 1];
    if (memcmp(s->current.id, lineage->id, LINEAGE_ID_LEN) == 0 && s->query_ms != TIME_NEVER)
        return;
    uint64_t query_ms = lineage_is_known(lineage) ? s->env->now_ms : TIME_NEVER;
    *s = (struct gm_succession){.env = s->env, .current = *lineage, .query_ms = query_ms};
    if (learned_set_lineage(s->env->learned, policy))
        event(GM_SUCCESSOR, s->env->config->group_name, hex_text(id, lineage->id, SHOWN_ID_LEN));
}

void gm_succession_on_unknown_key(struct gm_succession *s)
{
    uint64_t gap_ms = (uint64_t)QUERY_GAP_MS << MIN(s->unknown_keys, QUERY_GAP_DOUBLINGS);
    uint64_t at_ms = MAX(s->env->now_ms, s->sent_ms + gap_ms);
    if (!lineage_is_known(&s->current) || at_ms >= s->query_ms)
        return;
    s->unknown_keys = s->env->now_ms > s->sent_ms + 2 * gap_ms ? 0 : s->unknown_keys + 1;
    s->query_ms = at_ms;
}

static void send_query(const struct gm_succession *s, const struct endpoint *server)
{
    uint8_t query[NON_ESP_MARKER_LEN + LINEAGE_QUERY_LEN_MAX];
    struct writer w = writer_over(query, sizeof(query));
    write_zeros(&w, server->port == IKE2_NAT_PORT ? NON_ESP_MARKER_LEN : 0);
    lineage_query_encode(&w, LINEAGE_FIND_SUCCESSOR, s->cookie, &s->current);
    gm_env_send(s->env, server, writer_bytes(&w));
}

/* Each step queries one server, because a step sends only a few datagrams. */
void gm_succession_on_timer(struct gm_succession *s, const struct endpoint *own_server, bool has_address)
{
    const struct gm_addresses *addresses = s->env->addresses;
    if (s->env->now_ms < s->query_ms)
        return;
    if (s->next_server == 0) {
        struct writer w = writer_over(s->cookie, COOKIE_LEN);
        write_u32(&w, gm_env_random_id(s->env));
        write_u32(&w, gm_env_random_id(s->env));
    }
    size_t i = s->next_server++;
    s->sent_ms = s->env->now_ms;
    if (has_address && gm_addresses_knows_server(addresses, i) &&
        !endpoint_equal(&addresses->servers[i], own_server))
        send_query(s, &addresses->servers[i]);
    if (s->next_server < s->env->config->server_count) {
        s->query_ms = s->sent_ms + QUERY_PACE_MS;
        return;
    }
    s->query_ms = s->sent_ms + (s->queried_all ? QUERY_INTERVAL_MS : QUERY_REPEAT_MS);
    s->queried_all = true;
    s->next_server = 0;
}

bool gm_succession_is_reply(const struct gm_succession *s, const struct isakmp_header *header)
{
    return !cookie_is_zero(s->cookie) && s->env->now_ms <= s->sent_ms + REPLY_TIMEOUT_MS &&
           memcmp(header->cookie_i, s->cookie, COOKIE_LEN) == 0;
}
