#include "cluster/state/ks_ca.h"

#include <string.h>

#include "cluster/state/ks_node.h"

err_t ks_ca_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                 struct bytes cert, struct bytes pkcs8, struct ca_record *out)
{
    *out = (struct ca_record){0};
    if (cert.len > CA_CERT_MAX || pkcs8.len > CA_KEY_MAX)
        return E_LIMIT;
    memcpy(out->cert, cert.data, cert.len);
    out->cert_len = (uint16_t)cert.len;
    uint8_t context[WRAP_CONTEXT_MAX];
    size_t len = 0;
    err_t err =
        keywrap_seal_bytes(wrap, rng, ks_state_wrap_context(state, 0, WRAP_CA, (struct bytes){0}, context),
                           pkcs8, out->key, &len);
    out->key_len = (uint16_t)len;
    return err;
}

err_t ks_ca_open(const struct ks_state *state, const struct wrap_key *wrap, const struct ca_record *ca,
                 uint8_t out[CA_KEY_MAX], size_t *out_len)
{
    *out_len = 0;
    if (ca->cert_len == 0)
        return E_STATE;
    uint8_t context[WRAP_CONTEXT_MAX];
    return keywrap_open_bytes(wrap, ks_state_wrap_context(state, 0, WRAP_CA, (struct bytes){0}, context),
                              (struct bytes){ca->key, ca->key_len}, out, out_len);
}

err_t ks_apply_ca_set(struct ks_apply *a, const struct cmd_ca_set *c)
{
    if (a->state->ca.cert_len != 0)
        return E_EXISTS;
    if (c->ca.cert_len == 0)
        return E_RANGE;
    a->state->ca = c->ca;
    ks_write_ca(a);
    return E_OK;
}

static void enter_phase(struct ks_state *state, enum ca_phase phase, const struct ca_record *also_trusted)
{
    struct ca_rollover *rollover = &state->rollover;
    rollover->step++;
    rollover->phase = phase;
    rollover->confirmed_count = 0;
    rollover->other = also_trusted != NULL ? *also_trusted : (struct ca_record){0};
}

static void retire_previous_ca(struct ks_state *state)
{
    struct ca_rollover *rollover = &state->rollover;
    const struct ca_record *ca = &rollover->other;
    if (state->level < RETIRED_CA_LEVEL)
        return;
    if (rollover->retired_count == CA_RETIRED_MAX)
        memmove(rollover->retired, rollover->retired + 1, --rollover->retired_count * sizeof(*ca));
    rollover->retired[rollover->retired_count++] = *ca;
}

static void use_ca(struct ks_apply *a, const struct ca_record *ca)
{
    a->state->ca = *ca;
    ks_node_withdraw_join_tokens(a); /* They contain the fingerprint of the previous certificate. */
}

err_t ks_apply_ca_replace(struct ks_apply *a, const struct cmd_ca_replace *c)
{
    struct ks_state *state = a->state;
    if (state->ca.cert_len == 0 || c->next.ca.cert_len == 0)
        return E_STATE;
    if (state->rollover.phase != CA_STABLE || c->step != state->rollover.step)
        return E_EXISTS;
    if (c->same_key) {
        use_ca(a, &c->next.ca);
        enter_phase(state, CA_STABLE, NULL);
    } else {
        enter_phase(state, CA_DISTRIBUTING, &c->next.ca);
    }
    a->result->changed = true;
    ks_write_ca(a);
    return E_OK;
}

/* The list is rebuilt from the node table, which drops the confirmations of removed servers. */
static void add_confirmation(struct ks_state *state, const uint8_t node_id[NODE_ID_LEN])
{
    struct ca_rollover before = state->rollover, *after = &state->rollover;
    after->confirmed_count = 0;
    for (size_t i = 0; i < state->node_count; i++) {
        const uint8_t *id = state->nodes[i].id;
        if (memcmp(id, node_id, NODE_ID_LEN) == 0 || ca_rollover_is_confirmed(&before, id))
            memcpy(after->confirmed[after->confirmed_count++], id, NODE_ID_LEN);
    }
}

err_t ks_apply_ca_confirm(struct ks_apply *a, const struct cmd_ca_confirm *c)
{
    struct ks_state *state = a->state;
    if (state->rollover.phase == CA_STABLE || c->step != state->rollover.step)
        return E_STALE;
    add_confirmation(state, c->node_id);
    a->result->changed = state->rollover.confirmed_count == state->node_count;
    if (a->result->changed && state->rollover.phase == CA_DISTRIBUTING) {
        struct ca_record previous = state->ca;
        use_ca(a, &state->rollover.other);
        enter_phase(state, CA_REISSUING, &previous);
        retire_previous_ca(state);
    } else if (a->result->changed) {
        if (state->rollover.retired_count == 0) /* The cluster level may have risen during this phase. */
            retire_previous_ca(state);
        enter_phase(state, CA_STABLE, NULL);
    }
    ks_write_ca(a);
    return E_OK;
}
