#include "gm-agent/member/gm_servers.h"

/* Servers are tried in this order, and within a rank in the order of the list. */
enum rank { SENT_HINT, PREFERRED, SENT_REKEY, ORDINARY, HOST_SILENT, SILENT, FORMER_PORT, UNAVAILABLE };

static uint32_t bit(size_t server)
{
    return server != GM_NO_SERVER ? UINT32_C(1) << server : 0;
}

static bool is_recent(const struct gm_servers *servers, uint64_t at_ms)
{
    return at_ms != 0 && servers->env->now_ms - at_ms < GM_SERVER_RECENT_MS;
}

size_t gm_servers_find(const struct gm_servers *servers, const struct endpoint *server)
{
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (endpoint_equal(&servers->env->addresses->servers[i], server))
            return i;
    return GM_NO_SERVER;
}

size_t gm_servers_find_host(const struct gm_servers *servers, const struct addr *host)
{
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (addr_equal(&servers->env->addresses->servers[i].addr, host))
            return i;
    return GM_NO_SERVER;
}

const char *gm_server_format(const struct endpoint *server, char out[ADDR_TEXT_MAX])
{
    return server->port == GDOI_PORT ? addr_format(&server->addr, out) : endpoint_format(server, out);
}

static bool is_host_silent(const struct gm_servers *servers, const struct addr *host)
{
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (is_recent(servers, servers->silent_ms[i]) &&
            addr_equal(&servers->env->addresses->servers[i].addr, host))
            return true;
    return false;
}

static enum rank rank_of(const struct gm_servers *servers, size_t server, uint32_t excluded)
{
    const struct agent_stats *stats = servers->env->stats;
    if (server == GM_NO_SERVER || (excluded & bit(server)) ||
        !gm_addresses_knows_server(servers->env->addresses, server))
        return UNAVAILABLE;
    const struct endpoint *address = &servers->env->addresses->servers[server];
    bool silent = is_recent(servers, servers->silent_ms[server]), retrying = excluded != 0;
    /* A former port stays in the round, because a restored cluster may use it again. */
    if (!(servers->preferred & bit(server)) &&
        learned_is_former_port(servers->env->learned, servers->env->config, address))
        return FORMER_PORT;
    /* A liveness hint can be forged, so it favours a silent server only after another failed attempt. */
    if (is_recent(servers, servers->hint_ms) && endpoint_equal(address, &servers->hint_from) &&
        (!silent || retrying || servers->schedule->failed_rounds != 0))
        return SENT_HINT;
    if (servers->preferred & bit(server))
        return PREFERRED;
    /* After a failure, the sender of a recent rekey is the server that is most likely to be alive. */
    if (retrying && is_recent(servers, stats->last_rekey_ms) &&
        servers->silent_ms[server] < stats->last_rekey_ms && endpoint_equal(address, &stats->last_rekey_from))
        return SENT_REKEY;
    /* The others are about to switch keys, so there is no time to find out whether a dead server is back. */
    if (servers->silent_ms[server] != 0 && gm_schedule_keys_are_expiring(servers->schedule))
        return SILENT;
    if (silent)
        return SILENT;
    return is_host_silent(servers, &address->addr) ? HOST_SILENT : ORDINARY;
}

size_t gm_servers_best(const struct gm_servers *servers, uint32_t excluded)
{
    size_t best = GM_NO_SERVER;
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (rank_of(servers, i, excluded) < rank_of(servers, best, excluded))
            best = i;
    return best;
}

bool gm_servers_any_stuck(const struct gm_servers *servers, enum agent_stuck stuck)
{
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (servers->stuck[i] == stuck)
            return true;
    return false;
}

static void select_server(struct gm_servers *servers, size_t server)
{
    servers->current = server;
    servers->address = servers->env->addresses->servers[server];
    servers->started_ms = servers->env->now_ms;
    servers->tried |= bit(server);
}

void gm_servers_start_round(struct gm_servers *servers, uint32_t excluded)
{
    servers->fallback = FALLBACK_NONE;
    servers->tried = excluded;
    servers->retried = 0;
    select_server(servers, gm_servers_best(servers, excluded));
}

bool gm_servers_advance(struct gm_servers *servers, enum gm_phase phase)
{
    size_t next = gm_servers_best(servers, servers->tried);
    servers->preferred &= ~servers->tried;
    servers->current = servers->env->addresses->server_count;
    if (next == GM_NO_SERVER && servers->fallback == FALLBACK_KNOWN) {
        servers->fallback = FALLBACK_IN_USE;
        next = servers->fallback_server;
    }
    if (next != GM_NO_SERVER)
        select_server(servers, next);
    else if (phase == GM_CONNECTING && servers->without_quorum != 0)
        gm_servers_end_search(servers, servers->env->now_ms + GM_SEARCH_RETRY_MS);
    return next != GM_NO_SERVER;
}

bool gm_servers_note_outdated(struct gm_servers *servers, uint32_t seq)
{
    if (servers->fallback == FALLBACK_IN_USE)
        return true;
    if (servers->fallback == FALLBACK_KNOWN && seq < servers->fallback_seq)
        return false;
    servers->fallback = FALLBACK_KNOWN;
    servers->fallback_server = servers->current;
    servers->fallback_seq = seq;
    return gm_servers_best(servers, servers->tried) == GM_NO_SERVER;
}

bool gm_servers_note_no_quorum(struct gm_servers *servers, const struct endpoint *server)
{
    if (servers->env->now_ms < servers->next_search_ms)
        return false;
    servers->without_quorum |= bit(gm_servers_find(servers, server));
    if (gm_servers_best(servers, servers->without_quorum) != GM_NO_SERVER)
        return true;
    gm_servers_end_search(servers, servers->env->now_ms + GM_NO_QUORUM_RETRY_MS);
    return false;
}

void gm_servers_end_search(struct gm_servers *servers, uint64_t next_search_ms)
{
    servers->without_quorum = 0;
    servers->next_search_ms = next_search_ms;
}

void gm_servers_note_silent(struct gm_servers *servers, const struct endpoint *server)
{
    for (size_t i = 0; i < servers->env->addresses->server_count; i++)
        if (endpoint_equal(&servers->env->addresses->servers[i], server))
            servers->silent_ms[i] = servers->env->now_ms;
}

/* Each server gets only one more attempt, so that neither it nor forged hints can keep a round from ending. */
void gm_servers_allow_retry(struct gm_servers *servers, size_t server)
{
    uint32_t again = bit(server) & servers->tried & ~servers->retried;
    servers->tried &= ~again;
    servers->retried |= again;
}

void gm_servers_note_hint(struct gm_servers *servers, size_t server)
{
    gm_servers_allow_retry(servers, server); /* The server may have started since this round tried it. */
    servers->hint_from = servers->env->addresses->servers[server];
    servers->hint_ms = servers->env->now_ms;
}

void gm_servers_prefer(struct gm_servers *servers, const struct endpoint *server)
{
    servers->preferred = server != NULL ? bit(gm_servers_find(servers, server)) : 0;
}
