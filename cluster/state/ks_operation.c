#include "cluster/state/ks_operation.h"

#include <stdlib.h>
#include <string.h>

/* Returns the operation's position, or operation_count if there is none. */
static size_t position_of(const struct ks_state *state, uint64_t number)
{
    size_t at = 0;
    while (at < state->operation_count && state->operations[at]->number != number)
        at++;
    return at;
}

const struct operation *ks_operation_find(const struct ks_state *state, uint64_t number)
{
    size_t at = position_of(state, number);
    return at < state->operation_count ? state->operations[at] : NULL;
}

static void drop(const struct ks_apply *a, size_t at)
{
    struct ks_state *state = a->state;
    ks_write_delete(a, TABLE_OPERATION, audit_row_key(state->operations[at]->number));
    free(state->operations[at]);
    KS_ARRAY_REMOVE(state->operations, state->operation_count, at);
}

/* Returns NULL without memory. The oldest operation is dropped if the table is full. */
static struct operation *add(const struct ks_apply *a, uint64_t number)
{
    struct ks_state *state = a->state;
    struct operation *op = malloc(sizeof(*op));
    if (op == NULL)
        return NULL;
    *op = (struct operation){.number = number, .asked_ms = a->now_ms};
    if (state->operation_count == OPERATION_MAX)
        drop(a, 0);
    size_t at = state->operation_count++;
    for (; at > 0 && state->operations[at - 1]->number > number; at--)
        state->operations[at] = state->operations[at - 1];
    state->operations[at] = op;
    return op;
}

err_t ks_operation_load(const struct ks_apply *a, const struct operation *operation)
{
    if (a->state->operation_count == OPERATION_MAX)
        return E_CORRUPT;
    struct operation *op = add(a, operation->number);
    if (op == NULL)
        return E_NO_MEMORY;
    *op = *operation;
    return E_OK;
}

err_t ks_operation_check_repeat(struct ks_apply *a, const struct operation_mark *mark)
{
    const struct ks_state *state = a->state;
    if (!operation_mark_is_set(mark))
        return E_OK;
    for (size_t i = 0; i < state->operation_count; i++) {
        const struct operation *op = state->operations[i];
        if (memcmp(op->mark.key, mark->key, OPERATION_MARK_LEN) != 0)
            continue;
        a->result->revision = op->number;
        return memcmp(op->mark.request, mark->request, OPERATION_MARK_LEN) == 0 ? E_DUPLICATE : E_UNEXPECTED;
    }
    return E_OK;
}

err_t ks_operation_begin(struct ks_apply *a, uint64_t number, const struct operation_mark *mark)
{
    if (!operation_mark_is_set(mark))
        return E_OK;
    struct operation *op = add(a, number);
    if (op == NULL)
        return E_NO_MEMORY;
    op->mark = *mark;
    ks_write_operation(a, op);
    return E_OK;
}

void ks_operation_end(struct ks_apply *a, const struct cmd_audit *c)
{
    size_t at = position_of(a->state, c->record.about);
    if (at == a->state->operation_count)
        return;
    struct operation *op = a->state->operations[at];
    if (c->record.kind == AUDIT_DONE && c->answer.len == 0)
        return; /* The request cannot be repeated, or its response was too long to store. */
    if (c->record.kind == AUDIT_DONE) {
        op->answer_len = (uint16_t)c->answer.len;
        memcpy(op->answer, c->answer.data, c->answer.len);
        ks_write_operation(a, op);
    } else if (op->group_id == 0) {
        drop(a, at); /* The request had no effect, so a repetition is executed again. */
    }
}

err_t ks_operation_request(struct ks_apply *a, uint64_t number, const struct ks_group *group,
                           enum key_request kind)
{
    if (number == 0)
        return E_OK;
    size_t at = position_of(a->state, number);
    struct operation *op = at < a->state->operation_count ? a->state->operations[at] : add(a, number);
    if (op == NULL)
        return E_NO_MEMORY;
    op->group_id = group->record.id;
    op->kind = kind;
    op->request_number = group->keys.requests[kind];
    ks_write_operation(a, op);
    return E_OK;
}

void ks_operation_keys_made(struct ks_apply *a, const struct ks_group *group, uint64_t in_use_ms)
{
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *op = a->state->operations[i];
        if (op->group_id != group->record.id || op->seq != 0 || op->request_number > group->keys.made)
            continue;
        op->seq = group->record.seq;
        op->generation = group->record.generation;
        op->made_ms = a->now_ms;
        op->in_use_ms = in_use_ms;
        op->members = (uint32_t)group->members.count;
        ks_write_operation(a, op);
    }
}

void ks_operation_activated(struct ks_apply *a, const struct ks_group *group, uint32_t seq)
{
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *op = a->state->operations[i];
        if (op->group_id != group->record.id || op->seq != seq || op->in_use_ms <= a->now_ms)
            continue;
        op->in_use_ms = a->now_ms;
        ks_write_operation(a, op);
    }
}

void ks_operation_delivered(struct ks_apply *a, const struct ks_group *group)
{
    const struct rekey_record *rekey = &group->rekey;
    for (size_t i = 0; i < a->state->operation_count; i++) {
        struct operation *op = a->state->operations[i];
        if (op->group_id != group->record.id || op->seq != rekey->seq || op->delivered_ms != 0)
            continue;
        op->delivered_ms = a->now_ms;
        op->acked = rekey->acked;
        op->silent = rekey->silent;
        ks_write_operation(a, op);
    }
}
