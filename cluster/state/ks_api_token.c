/* ks_access.c - the tokens of the REST API as replicated state. */
#include <string.h>

#include "cluster/state/ks_write.h"

_Static_assert((int)ACCESS_ID_LEN == (int)NODE_ID_LEN, "node_row_key serves tokens as well");

static size_t find_name(const struct ks_state *state, const char *name)
{
    size_t at = 0;
    while (at < state->access_count && strcmp(state->access[at].name, name) != 0)
        at++;
    return at;
}

static void drop(struct ks_apply *a, size_t at)
{
    struct ks_state *state = a->state;
    struct row_key key = node_row_key(state->access[at].hash);
    ks_drop(a, TABLE_ACCESS, &key);
    state->access_count--;
    memmove(&state->access[at], &state->access[at + 1],
            (state->access_count - at) * sizeof(state->access[0]));
    state->access[state->access_count] = (struct access_token){0};
}

err_t ks_apply_access_token_set(struct ks_apply *a, const struct cmd_access_token_set *c)
{
    struct ks_state *state = a->state;
    uint64_t now_ms = ks_calendar_ms(state, a->now_ms);
    size_t same = find_name(state, c->token.name), at = 0;
    if (c->token.expires_ms <= now_ms)
        return E_EXPIRED;
    if (same < state->access_count && state->access[same].expires_ms > now_ms)
        return E_EXISTS;
    if (same < state->access_count)
        drop(a, same);
    bool full = state->access_count == ACCESS_TOKEN_MAX;
    for (size_t i = state->access_count; full && i-- > 0;) {
        if (state->access[i].expires_ms <= now_ms)
            drop(a, i);
    }
    if (state->access_count == ACCESS_TOKEN_MAX)
        return E_FULL;
    while (at < state->access_count && memcmp(state->access[at].hash, c->token.hash, ACCESS_ID_LEN) < 0)
        at++;
    if (at < state->access_count && memcmp(state->access[at].hash, c->token.hash, ACCESS_ID_LEN) == 0)
        return E_DUPLICATE;
    memmove(&state->access[at + 1], &state->access[at],
            (state->access_count - at) * sizeof(state->access[0]));
    state->access_count++;
    state->access[at] = c->token;
    state->access[at].created_ms = now_ms;
    ks_put_access(a, &state->access[at]);
    return E_OK;
}

err_t ks_apply_access_token_drop(struct ks_apply *a, const struct cmd_access_token_drop *c)
{
    size_t at = find_name(a->state, c->name);
    if (at == a->state->access_count)
        return E_NOT_FOUND;
    drop(a, at);
    return E_OK;
}
