/* paths.h - keeps this server's path map up to date, and wakes the members that it is waiting for. */
#ifndef SERVER_GROUP_PATHS_H
#define SERVER_GROUP_PATHS_H

#include "cluster/paths/path_map.h"
#include "server/core/context.h"

/* Passes over the map that wake one kind of member. They repeat for as long as they find any. */
struct wake_sweep {
    size_t site; /* where the pass continues, also in a newer map */
    uint64_t due_ms;
    bool repeats;
};

/* Zero-initialized by its owner, who releases the map. */
struct paths {
    struct path_map *map;
    uint64_t fingerprint; /* of the state from which it was built */
    uint32_t reported_s;  /* the latest report time in that state */
    uint64_t rebuild_ms;  /* the earliest time for the next map */
    struct wake_sweep awaited, outdated;
};

/* Returns NULL only if there was never memory for a map. */
const struct path_map *paths_current_map(const struct core *core, struct paths *paths);
void paths_tick(struct core *core, struct paths *paths, uint64_t *next_ms);

#endif
