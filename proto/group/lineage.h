/* lineage.h - a cluster's identity, and the clusters that it replaced through restores and recoveries.
 *
 *   cluster ID (16) | time of the replacement (8) | count (1) | predecessor IDs (16 each) */
#ifndef PROTO_GROUP_LINEAGE_H
#define PROTO_GROUP_LINEAGE_H

#include <stdbool.h>

#include "base/wire.h"

enum {
    LINEAGE_ID_LEN = 16,
    LINEAGE_DEPTH = 4,
    /* A cluster that may have been rolled back skips at least this many sequence numbers. */
    LINEAGE_SEQ_SKIP_MIN = 4096,
    LINEAGE_SEQ_GAP = 1 << 23, /* A successor's first rekey skips more sequence numbers than this. */
    LINEAGE_LEN_MAX = LINEAGE_ID_LEN + 8 + 1 + LINEAGE_DEPTH * LINEAGE_ID_LEN,
};

/* All zero if it is unknown. */
struct lineage {
    uint8_t id[LINEAGE_ID_LEN];
    uint64_t since_ms; /* key time of the restore or recovery; 0 for a cluster that replaced none */
    uint8_t predecessor_count;
    uint8_t predecessors[LINEAGE_DEPTH][LINEAGE_ID_LEN]; /* newest first */
};

bool lineage_is_known(const struct lineage *lineage);
/* True if a descends from b, or if both descend from the same cluster and a was created later. */
bool lineage_supersedes(const struct lineage *a, const struct lineage *b);

void lineage_write(struct writer *w, const struct lineage *lineage);
void lineage_read(struct reader *r, struct lineage *out);

#endif
