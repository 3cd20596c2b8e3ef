/* level1.h - server behaviour at cluster level 1, needed only during a rolling upgrade from that level.
 * file_policy_tick and core_rekey are the only dispatch points. */
#ifndef SERVER_COMPAT_LEVEL1_H
#define SERVER_COMPAT_LEVEL1_H

#include "server/group/group.h"

struct level1_policy {
    struct core *core;
    bool is_pending;          /* ksd.conf has to be compared with the state. */
    bool was_rejected;        /* The cluster rejected a command of the last round. */
    unsigned rejected_rounds; /* since the file was loaded */
    size_t in_flight;
    uint64_t retry_ms;
};

void level1_policy_request(struct level1_policy *sync, struct core *core);
void level1_policy_tick(struct level1_policy *sync);
err_t level1_rekey(struct core *core, const struct ks_group *group, core_rekey_fn done, void *context);

#endif
