#include "cluster/policy/policy_history.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/access/anchor_facts.h"
#include "cluster/policy/policy_crl.h"
#include "cluster/state/ks_revision.h"
#include "storage/record_copy.h"

/* Twice the limits: a step restores items before it drops others, and a merged policy can be too large. */
static const size_t capacities[POLICY_SECTION_COUNT] = {2UL * GROUP_MAX, 2UL * PSK_MAX, 2UL * ANCHOR_MAX, 1};

union policy_item policy_history_find(const struct policy_cursor *cursor, enum policy_part section,
                                      union policy_item item, size_t *index)
{
    bool is_sorted = section != POLICY_GROUP; /* Groups are searched one by one. */
    size_t low = 0, high = cursor->counts[section];
    while (low < high) {
        *index = is_sorted ? (low + high) / 2 : low;
        int order = policy_item_order(section, cursor->items[section][*index], item);
        if (order == 0)
            return cursor->items[section][*index];
        if (is_sorted && order > 0)
            high = *index;
        else
            low = *index + 1;
    }
    *index = low;
    return POLICY_ITEM(NULL);
}

/* The cursor owns the items that it read from the history, and borrows the others from 'start'. */
static bool is_from_history(const struct policy_cursor *cursor, enum policy_part section,
                            union policy_item item)
{
    const struct policy *start = cursor->start;
    if (section == POLICY_PSK) /* A pointer range check avoids searching a long key list. */
        return (uintptr_t)item.psk - (uintptr_t)start->psks >= start->psk_count * sizeof(*item.psk);
    return policy_find(start, section, item).any != item.any;
}

static void release(const struct policy_cursor *cursor, enum policy_part section, union policy_item item)
{
    if (item.any != NULL && is_from_history(cursor, section, item))
        free((void *)item.any);
}

static void release_reversed(struct policy_cursor *cursor)
{
    for (size_t i = 0; i < cursor->reversed.edit_count; i++)
        release(cursor, cursor->reversed.edits[i].part, cursor->reversed.edits[i].after);
    policy_diff_close(&cursor->reversed);
}

/* ---- Reversing one command ---- */

enum action { RESTORE, REMOVE };

static void *copy_item(enum policy_part section, union policy_item item)
{
    const size_t sizes[] = {sizeof(*item.group), sizeof(*item.psk), sizeof(*item.anchor),
                            sizeof(*item.signing)};
    void *copy = malloc(sizes[section]);
    if (copy != NULL && section == POLICY_GROUP)
        group_config_copy(copy, item.group);
    else if (copy != NULL)
        memcpy(copy, item.any, sizes[section]);
    return copy;
}

/* Restores or removes the item, and records the edit that this reverses. */
static err_t reverse_item(struct policy_cursor *cursor, enum action action, enum policy_part section,
                          const void *item)
{
    size_t index, *count = &cursor->counts[section];
    struct policy_edit edit = {section,
                               .after = policy_history_find(cursor, section, POLICY_ITEM(item), &index)};
    size_t removed = edit.after.any != NULL, inserted = action == RESTORE;
    if (*count + inserted - removed > capacities[section])
        return E_CORRUPT;
    policy_diff_append(&cursor->reversed, (struct policy_edit){.part = section}); /* It is filled in below. */
    if (cursor->reversed.err != E_OK)
        return cursor->reversed.err;
    /* If the item to remove is already missing, a copy must still identify it in the edit. */
    union policy_item *side = action == RESTORE ? &edit.before : &edit.after;
    if (side->any == NULL)
        side->any = copy_item(section, POLICY_ITEM(item));
    if (side->any == NULL)
        return E_NO_MEMORY;
    cursor->reversed.edits[cursor->reversed.edit_count - 1] = edit;
    union policy_item *slot = &cursor->items[section][index];
    if (inserted != removed)
        memmove(slot + inserted, slot + removed, (*count - index - removed) * sizeof(*slot));
    if (action == RESTORE)
        *slot = edit.before;
    *count = *count + inserted - removed;
    return E_OK;
}

static err_t remember_anchor(struct policy_cursor *cursor, const struct anchor_record *anchor)
{
    struct anchor_record *seen = realloc(cursor->seen_anchors, (cursor->seen_count + 1) * sizeof(*seen));
    if (seen == NULL)
        return E_NO_MEMORY;
    seen[cursor->seen_count++] = *anchor;
    cursor->seen_anchors = seen;
    return E_OK;
}

const struct anchor_record *policy_history_last_crls(const struct policy_cursor *cursor,
                                                     const struct anchor_record *anchor)
{
    const struct anchor_record *seen = cursor->seen_anchors;
    for (size_t i = 0; i < cursor->start->anchor_count; i++)
        if (bytes_equal(seen[i].cert, anchor->cert))
            return &seen[i];
    for (size_t i = 0; i < cursor->seen_count; i++)
        if (seen[i].crl.len != 0 && policy_crl_same_ca(&seen[i], anchor))
            return &seen[i];
    return NULL;
}

static err_t restore_anchor(struct policy_cursor *cursor, struct anchor_record anchor)
{
    const struct anchor_record *last = policy_history_last_crls(cursor, &anchor);
    if (last != NULL)
        anchor_facts_copy_crls(&anchor, last);
    else if (remember_anchor(cursor, &anchor) != E_OK)
        return E_NO_MEMORY;
    return reverse_item(cursor, RESTORE, POLICY_ANCHOR, &anchor);
}

/* A group that this step has already restored may have the same name, and is not the one to remove. */
static err_t remove_group(struct policy_cursor *cursor, const char *name)
{
    for (size_t i = 0; i < cursor->counts[POLICY_GROUP]; i++) {
        const struct group_config *group = cursor->items[POLICY_GROUP][i].group;
        bool matches = strcmp(group->name, name) == 0;
        for (size_t j = 0; matches && j < cursor->reversed.edit_count; j++)
            matches = cursor->reversed.edits[j].before.group != group;
        if (matches)
            return reverse_item(cursor, REMOVE, POLICY_GROUP, group);
    }
    return E_OK;
}

static err_t apply_undo_command(void *cursor, const struct command *command)
{
    switch (command->type) {
    case CMD_GROUP_SET:
        return reverse_item(cursor, RESTORE, POLICY_GROUP, command->u.group_set.config);
    case CMD_GROUP_DELETE:
        return remove_group(cursor, command->u.group_delete.name);
    case CMD_PSK_SET: {
        struct policy_psk psk = {.peer = command->u.psk_set.psk.peer, .psk = command->u.psk_set.psk.psk};
        memcpy(psk.names, command->u.psk_set.psk.names, sizeof(psk.names));
        return reverse_item(cursor, RESTORE, POLICY_PSK, &psk);
    }
    case CMD_PSK_DELETE:
        return reverse_item(cursor, REMOVE, POLICY_PSK,
                            &(struct policy_psk){.peer = command->u.psk_delete.peer});
    case CMD_ANCHOR_SET:
        return restore_anchor(cursor, command->u.anchor_set.anchor);
    case CMD_ANCHOR_DELETE: {
        struct anchor_record anchor = {0};
        memcpy(anchor.name, command->u.anchor_delete.name, sizeof(anchor.name));
        return reverse_item(cursor, REMOVE, POLICY_ANCHOR, &anchor);
    }
    case CMD_SIGNING_KIND:
        return reverse_item(cursor, RESTORE, POLICY_SIGNING, &command->u.signing_kind.kind);
    default:
        return E_CORRUPT;
    }
}

/* ---- The cursor ---- */

err_t policy_history_begin(struct policy_cursor *out, const struct policy *start, uint64_t revision)
{
    *out = (struct policy_cursor){.revision = revision, .start = start};
    for (unsigned section = 0; section < POLICY_SECTION_COUNT; section++) {
        union policy_item item;
        out->items[section] = malloc(capacities[section] * sizeof(item));
        if (out->items[section] == NULL)
            return E_NO_MEMORY;
        while ((item = policy_item_at(start, section, out->counts[section])).any != NULL) {
            if (out->counts[section] == capacities[section])
                return E_LIMIT;
            out->items[section][out->counts[section]++] = item;
        }
    }
    err_t err = E_OK;
    for (size_t i = 0; i < start->anchor_count && err == E_OK; i++)
        err = remember_anchor(out, &start->anchors[i]);
    return err;
}

err_t policy_history_record(struct store_txn *txn, uint64_t revision, struct revision_record *out)
{
    struct row_key key = revision_row_key(revision);
    struct bytes row;
    err_t err = store_get(txn, TABLE_REVISION, row_key_bytes(&key), &row);
    return err == E_OK && revision_record_decode(out, row) != E_OK ? E_CORRUPT : err;
}

err_t policy_history_step_back(struct policy_cursor *cursor, struct store_txn *txn)
{
    struct revision_record record;
    release_reversed(cursor);
    err_t err = policy_history_record(txn, cursor->revision--, &record);
    if (err != E_OK)
        return err;
    return command_each(record.undo, apply_undo_command, cursor);
}

void policy_history_close(struct policy_cursor *cursor)
{
    release_reversed(cursor);
    for (unsigned section = 0; section < POLICY_SECTION_COUNT; section++) {
        for (size_t i = 0; i < cursor->counts[section]; i++)
            release(cursor, section, cursor->items[section][i]);
        free(cursor->items[section]);
    }
    free(cursor->seen_anchors);
}

/* ---- Whole documents ---- */

static err_t copy_document(const struct policy_maker *maker, const struct policy_cursor *cursor,
                           struct policy **out)
{
    const size_t *counts = cursor->counts;
    size_t der_size = 0;
    if (counts[POLICY_GROUP] > GROUP_MAX || counts[POLICY_ANCHOR] > ANCHOR_MAX)
        return E_CORRUPT;
    for (size_t i = 0; i < counts[POLICY_ANCHOR]; i++)
        der_size += policy_der_size(cursor->items[POLICY_ANCHOR][i].anchor, 1);
    struct policy *policy = *out =
        policy_new(counts[POLICY_GROUP], counts[POLICY_PSK], counts[POLICY_ANCHOR], der_size);
    if (policy == NULL)
        return E_NO_MEMORY;
    for (unsigned section = 0; section < POLICY_SECTION_COUNT; section++)
        for (size_t i = 0; i < counts[section]; i++)
            policy_add(policy, section, cursor->items[section][i]);
    if (policy->signing.alg == SIGN_NONE) /* The cluster had no signing key yet. */
        policy->signing = cursor->start->signing;
    err_t err = E_OK;
    for (size_t i = 0; i < counts[POLICY_PSK] && err == E_OK; i++)
        if (is_from_history(cursor, POLICY_PSK, cursor->items[POLICY_PSK][i]))
            err = policy_make_psk_mac(maker, &policy->psks[i], &policy->psks[i].peer, policy->psks[i].mac);
    return policy_finish(out, err);
}

struct policy_history policy_history_of(const struct policy_maker *maker, const struct policy *current)
{
    const struct ks_policy *stored = &maker->state->policy;
    uint64_t newest = ks_revision_now(maker->state);
    uint64_t oldest = stored->revision_count > 0 ? stored->revisions[0].number : newest;
    return (struct policy_history){
        maker, current, oldest, newest, stored->revision_count, stored->expired_withdrawal};
}

err_t policy_history_at(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                        struct policy **out)
{
    struct policy_cursor cursor;
    *out = NULL;
    if (revision == 0 || revision < history->oldest || revision > history->newest)
        return E_NOT_FOUND;
    err_t err = policy_history_begin(&cursor, history->current, history->newest);
    while (err == E_OK && cursor.revision > revision)
        err = policy_history_step_back(&cursor, txn);
    if (err == E_OK)
        err = copy_document(history->maker, &cursor, out);
    policy_history_close(&cursor);
    return err;
}

err_t policy_history_read(const struct policy_maker *maker, struct store_txn *txn, uint64_t revision,
                          struct policy **out)
{
    struct policy *current = NULL;
    *out = NULL;
    err_t err = policy_make_current(maker, &current);
    const struct policy_history history = policy_history_of(maker, current);
    if (err == E_OK)
        err = policy_history_at(&history, txn, revision, out);
    policy_free(current);
    return err;
}
