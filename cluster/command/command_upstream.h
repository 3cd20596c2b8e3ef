/* command_upstream.h - commands about key servers outside the cluster. */
#ifndef CLUSTER_COMMAND_COMMAND_UPSTREAM_H
#define CLUSTER_COMMAND_COMMAND_UPSTREAM_H

#include "storage/record_upstream.h"

struct cmd_group_leader {
    uint32_t group_id;
    uint32_t epoch; /* of the proposing primary; E_STALE if it is not current */
    uint32_t term;  /* current + 1, else E_STALE */
    enum key_leader leader;
    enum leader_why why;
    struct upstream_source source; /* required unless leader is LEADER_OWN */
};

/* The external peers that receive the group's announcements, from the primary's configuration. */
struct cmd_coop_set {
    uint32_t group_id;
    struct coop_config coop;
};

/* E_EXISTS: a new TEK has the SPI of one of the cluster's own, or a known SPI has a different key. */
struct cmd_keys_taken {
    uint32_t group_id;
    uint32_t epoch; /* E_STALE if it is not current */
    uint32_t term;  /* E_STALE if it is not current, or if the cluster creates the keys */
    /* All valid external TEKs. A known one can only be shortened. The lifetime of a new one counts from its
     * created_ms, when the cluster learned it. */
    struct tek_record teks[TAKEN_MAX];
    uint64_t activate_ms[TAKEN_MAX]; /* when their members begin to send with each; 0: unknown */
    size_t count;
    uint32_t gone[TAKEN_MAX]; /* SPIs that were deleted externally, and that members must delete too */
    size_t gone_count;
};

#endif
