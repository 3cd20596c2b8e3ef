/* ks_operation.c - what was asked for by the REST API and may be looked at, or asked for again, as replicated state: any key server knows
 * how far it is, also when the one that was asked is gone. */
#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_write.h"

static size_t find(const struct ks_state *state, uint64_t number)
{
    size_t at = 0;
    while (at < state->operation_count && state->operations[at]->number != number)
        at++;
    return at;
}

const struct operation *ks_state_operation(const struct ks_state *state, uint64_t number)
{
    size_t at = find(state, number);
    return at < state->operation_count ? state->operations[at] : NULL;
}

static void drop(struct ks_apply *a, size_t at)
{
    struct ks_state *state = a->state;
    struct row_key key = audit_row_key(state->operations[at]->number);
    ks_drop(a, TABLE_OPERATION, &key);
    free(state->operations[at]);
    state->operation_count--;
    memmove(&state->operations[at], &state->operations[at + 1],
            (state->operation_count - at) * sizeof(state->operations[0]));
}

/* Numbers grow, so it is the last one. */
static err_t add(struct ks_apply *a, uint64_t number, struct operation **out)
{
    struct ks_state *state = a->state;
    *out = calloc(1, sizeof(**out));
    if (*out == NULL)
        return E_NO_MEMORY;
    if (state->operation_count == OPERATION_MAX)
        drop(a, 0);
    size_t at = state->operation_count++;
    for (; at > 0 && state->operations[at - 1]->number > number; at--)
        state->operations[at] = state->operations[at - 1];
    (*out)->number = number;
    (*out)->asked_ms = a->now_ms;
    state->operations[at] = *out;
    return E_OK;
}

err_t ks_operation_repeated(struct ks_apply *a, const struct operation_mark *mark)
{
    const struct ks_state *state = a->state;
    if (!operation_mark_is_set(mark))
        return E_OK;
    for (size_t i = 0; i < state->operation_count; i++) {
        const struct operation *o = state->operations[i];
        if (memcmp(o->mark.key, mark->key, OPERATION_MARK_LEN) != 0)
            continue;
        a->result->revision = o->number;
        return memcmp(o->mark.request, mark->request, OPERATION_MARK_LEN) == 0 ? E_DUPLICATE : E_UNEXPECTED;
    }
    return E_OK;
}

err_t ks_operation_begin(struct ks_apply *a, uint64_t number, const struct operation_mark *mark)
{
    struct operation *o;
    if (!operation_mark_is_set(mark))
        return E_OK;
    err_t err = add(a, number, &o);
    if (err != E_OK)
        return err;
    o->mark = *mark;
    ks_put_operation(a, o);
    return E_OK;
}

void ks_operation_end(struct ks_apply *a, const struct cmd_audit *c)
{
    size_t at = find(a->state, c->record.about);
    if (at == a->state->operation_count)
        return;
    struct operation *o = a->state->operations[at];
    if (c->record.kind == AUDIT_DONE && c->answer.len == 0)
        return; /* nobody may ask for it again, or it was too long */
    if (c->record.kind == AUDIT_DONE) {
        o->answer_len = (uint16_t)c->answer.len;
        memcpy(o->answer, c->answer.data, c->answer.len);
        ks_put_operation(a, o);
    } else if (o->group_id == 0) {
        drop(a, at); /* nothing came of it: who sends it again has it tried again */
    }
}

err_t ks_operation_request(struct ks_apply *a, uint64_t number, const struct ks_group *group,
                           enum key_request kind)
{
    size_t at = find(a->state, number);
    struct operation *o = at < a->state->operation_count ? a->state->operations[at] : NULL;
    err_t err = o != NULL || number == 0 ? E_OK : add(a, number, &o);
    if (err != E_OK || number == 0)
        return err;
    o->group_id = group->record.id;
    o->kind = kind;
    o->request_number = group->keys.requests[kind];
    ks_put_operation(a, o);
    return E_OK;
}

void ks_operations_made(struct ks_apply *a, const struct ks_group *group, uint64_t in_use_ms)
{
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *o = a->state->operations[i];
        if (o->group_id != group->record.id || o->seq != 0 || o->request_number > group->keys.made)
            continue;
        o->seq = group->record.seq;
        o->generation = group->record.generation;
        o->made_ms = a->now_ms;
        o->in_use_ms = in_use_ms;
        o->members = (uint32_t)group->members.count;
        ks_put_operation(a, o);
    }
}

void ks_operations_activated(struct ks_apply *a, const struct ks_group *group, uint32_t seq)
{
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *o = a->state->operations[i];
        if (o->group_id != group->record.id || o->seq != seq || o->in_use_ms <= a->now_ms)
            continue;
        o->in_use_ms = a->now_ms;
        ks_put_operation(a, o);
    }
}

void ks_operations_delivered(struct ks_apply *a, const struct ks_group *group)
{
    const struct rekey_record *rekey = &group->rekey;
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *o = a->state->operations[i];
        if (o->group_id != group->record.id || o->seq != rekey->seq || o->told_ms != 0)
            continue;
        o->told_ms = a->now_ms;
        o->acked = rekey->acked;
        o->silent = rekey->silent;
        ks_put_operation(a, o);
    }
}

void ks_operations_forget(struct ks_state *state)
{
    while (state->operation_count > 0)
        free(state->operations[--state->operation_count]);
}

err_t ks_load_operation(struct ks_state *state, const struct operation *operation)
{
    if (state->operation_count == OPERATION_MAX)
        return E_CORRUPT;
    struct operation *copy = malloc(sizeof(*copy));
    if (copy == NULL)
        return E_NO_MEMORY;
    *copy = *operation;
    state->operations[state->operation_count++] = copy;
    return E_OK;
}
