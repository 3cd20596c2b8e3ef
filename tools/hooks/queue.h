/* queue.h - the messages that wait for hooks which run for every match. Each hook gets its messages in order. */
#ifndef TOOLS_HOOKS_QUEUE_H
#define TOOLS_HOOKS_QUEUE_H

#include "tools/hooks/run.h"

enum { QUEUE_MAX = 256 };

/* Starts zeroed. */
struct queue {
    struct queue_entry {
        struct hook *hook;
        char message[HOOK_MESSAGE_MAX];
    } entries[QUEUE_MAX];
    size_t count;
};

/* If the queue is full, the message counts as held back. */
void queue_add(struct queue *queue, struct hook *hook, const char *message);
/* Starts the oldest message of each hook that is not running, as far as HOOK_RUNNING_MAX allows. */
void queue_run(struct queue *queue, struct runs *runs, uint64_t now_ms);

#endif
