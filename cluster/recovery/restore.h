/* restore.h - a new cluster of one server out of a backup, written into an empty data directory while no ksd
 * runs on it. Blocking. What cluster_open finds there afterwards is what a server that took over a snapshot
 * has: the state as a snapshot at a low index, an empty log behind it, and this server as its only voter. */
#ifndef CLUSTER_RESTORE_H
#define CLUSTER_RESTORE_H

#include "base/clock.h"
#include "cluster/command/level.h"
#include "cluster/log/backup_file.h"
#include "cluster/log/disk.h"

struct restore_options {
    const char *data_dir;      /* made if absent; E_EXISTS if anything is in it */
    const char *node_key_file; /* made if absent */
    const struct disk *disk;
    const struct rng *rng;
    const struct level_build *build; /* NULL: level_own */
    /* Is one of the key servers of the backup alive? NULL: nobody looks. */
    bool (*lives)(const struct node_record *nodes, size_t count, struct endpoint *out);
    const struct clock *clock;
};

/* The decrypted state of the cluster that is replaced. */
struct restore_source {
    struct bytes dump; /* of its store */
    const struct wrap_key *data_key;
    const struct cert *cert;    /* of one of its servers, to sign the fence notice */
    const struct cert_key *key; /* NULL: the notice is unsigned */
    struct bytes permit;        /* from a backup (cluster/join/fence.h); may be empty */
    bool is_recovery;           /* The audit log is kept, and the old cluster is fenced at once. */
};

struct restore_report {
    struct backup_head head;
    uint8_t cluster_id[CLUSTER_ID_LEN]; /* the new one */
    struct endpoint living;             /* with E_STATE */
    bool can_fence;                     /* The backup has a permit. */
};

/* Nothing is written before the backup has been opened and checked, and what was written is removed after an
 * error. Errors of backup_open; E_EXISTS; E_CORRUPT: not a state of ours; E_LIMIT (ks_restore);
 * E_STATE: a key server of that cluster lives, and members would be called by two; E_OLD_BUILD: of a cluster whose
 * level is above this build's; of disk and store. */
err_t cluster_restore(const struct restore_options *options, struct bytes file, const struct secret *key,
                      struct restore_report *out) MUST_USE;
/* The same without a backup file. The caller fills in report->head. */
err_t cluster_restore_from(const struct restore_options *options, const struct restore_source *source,
                           struct restore_report *report) MUST_USE;

#endif
