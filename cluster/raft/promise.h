/* promise.h - what a server gave its word for, as others remember it. Raft is safe while nobody forgets that; a disk that is put back does.
 * Pure. docs/design/decisions/disk-rollback.md. */
#ifndef CLUSTER_RAFT_PROMISE_H
#define CLUSTER_RAFT_PROMISE_H

#include <stdbool.h>

#include "base/wire.h"

enum { PROMISE_LEN = 8 + 1 + 8 + 8 };

struct promise {
    uint64_t term; /* 0: none */
    bool voted;    /* in that term, for anybody */
    /* The last entry that it has on its disk and told the leader of that term, or its own last as that leader. 0: none in that term. */
    uint64_t entry_term, entry_index;
};

void promise_encode(struct writer *w, const struct promise *promise);
void promise_decode(struct reader *r, struct promise *out);
/* Both were given. true: that is more than known was. */
bool promise_add(struct promise *known, const struct promise *more);
/* Does a disk that ends so keep the promise? disk: term and vote, and the last entry of the log whoever has it too. An honest disk always
 * does: all this is synced before a word of it leaves. */
bool promise_is_kept(const struct promise *promise, const struct promise *disk);

#endif
