#include "cluster/state/ks_api_token.h"

#include <string.h>

_Static_assert((int)ACCESS_ID_LEN == (int)NODE_ID_LEN, "node_row_key serves tokens as well");

/* Returns the token's position, or the number of tokens if no token has that name. */
static size_t find_name(const struct ks_state *state, const char *name)
{
    size_t at = 0;
    while (at < state->api_token_count && strcmp(state->api_tokens[at].name, name) != 0)
        at++;
    return at;
}

static void drop(struct ks_apply *a, size_t at)
{
    ks_write_delete(a, TABLE_ACCESS, node_row_key(a->state->api_tokens[at].hash));
    KS_ARRAY_REMOVE(a->state->api_tokens, a->state->api_token_count, at);
}

err_t ks_apply_access_token_set(struct ks_apply *a, const struct cmd_access_token_set *c)
{
    struct ks_state *state = a->state;
    uint64_t now_ms = ks_state_calendar_ms(state, a->now_ms);
    size_t same_name = find_name(state, c->token.name), at = 0;
    if (c->token.expires_ms <= now_ms)
        return E_EXPIRED;
    if (same_name < state->api_token_count && state->api_tokens[same_name].expires_ms > now_ms)
        return E_EXISTS;
    if (same_name < state->api_token_count)
        drop(a, same_name);
    bool is_full = state->api_token_count == ACCESS_TOKEN_MAX;
    for (size_t i = state->api_token_count; is_full && i-- > 0;)
        if (state->api_tokens[i].expires_ms <= now_ms)
            drop(a, i);
    if (state->api_token_count == ACCESS_TOKEN_MAX)
        return E_FULL;
    while (at < state->api_token_count &&
           memcmp(state->api_tokens[at].hash, c->token.hash, ACCESS_ID_LEN) < 0)
        at++;
    if (at < state->api_token_count && memcmp(state->api_tokens[at].hash, c->token.hash, ACCESS_ID_LEN) == 0)
        return E_DUPLICATE;
    KS_ARRAY_INSERT(state->api_tokens, state->api_token_count, at, c->token);
    state->api_tokens[at].created_ms = now_ms;
    ks_write_access(a, &state->api_tokens[at]);
    return E_OK;
}

err_t ks_apply_access_token_drop(struct ks_apply *a, const struct cmd_access_token_drop *c)
{
    size_t at = find_name(a->state, c->name);
    if (at == a->state->api_token_count)
        return E_NOT_FOUND;
    drop(a, at);
    return E_OK;
}
