#include "tools/hooks/queue.h"

#include <stdio.h>

void queue_add(struct queue *queue, struct hook *hook, const char *message)
{
    if (queue->count == QUEUE_MAX) {
        hook->held_back++;
        return;
    }
    struct queue_entry *entry = &queue->entries[queue->count++];
    entry->hook = hook;
    snprintf(entry->message, sizeof(entry->message), "%s", message);
}

static bool can_start(const struct runs *runs, const struct hook *hook)
{
    bool has_slot = false;
    for (const struct run *run = runs->list; run < runs->list + HOOK_RUNNING_MAX; run++) {
        if (run->pid != 0 && run->hook == hook)
            return false;
        has_slot |= run->pid == 0;
    }
    return has_slot;
}

void queue_run(struct queue *queue, struct runs *runs, uint64_t now_ms)
{
    struct hook_line line;
    size_t kept = 0;
    for (const struct queue_entry *entry = queue->entries; entry < queue->entries + queue->count; entry++) {
        if (!can_start(runs, entry->hook))
            queue->entries[kept++] = *entry;
        else if (hook_line_read(&line, entry->message) == E_OK)
            run_start(runs, entry->hook, &line, now_ms);
    }
    queue->count = kept;
}
