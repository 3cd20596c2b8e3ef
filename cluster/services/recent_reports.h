/* recent_reports.h - the times of unchanged status reports that are not committed yet.
 *
 * The server that receives such a report sends its time to the peers with the next heartbeat. Every server keeps
 * it in memory, where the API reads it. The leader commits all of them with each state mark, or sooner for
 * members that report often. A follower commits those that remain after twice that wait, which the leader must
 * have missed. */
#ifndef CLUSTER_SERVICES_RECENT_REPORTS_H
#define CLUSTER_SERVICES_RECENT_REPORTS_H

#include <stdatomic.h>

#include "cluster/cluster.h"
#include "cluster/state/ks_report_time.h"

enum {
    RECENT_BLOCK_SLOTS = 4096,
    RECENT_ENTRY_LEN =
        SLOT_UPDATE_LEN + 2, /* In MSG_REPORT_TIMES, each time is followed by a u16 wait in ms. */
    RECENT_UNSENT_MAX = 256,
};

/* An entry is never deleted. It becomes void when the stored time differs from its stored_s. */
struct recent_report {
    _Atomic uint64_t times; /* stored_s in the upper half, and heard_s in the lower */
    uint64_t due_ms;        /* when this server commits it */
};

struct recent_reports {
    /* Indexed by slot. A block is allocated on first use and never moves, so other threads need no lock. */
    struct recent_report *_Atomic blocks[REPORT_SLOT_MAX / RECENT_BLOCK_SLOTS + 1];
    uint32_t last_slot; /* the highest that has an entry */
    uint64_t due_ms;    /* No entry is due earlier. */
    uint8_t unsent[RECENT_UNSENT_MAX * RECENT_ENTRY_LEN];
    size_t unsent_len;
};

void recent_reports_send(struct cluster *c); /* with each heartbeat */
void recent_reports_on_message(struct cluster *c, struct bytes body);
void recent_reports_commit(struct cluster *c); /* proposes all of them */
void recent_reports_step(struct cluster *c);   /* does so if one is due */
void recent_reports_close(struct cluster *c);

#endif
