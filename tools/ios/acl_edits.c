#include "tools/ios/acl_edits.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

enum { SEQUENCE_STEP = 10 };

static int compare_content(const void *left, const void *right)
{
    const struct ios_acl_entry *a = left, *b = right;
    int order = (int)a->count - (int)b->count;
    for (size_t i = 0; order == 0 && i < a->count; i++) {
        order = ios_selector_compare(&a->selectors[i], &b->selectors[i]);
        if (order == 0)
            order = a->selectors[i].deny - b->selectors[i].deny;
    }
    return order;
}

/* Returns the position that the sequence number has or would have. */
static size_t position_of(const struct ios_acl_edits *edits, uint32_t sequence)
{
    size_t low = 0, high = edits->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (edits->sorted[middle]->entry.sequence < sequence)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void remove_sequence(struct ios_report *report, struct ios_acl_edits *edits, uint32_t sequence,
                            const struct ios_statement *by)
{
    size_t at = position_of(edits, sequence);
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): without entries, at and count are 0. */
    if (at == edits->count || edits->sorted[at]->entry.sequence != sequence)
        return;
    ios_note(report, edits->sorted[at]->entry.source, IOS_CHANGED, "removed by line %u", by->line.number);
    edits->sorted[at]->is_removed = true;
    memmove(edits->sorted + at, edits->sorted + at + 1,
            (--edits->count - at) * sizeof(struct ios_acl_edit *));
}

static void remove_content(struct ios_report *report, struct ios_acl_edits *edits,
                           const struct ios_acl_entry *entry)
{
    struct ios_acl_edit **node = tfind(entry, &edits->by_content, compare_content);
    for (const struct ios_acl_edit *edit = node != NULL ? *node : NULL; edit != NULL; edit = edit->equal)
        if (!edit->is_removed)
            remove_sequence(report, edits, edit->entry.sequence, entry->source);
    tdelete(entry, &edits->by_content, compare_content);
}

static void store(struct ios_report *report, struct ios_acl_edits *edits, size_t at,
                  const struct ios_acl_entry *entry)
{
    struct ios_acl_edit *edit = malloc(sizeof(*edit)), **node = NULL;
    if (edit != NULL) {
        *edit = (struct ios_acl_edit){.entry = *entry, .older = edits->newest};
        edits->newest = edit;
        node = tsearch(&edit->entry, &edits->by_content, compare_content);
    }
    if (node == NULL ||
        ios_append(report, &edits->sorted, &edits->count, sizeof(struct ios_acl_edit *)) == NULL) {
        report->out_of_memory = true;
        return;
    }
    if (*node != edit) {
        edit->equal = (*node)->equal;
        (*node)->equal = edit;
    }
    memmove(edits->sorted + at + 1, edits->sorted + at,
            (edits->count - 1 - at) * sizeof(struct ios_acl_edit *));
    edits->sorted[at] = edit;
}

static void insert(struct ios_report *report, struct ios_acl_edits *edits, struct ios_acl_entry *entry)
{
    if (entry->sequence == 0)
        entry->sequence =
            (edits->count > 0 ? edits->sorted[edits->count - 1]->entry.sequence : 0) + SEQUENCE_STEP;
    size_t at = position_of(edits, entry->sequence);
    const struct ios_acl_entry *other = at < edits->count ? &edits->sorted[at]->entry : NULL;
    if (entry->sequence > INT32_MAX || edits->count == IOS_ACL_MAX)
        ios_note(report, entry->source->parent, IOS_ERROR, "expected at most %d entries, numbered up to %d",
                 IOS_ACL_MAX, INT32_MAX);
    else if (other == NULL || other->sequence != entry->sequence)
        store(report, edits, at, entry);
    else if (compare_content(other, entry) == 0)
        ios_note(report, entry->source, IOS_CHANGED, "dropped: line %u matches its packets first",
                 other->source->line.number);
    else
        ios_note(report, entry->source, IOS_ERROR, "line %u already has sequence number %u",
                 other->source->line.number, entry->sequence);
}

void ios_acl_edits_replay(struct ios_report *report, const struct ios_statement *acl,
                          struct ios_acl_edits *out)
{
    *out = (struct ios_acl_edits){0};
    IOS_EACH (line, acl, IOS_ACL_ENTRY) {
        struct ios_acl_entry entry = {.source = line, .sequence = ios_arg_number(line, 0, 0)};
        if (++report->acl_entries > IOS_ACL_TOTAL_MAX) {
            ios_note(report, acl, IOS_ERROR,
                     "the groups use more than %d ACL entries in total; import them separately with --group",
                     IOS_ACL_TOTAL_MAX);
            return;
        }
        if (line->choice[0] != '\0' && !ios_acl_entry_parse(report, line, &entry))
            continue;
        report->acl_entries += entry.count > 1 ? entry.count - 1 : 0;
        ios_keep(report, line);
        if (!ios_is_negated(line))
            insert(report, out, &entry);
        else if (entry.sequence != 0)
            remove_sequence(report, out, entry.sequence, line);
        else
            remove_content(report, out, &entry);
    }
}

void ios_acl_edits_close(struct ios_acl_edits *edits)
{
    while (edits->newest != NULL) {
        struct ios_acl_edit *edit = edits->newest;
        edits->newest = edit->older;
        free(edit);
    }
    tdestroy(edits->by_content, ios_leave_in_place);
    free(edits->sorted);
}
