/* apply_request.c - requests for new keys. Each is numbered, and one rekey serves all that are open. */
#include "cluster/keys/apply.h"
#include "cluster/keys/old_credentials.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/state/ks_operation.h"

static void add_request(struct ks_apply *a, struct ks_group *group, enum key_request request)
{
    group->keys.requests[request] = ++group->keys.asked;
    ks_write_group(a, group);
}

void apply_request_replace(struct ks_apply *a, struct ks_group *group)
{
    if (!timeline_has_request(group, REQUEST_REPLACE))
        add_request(a, group, REQUEST_REPLACE);
}

/* A replacement that is under way delays the eviction, so it becomes urgent too. */
static void mark_urgent(const struct ks_state *state, struct ks_group *group)
{
    struct key_replacement *r = &group->keys.replacement;
    if (state->level < URGENT_EVICTION_LEVEL)
        return;
    group->keys.urgent_request = group->keys.asked;
    r->is_urgent |= r->step == REPLACEMENT_DISTRIBUTING;
}

void apply_record_reset(const struct ks_state *state, struct ks_group *group, enum key_request kind,
                        enum reset_cause cause)
{
    uint32_t recorded = state->level >= RESET_CAUSES_LEVEL ? 1U << cause : 0;
    group->keys.reset_causes |= recorded;
    if ((recorded & RESET_PRECAUTIONS) == 0)
        group->keys.requests[kind] = ++group->keys.asked;
    if (cause == RESET_OPERATOR || cause == RESET_EVICTION || cause == RESET_WIDER_KEY ||
        cause == RESET_WITHDRAWAL)
        mark_urgent(state, group);
}

void apply_request_reset(struct ks_apply *a, struct ks_group *group, enum reset_cause cause)
{
    if (!group->has_keys || !group->record.has_kek)
        return;
    apply_record_reset(a->state, group, REQUEST_RESET, cause);
    ks_write_group(a, group);
}

void apply_request_eviction(struct ks_apply *a, struct ks_group *group)
{
    /* Members keep the KEK from before a change of the settings until that change has reset the group. */
    if (timeline_rekeys_in_band(group) && (group->keys.reset_causes & 1U << RESET_SETTINGS) == 0) {
        group->keys.requests[REQUEST_REPLACE] = ++group->keys.asked;
        mark_urgent(a->state, group);
        ks_write_group(a, group);
    } else {
        apply_request_reset(a, group, RESET_EVICTION);
    }
}

err_t ks_apply_keys_asked(struct ks_apply *a, const struct cmd_keys_asked *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    const struct operation *operation = ks_operation_find(a->state, c->operation);
    if (operation != NULL && operation->group_id != 0)
        return E_OK; /* The proposer lost its leader and repeated the command. */
    if (!group->record.has_kek || group->keys.asked == UINT32_MAX)
        return E_STATE;
    if (tek_follow_is_on(group) && c->kind != REQUEST_RESET)
        return E_FOLLOWS;
    if (c->seen_seq != 0 && c->seen_seq != group->record.seq)
        return E_STALE;
    if (c->kind == REQUEST_RESET || c->kind == REQUEST_RESET_NOW) {
        apply_record_reset(a->state, group, c->kind, c->repairs_time ? RESET_PSEUDOTIME : RESET_OPERATOR);
        ks_write_group(a, group);
    } else {
        add_request(a, group, c->kind);
    }
    return ks_operation_request(a, c->operation, group, c->kind);
}

err_t ks_apply_old_credentials(struct ks_apply *a, const struct cmd_old_credentials *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    /* Another reset may have excluded those holders since the proposal. */
    if (old_credentials_need_reset(a->state, group, a->now_ms))
        apply_request_reset(a, group, RESET_STALE_CREDENTIAL);
    return E_OK;
}

err_t ks_apply_reset_postponed(struct ks_apply *a, const struct cmd_reset_postponed *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    a->result->changed = group->keys.reset_obstacle != c->obstacle;
    group->keys.reset_obstacle = c->obstacle;
    ks_write_group(a, group);
    return E_OK;
}
