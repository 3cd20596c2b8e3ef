/* unrecorded.h - reports to the cluster when service without quorum may have given keys to parties that the
 * state does not record. To report this is to commit CMD_HOLDERS_UNKNOWN, after which any withdrawal of
 * access resets the group (keys/holders.h).
 *
 * A server without quorum lists its registrations only in memory, and commits them when it reconnects. Two
 * mechanisms cover the loss of that list:
 *
 * - The server saves a marker file before its first such registration, and deletes it once the whole list
 *   is committed. If the marker exists at startup, the list was lost, and the server reports that.
 * - The server may never return. The primary therefore reports a withdrawal of access that an absent server
 *   has not applied, and the removal of an absent server carries the same report. */
#ifndef CLUSTER_SERVICES_UNRECORDED_H
#define CLUSTER_SERVICES_UNRECORDED_H

#include "cluster/cluster.h"

#define UNRECORDED_FILE "unrecorded"

/* Fields that end in _mono_ms are monotonic times, and the other times are cluster times. */
struct unrecorded {
    enum { MARKER_ABSENT, MARKER_SAVING, MARKER_SAVED } marker;
    uint64_t since_ms; /* in the marker: the time of the state from which keys were served */
    uint64_t retry_mono_ms;
    bool serving;                /* The list in memory may have entries. */
    const char *loss_reason;     /* why entries are missing, until that is proposed; else NULL */
    const char *proposed_reason; /* the same, while the proposal is in flight */

    uint64_t all_applied_ms; /* All servers but witnesses have applied every command before this time. */
    uint64_t sample_index, sample_ms; /* the next all_applied_ms, once those servers reach sample_index */
    uint64_t absent_mono_ms;          /* since when such a server has been absent, or 0 */
    uint64_t settled_mono_ms;         /* when a server that was absent will have committed its list */
    uint64_t reported_ms;             /* the latest withdrawal that this server has reported as the primary */
    bool reporting_withdrawal;
};

void unrecorded_open(struct cluster *c);
/* Call this with the state's time after each command, and before installing a snapshot. */
void unrecorded_on_applied(struct cluster *c, uint64_t time_ms);
void unrecorded_tick(struct cluster *c, uint64_t now_ms);
/* Returns CMD_NODE_REMOVE for that server, including the report if it is absent. */
struct command unrecorded_removal_command(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);

#endif
