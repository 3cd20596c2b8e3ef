#include "cluster/recovery/recovery.h"

#include <stdlib.h>

#include "cluster/driver/applier.h"
#include "cluster/driver/lifecycle.h"
#include "cluster/node/node.h"
#include "cluster/recovery/data_swap.h"
#include "cluster/replication/snapshots.h"
#include "cluster/services/backup.h"
#include "cluster/services/own_cert.h"
#include "cluster/services/removed.h"

struct recovery {
    const struct restore_options *options;
    struct cluster *old;
    struct cert *cert;
    struct cert_key *key; /* NULL: the old servers cannot be fenced */
    uint8_t *dump;
    size_t dump_len;
};

/* The transaction is aborted, so that the old store never holds uncommitted entries. */
static err_t replay(struct recovery *r, struct recovery_summary *summary)
{
    struct store_txn *txn;
    err_t err = store_begin_write(r->old->store, &txn);
    if (err != E_OK)
        return err;
    err = applier_replay_log(r->old, txn);
    if (err == E_OK && (!r->old->state.initialised || !r->old->has_data_key))
        err = E_NO_CLUSTER;
    if (err == E_OK)
        err = store_applied(txn, &summary->index, &summary->term);
    if (err == E_OK)
        err = snapshots_dump(txn, &r->dump, &r->dump_len);
    store_abort(txn);
    return err;
}

err_t recovery_open(struct recovery **out, const struct restore_options *options,
                    struct recovery_summary *summary)
{
    struct cluster_options old = {.data_dir = options->data_dir,
                                  .node_key_file = options->node_key_file,
                                  .clock = options->clock,
                                  .rng = options->rng,
                                  .disk = options->disk,
                                  .build = options->build};
    struct recovery *r = calloc(1, sizeof(*r));
    *out = NULL;
    if (r == NULL)
        return E_NO_MEMORY;
    r->options = options;
    err_t err = lifecycle_open_offline(&r->old, &old);
    if (err == E_OK)
        err = replay(r, summary);
    if (err != E_OK) {
        recovery_free(r);
        return err;
    }
    timekeeper_open(r->old);
    removed_open(r->old);
    summary->can_fence = own_cert_load(r->old, &r->cert, &r->key) == E_OK;
    if (!summary->can_fence) {
        cert_key_free(r->key);
        r->key = NULL;
    }
    summary->state = &r->old->state;
    summary->node_id = r->old->node_id;
    summary->removed = CLUSTER_IS(r->old, REMOVED);
    *out = r;
    return E_OK;
}

err_t recovery_commit(struct recovery *r, struct restore_report *report)
{
    char staging[DISK_PATH_MAX];
    const char *dir = r->options->data_dir;
    struct restore_options options = *r->options;
    struct restore_source source = {.dump = {r->dump, r->dump_len},
                                    .data_key = r->old->data_key,
                                    .cert = r->cert,
                                    .key = r->key,
                                    .is_recovery = true};
    options.data_dir = staging;
    *report = (struct restore_report){.head = backup_describe(r->old)};
    err_t err = data_swap_begin(dir, staging);
    if (err == E_OK)
        err = cluster_restore_from(&options, &source, report);
    if (err == E_OK)
        err = own_address_copy(r->old->disk, dir, staging);
    if (err == E_OK)
        err = removed_fence_directory(options.disk, dir, report->cluster_id);
    if (err == E_OK)
        err = data_swap_commit(dir);
    if (err != E_OK)
        data_swap_abort(dir);
    return err;
}

void recovery_free(struct recovery *r)
{
    if (r == NULL)
        return;
    cluster_free(r->old);
    cert_free(r->cert);
    cert_key_free(r->key);
    free(r->dump);
    free(r);
}
