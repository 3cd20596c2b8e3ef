/* mailbox.h - a bounded, thread-safe queue that carries operations to the event loop and their replies back. */
#ifndef API_MAILBOX_H
#define API_MAILBOX_H

#include "api/op.h"

enum { MAILBOX_MAX = 64 }; /* operations waiting or running */

struct mailbox;

/* wake is called on the HTTP thread after each put. E_NO_MEMORY. */
err_t mailbox_open(struct mailbox **out, void (*wake)(void *context), void *context);
void mailbox_free(struct mailbox *box);
/* Event loop: returns the oldest waiting operation, or NULL. The caller owns it until mailbox_answer. */
struct op *mailbox_take(struct mailbox *box);
/* Event loop: delivers op->reply unless the request was cancelled, and frees op. */
void mailbox_answer(struct mailbox *box, struct op *op);

/* Runs once on the event loop and owns the reply. */
typedef void (*mailbox_answered_fn)(void *context, struct reply reply);
/* HTTP thread. Takes op, even on E_FULL. */
err_t mailbox_put(struct mailbox *box, struct op *op, mailbox_answered_fn answered, void *context,
                  uint64_t *id);
/* true: 'answered' has not run and never will. */
bool mailbox_cancel(struct mailbox *box, uint64_t id);

#endif
