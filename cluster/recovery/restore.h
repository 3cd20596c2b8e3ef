/* restore.h - creates a new cluster from a backup, in an empty data directory that ksd is not using. The
 * result is a snapshot at a low index, an empty log, and this server as the only voter. All calls block. */
#ifndef CLUSTER_RECOVERY_RESTORE_H
#define CLUSTER_RECOVERY_RESTORE_H

#include "base/clock.h"
#include "cluster/command/level.h"
#include "cluster/log/backup_file.h"
#include "cluster/log/disk.h"

struct restore_options {
    const char *data_dir;      /* created if absent */
    const char *node_key_file; /* created if absent */
    const struct disk *disk;
    const struct rng *rng;
    const struct level_build *build; /* the supported cluster levels; NULL selects this build's */
    /* Returns true and an endpoint if one of the old servers is running. NULL skips this check. */
    bool (*find_running)(const struct node_record *nodes, size_t count, struct endpoint *out);
    const struct clock *clock;
};

/* The decrypted state of the cluster that is replaced. */
struct restore_source {
    struct bytes dump; /* of its store */
    const struct wrap_key *data_key;
    const struct cert *cert;    /* of one of its servers, to sign the fence notice */
    const struct cert_key *key; /* NULL leaves the notice unsigned. */
    struct bytes permit;        /* a backup's pre-signed fence notice (join/fence.h); may be empty */
    bool is_recovery;           /* The audit log is kept, and the old cluster is fenced at once. */
};

struct restore_report {
    struct backup_head head;
    uint8_t cluster_id[CLUSTER_ID_LEN]; /* the new one */
    struct endpoint running;            /* the old server that caused E_STATE */
    bool can_fence;                     /* The backup has a permit. */
    bool has_anchors, has_crls;
    size_t api_tokens; /* the number that were discarded */
};

/* Creates a data directory if necessary. E_EXISTS if it is not empty. */
err_t restore_require_empty(const char *path);
/* Verifies the backup first, and removes what it wrote after an error. Besides the errors of backup_open,
 * ks_restore, the disk and the store, it returns:
 *   E_EXISTS      The directory is not empty.
 *   E_CORRUPT     The backup does not contain a valid state.
 *   E_STATE       An old server is running, so members would receive rekeys from two clusters.
 *   E_OLD_BUILD   This build does not support the backup's cluster level. */
err_t cluster_restore(const struct restore_options *options, struct bytes file, const struct secret *key,
                      struct restore_report *out);
/* Does the same from a decrypted state. The caller fills in report->head. */
err_t cluster_restore_from(const struct restore_options *options, const struct restore_source *source,
                           struct restore_report *report);

#endif
